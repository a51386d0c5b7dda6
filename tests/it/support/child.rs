//! Tests that need a process of their own, for their environment variables or to measure its memory.

use std::process::Command;

const MARK: &str = "IS_CHILD_OF_A_TEST";

/// Runs the current test again in a process of its own, with these variables. Returns `true` in that process, and
/// `false` in this one once the other has passed.
pub fn is_child_with(variables: &[(&str, &str)]) -> bool {
    if let Ok(mark) = std::env::var(MARK) {
        return mark == format!("{variables:?}");
    }
    let run = Command::new(std::env::current_exe().unwrap())
        .args([std::thread::current().name().unwrap(), "--exact"])
        .args(["--include-ignored", "--nocapture"])
        .env_remove("AWS_LAMBDA_FUNCTION_NAME")
        .env(MARK, format!("{variables:?}"))
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&run.stdout);
    assert!(
        run.status.success() && said.contains("1 passed"),
        "{said}\n{}",
        String::from_utf8_lossy(&run.stderr)
    );
    print!("{said}");
    false
}
