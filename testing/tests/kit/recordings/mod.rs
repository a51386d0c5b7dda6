//! Recordings: each change that `docs/changing.md` lists, and the files themselves.

#[cfg(feature = "outbox")]
mod checkout;
mod files;
mod shop;
mod sources;

use std::path::{Path, PathBuf};
use std::process::Command;

use lambda_idempotency_testing::TestError;

const KEEP_OLD_CODE: &str = "docs/changing.md#keep-the-old-code-for-old-messages";
const DRAIN: &str = "docs/changing.md#change-the-key-or-the-consumer";
const SAFE_CHANGES: &str = "docs/changing.md#which-changes-are-safe";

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

/// Returns the recordings of a directory, in the order of their names.
fn recordings_in(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.unwrap().path()));
    paths.retain(|path| {
        path.extension()
            .is_some_and(|extension| extension == "json")
    });
    paths.sort();
    paths
}

fn only_recording(directory: &Path) -> PathBuf {
    let [path] = <[PathBuf; 1]>::try_from(recordings_in(directory)).unwrap();
    path
}

/// Copies the only recording of a directory into a new one, so that what one version adds does not
/// concern the next.
fn copy_recording(directory: &Path, name: impl std::fmt::Debug) -> PathBuf {
    let copy = directory.join(format!("{name:?}"));
    std::fs::create_dir(&copy).unwrap();
    std::fs::copy(only_recording(directory), copy.join("copy.json")).unwrap();
    copy
}

/// Asserts that a test has failed with these parts before its timeline. Returns the error's last
/// paragraph, which has the way out.
#[track_caller]
fn assert_fails(result: Result<(), TestError>, parts: &[&str]) -> String {
    let Err(error) = result else {
        panic!("the test passes, instead of failing with {parts:?}");
    };
    let error = error.to_string();
    let (problem, _) = error.split_once("What happened").unwrap_or((&error, ""));
    for part in parts {
        assert!(problem.contains(part), "{part:?} is not in: {error}");
    }
    error.rsplit("\n\n").next().unwrap().to_owned()
}

/// Returns the sections of the manual that a way out leads to.
fn sections(way_out: &str) -> Vec<&'static str> {
    let mut sections = vec![KEEP_OLD_CODE, DRAIN, SAFE_CHANGES];
    sections.retain(|section| way_out.contains(section));
    sections
}
