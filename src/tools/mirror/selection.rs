//! Chooses topics or groups by their names.

use std::collections::HashSet;

use regex::RegexSet;

use crate::Error;

/// The names that match one of some regular expressions as a whole, and none of some others.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The patterns of `included`, as they were given.
    patterns: Vec<String>,
    included: RegexSet,
    excluded: RegexSet,
}

impl Selection {
    /// Fails if a pattern isn't a regular expression.
    pub fn new(included: &[String], excluded: &[String]) -> Result<Selection, Error> {
        Ok(Selection {
            patterns: included.to_vec(),
            included: compile(included)?,
            excluded: compile(excluded)?,
        })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.included.is_match(name) && !self.excluded.is_match(name)
    }

    /// The patterns that include none of these names, and so may be mistyped.
    pub(crate) fn unused_patterns<'a>(&self, names: impl Iterator<Item = &'a str>) -> Vec<&str> {
        let used: HashSet<usize> = names.flat_map(|name| self.included.matches(name)).collect();
        let unused = (0..self.patterns.len()).filter(|index| !used.contains(index));
        unused.map(|index| self.patterns[index].trim()).collect()
    }
}

fn compile(patterns: &[String]) -> Result<RegexSet, Error> {
    let patterns = patterns.iter().map(|pattern| pattern.trim());
    // Each is checked alone, because an invalid one could become valid inside the group.
    for pattern in patterns.clone() {
        if let Err(error) = RegexSet::new([pattern]) {
            let error = error.to_string();
            let reason = error.lines().last().unwrap_or_default();
            let reason = reason.trim_start_matches("error: ");
            return Err(Error::Failed(format!(
                "`{pattern}` isn't a regular expression: {reason}. Write .* for any text"
            )));
        }
    }
    let whole = patterns.map(|pattern| format!("^(?s:{pattern})$"));
    RegexSet::new(whole).map_err(|error| Error::Failed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_the_whole_name() {
        let selection = Selection::new(&["a|b".into(), " shop.*".into()], &[".*-tmp".into()]);
        let selection = selection.unwrap();
        let names = ["a", "ab", "shop", "shop-1", "shop-tmp", "my-shop"];
        let chosen = Vec::from_iter(names.into_iter().filter(|name| selection.has(name)));
        assert_eq!(chosen, ["a", "shop", "shop-1"]);
        let error = Selection::new(&["*".into()], &[]).unwrap_err().to_string();
        assert!(error.contains("Write .* for any text"), "{error}");
    }
}
