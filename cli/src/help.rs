//! The sections that `--help` prints after the options.

pub(crate) const EXIT_CODES: &str = "\
Exit codes:
  0  done; replay-check and show only report, so read what they print
  1  something is wrong, or was refused
  2  wrong arguments, an empty queue, or AWS refused a call; no message or record was changed unless the error says so
  3  nothing wrong was found, but something could not be checked or read

In scripts, take ids from --json: the other output escapes control characters.
AWS credentials, region and endpoint come from the usual environment variables and files.";

/// The things that `doctor` reads.
pub(crate) const READS: &str = "\
`doctor` needs permission to read: `cloudformation:ListStackResources`, `lambda:GetFunctionConfiguration`,
`GetFunctionConcurrency` and `ListEventSourceMappings`, `sqs:GetQueueUrl` and `GetQueueAttributes`,
`dynamodb:DescribeTable`, `DescribeTimeToLive` and `DescribeContinuousBackups`, and `iam:SimulatePrincipalPolicy`.
What it may not read is `not checked`. It reads the aliases and versions that mappings invoke, else `$LATEST`; name
others, as in `--function pay:live`. `--stack` includes the functions of other stacks that its mappings invoke.
The role of another reader of a queue counts as its own unless the checked function has it, too.";

/// The values that `check` tries.
pub(crate) const VALUES: &str = "\
A parameter is checked with its `AllowedValues`; else with its default, its limits, and the values that conditions
and maps name. A list has only its default. A condition or a map on an unknown value, such as the region, is checked
with each branch or row.

Rules are `not checked` if they depend on an import, a value from SSM or a parameter without a default. So are macros,
includes, nested stacks and loops of other stages.

--parameter also fixes `AWS::Region`, or the value behind an SSM parameter. A warning counts only for defaults and for
parameters of conditions and maps. The reported fix covers all failing values.";

/// The words of `replay-check`.
pub(crate) const VERDICTS: &str = "\
Verdicts:
  `run`
      the handler would run. It can still fail, for example with `decode`
  `done`, `parked`, `in progress`
      the state of its record; it would not run. With `key only`, the record has no fingerprint (the default), so
      any body is `done`
  `conflict`
      another dead letter, or a moved one, has its key and another payload: check `--key`, then delete the wrong
      one. If the logs show that it has begun the record, `forget --unfinished` that, and reverse its calls.
      `redrive`, even with `--all`, keeps both
  `done with another payload`
      a handler with steps has completed its key with another body
  `fail`
      it has no key, or the record is unreadable or that of another payload. The line has its state and steps
  `unchecked`
      the record was written with another `--envelope` or `--fingerprint-at`, or has no fingerprint for your
      `--fingerprint-at`, or source or options are in doubt. The exit code is 3
  `done, record expired`, `expired`
      it would repeat work, perhaps that of a `run` under its key; a `run` under another key is not seen. Only
      `redrive --repeat-expired` moves it
  `other queue`
      it comes from another queue, and stays";

/// The messages that count as the function's.
pub(crate) const SOURCES: &str = "\
Only messages that SQS has moved name their source. In a shared dead-letter queue, others, such as those of retry
control, stay unless you pass `--include-unknown-source`.

Messages that came through another dead-letter queue need that option, too. If messages name several queues, pass
`--from`, even if only one still uses this dead-letter queue. Payloads are compared only with those from that queue
and from the one of `redrive --to`. If your function reads more queues, compare their dead letters by hand.

Dead letters of Lambda, its destinations, SNS, EventBridge and Scheduler always need that option. The command knows
them by their attributes or bodies. If at most one queue is a source, and you pass no `--from`, a message
without such signs counts as the function's until one names another queue. Raw SNS deliveries may have none.";

/// The rules of `redrive`.
pub(crate) const MOVES: &str = "\
It needs `sqs:GetQueueUrl` and `ListDeadLetterSourceQueues` on each queue, `GetQueueAttributes`, `ReceiveMessage` and
`DeleteMessage` on the dead-letter queue, `SendMessage` on the other, and `dynamodb:GetItem` and `Scan` on the table.

The command first reads the whole queue to find conflicts and wrong options (`sqs:ChangeMessageVisibility`).
It notes each move in the table for 28 days (`dynamodb:PutItem`), so later redrives keep other payloads back. As it
reads, it also notes each record with work that its message can outlast, so that stays once DynamoDB has deleted it.
A dry run and `replay-check` leave no notes. Without these permissions, it warns and goes on; without notes, the exit
code is 3. Warnings about options can name members of a body.

Each message is sent before it is deleted. `--all` also moves those that would not run, unless their record ends within
an hour.

Situations, and what the command does:
  the reply to a sending is lost
      does not send again. It stops, and names the messages that may be in both queues. Run it again: a copy has the
      key of its original
  SQS fails at one message of a sending
      names it as one that may be in both queues, and goes on; exit code 1
  a message of a FIFO group is refused, or stays undone
      leaves the rest of that group behind it. One that fails again goes last, and is overtaken
  a message stays that is not known to be done
      counts it as `undone`, with exit code 1
  a done message stays at the head of a FIFO group
      sees only the first messages of the group. Delete it, or use `--all`
  a message is done by `key only`
      names it, moved or not. The function deletes it as a duplicate, even if it is a correction
  a `run` under its key has results
      names it, and moves it. The function may reuse them, even if it is a correction
  it is `unchecked` or `parked`, needs another `--envelope` or `--fingerprint-at`, or another payload may hold its
  key or has tried it last
      keeps it, also with `--all`, because the function may delete it as a duplicate
  a correction waits in the function's queue
      sees it only while it holds the key, or if a record has its fingerprint. Otherwise it moves the original, and
      the first to complete makes the other a duplicate. So delete an original when you send its correction
  messages can't be compared first: they are hidden, not first in a FIFO group, or in a queue with a redrive policy
  of its own
      warns, goes on, and keeps the second message of a conflict
  a key can't be read
      moves the message only with `--all`, even if its record has expired. It may run twice, or lose a conflict;
      exit code 3. If no message has the key, add `--trust-options`
  the function has `Key::parts` with one part
      does not find the record of a key with % or #: use `SqsService::preview`
  a moved message fails again meanwhile
      does not move it twice, if your clock is right
  the queue keeps filling
      stops soon after its initial size, with exit code 3
  about 120,000 messages stay, SQS's in-flight limit
      gives them back and reads on. If SQS hands out only the same ones, it ends with exit code 3: use `--all`

The command names messages without room for their identity: ten attributes or 1 MiB. A lower `MaximumMessageSize` of
the queue can refuse one, so raise that. A key that your handler derives from the identity changes for these.
Under `--key message-id`, one with a record stays, also with `--all`, because its calls would get new
downstream keys. `--repeat-steps` moves all of these, so first undo their calls, even unanswered ones. Without
`.strict_steps()`, calls leave no record: check those that `--dry-run` names with your provider.

A dry run sees one to ten messages of a FIFO group. So a FIFO message that can repeat work or be lost also needs
`--accept` with its id. `--accept all` covers unseen ones, too. Its id also moves a message that would continue its
steps, but whose record has a fingerprint of other settings.";

/// The states and kinds of records.
pub(crate) const RECORDS: &str = "\
States:
  `completed`
      done. The listed steps have been made
  `parked`
      not done, but put into the parking table. A stream record that was parked under its identity, not under your
      key, shows as `completed`; `show` and `list` note that it may be parked
  `in progress`
      an attempt holds the key
  `given up`
      its attempt has failed or died. The next one with the same payload continues with the listed steps
  `done, record expired`, `expired`
      the record no longer counts: a message runs again, and so do its steps
  `gone`
      the same, but only a note of `redrive` is left of it, for 29 days after the last one that has met its key

`list` prints the stored status: `INPROGRESS` also stands for `given up`, and neither status tells of an expiry.

With steps, the age of an unfinished record counts from the end of its lease.
For the age of a record, pass `--retention 7d` if the function sets a retention. Records of Powertools have no
default. A record that outlasts both the retention and five years counts as one of parking, which is kept for 3,650
days. The ages and filters of `list` assume the same.

If a call of `run` has the same key, `show` and `forget` also name its record, `payments#%run#p-1`. To delete that,
pass its id without `--consumer`. `list` has the ids of HTTP requests.

They also name the redrive of a parked key, which says if its item was run. To use the key for new work, run or
delete the item, then `forget p-1 --consumer payments`; add `'p-1#redrive'` if the item was run.

`forget` refuses what looks like a business item.";

/// Joins sections, and ends with the exit codes.
pub(crate) fn sections(texts: &[&str]) -> String {
    [texts, &[EXIT_CODES]].concat().join("\n\n")
}
