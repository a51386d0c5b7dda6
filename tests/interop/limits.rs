//! The risks of one table: Powertools completes and deletes records without looking at their owner.
//!
//! The rustdoc of `Key::powertools_python` describes these cases. A test that fails here is good news: change that text.

use lambda_idempotency::Done;
use serde_json::json;

use crate::powertools::{Call, End};
use crate::sides::{LATER, PREFIX, both_sides};

#[tokio::test]
async fn a_late_failure_there_deletes_our_record_and_the_work_is_done_again() {
    for (here, mut there) in both_sides().await {
        there.begin(&Call::new(PREFIX, "o-1").failing()).await;
        here.lab.advance(LATER);
        let done = here.order("o-1", "first").await.unwrap();
        assert_eq!(done, Done::Completed(json!("first")));
        let end = there.go_on().await;
        assert!(matches!(end, End::Failed(_)), "{end:?}");
        assert!(here.lab.records().await.unwrap().is_empty());
        let again = here.order("o-1", "second").await.unwrap();
        assert_eq!(again, Done::Completed(json!("second")));
    }
}

#[tokio::test]
async fn a_late_completion_there_wins_over_work_in_progress_here() {
    for (here, mut there) in both_sides().await {
        there
            .begin(&Call::new(PREFIX, "o-1").returning("theirs"))
            .await;
        here.lab.advance(LATER);
        let meanwhile = async {
            assert_eq!(there.go_on().await, End::Ran(json!("theirs")));
        };
        let done = here.order_while("o-1", "ours", meanwhile).await.unwrap();
        // Our writes are not applied, and we say so.
        assert_eq!(done, Done::Duplicate(Some(json!("theirs"))));
        assert!(here.orders().await.is_empty());
    }
}

#[tokio::test]
async fn a_late_completion_there_replaces_our_result() {
    for (here, mut there) in both_sides().await {
        there
            .begin(&Call::new(PREFIX, "o-1").returning("theirs"))
            .await;
        here.lab.advance(LATER);
        here.order("o-1", "ours").await.unwrap();
        assert_eq!(there.go_on().await, End::Ran(json!("theirs")));
        let done = here.order("o-1", "ours").await.unwrap();
        assert_eq!(done, Done::Duplicate(Some(json!("theirs"))));
        assert_eq!(here.orders().await, ["o-1"]);
    }
}
