//! Finds the selected files, their rotations, and files that have a cursor under any other name.
//!
//! Rotations are usually beside their file. Those of a link are beside its target, and logrotate can keep them in a
//! directory of their own. The path from which their names are then derived is an *alias* of the file.

use std::collections::{BTreeMap, HashSet};
use std::io;

use super::Tail;
use crate::logs::disk::{Node, Stat};
use crate::logs::names::{self, Compression};
use klamm_model::Collect;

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

/// What a search of the directories has found so far.
#[derive(Default)]
struct Search {
    files: BTreeMap<String, Stat>,
    /// Each with its target.
    links: BTreeMap<String, (String, Option<Stat>)>,
    /// The selected paths that can't be read.
    errors: Vec<(String, io::Error)>,
    /// The other paths that can't be examined.
    unsearched: Vec<(String, io::Error)>,
}

impl Tail {
    pub(super) fn list(&mut self) -> Listing {
        let mut search = self.search_selection();
        self.aliases = self.find_aliases(&mut search);
        self.search_aliases(&mut search);

        let mut listing = Listing::default();
        for (path, stat) in search.files {
            match names::compression(&path) {
                Some(Compression::Unsupported) if self.rules.selection.matches(&path) => {
                    let message = format!("{path} isn't read: only gzip and zstd are decompressed");
                    self.problems.warn_of_condition(message);
                }
                Some(Compression::Unsupported) => {}
                Some(_) if stat.size == 0 => {}
                _ => drop(listing.files.insert(path, stat)),
            }
        }
        let exists = |(_, error): &(String, io::Error)| error.kind() != io::ErrorKind::NotFound;
        for (path, error) in search.errors.into_iter().filter(exists) {
            let _ = self.problems.unreadable(&path, 0, &error);
            listing.failed.push(path);
        }
        for (path, error) in search.unsearched.into_iter().filter(exists) {
            self.problems
                .warn_of_condition(format!("{path} isn't searched: {error}"));
            listing.failed.push(path);
        }
        if listing.files.is_empty() && self.files.is_empty() && listing.failed.is_empty() {
            let sought = Vec::from_iter(self.rules.selection.patterns()).join(", ");
            self.problems
                .warn_of_condition(format!("there is no file to read yet at {sought}"));
        }
        listing
    }

    fn search_selection(&self) -> Search {
        let selection = &self.rules.selection;
        let inodes: HashSet<u64> = self.cursors().map(|it| it.inode).collect();
        let paths: HashSet<&str> = self.cursors().map(|it| &*it.path).collect();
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

        let mut search = Search::default();
        let mut directories: Vec<String> = selection.roots().map(Into::into).collect();
        let (mut visited, mut entered) = (HashSet::new(), HashSet::new());
        while let Some(directory) = directories.pop() {
            if !visited.insert(directory.clone()) {
                continue;
            }
            let nodes = self.disk.list(&directory, &is_wanted);
            let nodes = nodes.map_err(|error| search.errors.push((directory, error)));
            for (path, node) in nodes.unwrap_or_default() {
                match node {
                    Ok(Node::File(stat)) => drop(search.files.insert(path, stat)),
                    Ok(Node::Link(target, stat)) => drop(search.links.insert(path, (target, stat))),
                    Ok(Node::Directory(stat)) if selection.descends_into(&path) => {
                        // Links may form a cycle.
                        if entered.insert(stat.identity()) {
                            directories.push(path);
                        }
                    }
                    Ok(_) if selection.names(&path) => {
                        search
                            .errors
                            .push((path, io::Error::other("it isn't a regular file")));
                    }
                    Ok(_) => {}
                    Err(error) if is_selected(&path) => search.errors.push((path, error)),
                    Err(error) => search.unsearched.push((path, error)),
                }
            }
        }
        search
    }

    /// Adds the links to the files, and returns each alias with the path of its file.
    fn find_aliases(&self, search: &mut Search) -> BTreeMap<String, String> {
        let (selection, mut aliases) = (&self.rules.selection, BTreeMap::new());
        if !search.links.is_empty() {
            let selected = search
                .files
                .iter()
                .filter(|(path, _)| selection.matches(path));
            let series = selected
                .map(|(path, stat)| (stat.identity(), names::series(path)))
                .collect_map();
            for (path, (target, stat)) in std::mem::take(&mut search.links) {
                // A target that is selected too is read under its own name, from which those of its rotations come.
                let other_series = stat.and_then(|stat| series.get(&stat.identity()));
                if other_series.is_some_and(|other| *other != names::series(&path)) {
                    continue;
                }
                if selection.matches(&path) {
                    aliases.entry(target).or_insert(path.clone());
                }
                search.files.extend(stat.map(|stat| (path, stat)));
            }
            // A link without a target may lead to a selected file too, so it counts only if it has been read before.
            let origins: HashSet<_> = self.cursors().map(|it| &it.origin).collect();
            aliases.retain(|_, link| search.files.contains_key(link) || origins.contains(link));
        }
        if let Some(rotations) = &self.rules.rotation_directory {
            let selected = search.files.keys().filter(|path| selection.matches(path));
            for path in self.cursors().map(|it| &it.origin).chain(selected) {
                let directory = match rotations.starts_with('/') {
                    true => rotations.clone(),
                    false => names::join(names::directory(path), rotations),
                };
                let alias = names::join(&directory, names::file_name(path));
                aliases.entry(alias).or_insert_with(|| path.clone());
            }
        }
        aliases
    }

    fn search_aliases(&self, search: &mut Search) {
        let directories = self
            .aliases
            .keys()
            .map(|it| names::directory(it))
            .collect_set();
        let is_wanted = |path: &str, _| self.aliased_origin(path).is_some();
        for directory in directories {
            let nodes = self.disk.list(directory, &is_wanted);
            let nodes = nodes.map_err(|error| search.unsearched.push((directory.into(), error)));
            for (path, node) in nodes.unwrap_or_default() {
                match node {
                    Ok(Node::File(stat)) => drop(search.files.insert(path, stat)),
                    Ok(_) => {}
                    Err(error) => search.errors.push((path, error)),
                }
            }
        }
    }

    /// The file of whose alias this is a rotation.
    pub(super) fn aliased_origin(&self, path: &str) -> Option<&String> {
        let originals = names::originals(path);
        originals.iter().find_map(|it| self.aliases.get(it))
    }

    /// The path to which a file's lines were written, judged by its name. `None` if that path isn't selected.
    pub(super) fn origin_of(&self, path: &str, origins: &HashSet<String>) -> Option<String> {
        let selection = &self.rules.selection;
        let mut originals = names::originals(path);
        originals.retain(|original| selection.matches(original));
        let exists = |path: &&String| origins.contains(*path) || self.listed.contains_key(*path);
        match self.aliased_origin(path).or(originals.iter().find(exists)) {
            _ if selection.excludes(path) => None,
            Some(original) => Some(original.clone()),
            None if selection.matches(path) && names::compression(path).is_none() => {
                Some(path.into())
            }
            None => (originals.pop()).or_else(|| selection.matches(path).then(|| path.into())),
        }
    }
}
