//! Rules of `docs/internals/architecture.md` that the compiler and Cargo don't check. The manifests of the crates say which crate
//! may use which.

use std::fs;
use std::path::{Path, PathBuf};

/// Forbidden in the pure core: clocks, randomness, I/O, tasks.
const IMPURE: &[&str] = &[
    "SystemTime",
    "Instant",
    "Timestamp::now",
    "Uptime::now",
    "Uptime::after",
    "Now::read",
    "random()",
    "new_v4",
    "std::fs",
    "std::io",
    "std::net",
    "std::thread",
    "std::env",
    "async fn",
    "async move",
    ".await",
];

/// Linux's own calls and files. The first compiles for macOS, but panics there with any flag.
const LINUX_ONLY: &[&str] = &[
    "fallocate(",
    "renameat_with",
    "fadvise",
    "preadv2",
    "syncfs",
    "set_tcp_congestion",
    "os::linux",
    "\"/proc/",
    "\"/sys/",
];

#[test]
fn only_the_platform_crate_depends_on_linux() {
    let is_exempt = |file: &PathBuf| {
        let is_test = file
            .iter()
            .any(|part| part == "tests" || part == "tests.rs");
        file.starts_with("src/system/platform") || is_test
    };
    let mut files = sources(Path::new("src"));
    files.retain(|file| !is_exempt(file));
    let found = mentions(files, LINUX_ONLY);
    assert!(found.is_empty(), "not portable:\n{}", found.join("\n"));
}

#[test]
fn the_core_uses_no_clock_no_randomness_and_no_io() {
    let cores = [
        "engine",
        "sql/continuous/operators",
        "sql/functions/aggregates",
        "streams/operators",
        "streams/state",
        "streams/task",
    ];
    let files = cores.map(|core| sources(&Path::new("src").join(core)));
    let impure = mentions(files.concat(), IMPURE);
    assert!(impure.is_empty(), "not pure:\n{}", impure.join("\n"));
}

/// A panic in a task or thread that nobody awaits goes unnoticed.
#[test]
fn the_node_and_its_services_spawn_nothing_without_supervision() {
    let spawns = [
        "::spawn(",
        "::spawn)",
        "::spawn;",
        "spawn_local",
        "thread::Builder",
    ];
    let files = ["src/broker/node", "src/broker/services"].map(|folder| sources(Path::new(folder)));
    let mut found = mentions(files.concat(), &spawns);
    found.retain(|line| !line.contains(".await"));
    assert!(
        found.is_empty(),
        "use actors::service:\n{}",
        found.join("\n")
    );
}

#[test]
fn every_file_begins_with_a_description() {
    let silent: Vec<_> = sources(Path::new("src"))
        .into_iter()
        .filter(|file| !read(file).starts_with("//!"))
        .collect();
    assert!(silent.is_empty(), "without //!: {silent:?}");
}

/// Looking for examples takes rustdoc seconds for each crate, so crates without any have `doctest = false`.
#[test]
fn no_example_is_in_a_crate_that_skips_them() {
    let has_example = |file: &Path| {
        let source = read(file);
        let comments = source.lines().filter(|line| is_comment(line));
        let fences = comments.filter_map(|line| line.split_once("```"));
        let mut languages = fences.step_by(2).map(|(_, language)| language);
        languages.any(|language| !["text", "sh", "ignore"].contains(&language))
    };
    let is_skipped = |file: &Path| {
        let mut manifests = file.ancestors().map(|folder| folder.join("Cargo.toml"));
        read(&manifests.find(|it| it.exists()).unwrap()).contains("doctest = false")
    };
    let mut files = sources(Path::new("src"));
    files.retain(|file| has_example(file) && is_skipped(file));
    assert!(files.is_empty(), "remove `doctest = false` for {files:?}");
}

/// The lines of code that have one of the words.
fn mentions(files: Vec<PathBuf>, words: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    for file in files {
        let source = read(&file);
        let code = source.lines().filter(|line| !is_comment(line));
        for line in code {
            if words.iter().any(|word| line.contains(word)) {
                found.push(format!("{}: {}", file.display(), line.trim()));
            }
        }
    }
    found
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with("//")
}

fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap()
}
