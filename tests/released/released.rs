//! Programs and tables of released versions, on today's crates.
//!
//! To add a version, copy its new samples, its project templates and the programs of its pages into a folder, along with
//! the `template.yaml` of the version before. If it has a new stored format, write stories that leave each new kind of
//! item. Then let that version itself write the other files:
//!
//! ```sh
//! folder=tests/released/<commit>
//! WRITE_TABLES=$PWD/$folder/items.json cargo test --test released the_newest_stories
//! .ci/run release
//! .ci/released_api.py target/doc/lambda_idempotency.json >$folder/api.txt
//! .ci/released_api.py target/doc/lambda_idempotency_testing.json >$folder/kit-api.txt
//! WRITE_ARGUMENTS=$PWD/$folder/arguments.txt cargo test -p lambda-idempotency-cli --bins released
//! tests/released/run.sh --write $folder
//! ```
//!
//! Finally, add the new `arguments.txt` to the list in `cli/src/released.rs`. A version that changes neither the
//! command nor the stored format needs only its programs and the two files of its API.

// They stand as they were written.
#![allow(
    clippy::all,
    clippy::restriction,
    dead_code,
    deprecated,
    missing_docs,
    unreachable_pub,
    unused_imports,
    unused_must_use
)]

mod tables;
#[path = "30d1aa7a/mod.rs"]
mod v30d1aa7a;
#[path = "40ee7e6/mod.rs"]
mod v40ee7e6;
#[path = "4702e11d/mod.rs"]
mod v4702e11d;
#[path = "4bd8b596/mod.rs"]
mod v4bd8b596;
#[path = "6eb7994/names.rs"]
mod v6eb7994;
#[path = "b5767ba7/mod.rs"]
mod vb5767ba7;
#[path = "e09149d1/mod.rs"]
mod ve09149d1;
#[path = "ec1427dc/mod.rs"]
mod vec1427dc;
