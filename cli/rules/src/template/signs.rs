//! The signs of whether a function uses the library.

use super::document::Resource;
use super::scene::Scene;
use crate::usage::Signs;

/// Returns the signs of whether a function uses the crate, in one scene. It does not look whether
/// the function names a table.
pub(super) fn signs_in(scene: &Scene<'_>, function: Resource<'_>) -> Signs {
    let method = function.metadata["BuildMethod"].as_str();
    let method = method.filter(|method| method.starts_with("go") || method.starts_with("dotnet"));
    Signs {
        declared: function
            .metadata
            .get("LambdaIdempotency")
            .and_then(|flag| scene.flag(flag, &[]).ok()),
        runtime: method
            .map(str::to_owned)
            .or_else(|| scene.text(function.properties, &["Runtime"]).ok()?),
        has_table: false,
    }
}
