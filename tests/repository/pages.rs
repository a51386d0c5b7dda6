//! The pages for people: their links lead somewhere, their Rust stands in programs that are tested, and the sections
//! that errors and alarms name exist.

use std::fs;
use std::path::{Component, Path, PathBuf};

use crate::REPOSITORY;

/// Folders with pages, from the root of the repository.
const FOLDERS: [&str; 10] = [
    "",
    ".github",
    "benches",
    "cli",
    "docs",
    "localstack",
    "templates/orders",
    "testing",
    "tests",
    "tests/e2e",
];

fn read(file: impl AsRef<Path>) -> String {
    let file = Path::new(REPOSITORY).join(file);
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// A Markdown file, named from the root of the repository.
struct Page {
    file: PathBuf,
    text: String,
}

impl Page {
    fn read(file: impl Into<PathBuf>) -> Self {
        let file = file.into();
        let text = read(&file);
        Self { file, text }
    }

    fn all() -> Vec<Self> {
        let mut pages = Vec::new();
        for folder in FOLDERS {
            for entry in fs::read_dir(Path::new(REPOSITORY).join(folder)).expect("a folder") {
                let name = entry.expect("an entry").file_name();
                let file = Path::new(folder).join(name);
                if file.extension().is_some_and(|extension| extension == "md") {
                    pages.push(Self::read(file));
                }
            }
        }
        pages
    }

    /// Returns the text without code.
    fn prose(&self) -> String {
        let mut prose = String::new();
        let mut in_code = false;
        for line in self.text.lines() {
            if line.trim_start().starts_with("```") {
                in_code = !in_code;
            } else if !in_code {
                prose.push_str(line);
                prose.push('\n');
            }
        }
        assert!(!in_code, "{}: a code block has no end", self.file.display());
        // Every other part between backticks is code; a run of two or more would need more than this.
        assert!(!prose.contains("``"), "{}", self.file.display());
        prose.split('`').step_by(2).collect()
    }

    /// Returns the targets of its links.
    fn inline_targets(&self) -> Vec<String> {
        let prose = self.prose();
        let after_text = prose.split("](").skip(1);
        after_text
            .filter_map(|rest| rest.split_once(')'))
            .map(|(target, _)| target.to_owned())
            .collect()
    }

    /// Returns every target on this machine, as a file from the root of the repository and an anchor.
    fn local_targets(&self) -> Vec<(PathBuf, String)> {
        self.inline_targets()
            .iter()
            .filter(|target| !is_elsewhere(target))
            .map(|target| self.resolve(target))
            .collect()
    }

    fn resolve(&self, target: &str) -> (PathBuf, String) {
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        let file = if path.is_empty() {
            self.file.clone()
        } else {
            normal(&self.file.with_file_name(path))
        };
        (file, anchor.to_owned())
    }

    fn anchors(&self) -> Vec<String> {
        let lines = self.text.lines();
        let headings =
            lines.filter_map(|line| Some(line.strip_prefix('#')?.trim_start_matches('#')));
        headings.map(|heading| slug(heading.trim())).collect()
    }

    /// Returns the blocks in a language, but not those that rustdoc runs.
    fn snippets(&self, language: &str) -> Vec<&str> {
        let blocks = self.text.split("```").skip(1).step_by(2);
        blocks
            .filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n'))
            .collect()
    }

    /// Returns the Rust blocks, and both sides of each diff.
    fn rust_snippets(&self) -> Vec<String> {
        let sides = self.snippets("diff").into_iter().flat_map(|diff| {
            ['+', '-'].map(|other_side| {
                let lines = diff.lines().filter(|line| !line.starts_with(other_side));
                lines.filter_map(|line| line.get(1..)).collect()
            })
        });
        let blocks = self.snippets("rust").into_iter().map(str::to_owned);
        blocks.chain(sides).collect()
    }
}

/// Returns the name and the text of each file with one of these extensions in these folders.
pub(crate) fn files_in(folders: &[&str], extensions: &[&str]) -> Vec<(PathBuf, String)> {
    let mut paths: Vec<PathBuf> = folders.iter().map(PathBuf::from).collect();
    let mut files = Vec::new();
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(Path::new(REPOSITORY).join(&path)) {
            let names = entries.map(|entry| entry.expect("an entry").file_name());
            paths.extend(
                names
                    .filter(|name| name != "target" && name != "node_modules" && name != ".git")
                    .map(|name| path.join(name)),
            );
        } else if extensions
            .iter()
            .any(|extension| path.extension() == Some(extension.as_ref()))
        {
            let text = read(&path);
            files.push((path, text));
        }
    }
    files
}

/// Removes what rustfmt may change: white space, and the commas before closing brackets.
fn unformatted(code: &str) -> String {
    let code: String = code.split_whitespace().collect();
    [")", "]", "}", ">"].iter().fold(code, |code, bracket| {
        code.replace(&format!(",{bracket}"), bracket)
    })
}

/// Returns whether a program has this snippet. A line `// ...` in the snippet stands for any code.
fn stands_in(snippet: &str, program: &str) -> bool {
    let mut parts = snippet.split("// ...\n").map(unformatted);
    let rest = parts.try_fold(program, |rest, part| {
        Some(rest.split_once(part.trim_end_matches(','))?.1)
    });
    rest.is_some()
}

/// Returns whether a file exists, and has this anchor unless that is empty.
fn exists(file: &Path, anchor: &str) -> bool {
    Path::new(REPOSITORY).join(file).exists()
        && (anchor.is_empty()
            || Page::read(file)
                .anchors()
                .iter()
                .any(|other| other == anchor))
}

fn is_elsewhere(target: &str) -> bool {
    target.starts_with("https://")
}

/// Takes `a/../` out of a path.
fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => assert!(normal.pop(), "{} leaves the root", path.display()),
            component => normal.push(component),
        }
    }
    normal
}

/// Makes the anchor of a heading, as code hosts and mdBook do.
fn slug(heading: &str) -> String {
    heading
        .to_lowercase()
        .chars()
        .filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter))
        .map(|letter| if letter == ' ' { '-' } else { letter })
        .collect()
}

/// Returns whether the package has the file, by the list in its manifest.
fn is_packaged(file: &Path) -> bool {
    let manifest = read("Cargo.toml");
    let list = manifest.lines().find(|line| line.starts_with("include = "));
    let list = list.expect("a list of files");
    let file = format!("/{}", file.display());
    list.split('"').skip(1).step_by(2).any(|entry| {
        file == entry
            || file
                .strip_prefix(entry)
                .is_some_and(|rest| rest.starts_with('/'))
    })
}

#[test]
fn every_local_link_leads_to_a_file_and_a_heading() {
    let mut broken = Vec::new();
    let mut links = 0;
    for page in Page::all() {
        for (file, anchor) in page.local_targets() {
            links += 1;
            if !exists(&file, &anchor) {
                broken.push(format!(
                    "{}: {}#{anchor}",
                    page.file.display(),
                    file.display()
                ));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(links > 40, "only {links} links were found");
}

#[test]
fn every_page_in_docs_is_in_the_contents() {
    let contents = Page::read("docs/SUMMARY.md");
    let listed = contents.local_targets();
    for page in Page::all() {
        let is_listed =
            page.file == contents.file || listed.iter().any(|(file, _)| *file == page.file);
        assert!(
            is_listed || !page.file.starts_with("docs"),
            "{}: add it to docs/SUMMARY.md",
            page.file.display()
        );
    }
}

#[test]
fn every_section_that_a_text_or_a_comment_names_exists() {
    let folders = [
        "src",
        "testing/src",
        "cli/src",
        "cli/rules/src",
        "templates",
        "examples",
    ];
    let (mut broken, mut count) = (Vec::new(), 0);
    for (file, text) in files_in(&folders, &["rs", "md", "yaml", "ts", "tf"]) {
        for folder in ["docs/", "cli/"] {
            for rest in text.split(folder).skip(1) {
                let is_of_a_name =
                    |letter: &char| letter.is_alphanumeric() || "-_.#".contains(*letter);
                let name: String = rest.chars().take_while(is_of_a_name).collect();
                let name = name.trim_end_matches('.');
                let (page, anchor) = name.split_once('#').unwrap_or((name, ""));
                if page.ends_with(".md") {
                    count += 1;
                    if !exists(&Path::new(folder).join(page), anchor) {
                        broken.push(format!("{}: {folder}{name}", file.display()));
                    }
                }
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(count > 50, "only {count} sections are named");
}

#[test]
fn packaged_pages_link_to_packaged_files_only() {
    let pages = Page::all();
    let packaged = pages.iter().filter(|page| is_packaged(&page.file));
    let mut count = 0;
    for page in packaged {
        count += 1;
        for (file, _) in page.local_targets() {
            // The command's own package has that file.
            assert!(
                is_packaged(&file) || file == Path::new("cli/explain.md"),
                "{}: {} is not in the package",
                page.file.display(),
                file.display()
            );
        }
    }
    assert!(count > 15, "only {count} pages are in the package");
}

#[test]
fn every_snippet_stands_in_a_program() {
    let programs = files_in(&["tests/manual", "templates", "examples"], &["rs"]);
    let programs: Vec<_> = programs.iter().map(|(_, code)| unformatted(code)).collect();
    let (mut missing, mut count) = (String::new(), 0);
    for page in Page::all() {
        // Rustdoc runs the examples of the kit's front page. No one would run another kind of block.
        let is_run_by_rustdoc = page.file == Path::new("testing/README.md");
        assert!(
            is_run_by_rustdoc || !page.text.contains("```rust,"),
            "{}",
            page.file.display()
        );
        for snippet in page.rust_snippets() {
            count += 1;
            if !programs.iter().any(|program| stands_in(&snippet, program)) {
                missing += &format!(
                    "{} has a snippet that tests/manual/ lacks:\n{snippet}\n",
                    page.file.display()
                );
            }
        }
    }
    assert!(missing.is_empty(), "{missing}");
    assert!(count > 50, "only {count} snippets were found");
}

/// The kit's builder has a consumer, so a snippet's test passes without one.
#[test]
fn every_snippet_that_builds_a_function_names_its_consumer() {
    for page in Page::all() {
        for snippet in page.rust_snippets() {
            let code = unformatted(&snippet);
            let has_builder = ["builder.", "Idempotency::builder(", "IdempotencyBuilder::"]
                .iter()
                .any(|start| code.contains(start));
            let lacks_consumer =
                has_builder && code.contains(".build()") && !code.contains(".consumer(");
            assert!(!lacks_consumer, "{}:\n{snippet}", page.file.display());
        }
    }
}

/// Without a subscriber nothing is logged, so the templates' alarm on failures never fires.
#[test]
fn each_first_example_turns_the_log_on() {
    for file in ["README.md", "src/lib.rs"] {
        let text = read(file);
        let (_, main) = text.split_once("async fn main()").expect("a `main`");
        let (main, _) = main.split_once("```").expect("an end of the example");
        assert!(main.contains("init_default_subscriber();"), "{file}");
    }
}

#[test]
fn the_snippets_for_cdk_and_terraform_stand_in_their_examples() {
    let page = Page::read("docs/deploying.md");
    for (language, file) in [
        ("typescript", "examples/cdk/app.ts"),
        ("hcl", "examples/terraform/main.tf"),
    ] {
        let example = unformatted(&read(file));
        let snippets = page.snippets(language);
        assert!(!snippets.is_empty(), "the page shows nothing of {file}");
        for snippet in snippets {
            assert!(stands_in(snippet, &example), "{file} lacks:\n{snippet}");
        }
    }
}

#[test]
fn the_design_names_sources_that_exist() {
    let design = read("docs/design.md");
    let paths: Vec<&str> = design
        .split('`')
        .filter(|code| !code.contains(' ') && (code.ends_with(".rs") || code.ends_with('/')))
        .collect();
    assert!(paths.len() > 5, "only {paths:?} were found");
    for path in paths {
        let source = Path::new(REPOSITORY).join("src").join(path);
        assert!(source.exists(), "src/{path} does not exist");
    }
}

#[test]
fn alarms_name_sections_of_the_page_on_operating() {
    let headings = Page::read("docs/operating.md").anchors();
    let template = read("template.yaml");
    let mut alarms = 0;
    for line in template
        .lines()
        .filter(|line| line.contains("AlarmDescription:"))
    {
        let section = line
            .split_once("see '")
            .and_then(|(_, rest)| rest.split_once("' in docs/operating.md"));
        let (section, _) = section.unwrap_or_else(|| panic!("no section is named: {line}"));
        assert!(
            headings.contains(&slug(section)),
            "{section:?} is no heading"
        );
        alarms += 1;
    }
    assert!(alarms > 4, "only {alarms} alarms were found");
}

#[test]
fn the_dashboard_shows_metrics_that_the_page_on_logs_explains() {
    let page = read("docs/logs.md");
    let template = read("template.yaml");
    let (_, body) = template
        .split_once("DashboardBody: !Sub |")
        .expect("a dashboard");
    let (body, _) = body.split_once("\nOutputs:").expect("an end of it");
    let dashboard: serde_json::Value = serde_json::from_str(body).expect("JSON");
    let widgets = dashboard["widgets"].as_array().expect("a list");
    let rows = widgets
        .iter()
        .filter_map(|widget| widget["properties"]["metrics"].as_array())
        .flatten();
    // The queue's own metrics name another namespace, and one repeated row names none.
    let ours = rows.filter(|row| row[0] == "${AWS::StackName}" || row[0] == ".");
    let mut metrics = 0;
    for metric in ours.filter_map(|row| row[1].as_str()) {
        metrics += 1;
        assert!(
            page.contains(&format!("`{metric}`")),
            "{metric} is not explained"
        );
    }
    assert!(metrics > 10, "only {metrics} metrics were found");
}
