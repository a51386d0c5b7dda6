//! Finds the member that does not fit where serde has lost its path.
//!
//! serde buffers the content of an enum with `#[serde(tag = "…")]` before it reads a variant, so
//! the path of an error ends at the enum. The error still quotes the wrong value. This module looks
//! for that value in the text, and confirms the find by decoding the text without that member.

use std::borrow::Cow;

use serde::de::DeserializeOwned;

use super::content;
use super::walk::{Start, Walk};

/// The most values to check. Each check decodes the whole text.
const MAX_TRIES: usize = 16;

/// One segment of the path to a value.
#[derive(Clone)]
enum PathSegment<'n> {
    /// The name of a member, as a slice of the text unless it has escapes.
    Member(Cow<'n, str>),
    Element(usize),
}

/// Returns the segments of the path to the value of which `error` complains. A name that is not a
/// field of `T` may be personal data, so it becomes `*`.
pub(super) fn find_fault_path<T: DeserializeOwned>(
    text: &str,
    error: &serde_json::Error,
) -> Option<Vec<String>> {
    let error = error.to_string();
    // No value is at fault then. An unknown member would also pass for a field, because the error
    // quotes its name, and so changes when the member is hidden.
    if is_about_a_name(&error) {
        return None;
    }
    let (complaint, _) = error.rsplit_once(", expected ")?;
    let mut walk = Walk::new(text).ok()?;
    let mut suspects = Vec::new();
    collect(&mut walk, complaint, &mut Vec::new(), &mut suspects).ok()?;

    let is_field = |name: &str| is_field::<T>(text, name);
    // serde stops at the first fault, so hiding a later member changes nothing. Hiding an earlier
    // member can cause another error, so the search runs backward.
    let path = suspects.into_iter().rev().find(|path| {
        let mut names = path.iter().filter_map(|segment| match segment {
            PathSegment::Member(name) => Some(&**name),
            PathSegment::Element(_) => None,
        });
        names.next_back().is_some_and(is_field)
    })?;
    let segments = path.into_iter().map(|segment| match segment {
        PathSegment::Member(name) if is_field(&name) => name.into_owned(),
        PathSegment::Member(_) => "*".to_owned(),
        PathSegment::Element(index) => index.to_string(),
    });
    Some(segments.collect())
}

/// Reads the next value of `walk`, and collects the paths of the values in it that `complaint` may
/// be about, in the order of the text. It builds no tree, which would double the memory of decoding.
fn collect<'n>(
    walk: &mut Walk<'n>,
    complaint: &str,
    path: &mut Vec<PathSegment<'n>>,
    suspects: &mut Vec<Vec<PathSegment<'n>>>,
) -> Result<(), serde_json::Error> {
    let start = walk.value()?;
    if suspects.len() < MAX_TRIES && is_quoted(&start, complaint) {
        suspects.push(path.clone());
    }
    for index in 0.. {
        let segment = match start {
            Start::Array => walk.has_element().then_some(PathSegment::Element(index)),
            Start::Object => walk.name()?.map(PathSegment::Member),
            _ => None,
        };
        let Some(segment) = segment else { break };
        path.push(segment);
        collect(walk, complaint, path, suspects)?;
        path.pop();
    }
    Ok(())
}

/// Returns whether a complaint of serde, such as `invalid type: string "a"`, describes this value.
fn is_quoted(value: &Start<'_>, complaint: &str) -> bool {
    let ends = |end: &str| complaint.ends_with(end);
    match value {
        Start::Word("null") => ends(": null") || ends(": unit value"),
        Start::Word(text) | Start::Number(text) => ends(&format!(" `{text}`")),
        Start::Text(text) => content(text)
            .is_ok_and(|text| ends(&format!(" {text:?}")) || ends(&format!(" `{text}`"))),
        Start::Array => ends(": sequence"),
        Start::Object => ends(": map"),
    }
}

/// Returns whether `T` has a field of this name that leads to the faulty value. That is the case if
/// the complaint about that value goes away when the member gets another name. A map either fails
/// as before, or rejects the new name as a key.
fn is_field<T: DeserializeOwned>(text: &str, name: &str) -> bool {
    let Some(place) = text.substr_range(name) else {
        return false;
    };
    let before = text.get(..place.start).unwrap_or_default();
    let after = text.get(place.end..).unwrap_or_default();
    let hidden = format!("{before}{}{after}", "?".repeat(name.len()));
    let error = super::from_str::<T>(&hidden).err();
    error.is_none_or(|error| is_about_a_name(&error.to_string()))
}

/// Returns whether an error of serde says that a struct lacks a member, or does not know one.
fn is_about_a_name(error: &str) -> bool {
    error.starts_with("missing field") || error.starts_with("unknown field")
}
