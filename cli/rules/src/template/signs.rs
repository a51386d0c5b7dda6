//! The signs of whether a function uses the library.

use super::document::Resource;
use super::scene::Scene;
use crate::usage::Signs;

/// The key in a function's `Metadata` with which the user says how it uses the crate.
const DECLARATION: &str = "LambdaIdempotency";

/// Returns whether a function is declared to use `Claim::ByVersion`, and so keeps no records. The
/// mode is chosen in the function's code, so parameters and conditions are not evaluated.
pub(super) fn is_by_version(function: Resource<'_>) -> bool {
    function.metadata[DECLARATION]
        .as_str()
        .is_some_and(|value| value.eq_ignore_ascii_case("ByVersion"))
}

/// Returns the signs of whether a function uses the crate, in one scene. It does not look whether
/// the function names a table.
pub(super) fn signs_in(scene: &Scene<'_>, function: Resource<'_>) -> Signs {
    let method = function.metadata["BuildMethod"].as_str();
    let method = method.filter(|method| method.starts_with("go") || method.starts_with("dotnet"));
    Signs {
        declared: is_by_version(function)
            .then_some(true)
            .or_else(|| scene.flag(function.metadata.get(DECLARATION)?, &[]).ok()),
        runtime: method
            .map(str::to_owned)
            .or_else(|| scene.text(function.properties, &["Runtime"]).ok()?),
        has_table: false,
    }
}
