//! A regular expression that has to match a whole name.

use klamm_connect::Result;
use regex::Regex;

pub struct Pattern(Regex);

impl Pattern {
    pub fn new(pattern: &str) -> Result<Pattern, String> {
        let whole = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
        whole.map(Pattern).map_err(|error| error.to_string())
    }

    pub fn matches(&self, name: &str) -> Result<bool> {
        Ok(self.0.is_match(name))
    }
}
