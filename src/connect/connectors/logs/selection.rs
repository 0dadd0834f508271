//! [`Selection`]: which paths a connector reads.

use globset::{GlobBuilder, GlobMatcher};

use super::names::{file_name, join};

/// Patterns and exclusions. As in a shell, a wildcard doesn't match the dot with which a hidden file begins.
#[derive(Clone, Default)]
pub struct Selection {
    patterns: Vec<Pattern>,
    exclusions: Vec<GlobMatcher>,
}

#[derive(Clone)]
struct Pattern {
    /// The directory before the first wildcard.
    root: String,
    /// The directories below the root that lead to its files.
    directories: Vec<GlobMatcher>,
    files: GlobMatcher,
    includes_hidden: bool,
    /// The path, if the pattern has no wildcard.
    literal: Option<String>,
}

impl Selection {
    /// Selects one file, whose name may contain any character.
    pub fn file(path: &str) -> Result<Selection, String> {
        let (root, parts) = split(path);
        let (name, directories) = parts.split_last().ok_or("must name a file")?;
        let root = directories
            .iter()
            .fold(root, |path, part| join(&path, part));
        let path = join(&root, name);
        let pattern = Pattern {
            root,
            directories: Vec::new(),
            files: glob(&globset::escape(&path))?,
            includes_hidden: true,
            literal: Some(path),
        };
        Ok(Selection {
            patterns: vec![pattern],
            exclusions: Vec::new(),
        })
    }

    /// Adds a pattern. One that ends with `/` stands for the files in that directory.
    pub fn include(&mut self, pattern: &str) -> Result<(), String> {
        let (mut root, mut parts) = split(pattern);
        if pattern.ends_with('/') || parts.is_empty() {
            parts.push("*");
        }
        let has_wildcard = |part: &str| part.contains(['*', '?', '[', '{']);
        let (mut path, mut directories) = (root.clone(), Vec::new());
        for (index, part) in parts.iter().enumerate() {
            path = join(&path, part);
            if index + 1 == parts.len() && *part != "**" {
                break;
            }
            match has_wildcard(&path) {
                true => directories.push(glob(&path)?),
                false => root.clone_from(&path),
            }
        }
        self.patterns.push(Pattern {
            root,
            directories,
            files: glob(&path)?,
            includes_hidden: file_name(&path).starts_with('.'),
            literal: Some(path).filter(|path| !has_wildcard(path)),
        });
        Ok(())
    }

    /// Excludes the files and directories whose path or name matches.
    pub fn exclude(&mut self, pattern: &str) -> Result<(), String> {
        let (root, parts) = split(pattern);
        self.exclusions.push(glob(&join(&root, &parts.join("/")))?);
        Ok(())
    }

    /// The directories in which a search begins.
    pub fn roots(&self) -> impl Iterator<Item = &str> {
        self.patterns.iter().map(|pattern| pattern.root.as_str())
    }

    pub fn patterns(&self) -> impl Iterator<Item = &str> {
        (self.patterns.iter()).map(|it| it.literal.as_deref().unwrap_or(it.files.glob().glob()))
    }

    /// Whether a pattern matches the file, and no exclusion does.
    pub fn matches(&self, path: &str) -> bool {
        let is_hidden = file_name(path).starts_with('.');
        let matches = |it: &Pattern| (it.includes_hidden || !is_hidden) && it.files.is_match(path);
        self.patterns.iter().any(matches) && !self.excludes(path)
    }

    /// Whether a pattern without wildcards has this path.
    pub fn names(&self, path: &str) -> bool {
        (self.patterns.iter()).any(|pattern| pattern.literal.as_deref() == Some(path))
    }

    /// Whether the search descends into this directory.
    pub fn descends_into(&self, path: &str) -> bool {
        let mut directories = self.patterns.iter().flat_map(|it| &it.directories);
        directories.any(|glob| glob.is_match(path)) && !self.excludes(path)
    }

    pub fn excludes(&self, path: &str) -> bool {
        (self.exclusions.iter()).any(|glob| glob.is_match(path) || glob.is_match(file_name(path)))
    }
}

/// The items of a list of patterns. Commas within braces belong to their pattern.
pub fn patterns(list: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let items = list.split(move |character| {
        depth += i32::from(character == '{') - i32::from(character == '}');
        character == ',' && depth <= 0
    });
    items.map(str::trim).filter(|item| !item.is_empty())
}

/// The directory in which a path begins, and its parts.
fn split(path: &str) -> (String, Vec<&str>) {
    let parts = path.split('/').filter(|part| !matches!(*part, "" | "."));
    let root = if path.starts_with('/') { "/" } else { "" };
    (root.into(), parts.collect())
}

fn glob(pattern: &str) -> Result<GlobMatcher, String> {
    let mut builder = GlobBuilder::new(pattern);
    let glob = builder
        .literal_separator(true)
        .backslash_escape(false)
        .build();
    let glob = glob.map_err(|error| error.to_string())?;
    // Unlike a matcher, a set reports that a pattern is too large.
    globset::GlobSet::new([&glob]).map_err(|error| error.to_string())?;
    Ok(glob.compile_matcher())
}
