//! `cargo run -- kinesis` and others.

use crate::runs::{demo, output, stdout};

#[test]
fn the_second_delivery_of_an_event_adds_nothing() {
    for door in ["kinesis", "dynamodb-stream", "kafka", "event"] {
        let output = output(demo([door]));
        assert!(output.status.success(), "{output:?}");
        let text = stdout(&output);
        let (first, second) = text
            .split_once("second delivery: ")
            .expect("two deliveries");
        let completed = first.matches("  completed").count();
        assert!(completed > 0, "{text}");
        let items = format!(", items in the table: {completed}\n");
        assert!(first.contains(&items) && second.contains(&items), "{text}");
        assert_eq!(second.matches("  duplicate").count(), completed, "{text}");
    }
}

#[test]
fn the_outbox_turns_one_order_and_two_copies_into_one_parcel() {
    let text = stdout(&output(demo(["outbox"])));
    let counts = |line: &str| line.replace(|letter: char| !letter.is_ascii_digit(), "");
    let steps: Vec<_> = text.lines().skip(1).map(counts).collect();
    assert_eq!(steps, ["1100", "1100", "1110", "1020", "1021"], "{text}");
}
