//! The templates of `cargo lambda new` agree with each other, and with the files that they repeat.
//!
//! `.ci/templates` makes their projects and runs their tests.

use std::collections::BTreeSet;

use crate::support::{file, report_on};

const MANIFEST: &str = "Cargo{{nil}}.toml";

/// Returns a file of the template `function`, and the same file of `orders`.
fn both(name: &str) -> [String; 2] {
    ["function", "orders"].map(|template| file(&format!("templates/{template}/{name}")))
}

/// Returns the text from `start` to the next `end`, or to the end of the file.
fn part<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).expect(start);
    rest.split_once(end).map_or(rest, |(part, _)| part)
}

#[test]
fn both_sam_templates_pass_every_rule() {
    for text in both("template.yaml") {
        let report = report_on(&text);
        assert_eq!((report.problems, report.unchecked), (vec![], vec![]));
    }
}

#[test]
fn the_files_that_both_templates_have_are_the_same() {
    for name in [
        ".gitignore",
        "CargoLambda.toml",
        "compose.yaml",
        "samconfig.toml",
    ] {
        let [function, orders] = both(name);
        assert_eq!(function, orders, "{name}");
    }
    let [function, orders] = both(MANIFEST);
    let without_outbox = orders
        .replace(r#", features = ["outbox"]"#, "")
        .replace(r#", "outbox""#, "");
    // The orders template stops two workers with one signal.
    let with_one_worker = without_outbox.replace(r#", "tokio/signal", "tokio/sync""#, "");
    assert_eq!(function, with_one_worker);
}

#[test]
fn the_parts_that_both_templates_have_are_the_same() {
    for (name, start, end) in [
        ("README.md", "\n## Test and deploy it", "\n## "),
        ("src/main.rs", "/// Returns the full name", "\n}"),
        ("template.yaml", "\nParameters:", "\n\n"),
        ("template.yaml", "\nGlobals:", "\n\n"),
        ("template.yaml", "\n  IdempotencyTable:", "\n\n"),
        ("template.yaml", "\n  Logs:", "DeadLettersAlarm:"),
    ] {
        let [function, orders] = both(name).map(|text| text.replace("Payments", "Orders"));
        assert_eq!(
            part(&function, start, end),
            part(&orders, start, end),
            "{name}"
        );
    }
}

#[test]
fn the_templates_start_the_localstack_that_the_cases_run_on() {
    let [compose, _] = both("compose.yaml");
    let ours = file("localstack/compose.yaml");
    assert_eq!(
        part(&compose, "image: ", " "),
        part(&ours, "LOCALSTACK_IMAGE:-", "}")
    );
}

#[test]
fn the_sample_payment_is_the_first_event_of_the_repository_without_its_queue() {
    let event = file("events/01-first-delivery.json");
    let lines = event.split_inclusive('\n');
    let without_queue: String = lines
        .filter(|line| !line.contains("eventSourceARN"))
        .collect();
    assert_eq!(
        file("templates/function/events/payment.json"),
        without_queue
    );
}

/// A deployed function would reject an event of a queue that it does not name.
#[test]
fn the_sample_order_names_no_queue() {
    assert!(!file("templates/orders/events/order.json").contains("eventSourceARN"));
}

#[test]
fn the_starter_and_the_sample_have_the_settings_of_the_templates() {
    let values = |path: &str, setting: &str| -> BTreeSet<String> {
        let text = file(path);
        let found = text.split(setting).skip(1);
        let values = found.filter_map(|rest| rest.split(['\n', '#', '}']).next());
        values.map(|value| value.trim().to_owned()).collect()
    };
    for (template, other) in [
        ("templates/function/template.yaml", "starter.yaml"),
        (
            "templates/orders/template.yaml",
            "examples/orders/template.yaml",
        ),
    ] {
        for setting in [
            "Runtime:",
            " Timeout:",
            "MemorySize:",
            "VisibilityTimeout:",
            "maxReceiveCount:",
            "{ MessageRetentionPeriod:",
            "TimeToLiveSpecification:",
            "RetentionInDays:",
            "FilterPattern:",
            "Action: [dynamodb:",
        ] {
            let ours = values(template, setting);
            assert!(!ours.is_empty(), "{template} lacks {setting}");
            assert_eq!(ours, values(other, setting), "{other}: {setting}");
        }
    }
}

/// CloudFormation can't roll back a first deployment that has created a protected table.
#[test]
fn a_parameter_turns_off_the_protection_of_each_table() {
    for path in [
        "template.yaml",
        "templates/function/template.yaml",
        "templates/orders/template.yaml",
        "examples/orders/template.yaml",
    ] {
        let text = file(path);
        let settings = text.matches("DeletionProtectionEnabled:").count();
        let by_parameter = text.matches("DeletionProtectionEnabled: !Ref DeletionProtection");
        assert_eq!(by_parameter.count(), settings, "{path}");
        let parameter = part(&text, "\n  DeletionProtection:\n", "Description:");
        assert!(parameter.contains(r#"Default: "true""#), "{path}");
    }
}

#[test]
fn the_sample_guards_an_order_as_the_template_does() {
    let template = file("templates/orders/src/orders.rs") + &file("templates/orders/src/main.rs");
    for (name, program) in [
        ("templates/orders", template),
        ("examples/orders", file("examples/orders/src/shop.rs")),
    ] {
        for code in [
            r#".key(Key::body("/order_id")?)"#,
            ".strict_steps()",
            ".idempotency.run(",
            r#".set("quantity = quantity - :n")"#,
            r#".when("quantity >= :n")"#,
            r#".when("attribute_not_exists("#,
            r#"message.step("charge", "#,
            r#".when("status = :reserved")"#,
        ] {
            assert!(program.contains(code), "{name} lacks {code}");
        }
    }
}
