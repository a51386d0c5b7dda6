//! Each row of each table of docs/design.md, "The protocol of one key", in the order of the tables.

use super::*;
use crate::error::OwnerKind::{Client, Consumer};
use crate::protocol::answer::Failure::{self, *};
use crate::protocol::refusal::Refusal::{self, *};

const DESIGN: &str = include_str!("../../../docs/design.md");

const CAUSE: Next = failed(Why::Cause, true);
const UNKNOWN: Next = failed(Why::Cause, false);

const fn failed(why: Why, is_known: bool) -> Next {
    Next::End(End::Failed { why, is_known })
}

/// Compares the names of the rows with the first column of this table.
fn agrees(table: &str, rows: &[&str]) {
    let (_, section) = DESIGN
        .split_once(&format!("\n### {table}\n"))
        .expect("the table is in docs/design.md");
    let section = section.split("\n#").next().unwrap_or_default();
    let written: Vec<&str> = section
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split(" | ").next())
        .skip(1)
        .filter(|cell| !cell.starts_with("---"))
        .collect();
    let mut named = rows.to_vec();
    named.dedup();
    assert_eq!(written, named, "the rows of {table}");
}

/// Returns a record that this attempt or another attempt has written.
fn record(refusal: Refusal) -> ObservedRecord {
    ObservedRecord::Record {
        refusal,
        is_completed: matches!(
            refusal,
            AlreadyApplied | Duplicate | OtherOwner(_) | PayloadMismatch
        ),
        is_past: false,
    }
}

/// Returns a record that a claim could replace.
fn free(refusal: Refusal) -> ObservedRecord {
    ObservedRecord::Record {
        refusal,
        is_completed: false,
        is_past: true,
    }
}

/// Returns a record that is in progress for another owner or another payload.
fn in_progress_for(refusal: Refusal) -> ObservedRecord {
    ObservedRecord::Record {
        refusal,
        is_completed: false,
        is_past: false,
    }
}

fn claiming() -> Machine {
    Machine::start(Mode::ClaimFirst, false).0
}

/// Makes an attempt whose handler runs.
fn handling(mode: Mode) -> Machine {
    let (mut machine, first) = Machine::start(mode, false);
    if first == Next::Claim {
        assert_eq!(machine.on_claim(ClaimReply::Claimed), Next::Handle);
    }
    machine
}

/// Makes an attempt whose commit is sent.
fn committing(mode: Mode) -> Machine {
    let mut machine = handling(mode);
    assert_eq!(
        machine.on_handled(Handled::Ready),
        Next::Commit(WriteSet::First)
    );
    machine
}

/// Makes an attempt whose commit had no answer, so that a copy may still be applied.
fn committing_again(mode: Mode) -> Machine {
    let mut machine = committing(mode);
    let reply = CommitReply::Failed(Unknown);
    assert_eq!(machine.on_commit(reply, false), Next::Wait);
    assert_eq!(machine.again(), Next::Commit(WriteSet::Same));
    machine
}

/// Makes an attempt that releases its claim, with or without a commit that was sent.
fn releasing(commit_was_sent: bool) -> Machine {
    let mut machine = if commit_was_sent {
        committing(Mode::ClaimFirst)
    } else {
        handling(Mode::ClaimFirst)
    };
    let step = if commit_was_sent {
        machine.on_commit(CommitReply::Impossible, false)
    } else {
        machine.on_handled(Handled::Failed)
    };
    assert_eq!(step, Next::Release);
    machine
}

fn reading(read_for: ReadFor) -> Machine {
    let (machine, step) = match read_for {
        ReadFor::RefusedClaim => {
            let mut machine = claiming();
            let step = machine.on_claim(ClaimReply::Refused(ObservedRecord::Nothing));
            (machine, step)
        }
        ReadFor::Look => Machine::start(Mode::ClaimAtCommit, true),
        ReadFor::RefusedCommit => {
            let mut machine = committing(Mode::ClaimFirst);
            let step =
                machine.on_commit(CommitReply::RecordRefused(ObservedRecord::Nothing), false);
            (machine, step)
        }
        ReadFor::Outcome => {
            let mut machine = committing(Mode::ClaimAtCommit);
            let step = machine.no_answer();
            (machine, step)
        }
        ReadFor::RefusedRelease => {
            let mut machine = releasing(true);
            let step = machine.on_release(ReleaseReply::Refused(ObservedRecord::Nothing));
            (machine, step)
        }
    };
    assert_eq!(step, Next::Read(read_for));
    machine
}

#[test]
fn start() {
    let rows = [
        ("claim first", Mode::ClaimFirst, false, Next::Claim),
        ("claim first", Mode::ClaimFirst, true, Next::Claim),
        (
            "at commit, and it may be done",
            Mode::ClaimAtCommit,
            true,
            Next::Read(ReadFor::Look),
        ),
        ("at commit", Mode::ClaimAtCommit, false, Next::Handle),
        ("by version", Mode::ByVersion, false, Next::Handle),
        ("by version", Mode::ByVersion, true, Next::Handle),
        ("unprotected", Mode::Unprotected, false, Next::Handle),
        ("unprotected", Mode::Unprotected, true, Next::Handle),
    ];
    agrees("Start", &rows.map(|row| row.0));
    for (row, mode, may_be_done, step) in rows {
        assert_eq!(Machine::start(mode, may_be_done).1, step, "{row}");
    }
}

#[test]
fn claim() {
    let refused = |refusal| ClaimReply::Refused(record(refusal));
    let mismatch = failed(Why::PayloadMismatch, true);
    let shown_as_free = ClaimReply::Refused(free(InProgress));
    let in_progress = failed(Why::InProgress, true);
    let unreadable = ClaimReply::Refused(ObservedRecord::Unreadable);
    let another = "another failure";
    let rows = [
        ("claimed", ClaimReply::Claimed, Next::Handle),
        (
            "refused, record not shown",
            ClaimReply::Refused(ObservedRecord::Nothing),
            Next::Read(ReadFor::RefusedClaim),
        ),
        (
            "refused: `INPROGRESS` with my token",
            refused(AlreadyApplied),
            Next::Handle,
        ),
        (
            "refused: another owner",
            refused(OtherOwner(Client)),
            failed(Why::OtherOwner(Client), true),
        ),
        (
            "refused: another owner",
            ClaimReply::Refused(in_progress_for(OtherOwner(Consumer))),
            failed(Why::OtherOwner(Consumer), true),
        ),
        (
            "refused: another payload",
            refused(PayloadMismatch),
            mismatch,
        ),
        (
            "refused: `COMPLETED`",
            refused(Duplicate),
            Next::End(End::Duplicate),
        ),
        (
            "refused: `INPROGRESS`, abandoned, with results of steps",
            refused(HoldsSteps),
            failed(Why::HoldsSteps, true),
        ),
        ("refused: `INPROGRESS`", refused(InProgress), in_progress),
        // It was not free when the claim was refused.
        ("refused: `INPROGRESS`", shown_as_free, in_progress),
        (
            "refused: unreadable (unknown status, wrong types)",
            unreadable,
            failed(Why::Unreadable, true),
        ),
        ("rejected", ClaimReply::Failed(Rejected), Next::Release),
        (another, ClaimReply::Failed(Conflict), Next::Wait),
        (another, ClaimReply::Failed(Throttled), Next::Wait),
        (another, ClaimReply::Failed(NotSent), Next::Wait),
        (another, ClaimReply::Failed(SignatureExpired), Next::Wait),
        (another, ClaimReply::Failed(Unknown), Next::Wait),
        (another, ClaimReply::Failed(Unclassified), Next::Wait),
    ];
    let ended = "refused: a free record, with steps, the first time";
    let mut named: Vec<&str> = rows.iter().map(|row| row.0).collect();
    named.insert(3, ended);
    agrees("Claim", &named);
    for (row, reply, step) in rows {
        assert_eq!(claiming().on_claim(reply), step, "{row}: {reply:?}");
    }
    for refusal in [InProgress, OtherOwner(Client), PayloadMismatch, Duplicate] {
        let mut machine = claiming().with_steps();
        let ended = ClaimReply::Refused(free(refusal));
        assert_eq!(machine.on_claim(ended), Next::ClaimAnew, "{refusal:?}");
        assert_ne!(machine.on_claim(ended), Next::ClaimAnew, "only once");
    }
}

#[test]
fn read() {
    use ReadFor::*;
    let shown = |refusal| Ok(record(refusal));
    let mismatch = failed(Why::PayloadMismatch, true);
    let duplicate = Next::End(End::Duplicate);
    let rejected = "any: rejected";
    let wait = "any: another failure";
    let before = "refused claim, look: another record";
    let commit_row = "refused commit: a record";
    let nothing = "outcome: no record, a free one, or an unreadable one";
    let release_row = "refused release: any";
    let rows: Vec<(&str, ReadFor, Result<ObservedRecord, Failure>, Next)> = vec![
        (rejected, RefusedClaim, Err(Rejected), Next::Release),
        (rejected, Look, Err(Rejected), CAUSE),
        (
            rejected,
            RefusedCommit,
            Err(Rejected),
            failed(Why::RefusalUnread, false),
        ),
        (rejected, Outcome, Err(Rejected), UNKNOWN),
        (rejected, RefusedRelease, Err(Rejected), UNKNOWN),
        (wait, RefusedClaim, Err(Unclassified), Next::Wait),
        (wait, Look, Err(Throttled), Next::Wait),
        (wait, RefusedCommit, Err(Unknown), Next::Wait),
        (wait, Outcome, Err(Conflict), Next::Wait),
        (wait, RefusedRelease, Err(NotSent), Next::Wait),
        (
            "refused claim: no record",
            RefusedClaim,
            Ok(ObservedRecord::Nothing),
            Next::Wait,
        ),
        (
            "look: no record, or a free one",
            Look,
            Ok(ObservedRecord::Nothing),
            Next::Handle,
        ),
        (
            "look: no record, or a free one",
            Look,
            Ok(free(InProgress)),
            Next::Handle,
        ),
        (
            "look: no record, or a free one",
            Look,
            Ok(free(PayloadMismatch)),
            Next::Handle,
        ),
        (before, RefusedClaim, shown(AlreadyApplied), Next::Handle),
        (before, RefusedClaim, shown(Duplicate), duplicate),
        (before, RefusedClaim, shown(PayloadMismatch), mismatch),
        // It is free by now, but this attempt has not claimed it.
        (
            before,
            RefusedClaim,
            Ok(free(InProgress)),
            failed(Why::InProgress, true),
        ),
        (before, Look, shown(Duplicate), duplicate),
        (
            before,
            Look,
            shown(OtherOwner(Client)),
            failed(Why::OtherOwner(Client), true),
        ),
        (
            before,
            Look,
            shown(InProgress),
            failed(Why::InProgress, true),
        ),
        (
            before,
            Look,
            Ok(ObservedRecord::Unreadable),
            failed(Why::Unreadable, true),
        ),
        (
            "refused commit: no record",
            RefusedCommit,
            Ok(ObservedRecord::Nothing),
            failed(Why::RecordGone, true),
        ),
        (
            commit_row,
            RefusedCommit,
            shown(AlreadyApplied),
            Next::End(End::AlreadyCommitted),
        ),
        (
            commit_row,
            RefusedCommit,
            shown(LeaseLost),
            failed(Why::LeaseLost, true),
        ),
        (nothing, Outcome, Ok(ObservedRecord::Nothing), UNKNOWN),
        (nothing, Outcome, Ok(free(Duplicate)), UNKNOWN),
        (nothing, Outcome, Ok(ObservedRecord::Unreadable), UNKNOWN),
        (
            "outcome: `COMPLETED` with my token",
            Outcome,
            shown(AlreadyApplied),
            Next::End(End::AlreadyCommitted),
        ),
        (
            "outcome: another owner",
            Outcome,
            shown(OtherOwner(Client)),
            failed(Why::OtherOwner(Client), true),
        ),
        (
            "outcome: another owner",
            Outcome,
            Ok(in_progress_for(OtherOwner(Consumer))),
            failed(Why::OtherOwner(Consumer), false),
        ),
        (
            "outcome: another payload",
            Outcome,
            shown(PayloadMismatch),
            mismatch,
        ),
        (
            "outcome: another payload",
            Outcome,
            Ok(in_progress_for(PayloadMismatch)),
            failed(Why::PayloadMismatch, false),
        ),
        ("outcome: `COMPLETED`", Outcome, shown(Duplicate), duplicate),
        ("outcome: `INPROGRESS`", Outcome, shown(InProgress), UNKNOWN),
        (
            release_row,
            RefusedRelease,
            Ok(ObservedRecord::Nothing),
            CAUSE,
        ),
        (
            release_row,
            RefusedRelease,
            Ok(ObservedRecord::Unreadable),
            UNKNOWN,
        ),
        (
            release_row,
            RefusedRelease,
            shown(AlreadyApplied),
            Next::End(End::AlreadyCommitted),
        ),
    ];
    agrees("Read", &rows.iter().map(|row| row.0).collect::<Vec<_>>());
    for (row, read_for, answer, step) in rows {
        let mut machine = reading(read_for);
        assert_eq!(
            machine.on_read(answer),
            step,
            "{row}: {read_for:?}, {answer:?}"
        );
    }
    let mut machine = reading(RefusedClaim);
    machine.on_read(Ok(ObservedRecord::Nothing));
    assert_eq!(machine.again(), Next::Claim);
}

#[test]
fn handler() {
    let worked = "a transaction";
    let open = "a transaction, and a step whose result has not reached the handler";
    let strict = "a transaction, and a strict step that has failed, or that the record names and the handler has not reached";
    let blocked = "a transaction, and a step that was blocked, or whose result can't be read";
    let not = "an error, a panic, out of time, a transaction over the limits or against V1 or V2";
    let commit = Next::Commit(WriteSet::First);
    let unclaimed = "anything else, at commit";
    let read = Next::Read(ReadFor::Outcome);
    let rows = [
        (worked, Mode::ClaimFirst, Handled::Ready, commit),
        (worked, Mode::ClaimAtCommit, Handled::Ready, commit),
        (worked, Mode::Unprotected, Handled::Ready, commit),
        (unclaimed, Mode::ClaimAtCommit, Handled::StepOpen, read),
        (unclaimed, Mode::ClaimAtCommit, Handled::Failed, read),
        (open, Mode::ClaimFirst, Handled::StepOpen, Next::Release),
        (strict, Mode::ClaimFirst, Handled::StepOpen, Next::Release),
        (blocked, Mode::ClaimFirst, Handled::StepOpen, Next::Release),
        (not, Mode::ClaimFirst, Handled::Failed, Next::Release),
        (not, Mode::ByVersion, Handled::Failed, CAUSE),
        (not, Mode::Unprotected, Handled::Failed, CAUSE),
    ];
    agrees("Handler", &rows.map(|row| row.0));
    for (row, mode, handled, step) in rows {
        assert_eq!(handling(mode).on_handled(handled), step, "{row}: {mode:?}");
    }
}

#[test]
fn step() {
    let held = StepReply::Recorded { is_held: true };
    let lost = StepReply::Recorded { is_held: false };
    let refused = |refusal| StepReply::Refused(record(refusal));
    let commit_row = "refused: a record";
    let rows = [
        ("recorded, and the key is mine", held, Next::Handle),
        (
            "recorded, and the key is another's or no one's",
            lost,
            failed(Why::LeaseLost, true),
        ),
        (
            "refused, record not shown",
            StepReply::Refused(ObservedRecord::Nothing),
            Next::Read(ReadFor::RefusedCommit),
        ),
        (commit_row, refused(Duplicate), Next::End(End::Duplicate)),
        (commit_row, refused(LeaseLost), failed(Why::LeaseLost, true)),
        ("rejected", StepReply::Failed(Rejected), Next::Release),
        ("another failure", StepReply::Failed(Unknown), Next::Wait),
        (
            "another failure",
            StepReply::Failed(Unclassified),
            Next::Wait,
        ),
    ];
    agrees("Step", &rows.map(|row| row.0));
    for (row, reply, step) in rows {
        let mut machine = handling(Mode::ClaimFirst).with_steps();
        assert_eq!(machine.on_step(reply), step, "{row}: {reply:?}");
    }
}

#[test]
fn commit() {
    use FailedCondition::*;
    use Mode::{ByVersion, ClaimAtCommit, ClaimFirst, Unprotected};
    let refused = |refusal| CommitReply::RecordRefused(record(refusal));
    let condition = CommitReply::ConditionFailed;
    let failure = CommitReply::Failed;
    let other_owner = "record refused: another owner";
    let other_payload = "record refused: another payload";
    let at_commit = "record refused: `INPROGRESS`, at commit";
    let types = "condition: suspect";
    let may_land = "condition: any, unprotected, and a copy may land";
    let impossible = "impossible, or its client token was used by another request";
    let wait = "a failure that is worth another attempt";
    let hopeless = "another failure";
    // The attempt, whether it has sent a copy without an answer, the answer, the step.
    let rows: Vec<(&str, Mode, bool, CommitReply, Next)> = vec![
        (
            "ok",
            ClaimFirst,
            false,
            CommitReply::Committed,
            Next::End(End::Committed),
        ),
        (
            "ok",
            ClaimAtCommit,
            true,
            CommitReply::Committed,
            Next::End(End::Committed),
        ),
        (
            "record refused, not shown",
            ClaimFirst,
            false,
            CommitReply::RecordRefused(ObservedRecord::Nothing),
            Next::Read(ReadFor::RefusedCommit),
        ),
        (
            "record refused: `COMPLETED` with my token",
            ClaimFirst,
            true,
            refused(AlreadyApplied),
            Next::End(End::AlreadyCommitted),
        ),
        (
            other_owner,
            ClaimFirst,
            true,
            refused(OtherOwner(Client)),
            failed(Why::OtherOwner(Client), true),
        ),
        (
            other_owner,
            ClaimAtCommit,
            true,
            refused(OtherOwner(Consumer)),
            failed(Why::OtherOwner(Consumer), true),
        ),
        (
            other_owner,
            ClaimAtCommit,
            true,
            CommitReply::RecordRefused(in_progress_for(OtherOwner(Client))),
            failed(Why::OtherOwner(Client), false),
        ),
        (
            other_payload,
            ClaimFirst,
            true,
            refused(PayloadMismatch),
            failed(Why::PayloadMismatch, true),
        ),
        (
            other_payload,
            ClaimAtCommit,
            true,
            refused(PayloadMismatch),
            failed(Why::PayloadMismatch, true),
        ),
        (
            other_payload,
            ClaimAtCommit,
            true,
            CommitReply::RecordRefused(in_progress_for(PayloadMismatch)),
            failed(Why::PayloadMismatch, false),
        ),
        (
            "record refused: `COMPLETED`",
            ClaimFirst,
            false,
            refused(Duplicate),
            Next::End(End::Duplicate),
        ),
        (
            at_commit,
            ClaimAtCommit,
            false,
            refused(InProgress),
            failed(Why::InProgress, true),
        ),
        (
            at_commit,
            ClaimAtCommit,
            true,
            refused(InProgress),
            failed(Why::InProgress, false),
        ),
        (
            "record refused: `INPROGRESS`, claim first",
            ClaimFirst,
            true,
            refused(LeaseLost),
            failed(Why::LeaseLost, true),
        ),
        (
            "record refused: unreadable",
            ClaimAtCommit,
            true,
            CommitReply::RecordRefused(ObservedRecord::Unreadable),
            failed(Why::Unreadable, false),
        ),
        (types, ClaimFirst, false, condition(Suspect), Next::Release),
        (types, ByVersion, false, condition(Suspect), CAUSE),
        (types, Unprotected, false, condition(Suspect), CAUSE),
        (
            may_land,
            Unprotected,
            true,
            condition(VersionGuard),
            UNKNOWN,
        ),
        (
            may_land,
            Unprotected,
            true,
            condition(WithAlternative),
            UNKNOWN,
        ),
        (
            "condition: a newer version, by version, and a copy may land",
            ByVersion,
            true,
            condition(VersionGuard),
            Next::Commit(WriteSet::Nothing),
        ),
        (
            "condition: a newer version or a missing item, with `if_stale`",
            ClaimFirst,
            false,
            condition(VersionGuardWithAlternative),
            Next::Commit(WriteSet::Alternative),
        ),
        (
            "condition: a newer version or a missing item",
            ClaimFirst,
            true,
            condition(VersionGuard),
            Next::Commit(WriteSet::Nothing),
        ),
        (
            "condition: a newer version or a missing item",
            Unprotected,
            false,
            condition(VersionGuard),
            Next::Commit(WriteSet::Nothing),
        ),
        (
            "condition: another, with an alternative",
            ClaimAtCommit,
            true,
            condition(WithAlternative),
            Next::Commit(WriteSet::Alternative),
        ),
        (
            "condition: another",
            ClaimFirst,
            false,
            condition(WithoutAlternative),
            Next::Release,
        ),
        (
            "condition: another",
            ClaimAtCommit,
            false,
            condition(WithoutAlternative),
            Next::Read(ReadFor::Outcome),
        ),
        (
            impossible,
            ClaimFirst,
            false,
            CommitReply::Impossible,
            Next::Release,
        ),
        (
            impossible,
            Unprotected,
            true,
            CommitReply::Impossible,
            UNKNOWN,
        ),
        (wait, ByVersion, false, failure(Conflict), Next::Wait),
        (wait, ByVersion, false, failure(Unknown), Next::Wait),
        (wait, ClaimFirst, false, failure(Conflict), Next::Wait),
        (wait, ClaimFirst, false, failure(Throttled), Next::Wait),
        (wait, ClaimFirst, false, failure(Unknown), Next::Wait),
        (wait, ClaimFirst, false, failure(NotSent), Next::Wait),
        (
            wait,
            ClaimFirst,
            false,
            failure(SignatureExpired),
            Next::Wait,
        ),
        (
            hopeless,
            ClaimFirst,
            false,
            failure(Rejected),
            Next::Release,
        ),
        (
            hopeless,
            ClaimAtCommit,
            false,
            failure(Unclassified),
            Next::Read(ReadFor::Outcome),
        ),
        (hopeless, Unprotected, false, failure(Rejected), CAUSE),
        (hopeless, Unprotected, false, failure(Unclassified), UNKNOWN),
    ];
    agrees("Commit", &rows.iter().map(|row| row.0).collect::<Vec<_>>());
    for (row, mode, sent_before, reply, step) in rows {
        let mut machine = if sent_before {
            committing_again(mode)
        } else {
            committing(mode)
        };
        assert_eq!(
            machine.on_commit(reply, false),
            step,
            "{row}: {mode:?}, {reply:?}"
        );
    }
}

#[test]
fn release() {
    let refused = |refusal| ReleaseReply::Refused(record(refusal));
    let read = Next::Read(ReadFor::RefusedRelease);
    let none = "refused: no record, or a free one";
    let unreadable = "refused: unreadable";
    let wait = "another failure";
    let rows: Vec<(&str, bool, ReleaseReply, Next)> = vec![
        ("released", true, ReleaseReply::Released, CAUSE),
        (
            "refused, record not shown, a commit was sent",
            true,
            ReleaseReply::Refused(ObservedRecord::Nothing),
            read,
        ),
        (
            none,
            false,
            ReleaseReply::Refused(ObservedRecord::Nothing),
            CAUSE,
        ),
        (none, true, ReleaseReply::Refused(free(Duplicate)), CAUSE),
        (
            "refused: `COMPLETED` with my token",
            true,
            refused(AlreadyApplied),
            Next::End(End::AlreadyCommitted),
        ),
        (
            "refused: another owner",
            true,
            refused(OtherOwner(Client)),
            failed(Why::OtherOwner(Client), true),
        ),
        (
            "refused: another payload",
            true,
            refused(PayloadMismatch),
            failed(Why::PayloadMismatch, true),
        ),
        (
            "refused: `COMPLETED`",
            true,
            refused(Duplicate),
            Next::End(End::Duplicate),
        ),
        ("refused: `INPROGRESS`", true, refused(LeaseLost), CAUSE),
        (
            unreadable,
            true,
            ReleaseReply::Refused(ObservedRecord::Unreadable),
            UNKNOWN,
        ),
        (
            unreadable,
            false,
            ReleaseReply::Refused(ObservedRecord::Unreadable),
            CAUSE,
        ),
        ("rejected", true, ReleaseReply::Failed(Rejected), UNKNOWN),
        ("rejected", false, ReleaseReply::Failed(Rejected), CAUSE),
        (wait, true, ReleaseReply::Failed(Conflict), Next::Wait),
        (wait, true, ReleaseReply::Failed(Unclassified), Next::Wait),
        (wait, false, ReleaseReply::Failed(Throttled), Next::Wait),
    ];
    agrees("Release", &rows.iter().map(|row| row.0).collect::<Vec<_>>());
    for (row, commit_was_sent, reply, step) in rows {
        let mut machine = releasing(commit_was_sent);
        assert_eq!(machine.on_release(reply), step, "{row}: {reply:?}");
    }
}

#[test]
fn giving_up() {
    use Mode::{ClaimAtCommit, ClaimFirst, Unprotected};
    let claim = "claim, read of a refused claim";
    let handler = "handler";
    let commit = "commit";
    let release = "release, read of a refused release";
    let mut after_failure = handling(ClaimAtCommit);
    after_failure.on_handled(Handled::Failed);
    let rows: Vec<(&str, Machine, Next)> = vec![
        (claim, claiming(), Next::Release),
        (claim, reading(ReadFor::RefusedClaim), Next::Release),
        ("look", reading(ReadFor::Look), CAUSE),
        (handler, handling(ClaimFirst), Next::Release),
        (handler, handling(ClaimAtCommit), CAUSE),
        (commit, committing(ClaimFirst), Next::Release),
        (commit, committing(ClaimAtCommit), CAUSE),
        (commit, committing(Unprotected), CAUSE),
        (
            commit,
            committing_again(ClaimAtCommit),
            Next::Read(ReadFor::Outcome),
        ),
        (commit, committing_again(Unprotected), UNKNOWN),
        (
            "read of a refused commit",
            reading(ReadFor::RefusedCommit),
            failed(Why::RefusalUnread, false),
        ),
        (
            "read of the outcome, and no commit was sent",
            after_failure,
            failed(Why::OutcomeUnread, true),
        ),
        ("read of the outcome", reading(ReadFor::Outcome), UNKNOWN),
        (release, releasing(false), CAUSE),
        (release, releasing(true), UNKNOWN),
        (release, reading(ReadFor::RefusedRelease), UNKNOWN),
    ];
    agrees(
        "Giving up",
        &rows.iter().map(|row| row.0).collect::<Vec<_>>(),
    );
    for (row, mut machine, step) in rows {
        assert_eq!(machine.give_up(), step, "{row}: {machine:?}");
    }
    // Without an answer to a commit, a copy of it may land.
    assert_eq!(
        committing(ClaimAtCommit).no_answer(),
        Next::Read(ReadFor::Outcome)
    );
    assert_eq!(committing(Unprotected).no_answer(), UNKNOWN);
    assert_eq!(claiming().no_answer(), Next::Release);
}

#[test]
fn settling() {
    use Mode::{ByVersion, ClaimAtCommit, ClaimFirst, Unprotected};
    let rows = [
        ("claim first", ClaimFirst, Throttled, Next::Release),
        ("claim first", ClaimFirst, NotSent, Next::Release),
        (
            "at commit, and a commit may have left",
            ClaimAtCommit,
            Throttled,
            Next::Read(ReadFor::Outcome),
        ),
        (
            "at commit otherwise, by version, or unprotected",
            ClaimAtCommit,
            NotSent,
            CAUSE,
        ),
        (
            "at commit otherwise, by version, or unprotected",
            Unprotected,
            Throttled,
            CAUSE,
        ),
        (
            "at commit otherwise, by version, or unprotected",
            Unprotected,
            Unknown,
            UNKNOWN,
        ),
        (
            "at commit otherwise, by version, or unprotected",
            ByVersion,
            Unknown,
            UNKNOWN,
        ),
    ];
    agrees("Settling", &rows.map(|row| row.0));
    for (row, mode, failure, step) in rows {
        let mut machine = committing(mode);
        let reply = CommitReply::Failed(failure);
        assert_eq!(machine.on_commit(reply, false), Next::Wait);
        assert_eq!(machine.give_up(), step, "{row}: {mode:?}, {failure:?}");
    }
}

/// I8.
#[test]
fn a_failure_is_certain_only_if_no_copy_of_the_commit_can_land() {
    // A group may land although its member's own answer says that nothing was written.
    for (may_land, end) in [(true, UNKNOWN), (false, CAUSE)] {
        let mut machine = committing(Mode::ClaimAtCommit);
        let reply = CommitReply::ConditionFailed(FailedCondition::WithoutAlternative);
        let step = machine.on_commit(reply, may_land);
        assert_eq!(step, Next::Read(ReadFor::Outcome));
        assert_eq!(machine.on_read(Ok(ObservedRecord::Nothing)), end);
    }
    // Nor does it matter then that the member's own commit never left.
    let mut machine = committing(Mode::ClaimAtCommit);
    assert_eq!(
        machine.on_commit(CommitReply::Failed(NotSent), true),
        Next::Wait
    );
    assert_eq!(machine.give_up(), Next::Read(ReadFor::Outcome));
    // One that never left is no copy, unless an earlier one may have landed.
    for (first, end) in [(NotSent, CAUSE), (Unknown, Next::Read(ReadFor::Outcome))] {
        let mut machine = committing(Mode::ClaimAtCommit);
        for failure in [first, NotSent] {
            let reply = CommitReply::Failed(failure);
            assert_eq!(machine.on_commit(reply, false), Next::Wait);
        }
        assert_eq!(machine.give_up(), end);
    }
    // No later answer calls a copy back, not even the answer to another write set.
    for later in [
        CommitReply::Failed(Throttled),
        CommitReply::ConditionFailed(FailedCondition::VersionGuard),
        CommitReply::ConditionFailed(FailedCondition::WithAlternative),
    ] {
        let mut machine = committing_again(Mode::ClaimAtCommit);
        machine.on_commit(later, false);
        let step = machine.on_commit(CommitReply::Impossible, false);
        assert_eq!(step, Next::Read(ReadFor::Outcome));
        assert_eq!(
            machine.on_read(Ok(ObservedRecord::Nothing)),
            UNKNOWN,
            "{later:?}"
        );
    }
}

#[test]
fn a_request_is_repeated_as_it_was() {
    for (machine, step) in [
        (claiming(), Next::Claim),
        (reading(ReadFor::Look), Next::Read(ReadFor::Look)),
        (committing(Mode::Unprotected), Next::Commit(WriteSet::Same)),
        (releasing(true), Next::Release),
    ] {
        assert_eq!(machine.again(), step);
    }
}
