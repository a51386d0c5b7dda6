"""What .ci/prepare_release.py writes and refuses, in a small repository. .ci/release also runs it on the real files."""

import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
URL = "https://github.com/Example/shop"
FILES = {
    "Cargo.toml": """[workspace.package]
version = "0.1.0"

[workspace.dependencies]
lambda-idempotency = { path = ".", version = "=0.1.0" }

[package]
name = "lambda-idempotency"
version.workspace = true
edition = "2024"
description = "A crate"
""",
    "Cargo.lock": 'version = 4\n\n[[package]]\nname = "lambda-idempotency"\nversion = "0.1.0"\n',
    "CHANGELOG.md": "# Changelog\n\n## [Unreleased]\n\n- A change.\n",
    "README.md": "*Status: 0.1.0, not published yet. It has not been run on AWS.*\n",
    "docs/keys.md": """Install it. The crate is not published
yet, so use `a.b`. Then go on.

The kit is not published yet.

cargo install --locked --path ../lambda-idempotency/cli --profile command
lambda-idempotency = { path = "../lambda-idempotency", features = ["http"] }
lambda-idempotency-testing = { path = "../lambda-idempotency/testing" }
""",
    "src/lib.rs": '//! See `docs/keys.md#a-key`.\nconst MORE: &str = "`docs/keys.md`";\n',
    "templates/function/Cargo{{nil}}.toml": "",
    "templates/function/CargoLambda.toml": '[template.prompts.library]\ndefault = "../lambda-idempotency"\n',
    ".ci/site/book.toml": "[output.html]\n",
}


class PrepareRelease(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        for name, text in FILES.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(text)
        for name in (".ci/prepare_release.py", ".ci/metadata.py", "rust-toolchain.toml"):
            shutil.copy(ROOT / name, self.root / name)
        for command in (["init", "--quiet"], ["add", "--all"]):
            subprocess.run(["git", *command], cwd=self.root, check=True)

    def texts(self) -> dict[str, str]:
        return {name: (self.root / name).read_text() for name in FILES}

    def edit(self, name: str, old: str, new: str) -> None:
        (self.root / name).write_text(self.texts()[name].replace(old, new))

    def run_script(self, version: str, url: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.root / ".ci/prepare_release.py"), version, url]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def prepare(self, version: str, url: str = URL) -> dict[str, str]:
        done = self.run_script(version, url)
        self.assertEqual(done.returncode, 0, done.stderr)
        return self.texts()

    def expect_refusal(self, error: str, version: str = "0.1.0", url: str = URL) -> None:
        before = self.texts()
        done = self.run_script(version, url)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, f"^error: .*{error}")
        self.assertEqual(self.texts(), before)

    def test_a_second_release_replaces_the_version_and_the_url_of_the_first(self) -> None:
        self.prepare("0.1.0", "https://github.com/example/old")
        self.edit("CHANGELOG.md", "## [Unreleased]\n", "## [Unreleased]\n\n- A fix.\n")
        texts = self.prepare("0.10.0", URL + ".git")
        self.assertEqual(texts["README.md"], "*Status: 0.10.0. It has not been run on AWS.*\n")
        self.assertEqual(
            texts["docs/keys.md"],
            "Install it. Then go on.\n\ncargo install --locked lambda-idempotency-cli\n"
            'lambda-idempotency = { version = "0.10.0", features = ["http"] }\nlambda-idempotency-testing = "0.10.0"\n',
        )
        link = "[`docs/keys.md#a-key`](https://example.github.io/shop/docs/keys.html#a-key)"
        self.assertEqual(texts["src/lib.rs"], FILES["src/lib.rs"].replace("`docs/keys.md#a-key`", link))
        self.assertRegex(
            texts.pop("CHANGELOG.md"),
            r"\[Unreleased\]\n\n## \[0.10.0\] - [0-9-]{10}\n\n- A fix.\n\n## \[0.1.0\] - [0-9-]{10}\n\n- A change.\n\n"
            rf"\[Unreleased\]: {URL}/compare/v0.10.0...HEAD\n\[0.10.0\]: {URL}/.*\n\[0.1.0\]: {URL}/.*\n$",
        )
        self.assertIn(f'repository = "{URL}"\n', texts["Cargo.toml"])
        self.assertIn('default = "0.10.0"', texts["templates/function/CargoLambda.toml"])
        self.assertNotRegex("".join(texts.values()), r"0\.1\.0|/old")

    def test_a_repository_that_is_named_after_its_site_has_the_manual_at_the_root(self) -> None:
        texts = self.prepare("0.1.0", "https://github.com/example/example.github.io")
        self.assertIn('homepage = "https://example.github.io/"', texts["Cargo.toml"])

    def test_bad_arguments_change_nothing(self) -> None:
        for version in ("v0.1.0", "0.1", "0.01.0", "0.2.0-rc.1"):
            self.expect_refusal("is not a version", version)
        for url in ("https://example.com/example/shop", "https://github.com/example", URL + "/tree/main"):
            self.expect_refusal("is not of the form", url=url)
        self.expect_refusal("already has version 0.1.0", "0.0.9")

    def test_a_release_needs_a_new_version_and_a_new_entry(self) -> None:
        self.prepare("0.1.0")
        self.expect_refusal("already has version 0.1.0")
        self.expect_refusal("no entry", "0.2.0")

    def test_a_place_that_is_missing_changes_nothing(self) -> None:
        for name, old, new, error in (
            ("README.md", "Status", "State", "the status line"),
            ("CHANGELOG.md", "Unreleased", "Next", "Unreleased"),
            ("docs/keys.md", "\nlambda-", "\nother-", "a dependency"),
            ("docs/keys.md", "cargo install", "cargo build", "installs the command"),
            ("docs/keys.md", "The kit is", "It is", "would still say"),
            ("templates/function/CargoLambda.toml", "default", "other", "the default"),
            ("src/lib.rs", "//!", "//", "a doc comment"),
            ("src/lib.rs", "keys.md", "gone.md", "does not exist"),
        ):
            with self.subTest(error):
                self.edit(name, old, new)
                self.expect_refusal(error)
            (self.root / name).write_text(FILES[name])
