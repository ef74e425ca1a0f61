//! Everything that documents name exists: modules, files, links, commands and fields.

mod cli_reference;
mod field_changes;
mod manifests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Parser;
use seedbed::cli::Cli;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Files of a folder, by name.
fn names(folder: &str) -> Vec<String> {
    let entries = std::fs::read_dir(root().join(folder)).expect("a folder");
    let name = |entry: std::io::Result<std::fs::DirEntry>| entry.expect("an entry").file_name();
    let mut names: Vec<String> = entries
        .map(|entry| name(entry).into_string().expect("UTF-8"))
        .collect();
    names.sort();
    names
}

/// Every document for people.
fn documents() -> Vec<PathBuf> {
    let mut documents = Vec::new();
    for folder in [".", "docs", "docs/adr"] {
        let found = names(folder)
            .into_iter()
            .filter(|name| name.ends_with(".md"));
        documents.extend(found.map(|name| Path::new(folder).join(name)));
    }
    assert!(documents.len() > 10, "{documents:?}");
    documents
}

/// Text in backquotes, outside of code blocks.
fn quoted(text: &str) -> Vec<String> {
    let mut prose = String::new();
    let mut code = false;
    for line in text.lines() {
        if line.trim_start().starts_with("```") {
            code = !code;
        } else if !code {
            prose += line;
            prose += "\n";
        }
    }
    prose
        .split('`')
        .skip(1)
        .step_by(2)
        .map(str::to_owned)
        .collect()
}

/// The code blocks of one language.
fn blocks(text: &str, language: &str) -> Vec<String> {
    let all = crate::markdown::code_blocks(text).into_iter();
    all.filter(|block| block.language == language)
        .map(|block| block.text)
        .collect()
}

/// Lines of `sh` blocks and prompts of `console` blocks, with continuations joined and without comments.
fn shell_lines(text: &str) -> Vec<String> {
    let scripts = blocks(text, "sh").concat().replace("\\\n", " ");
    let sessions = blocks(text, "console").concat();
    let typed = sessions.lines().filter_map(|line| line.strip_prefix("$ "));
    let lines = scripts.lines().chain(typed);
    let lines = lines.map(|line| line.split(" #").next().unwrap_or_default().trim());
    lines
        .filter(|line| !line.is_empty())
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_module_is_listed_and_every_listed_module_exists() {
    let text = read("ARCHITECTURE.md");
    let (_, section) = text.split_once("\n## Modules\n").expect("a section");
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    let rows = lines.filter_map(|line| line.strip_prefix("| `"));
    let listed = rows.filter_map(|row| row.split('`').next());
    let module = |path: &str| path.trim_end_matches('/').replace(".rs", "");
    let listed: BTreeSet<String> = listed.map(module).collect();
    let mut modules =
        BTreeSet::from(["crates/agent", "crates/diagnosis", "crates/operator"].map(str::to_owned));
    for folder in [
        "src",
        "crates/clients/src",
        "crates/commands/src",
        "crates/core/src",
    ] {
        let names = names(folder).into_iter().map(|name| module(&name));
        let names =
            names.filter(|name| !["fixture", "lib", "main", "tests"].contains(&name.as_str()));
        modules.extend(names.map(|name| format!("{folder}/{name}")));
    }
    assert_eq!(listed, modules);
}

#[test]
fn paths_that_documents_name_exist() {
    let starts = [
        "src/",
        "crates/",
        "tests/",
        "docs/",
        "examples/",
        "charts/",
        "config/",
        "build/",
        "fuzz/",
    ];
    for document in documents() {
        for quote in quoted(&read(&document)) {
            let path = quote.split("::").next().unwrap_or_default();
            let is_path = starts.iter().any(|start| path.starts_with(start));
            if is_path && !path.contains([' ', '*', '<', '{']) {
                let found =
                    root().join(path).exists() || root().join(format!("{path}.rs")).exists();
                assert!(found, "{} names {path}", document.display());
            }
        }
    }
}

/// The anchor of a heading, as code hosts generate it.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading
        .chars()
        .filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[test]
fn links_lead_somewhere() {
    let mut seen = 0;
    for document in documents() {
        let text = read(&document);
        let links = text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (path, fragment) = link.split_once('#').unwrap_or((link, ""));
            let folder = document.parent().expect("a folder");
            let target = if path.is_empty() {
                document.clone()
            } else {
                folder.join(path)
            };
            assert!(
                root().join(&target).exists(),
                "{}: {link}",
                document.display()
            );
            if !fragment.is_empty() {
                let headings: Vec<String> = read(&target)
                    .lines()
                    .filter(|l| l.starts_with('#'))
                    .map(anchor)
                    .collect();
                let found = headings.iter().any(|heading| heading == fragment);
                assert!(
                    found,
                    "{}: {link} is none of {headings:?}",
                    document.display()
                );
            }
            seen += 1;
        }
    }
    assert!(seen > 20, "{seen} links");
}

/// The words of a command without quotes. Variables are kept.
fn words(command: &str) -> Vec<String> {
    let words = command.split_whitespace();
    words
        .map(|word| word.trim_matches('\'').to_owned())
        .collect()
}

#[test]
fn commands_of_documents_are_those_of_the_program_and_the_makefile() {
    let makefile = read("Makefile");
    let mut seen = BTreeSet::new();
    for document in documents() {
        for line in shell_lines(&read(&document)) {
            for command in line
                .split(['|', ';', '>'])
                .flat_map(|part| part.split("&&"))
            {
                let words = words(command);
                let Some(program) = words.first() else {
                    continue;
                };
                let place = format!("{}: {line}", document.display());
                match program.rsplit('/').next().expect("a name") {
                    "make" => {
                        let target = format!("\n{}:", words.get(1).expect("a target"));
                        assert!(makefile.contains(&target), "{place}");
                    }
                    "seedbed" => {
                        if let Err(error) = Cli::try_parse_from(&words) {
                            let asked = error.kind() == clap::error::ErrorKind::DisplayHelp;
                            assert!(asked, "{place}: {error}");
                        }
                    }
                    _ => continue,
                }
                seen.insert(format!(
                    "{program} {}",
                    words.get(1).map_or("", String::as_str)
                ));
            }
            for word in words(&line)
                .iter()
                .filter(|word| word.starts_with("examples/"))
            {
                assert!(root().join(word).exists(), "{}: {line}", document.display());
            }
        }
    }
    for wanted in ["make demo", "make test", "seedbed status", "seedbed render"] {
        assert!(
            seen.contains(wanted),
            "no document shows {wanted}: {seen:?}"
        );
    }
}

/// `tests/sim/days.rs` writes these files from the real commands.
#[test]
fn pages_for_bad_days_show_real_output() {
    let files = names("tests/golden/days").into_iter();
    let printed: String = files
        .map(|name| read(format!("tests/golden/days/{name}")))
        .collect();
    for page in [
        "troubleshooting",
        "disaster-recovery",
        "rotation",
        "changes",
    ] {
        let sessions = blocks(&read(format!("docs/{page}.md")), "console").concat();
        assert!(!sessions.is_empty(), "{page} shows no output");
        for line in sessions
            .lines()
            .filter(|line| !line.starts_with("$ ") && *line != "...")
        {
            assert!(printed.lines().any(|real| real == line), "{page}: {line}");
        }
    }
}

#[test]
fn shell_blocks_have_valid_syntax() {
    for document in documents() {
        let script = blocks(&read(&document), "sh").concat();
        let checked = Command::new("sh").args(["-n", "-c", &script]).output();
        let checked = checked.expect("sh");
        let said = String::from_utf8_lossy(&checked.stderr);
        assert!(checked.status.success(), "{}: {said}", document.display());
    }
}

/// Help texts, messages and comments send people to pages.
#[test]
fn pages_that_the_code_names_exist() {
    for folder in ["crates", "src", "tests"] {
        for (file, text) in crate::layout::rust_files(folder) {
            let is_path = |c: char| c.is_ascii_alphanumeric() || "/-_.".contains(c);
            for word in text.split(|c| !is_path(c)) {
                let page = word.trim_end_matches('.');
                if page.starts_with("docs/") && Path::new(page).extension() == Some("md".as_ref()) {
                    assert!(root().join(page).exists(), "{folder}/{file} names {page}");
                }
            }
        }
    }
}

#[test]
fn the_readme_links_every_page() {
    let text = read("README.md");
    for name in names("docs") {
        let link = format!("(docs/{name}");
        assert!(text.contains(&link), "README.md does not link {name}");
    }
}

/// Values that documents pass with `--set` are in the chart's `values.yaml`.
#[test]
fn chart_values_of_documents_exist() {
    let values: serde_json::Value =
        serde_saphyr::from_str(&read("charts/seedbed/values.yaml")).expect("YAML");
    let mut seen = 0;
    for document in documents() {
        let lines = shell_lines(&read(&document));
        for line in lines.iter().filter(|line| line.contains("charts/seedbed")) {
            let words = words(line);
            for pair in words.windows(2).filter(|pair| pair[0] == "--set") {
                let key = pair[1].split(['=', '[']).next().unwrap_or_default();
                let pointer = format!("/{}", key.replace('.', "/"));
                assert!(
                    values.pointer(&pointer).is_some(),
                    "{}: {key}",
                    document.display()
                );
                seen += 1;
            }
        }
    }
    assert!(seen > 0, "no document sets a value of the chart");
}

/// The chart pulls an image of its own version, so documents have to name that one.
#[test]
fn images_have_the_version_of_this_release() {
    let version = env!("CARGO_PKG_VERSION");
    let chart = read("charts/seedbed/Chart.yaml");
    for key in ["version", "appVersion"] {
        assert!(chart.contains(&format!("\n{key}: {version}\n")), "{key}");
    }
    // Messages of the API have an example of their own.
    let documents = documents().into_iter();
    let documents = documents.filter(|path| !path.ends_with("docs/api.md"));
    let examples = names("examples").into_iter();
    let examples = examples.map(|name| Path::new("examples").join(name));
    let examples = examples.filter(|path| root().join(path).is_file());
    for file in documents.chain(examples) {
        for tag in read(&file).split("/seedbed:").skip(1) {
            assert!(tag.starts_with(version), "{}", file.display());
        }
    }
}

#[test]
fn decisions_are_numbered_once() {
    let mut numbers = BTreeSet::new();
    let index = read(Path::new("docs/adr").join("README.md"));
    for name in names("docs/adr")
        .into_iter()
        .filter(|name| name != "README.md")
    {
        assert!(
            index.contains(&format!("({name})")),
            "{name} is not in the index"
        );
        let number: u16 = name[..4]
            .parse()
            .unwrap_or_else(|_| panic!("{name} has no number"));
        assert!(numbers.insert(number), "two decisions have number {number}");
        let text = read(Path::new("docs/adr").join(&name));
        assert!(
            text.starts_with(&format!("# {number}. ")),
            "{name} starts with another number"
        );
        assert!(text.lines().count() <= 60, "{name} is longer than a page");
    }
}
