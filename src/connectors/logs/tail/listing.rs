//! Finds the selected files, their rotations, and files that have a cursor under any other name.

use std::collections::{BTreeMap, HashSet};
use std::io;

use super::Tail;
use crate::logs::disk::{Node, Stat};
use crate::logs::names::{self, Compression};

#[derive(Default)]
pub struct Listing {
    pub files: BTreeMap<String, Stat>,
    /// Files and directories that couldn't be examined.
    failed: Vec<String>,
}

impl Listing {
    /// Whether it is unknown if this file exists.
    pub fn is_uncertain_of(&self, path: &str) -> bool {
        let path = std::path::Path::new(path);
        self.failed.iter().any(|failed| path.starts_with(failed))
    }
}

impl Tail {
    pub(super) fn list(&mut self) -> Listing {
        let selection = &self.rules.selection;
        let inodes: HashSet<u64> = self.files.values().map(|it| it.cursor.inode).collect();
        let paths: HashSet<&str> = self.files.values().map(|it| &*it.cursor.path).collect();
        let is_selected = |path: &str| {
            let is_rotation = || {
                names::originals(path)
                    .iter()
                    .any(|it| selection.matches(it))
            };
            selection.matches(path) || (is_rotation() && !selection.excludes(path))
        };
        let is_wanted = |path: &str, inode: u64| {
            let has_cursor = inodes.contains(&inode) || paths.contains(path);
            has_cursor || is_selected(path) || selection.descends_into(path)
        };

        let (mut listing, mut errors) = (Listing::default(), Vec::new());
        let mut directories: Vec<String> = selection.roots().map(Into::into).collect();
        let (mut visited, mut entered) = (HashSet::new(), HashSet::new());
        while let Some(directory) = directories.pop() {
            if !visited.insert(directory.clone()) {
                continue;
            }
            let nodes = self.disk.list(&directory, &is_wanted);
            let nodes = nodes.map_err(|error| errors.push((directory, error)));
            for (path, node) in nodes.unwrap_or_default() {
                match node {
                    Ok(Node::File(stat)) => match names::compression(&path) {
                        Some(Compression::Unsupported) if selection.matches(&path) => {
                            let message =
                                format!("{path} isn't read: only gzip and zstd are decompressed");
                            self.problems.warn_of_condition(message);
                        }
                        Some(Compression::Unsupported) => {}
                        Some(_) if stat.size == 0 => {}
                        _ => drop(listing.files.insert(path, stat)),
                    },
                    Ok(Node::Directory(stat)) if selection.descends_into(&path) => {
                        // Links may form a cycle.
                        if entered.insert(stat.identity()) {
                            directories.push(path);
                        }
                    }
                    Ok(_) if selection.names(&path) => {
                        errors.push((path, io::Error::other("it isn't a regular file")));
                    }
                    Ok(_) => {}
                    Err(error) if is_selected(&path) => errors.push((path, error)),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                    Err(error) => self
                        .problems
                        .warn_of_condition(format!("{path} isn't searched: {error}")),
                }
            }
        }

        for (path, error) in errors {
            if error.kind() != io::ErrorKind::NotFound {
                let _ = self.problems.unreadable(&path, 0, &error);
                listing.failed.push(path);
            }
        }
        if listing.files.is_empty() && self.files.is_empty() && listing.failed.is_empty() {
            self.problems
                .warn_of_condition("there is no file to read yet".into());
        }
        listing
    }

    /// The path to which a file's lines were written, judged by its name. `None` if that path isn't selected.
    pub(super) fn origin_of(&self, path: &str, origins: &HashSet<String>) -> Option<String> {
        let selection = &self.rules.selection;
        let mut originals = names::originals(path);
        originals.retain(|original| selection.matches(original));
        let exists = |path: &&String| origins.contains(*path) || self.listed.contains_key(*path);
        match originals.iter().find(exists) {
            _ if selection.excludes(path) => None,
            Some(original) => Some(original.clone()),
            None if selection.matches(path) && names::compression(path).is_none() => {
                Some(path.into())
            }
            None => (originals.pop()).or_else(|| selection.matches(path).then(|| path.into())),
        }
    }
}
