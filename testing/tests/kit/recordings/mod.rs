//! Recordings: each change that `docs/changing.md` lists, and the files themselves.

mod files;
mod shop;
mod sources;

use std::path::{Path, PathBuf};
use std::process::Command;

use lambda_idempotency_testing::TestError;

/// Runs the current test again in a process with `ADD_RECORDING=1`. Returns an empty directory in that
/// process, and `None` in this one once the other has passed.
fn directory_while_adding() -> Option<PathBuf> {
    const IS_CHILD: &str = "IS_CHILD_OF_A_TEST";
    let thread = std::thread::current();
    let name = thread.name().unwrap();
    if std::env::var_os(IS_CHILD).is_some() {
        let directory = test_directory();
        if directory.exists() {
            std::fs::remove_dir_all(&directory).unwrap();
        }
        return Some(directory);
    }
    let child = Command::new(std::env::current_exe().unwrap())
        .args([name, "--exact", "--include-ignored"])
        .envs([(IS_CHILD, "1"), ("ADD_RECORDING", "1")])
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&child.stdout);
    assert!(output.contains("ok. 1 passed"), "{output}");
    None
}

fn test_directory() -> PathBuf {
    let name = std::thread::current().name().unwrap().replace("::", "-");
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(name)
}

/// Copies the first recording of a directory into a new one, so that what one version adds does not
/// concern the next.
fn copy_first(directory: &Path, name: impl std::fmt::Debug) -> PathBuf {
    let copy = directory.join(format!("{name:?}"));
    std::fs::create_dir(&copy).unwrap();
    std::fs::copy(directory.join("1.json"), copy.join("1.json")).unwrap();
    copy
}

/// Asserts that a test has failed with these parts, and that its error ends with the way out.
#[track_caller]
fn assert_fails(result: Result<(), TestError>, parts: &[&str]) {
    let Err(error) = result else {
        panic!("the test passes, instead of failing with {parts:?}");
    };
    let error = error.to_string();
    let (problem, _) = error.split_once("What happened").unwrap_or((&error, ""));
    for part in parts {
        assert!(problem.contains(part), "{part:?} is not in: {error}");
    }
    let last_line = error.lines().last().unwrap();
    assert!(
        last_line.contains("ADD_RECORDING=1 cargo test recordings::"),
        "{error}"
    );
}
