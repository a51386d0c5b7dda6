//! One test for each row of the design's table, in which that row wins against the later ones.

use aws_sdk_dynamodb::types::AttributeValue::{N, S};
use aws_sdk_dynamodb::types::ConditionCheck;
use serde_json::{Value, json};

use super::*;
use crate::Update;
use crate::transaction::Prepared;
use crate::transaction::convert::to_item;
use crate::transaction::item_id::KeyAttributes;

/// A write, and its result.
type Case = (Write, WriteResult);

const CHAIN: ChainState = ChainState {
    has_or_else: true,
    if_stale: IfStale::Missing,
    may_restart: true,
};
const WITH_IF_STALE: ChainState = ChainState {
    if_stale: IfStale::Ahead,
    ..CHAIN
};

fn update() -> Update {
    Update::of("items").key("id", "i")
}

fn condition() -> Write {
    let take = update().increment("stock", -1);
    take.when("stock >= :n").value(":n", 1).into()
}

fn lock() -> Write {
    condition().rerun_if_condition_fails()
}

fn guard() -> Write {
    let set = update().set("version = :v, title = :title");
    let set = set.value(":v", 5).value(":title", "new");
    Write::from(set.when("version < :v")).stale_if_condition_fails()
}

fn guard_of_the_message() -> Write {
    let check = ConditionCheck::builder()
        .table_name("items")
        .key("id", S("i".into()))
        .condition_expression("version < :v")
        .expression_attribute_values(":v", N("5".into()));
    Write::from(check.build().unwrap()).stale_if_condition_fails()
}

fn false_for(item: Value) -> WriteResult {
    WriteResult::False(Some(to_item(&item).unwrap()))
}

fn failed(failure: Failure) -> WriteResult {
    WriteResult::Failed(StoreError::new(failure, "error"))
}

fn newer(write: Write) -> Case {
    (write, false_for(json!({ "version": 6 })))
}

fn tie() -> Case {
    (guard(), false_for(json!({ "version": 5, "title": "old" })))
}

fn other_type(write: Write) -> Case {
    (write, false_for(json!({ "version": "6" })))
}

fn sold_out(write: Write) -> Case {
    (write, false_for(json!({ "stock": 0 })))
}

fn amount_as_text() -> Case {
    (condition(), false_for(json!({ "stock": "7" })))
}

fn busy(write: Write) -> Case {
    (write, failed(Failure::Conflict))
}

fn invalid() -> Case {
    (condition(), failed(Failure::Rejected))
}

/// Returns the alternative of `condition`, after another writer has restocked the item.
fn restocked() -> Case {
    let mut alternative = Prepared::nothing();
    alternative.writes = vec![update().increment("missed", 1).into()];
    alternative.add_opposite_conditions(&[condition()], &KeyAttributes::default());
    (alternative.writes.remove(0), WriteResult::False(None))
}

#[track_caller]
fn assert_decides<const N: usize>(chain: ChainState, cases: [Case; N], expected: &str) {
    let (writes, results): (Vec<_>, _) = cases.into_iter().unzip();
    let cancellation = Cancellation {
        record: None,
        writes: results,
    };
    let decision = decide(&writes, cancellation, chain);
    assert_eq!(format!("{decision:?}"), expected);
}

#[test]
fn a_reached_guard_of_the_whole_message_needs_no_other_result() {
    let whole = || newer(guard_of_the_message());
    assert_decides(CHAIN, [busy(guard()), tie(), invalid(), whole()], "Stale");
    assert_decides(WITH_IF_STALE, [other_type(guard()), whole()], "IfStale");
    let unproved = other_type(guard_of_the_message());
    assert_decides(CHAIN, [unproved], "Suspect(0, OtherType)");
}

#[test]
fn beside_a_reached_guard_only_the_guards_count() {
    let others = [invalid(), amount_as_text(), busy(lock()), newer(guard())];
    assert_decides(CHAIN, others, "Stale");
    assert_decides(CHAIN, [tie(), invalid()], "Suspect(0, Tie)");
    assert_decides(WITH_IF_STALE, [tie()], "IfStale");
    let if_stale = IfStale::Current;
    assert_decides(ChainState { if_stale, ..CHAIN }, [tie()], "Stale");
    for chain in [CHAIN, WITH_IF_STALE] {
        assert_decides(chain, [tie(), other_type(guard())], "Suspect(1, OtherType)");
    }
}

#[test]
fn a_reached_guard_is_suspect_if_the_guard_of_another_item_holds() {
    let beside = |other| [(other, WriteResult::Passed), newer(guard())];
    assert_decides(CHAIN, beside(guard()), "Suspect(1, OtherGuardHolds)");
    assert_decides(WITH_IF_STALE, beside(guard()), "IfStale");
    assert_decides(CHAIN, beside(guard_of_the_message()), "Stale");
}

#[test]
fn an_invalid_write_makes_the_commit_impossible() {
    let cases = [busy(guard()), amount_as_text(), invalid()];
    assert_decides(CHAIN, cases, "Impossible(Some(2), Rejected: error)");
    let cases = [(condition(), failed(Failure::Unclassified)), invalid()];
    assert_decides(CHAIN, cases, "Impossible(Some(1), Rejected: error)");
}

#[test]
fn a_busy_guard_or_lock_leaves_the_commit_undecided() {
    let conflict = "Undecided(Conflict: error)";
    assert_decides(CHAIN, [newer(guard()), busy(guard())], conflict);
    assert_decides(CHAIN, [amount_as_text(), busy(lock())], conflict);
    assert_decides(CHAIN, [sold_out(lock()), busy(guard())], conflict);
    let throttled = (condition(), failed(Failure::Throttled));
    assert_decides(CHAIN, [throttled, busy(condition())], conflict);
    let unknown = (condition(), failed(Failure::Unclassified));
    let expected = "Undecided(Unclassified: error)";
    assert_decides(CHAIN, [busy(condition()), unknown], expected);
}

#[test]
fn a_suspect_condition_fails_the_message() {
    let cases = [sold_out(lock()), restocked(), amount_as_text()];
    assert_decides(WITH_IF_STALE, cases, "Suspect(2, AmountAsText)");
}

#[test]
fn a_false_lock_is_a_lost_race() {
    let cases = [restocked(), busy(lock()), sold_out(lock())];
    assert_decides(CHAIN, cases, "LostRace([2])");
}

#[test]
fn a_remembered_condition_that_is_true_restarts_the_chain() {
    let cases = || [sold_out(condition()), restocked()];
    assert_decides(CHAIN, cases(), "Restart");
    let may_restart = false;
    let chain = ChainState {
        may_restart,
        ..CHAIN
    };
    assert_decides(chain, cases(), "OutOfRestarts([1])");
}

#[test]
fn an_ordinary_condition_takes_the_next_or_else() {
    let cases = || [busy(condition()), sold_out(condition())];
    assert_decides(CHAIN, cases(), "OrElse");
    let has_or_else = false;
    let chain = ChainState {
        has_or_else,
        ..WITH_IF_STALE
    };
    assert_decides(chain, cases(), "Fail");
}

#[test]
fn debug_does_not_show_a_stored_item() {
    assert_eq!(format!("{:?}", tie().1), "False");
}
