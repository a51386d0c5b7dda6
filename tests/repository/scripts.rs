//! The scripts of this repository print their help, and refuse unknown arguments, before they
//! build, install or start anything.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::REPOSITORY;

/// The programs that a script may use to print its help.
const HARMLESS: [&str; 5] = ["bash", "cat", "dirname", "env", "sed"];
/// The programs that a script needs for its work. Here each reports that it was called.
const WORKERS: [&str; 9] = [
    "cargo", "docker", "node", "npm", "pip", "python", "python3", "rustup", "valgrind",
];

/// A PATH on which nothing can be built or installed.
struct Tools {
    directory: PathBuf,
}

impl Tools {
    fn new(test: &str) -> Self {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(test);
        if directory.exists() {
            fs::remove_dir_all(&directory).expect("an old directory can go");
        }
        fs::create_dir_all(&directory).expect("a directory");
        let path = std::env::var_os("PATH").expect("a PATH");
        for name in HARMLESS {
            let program = std::env::split_paths(&path)
                .map(|directory| directory.join(name))
                .find(|program| program.is_file())
                .unwrap_or_else(|| panic!("{name} is not on the PATH"));
            symlink(program, directory.join(name)).expect("a link");
        }
        for name in WORKERS {
            let file = directory.join(name);
            fs::write(
                &file,
                "#!/usr/bin/env bash\necho \"$0 $*\" >>\"$0.called\"\n",
            )
            .expect("a script");
            fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).expect("its mode");
        }
        Self { directory }
    }

    fn run(&self, script: &str, argument: &str) -> Output {
        Command::new(Path::new(REPOSITORY).join(script))
            .arg(argument)
            .env_clear()
            .env("PATH", &self.directory)
            // Without an endpoint, `tests/aws/run.sh` would mean AWS. Nothing can listen on port 0.
            .env("AWS_ENDPOINT_URL", "http://127.0.0.1:0")
            .output()
            .expect("the script starts")
    }

    #[track_caller]
    fn expect_unused(&self) {
        let called: Vec<String> = WORKERS
            .iter()
            .filter_map(|name| {
                fs::read_to_string(self.directory.join(format!("{name}.called"))).ok()
            })
            .collect();
        assert_eq!(called, [""; 0]);
    }
}

/// Returns every script that a person starts, by its path in the repository.
fn scripts() -> Vec<String> {
    let mut found = vec![".ci/run".to_owned()];
    let mut directories = vec!["benches".to_owned(), "localstack".to_owned()];
    for entry in fs::read_dir(Path::new(REPOSITORY).join("tests")).expect("the tests") {
        let name = entry.expect("an entry").file_name();
        directories.push(format!("tests/{}", name.to_string_lossy()));
    }
    for directory in directories {
        let Ok(entries) = fs::read_dir(Path::new(REPOSITORY).join(&directory)) else {
            continue;
        };
        for entry in entries {
            let path = entry.expect("an entry").path();
            let is_script = path.extension().is_some_and(|extension| extension == "sh")
                && fs::read_to_string(&path).is_ok_and(|text| text.starts_with("#!"));
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if is_script {
                found.push(format!("{directory}/{name}"));
            }
        }
    }
    assert!(found.len() >= 9, "{found:?}");
    found
}

#[test]
fn every_script_prints_its_help_at_once() {
    let tools = Tools::new("help");
    for script in scripts() {
        for option in ["--help", "-h"] {
            let output = tools.run(&script, option);
            let told = String::from_utf8_lossy(&output.stdout);
            let complaint = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(0), "{script}: {complaint}");
            assert!(told.lines().count() >= 2, "{script}: {told}");
            assert!(!told.contains("#!"), "{script}: {told}");
            assert_eq!(complaint, "", "{script}");
            tools.expect_unused();
        }
    }
}

#[test]
fn every_script_refuses_an_unknown_option_before_it_does_anything() {
    let tools = Tools::new("unknown");
    for script in scripts() {
        let output = tools.run(&script, "--bogus");
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{script}: {complaint}");
        assert!(complaint.contains("--help"), "{script}: {complaint}");
        tools.expect_unused();
    }
}

#[test]
fn the_help_of_the_end_to_end_tests_lists_the_options_and_the_cases() {
    let tools = Tools::new("cases");
    let output = tools.run("localstack/e2e.sh", "--help");
    let told = String::from_utf8_lossy(&output.stdout);
    for part in [
        "--docker",
        "--localstack",
        "--no-build",
        "--deploy-only",
        "  fifo_order  ",
    ] {
        assert!(told.contains(part), "{part:?} is not in {told}");
    }
    let output = tools.run("localstack/e2e.sh", "no_such_case");
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("no such case: no_such_case"));
    tools.expect_unused();
}

/// Runs commands that use `localstack/lib.sh`, and returns the exit code and all that they print.
fn with_the_library(commands: &str, is_on_github: bool) -> (Option<i32>, String) {
    let script = format!("exec 2>&1; . localstack/lib.sh; sleep() {{ :; }}; {commands}");
    let output = Command::new("bash")
        .args(["-euc", &script])
        .current_dir(REPOSITORY)
        .env("GITHUB_ACTIONS", if is_on_github { "true" } else { "" })
        .env_remove("SKIPPED_CHECKS")
        .output()
        .expect("bash starts");
    let printed = String::from_utf8(output.stdout).expect("UTF-8");
    (output.status.code(), printed)
}

#[test]
fn a_skipped_check_fails_on_github_and_is_repeated_elsewhere() {
    let folder = env!("CARGO_TARGET_TMPDIR");
    let commands = format!(
        r#"cd "{folder}"; SKIPPED_CHECKS=skipped.log; : >skipped.log; echo refused >error.log
        skip "it is offline" error.log; cat skipped.log"#
    );
    let twice = "skipped: it is offline\n".repeat(2);
    assert_eq!(with_the_library(&commands, false), (Some(0), twice));
    let (code, printed) = with_the_library(&commands, true);
    assert_eq!(code, Some(1));
    assert!(printed.starts_with("refused\nerror: "), "{printed}");
}

#[test]
fn a_download_gets_three_attempts_on_github() {
    for (needed, is_on_github, expected) in [
        (1, true, "done after 1"),
        (3, true, "done after 3"),
        (4, true, "failed after 3"),
        (2, false, "failed after 1"),
    ] {
        let commands = format!(
            "n=0; fetch() {{ n=$((n + 1)); [ $n -ge {needed} ]; }}
            download /dev/null fetch && echo done after $n || echo failed after $n"
        );
        assert_eq!(with_the_library(&commands, is_on_github).1.trim(), expected);
    }
}
