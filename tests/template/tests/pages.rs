//! The pages for people: their links lead somewhere, as files and in the crate's documentation, and their
//! examples show every line.

#![allow(clippy::expect_used, clippy::indexing_slicing)] // a test may panic

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Folders with pages, from the root of the repository.
const FOLDERS: [&str; 5] = ["", "docs", "localstack", "testing", "tests/e2e"];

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

    /// Returns the targets that are written where the link is.
    fn inline_targets(&self) -> Vec<String> {
        let prose = self.prose();
        let after_text = prose.split("](").skip(1);
        after_text
            .filter_map(|rest| rest.split_once(')'))
            .map(|(target, _)| target.to_owned())
            .collect()
    }

    /// Returns the labels that links use instead of a target.
    fn used_labels(&self) -> Vec<String> {
        let prose = self.prose();
        let after_text = prose.split("][").skip(1);
        after_text
            .filter_map(|rest| rest.split_once(']'))
            .map(|(label, _)| label.to_owned())
            .collect()
    }

    /// Returns what the labels stand for.
    fn definitions(&self) -> BTreeMap<String, String> {
        let prose = self.prose();
        let lines = prose.lines().filter_map(|line| line.strip_prefix('['));
        lines
            .filter_map(|line| line.split_once("]: "))
            .map(|(label, target)| (label.to_owned(), target.trim().to_owned()))
            .collect()
    }

    /// Returns every target on this machine, as a file from the root of the repository and an anchor.
    fn local_targets(&self) -> Vec<(PathBuf, String)> {
        let mut targets = self.inline_targets();
        targets.extend(self.definitions().into_values());
        targets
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

    /// Returns the lines of the Rust examples.
    fn rust_lines(&self) -> Vec<&str> {
        let mut in_rust = false;
        let mut lines = Vec::new();
        for line in self.text.lines() {
            match line.trim_start().strip_prefix("```") {
                Some(language) => in_rust = language.starts_with("rust"),
                None if in_rust => lines.push(line),
                None => {}
            }
        }
        lines
    }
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

/// Makes the anchor of a heading, as code hosts and rustdoc do.
fn slug(heading: &str) -> String {
    heading
        .to_lowercase()
        .chars()
        .filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter))
        .map(|letter| if letter == ' ' { '-' } else { letter })
        .collect()
}

/// The pages that the crate's documentation includes, and what their labels stand for there.
struct Guide {
    /// By the name of its module.
    files: BTreeMap<String, PathBuf>,
    /// A file and an anchor, by label.
    labels: BTreeMap<String, (PathBuf, String)>,
}

impl Guide {
    fn read() -> Self {
        let text = read("src/guide.rs");
        let files: BTreeMap<String, PathBuf> = text
            .lines()
            .filter_map(|line| line.trim().strip_suffix("\";")?.split_once(" = \""))
            .map(|(module, file)| (module.to_owned(), PathBuf::from(file)))
            .collect();
        let labels = text
            .lines()
            .filter_map(|line| line.trim().trim_start_matches('"').strip_prefix('['))
            .filter_map(|line| line.split_once("]: crate::guide::"))
            .map(|(label, place)| {
                let (module, anchor) = place.split_once('#').unwrap_or((place, ""));
                let file = files.get(module);
                let file = file.unwrap_or_else(|| panic!("{label}: there is no page {module}"));
                (label.to_owned(), (file.clone(), anchor.to_owned()))
            })
            .collect();
        Self { files, labels }
    }

    fn pages(&self) -> impl Iterator<Item = Page> {
        self.files.values().map(Page::read)
    }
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
            let is_there = Path::new(REPOSITORY).join(&file).exists()
                && (anchor.is_empty() || Page::read(&file).anchors().contains(&anchor));
            if !is_there {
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
fn every_label_of_a_link_is_defined_and_every_defined_label_is_used() {
    for page in Page::all() {
        let mut used = page.used_labels();
        used.sort();
        used.dedup();
        let defined: Vec<String> = page.definitions().into_keys().collect();
        assert_eq!(used, defined, "{}", page.file.display());
    }
}

#[test]
fn labels_lead_to_the_same_page_in_the_files_and_in_the_documentation() {
    let guide = Guide::read();
    for page in guide.pages() {
        let name = page.file.display();
        for (label, target) in page.definitions() {
            let in_documentation = guide.labels.get(&label);
            if is_elsewhere(&target) {
                // The documentation's definition comes first, and would win.
                assert_eq!(in_documentation, None, "{name}: rename the label {label}");
            } else {
                let expected = page.resolve(&target);
                assert_eq!(in_documentation, Some(&expected), "{name}: {label}");
            }
        }
    }
}

#[test]
fn pages_of_the_documentation_link_to_files_by_label_only() {
    for page in Guide::read().pages() {
        for target in page.inline_targets() {
            assert!(
                is_elsewhere(&target),
                "{}: ({target}) leads nowhere in the crate's documentation; use a label that \
                 src/guide.rs knows",
                page.file.display()
            );
        }
    }
}

#[test]
fn every_page_in_docs_is_in_the_documentation_and_on_the_front_page() {
    let guide = Guide::read();
    let front_page = Page::read("README.md").local_targets();
    for page in Page::all() {
        if page.file.starts_with("docs") {
            let name = page.file.display();
            assert!(
                guide.files.values().any(|file| *file == page.file),
                "{name}: add it to src/guide.rs"
            );
            assert!(
                front_page.iter().any(|(file, _)| *file == page.file),
                "{name}: add it to README.md"
            );
        }
    }
}

#[test]
fn packaged_pages_link_to_packaged_files_only() {
    let pages = Page::all();
    let packaged = pages.iter().filter(|page| is_packaged(&page.file));
    let mut count = 0;
    for page in packaged {
        count += 1;
        for (file, _) in page.local_targets() {
            assert!(
                is_packaged(&file),
                "{}: {} is not in the package",
                page.file.display(),
                file.display()
            );
        }
    }
    assert!(count > 15, "only {count} pages are in the package");
}

#[test]
fn examples_show_every_line() {
    let mut lines = 0;
    for page in Page::all() {
        for line in page.rust_lines() {
            lines += 1;
            let line = line.trim();
            assert!(
                line != "#" && !line.starts_with("# "),
                "{}: rustdoc hides {line:?}, a code host shows it",
                page.file.display()
            );
        }
    }
    assert!(lines > 100, "only {lines} lines of Rust were found");
}

#[test]
fn examples_run_on_one_thread() {
    for page in Page::all() {
        assert!(
            !page.rust_lines().contains(&"#[tokio::main]"),
            "{}: the manifest of the pages lacks rt-multi-thread; use the flavor current_thread",
            page.file.display()
        );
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
fn the_dashboard_shows_metrics_that_the_page_on_operating_explains() {
    let page = read("docs/operating.md");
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
