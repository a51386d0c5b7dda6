//! The compiler's messages for mistakes in handlers, as a user sees them.
//!
//! The snapshots match the Rust version in `rust-toolchain.toml`. After a change of the version or
//! of a message, write them again with `SNAPSHOTS=overwrite` and read them.
//!
//! The test calls the compiler with the library that Cargo has built for it. A harness that calls
//! Cargo would check every dependency a second time.

// A test may panic, and so may the code that supports it.
#![cfg(all(
    feature = "dynamodb-streams",
    feature = "event",
    feature = "http",
    feature = "kafka",
    feature = "kinesis",
    feature = "sqs"
))]
#![allow(clippy::expect_used, clippy::unwrap_used)]

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Where the compiler runs. From here it finds the library's sources, and quotes them as it does for a user.
const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const FOLDER: &str = "tests/compile_fail";

/// A build of the library, and the build of the SDK on which it depends.
struct Builds {
    library: PathBuf,
    sdk: PathBuf,
}

/// Compiles a file against these builds. Returns the messages, none if it compiles.
fn compile(file: &Path, Builds { library, sdk }: &Builds) -> String {
    let dependencies = outputs().map(|folder| format!("-Ldependency={}", folder.display()));
    let output = Command::new("rustc")
        .args(["--edition=2024", "--emit=metadata", "--color=never"])
        .arg(format!("--out-dir={}", env!("CARGO_TARGET_TMPDIR")))
        .args(dependencies)
        .arg(format!("--extern=lambda_idempotency={}", library.display()))
        .arg(format!("--extern=aws_sdk_dynamodb={}", sdk.display()))
        .arg(Path::new(FOLDER).join(file))
        .current_dir(ROOT)
        .output()
        .unwrap();
    let messages = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.success(), messages.is_empty(), "{messages}");
    messages.lines().filter_map(stable).collect()
}

/// Returns a line of a message without what changes from build to build: line numbers and the margin that they
/// take, the number of types elsewhere, names of temporary files.
fn stable(line: &str) -> Option<String> {
    if line.contains("the full name for the type") || line.contains("to print the full type name") {
        return None;
    }
    let line = line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit());
    let line = match (line.find(" src/"), line.find("and ")) {
        (Some(at), _) => {
            let (before, place) = line.split_at(at);
            format!("{before}{}", place.split(':').next()?)
        }
        (None, Some(at)) if line.ends_with(" others") => {
            format!("{}and others", line.split_at(at).0)
        }
        _ => line.to_owned(),
    };
    Some(line + "\n")
}

/// Returns whether a build names its sources by relative paths, as the snapshots do. The projects of `.ci/templates`
/// share our target folder, and their builds have absolute paths.
fn is_of_the_workspace(build: &Path) -> bool {
    let name = build.file_stem().unwrap().to_str().unwrap();
    let sources = build.with_file_name(format!("{}.d", name.trim_start_matches("lib")));
    fs::read_to_string(sources).is_ok_and(|sources| sources.contains(" src/lib.rs"))
}

fn entries(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().path())
}

/// Returns the folder of each build. Cargo puts every build, also this test, into `build/<package>/<hash>/out`.
fn outputs() -> impl Iterator<Item = PathBuf> {
    let program = std::env::current_exe().unwrap();
    let packages = entries(program.ancestors().nth(4).unwrap().to_owned());
    let outputs = packages.flat_map(entries).map(|build| build.join("out"));
    outputs.filter(|folder| folder.is_dir())
}

/// Returns the builds of a crate, the newest first.
fn builds_of(name: &str) -> Vec<PathBuf> {
    let mut builds: Vec<PathBuf> = outputs()
        .flat_map(entries)
        .filter(|path| {
            let file = path.file_name().unwrap().to_str().unwrap();
            file.starts_with(&format!("lib{name}-")) && file.ends_with(".rlib")
        })
        .collect();
    builds.sort_by_key(|path| Reverse(fs::metadata(path).unwrap().modified().unwrap()));
    builds
}

/// Returns the newest build of the library with all sources, and its SDK.
fn builds() -> Builds {
    let libraries = builds_of("lambda_idempotency").into_iter();
    let mut pairs = libraries
        .filter(|library| is_of_the_workspace(library))
        .flat_map(|library| {
            let sdks = builds_of("aws_sdk_dynamodb").into_iter();
            sdks.map(move |sdk| Builds {
                library: library.clone(),
                sdk,
            })
        });
    let newest = pairs.find(|builds| compile(Path::new("correct.rs"), builds).is_empty());
    newest.expect("a build that compiles correct.rs")
}

#[test]
fn mistakes_in_handlers_get_messages_a_person_understands() {
    let builds = builds();
    let overwrites = std::env::var_os("SNAPSHOTS").is_some_and(|value| value == "overwrite");
    let cases = Path::new(ROOT).join(FOLDER).join("cases");
    let mut wrong = Vec::new();
    let mut count = 0;
    for file in fs::read_dir(cases).unwrap() {
        let file = file.unwrap().path();
        if file.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        count += 1;
        let messages = compile(&Path::new("cases").join(file.file_name().unwrap()), &builds);
        let snapshot = file.with_extension("stderr");
        if overwrites {
            fs::write(snapshot, messages).unwrap();
        } else if fs::read_to_string(&snapshot).unwrap_or_default() != messages {
            wrong.push(format!("{}:\n{messages}", snapshot.display()));
        }
    }
    assert!(count > 0 && wrong.is_empty(), "{}", wrong.join("\n\n"));
}
