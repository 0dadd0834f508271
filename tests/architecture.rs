//! Rules of `docs/ARCHITECTURE.md` that the compiler and Cargo don't check. The manifests of the crates say which crate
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

#[test]
fn the_core_uses_no_clock_no_randomness_and_no_io() {
    let mut impure = Vec::new();
    for file in sources(Path::new("src/engine")) {
        let source = read(&file);
        let code = source.lines().filter(|line| !is_comment(line));
        for line in code {
            if IMPURE.iter().any(|word| line.contains(word)) {
                impure.push(format!("{}: {}", file.display(), line.trim()));
            }
        }
    }
    assert!(impure.is_empty(), "not pure:\n{}", impure.join("\n"));
}

#[test]
fn every_file_begins_with_a_description() {
    let silent: Vec<_> = sources(Path::new("src"))
        .into_iter()
        .filter(|file| !read(file).starts_with("//!"))
        .collect();
    assert!(silent.is_empty(), "without //!: {silent:?}");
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
