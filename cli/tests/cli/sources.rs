//! The queues that the command works on, and whose messages they hold.

use lambda_idempotency::Delivery;
use serde_json::json;

use crate::identity::letter;
use crate::queues::{POLICY, Queues};
use crate::support::{Endpoint, FUNCTION, LOST, error};

const LIST: &str = "ListDeadLetterSourceQueues";

/// Returns letters of `charges` (c), of `refunds` (r), and without a source.
fn shared(ids: &str) -> Queues {
    let mut queues = Queues::with(ids);
    queues.sources = vec!["charges", "refunds"];
    for letter in &mut queues.dead {
        if let Some(name) = queues
            .sources
            .iter()
            .find(|name| letter["Body"] == name[..1])
        {
            letter["Attributes"]["DeadLetterQueueSourceArn"] =
                format!("arn:aws:sqs:us-east-1:1:{name}").into();
        }
    }
    queues
}

fn failing(mut queues: Queues, operation: &'static str, answer: (u16, String)) -> Queues {
    queues.faults.insert(operation, answer);
    queues
}

#[test]
fn messages_of_another_queue_are_neither_judged_nor_moved() {
    for options in [
        "--to charges",
        "--to charges --all",
        "--from charges",
        "--from charges --to new",
    ] {
        shared("r c").expect(
            &format!("redrive dead {options}"),
            0,
            &["1 stay, because they come from refunds"],
            "c",
        );
    }
    shared("r c").expect(
        "replay-check dead --from charges",
        0,
        &["1 other queue, 1 run"],
        "",
    );
    for command in ["replay-check dead", "redrive dead --to new"] {
        shared("r c").expect(command, 2, &["charges, refunds", "--from"], "");
        shared("r c").expect(
            &format!("{command} --from typo"),
            3,
            &["--from charges"],
            "",
        );
    }
}

#[test]
fn messages_without_a_source_need_consent_in_a_shared_queue() {
    let consent = "--include-unknown-source";
    shared("x r c").expect("replay-check dead --from charges", 3, &[consent], "");
    shared("x r c").expect("redrive dead --to charges --all", 3, &[consent], "c");
    shared("x r c").expect(
        &format!("redrive dead --to charges {consent}"),
        0,
        &[],
        "x c",
    );
    for code in ["AccessDenied", "InvalidAction"] {
        failing(shared("x r c"), LIST, error(code, "no")).expect(
            "redrive dead --to charges",
            3,
            &[consent],
            "c",
        );
    }
}

#[test]
fn messages_of_the_only_source_can_be_moved_elsewhere() {
    for mut queues in [
        shared("x c"),
        failing(shared("x c"), LIST, error("InvalidAction", "no")),
    ] {
        queues.sources.pop();
        queues.expect(
            "redrive dead --from charges --to new --include-unknown-source",
            0,
            &["/new", "another table or consumer"],
            "x c",
        );
    }
}

#[test]
fn a_queue_elsewhere_is_not_taken_for_its_namesake() {
    for (queue, part) in [
        ("arn:aws:sqs:eu-west-1:1:dead", "AWS_REGION=eu-west-1"),
        (
            "https://sqs.eu-west-1.amazonaws.com/1/dead",
            "AWS_REGION=eu-west-1",
        ),
        ("arn:aws:sqs:us-east-1:2:dead", "account"),
    ] {
        for command in [
            "replay-check",
            "redrive --to new",
            "redrive dead --to",
            "redrive dead --from",
        ] {
            Queues::with("a").expect(&format!("{command} {queue}"), 2, &[part], "");
        }
    }
    Queues::with("a").expect("redrive arn:aws:sqs:us-east-1:1:dead --to new", 0, &[], "a");
}

#[test]
fn a_queue_is_not_moved_to_another_spelling_of_itself() {
    for url in ["http://127.0.0.1/1/dead/", "https://localhost/1/dead?a"] {
        Queues::with("a").expect(&format!("redrive dead --to {url}"), 2, &["itself"], "");
    }
}

#[test]
fn side_effects_of_reading_a_queue_are_told() {
    let give_back = "ChangeMessageVisibilityBatch";
    let rejected = json!({"Failed": [{"Id": "0", "Code": "InternalError"}]});
    let chained = json!({"Attributes": {"RedrivePolicy": POLICY}});
    for (operation, answer, code, part) in [
        ("ReceiveMessage", LOST, 2, "a reply was lost"),
        (
            give_back,
            error("AccessDenied", "no"),
            3,
            "1 may stay hidden",
        ),
        (
            give_back,
            (200, rejected.to_string()),
            3,
            "1 may stay hidden",
        ),
        (
            "GetQueueAttributes",
            (200, chained.to_string()),
            0,
            "counts toward `maxReceiveCount`",
        ),
    ] {
        failing(Queues::with("a"), operation, answer).expect(
            "replay-check dead --yes",
            code,
            &[part],
            "",
        );
    }
}

#[test]
fn dead_letters_of_other_services_need_consent() {
    for (attributes, body) in [
        (&[("RequestID", "r"), ("ErrorCode", "200")][..], "x"),
        (&[("RULE_ARN", "r")], "x"),
        (&[("SCHEDULE_ARN", "s")], "x"),
        (&[], r#"{"TopicArn":"t","UnsubscribeURL":"u"}"#),
        (&[], r#"{"requestContext":{},"requestPayload":{}}"#),
    ] {
        let queues = |more: &[(&str, &str)]| {
            let mut queues = Queues::with("a");
            queues.sources.push("q");
            queues
                .dead
                .push_back(letter(0, &[attributes, more].concat()));
            queues.dead[1]["Body"] = body.into();
            queues
        };
        let both = format!("a {body}");
        queues(&[]).expect("replay-check dead", 3, &["1 run, 1 unchecked"], "");
        queues(&[]).expect("redrive dead --all", 3, &["another queue or service"], "a");
        queues(&[]).expect("redrive dead --include-unknown-source", 0, &[], &both);
        let identity = Delivery::identity_value("first", body);
        queues(&[
            ("FailureReason", "the handler failed"),
            (Delivery::IDENTITY_ATTRIBUTE, &identity),
        ])
        .expect("redrive dead", 0, &[], &both);
    }
}

#[test]
fn a_message_of_a_former_source_shows_that_the_queue_is_shared() {
    for ids in ["x r c", "0 1 2 3 4 5 6 7 8 9 r c"] {
        for (command, moved) in [
            ("redrive dead --to charges", "c"),
            ("replay-check dead --from charges", ""),
        ] {
            let mut queues = shared(ids);
            queues.sources.pop();
            queues.expect(command, 3, &["--include-unknown-source"], moved);
        }
    }
}

#[test]
fn a_queue_that_is_no_source_is_not_silently_taken_for_one() {
    for (from, is_warned) in [("staging", true), ("refunds", false)] {
        let (told, _) = shared("x").run(&format!(
            "redrive dead --from {from} --include-unknown-source --dry-run"
        ));
        assert_eq!(told.errors.contains("check --from"), is_warned, "{told:?}");
    }
}

#[test]
fn a_failed_lookup_does_not_place_the_queue_in_another_account() {
    // The SDK retries this error, and the token is then still expired.
    let mut queues = Queues::with("a");
    let endpoint = Endpoint::reading(move |operation, _, request| match operation {
        "GetQueueUrl" => error("ExpiredToken", "no"),
        _ => queues.answer(operation, request),
    });
    let command = ["replay-check", "http://127.0.0.1/1/dead"];
    let told = endpoint.run(&[&command[..], &FUNCTION].concat());
    told.expect(2, &["can't confirm", "sign in again"]);
}

#[test]
fn a_former_source_counts_even_if_it_shows_late() {
    let ten = "0 1 2 3 4 5 6 7 8 9";
    for (count, policy, option, part, moved) in [
        ("0", "", "", "10 held", ""),
        ("10", "", "", "10 held", ""),
        ("11", POLICY, "", "9 names no source", ten),
        ("11", POLICY, "--dry-run", "9 names no source", ""),
    ] {
        let mut queues = shared(&format!("{ten} r"));
        queues.sources.pop();
        let answer =
            json!({"Attributes": {"ApproximateNumberOfMessages": count, "RedrivePolicy": policy}});
        failing(queues, "GetQueueAttributes", (200, answer.to_string())).expect(
            &format!("redrive dead --to charges --yes {option}"),
            3,
            &[part],
            moved,
        );
    }
}

#[test]
fn a_queue_without_sources_may_have_been_shared() {
    Queues::with("a").expect(
        "redrive dead --from q",
        3,
        &["--include-unknown-source"],
        "",
    );
    Queues::with("a").expect("redrive dead --to q", 0, &["If it was shared"], "a");
}

#[test]
fn a_dead_letter_of_sns_does_not_inherit_the_id_in_forwarded_attributes() {
    let forwarded = || {
        let mut queues = Queues::with("child");
        queues.sources = vec!["q"];
        queues.record("parent", "COMPLETED");
        let attributes = [
            ("RequestID", "r"),
            ("ErrorCode", "AccessDenied"),
            ("FailureReason", "the handler failed: closed"),
            ("OriginalMessageId", "parent"),
        ];
        queues.dead[0]["MessageAttributes"] = letter(0, &attributes)["MessageAttributes"].take();
        queues
    };
    forwarded().expect("redrive dead", 3, &["  unknown-source  "], "");
    forwarded().expect(
        "redrive dead --include-unknown-source --trust-options",
        0,
        &[],
        "child",
    );
}

#[test]
fn a_target_of_the_same_name_in_another_account_gets_a_warning() {
    let command = "redrive dead --from charges --to http://127.0.0.1/2/charges";
    shared("c").expect(command, 0, &["did not come from"], "c");
}

#[test]
fn a_new_arrival_hides_no_unread_message_of_a_fifo_group() {
    // SQS counts `a1` and one behind it. Then `b1` arrives.
    let mut counts = [("2", "0"), ("1", "2")].into_iter();
    let mut queues = Queues::with("a1 b1");
    let endpoint = Endpoint::reading(move |operation, _, request| match operation {
        "GetQueueAttributes" => {
            let (visible, hidden) = counts.next().unwrap();
            let attributes = json!({
                "QueueArn": "arn:aws:sqs:us-east-1:1:dead.fifo",
                "ApproximateNumberOfMessages": visible,
                "ApproximateNumberOfMessagesNotVisible": hidden,
            });
            (200, json!({ "Attributes": attributes }).to_string())
        }
        _ => queues.answer(operation, request),
    });
    let told = endpoint.run(&[&["replay-check", "dead.fifo"][..], &FUNCTION].concat());
    told.expect(3, &["2 run", "1 more messages were not read"]);
}

#[test]
fn messages_that_came_through_another_dead_letter_queue_need_consent() {
    let chain = || Queues {
        sources_of_sources: vec!["payments", "shipping"],
        ..shared("c")
    };
    let command = "redrive dead --from charges --to payments";
    chain().expect(command, 3, &["  unknown-source  "], "");
    chain().expect("replay-check dead --from charges", 3, &["1 unchecked"], "");
    let unnamed = Queues {
        sources: vec!["charges"],
        dead: Queues::with("x").dead,
        ..chain()
    };
    unnamed.expect(command, 3, &["  unknown-source  "], "");
    let mut queues = shared("c");
    let narrow_role = Endpoint::reading(move |operation, _, request| {
        match operation == LIST && request["QueueUrl"] != "http://127.0.0.1/1/dead" {
            true => error(
                "AWS.SimpleQueueService.NonExistentQueue",
                "or you do not have access to it",
            ),
            false => queues.answer(operation, request),
        }
    });
    let told = narrow_role.run(&Vec::from_iter(command.split(' ').chain(FUNCTION)));
    told.expect(3, &["can't find the queues before charges", "moved 0"]);
    let told = narrow_role.run(
        &[
            &["replay-check", "dead", "--from", "charges"][..],
            &FUNCTION,
        ]
        .concat(),
    );
    told.expect(3, &["payments#c  if the source is a dead-letter queue"]);
    chain().expect(&format!("{command} --include-unknown-source"), 0, &[], "c");
}

#[test]
fn the_remaining_source_is_not_taken_for_a_former_one() {
    let once_shared = || Queues {
        sources: vec!["refunds"],
        ..shared("r c")
    };
    let warning = ["other queues than refunds", "--from"];
    once_shared().expect(
        "redrive dead --to charges",
        2,
        &["messages of refunds", "--from"],
        "",
    );
    once_shared().expect("redrive dead", 2, &warning, "");
    once_shared().expect("replay-check dead", 3, &warning, "");
    once_shared().expect("redrive dead --from charges", 0, &[], "c");
    once_shared().expect("redrive dead --to refunds", 0, &[], "r");
}

#[test]
fn with_a_named_source_no_message_is_presumed_to_come_from_it() {
    let queues = Queues {
        sources: vec!["refunds"],
        ..shared("r x")
    };
    queues.expect(
        "redrive dead --from refunds",
        3,
        &["  unknown-source  "],
        "r",
    );
}

#[test]
fn half_an_emoji_does_not_hide_a_dead_letter_of_another_service() {
    let mut queues = Queues::with("a");
    queues.dead[0]["Body"] = r#"{"requestContext":{},"requestPayload":"\ud83d"}"#.into();
    queues.expect("redrive dead --to q", 3, &["another queue or service"], "");
}
