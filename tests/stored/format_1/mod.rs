//! Stored format 1: records of each source and of each kind of key, and results of steps without any label.

mod parked;
mod stories;

use std::time::Duration;

use lambda_idempotency::Outcome;
use lambda_idempotency_testing::{Calls, TestError};

use super::restore;

#[tokio::test]
async fn the_stories_end_as_told() -> Result<(), TestError> {
    let lab = stories::start().await?;
    let ends = stories::complete(&lab).await?;
    assert!(!ends.is_empty());
    for (record, outcome, _) in &ends {
        assert_eq!(*outcome, Outcome::Completed, "{record}");
    }
    let begun = stories::begin(&lab, true).await?;
    assert_eq!(begun, [None, Some(Outcome::Failed), None]);
    Ok(())
}

#[tokio::test]
async fn what_a_released_version_completed_is_a_duplicate_with_its_result() -> Result<(), TestError>
{
    let fresh = stories::start().await?;
    let written = stories::complete(&fresh).await?;
    let lab = stories::start().await?;
    restore(&lab, include_str!("40ee7e6/items.json")).await?;
    let read = stories::complete(&lab).await?;
    assert_eq!(read.len(), written.len());
    for (written, read) in written.into_iter().zip(read) {
        assert_eq!(read, (written.0, Outcome::Duplicate, written.2));
    }
    Ok(())
}

#[tokio::test]
async fn what_a_released_version_began_is_left_alone_then_continued() -> Result<(), TestError> {
    let lab = stories::start().await?;
    restore(&lab, include_str!("40ee7e6/items.json")).await?;
    let [leased, released, without_steps] =
        [Outcome::InProgress, Outcome::Completed, Outcome::InProgress];
    let outcomes = stories::begin(&lab, false).await?;
    assert_eq!(outcomes, [leased, released, without_steps].map(Some));
    lab.advance(Duration::from_mins(1));
    let outcomes = stories::begin(&lab, false).await?;
    let [completed, duplicate] = [Outcome::Completed, Outcome::Duplicate];
    assert_eq!(outcomes, [completed, duplicate, completed].map(Some));
    assert_eq!(
        lab.fake::<Calls>().count("charge"),
        0,
        "charges that were recorded"
    );
    Ok(())
}
