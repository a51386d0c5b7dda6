//! The requests of `show --unfinished`.

use serde_json::{Value, json};

use crate::records::{end, given_up, run_on};
use crate::support::Endpoint;

const SHOW: [&str; 4] = ["show", "--unfinished", "--consumer", "payments"];

fn unfinished(id: &str) -> Value {
    let mut item = given_up();
    item["id"] = json!({"S": id});
    item["expiration"] = end(60 * 24);
    item
}

/// Shows this many unfinished records, which the table returns in ten pages.
fn only_the_scan_is_sent(count: usize) {
    const PAGES: usize = 10;
    let endpoint = Endpoint::new(move |operation, page| {
        if operation != "Scan" {
            return (200, "{}".to_owned());
        }
        let numbers = (page..count).step_by(PAGES);
        let items =
            Vec::from_iter(numbers.map(|number| unfinished(&format!("payments#p-{number}"))));
        let next = (page + 1 < PAGES).then(|| json!({"id": items.last().unwrap()["id"]}));
        (
            200,
            json!({"Items": items, "LastEvaluatedKey": next}).to_string(),
        )
    });
    let told = run_on(&endpoint, &SHOW);
    assert_eq!(told.code, 0, "{}", told.errors);
    let summary = format!("{count} of {count} records are unfinished");
    assert!(told.errors.contains(&summary), "{}", told.errors);
    assert_eq!(told.output.matches(": given up\n").count(), count);
    assert_eq!(endpoint.operations(), ["Scan"; PAGES]);
}

#[test]
fn no_request_is_sent_for_each_of_the_consumers_records() {
    only_the_scan_is_sent(300);
}

#[test]
#[ignore = "long: `.ci/run full` runs it"]
fn a_hundred_thousand_records_take_only_the_scan() {
    only_the_scan_is_sent(100_000);
}

#[test]
fn a_run_that_cannot_be_read_is_an_error() {
    let items = json!({"Items": [unfinished("payments#p-1"), {"id": {"S": "payments#%run#p-1"}}]});
    let endpoint = Endpoint::new(move |_, _| (200, items.to_string()));
    let parts = [
        "payments#p-1: given up",
        "payments#%run#p-1 is not a record",
    ];
    run_on(&endpoint, &SHOW).expect(2, &parts);
    assert_eq!(endpoint.operations(), ["Scan"]);
}

#[test]
fn only_the_run_of_another_consumer_is_read_singly() {
    const RUN: &str = "billing#%run#b-1";
    let mut record = unfinished("payments#p-1");
    let label = format!("%label#run#{}", "0".repeat(32));
    record["steps"]["M"][label] = json!({"S": json!(RUN).to_string()});
    let endpoint = Endpoint::new(move |operation, _| match operation {
        "Scan" => (200, json!({"Items": [record]}).to_string()),
        _ => (200, json!({"Item": unfinished(RUN)}).to_string()),
    });
    run_on(&endpoint, &SHOW).expect(0, &[&format!("{RUN}: given up")]);
    assert_eq!(endpoint.operations(), ["Scan", "GetItem"]);
    assert_eq!(endpoint.request("GetItem")["Key"]["id"]["S"], RUN);
}
