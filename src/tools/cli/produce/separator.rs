//! `--key-separator`: splits a line into key and value.

use std::sync::{Once, OnceLock};

use bytes::Bytes;
use memchr::memmem;

use crate::output::warn;

/// A shell passes `'\t'` as two characters. They mean a tab, unless the input has them as they are: the first line with
/// one of the two forms decides for all lines.
#[derive(Debug)]
pub struct KeySeparator {
    unescaped: String,
    literal: String,
    chosen: OnceLock<String>,
    warning: Once,
}

impl KeySeparator {
    pub fn new(text: &str) -> KeySeparator {
        KeySeparator {
            unescaped: unescaped(text).unwrap_or_else(|| text.to_owned()),
            literal: text.to_owned(),
            chosen: OnceLock::new(),
            warning: Once::new(),
        }
    }

    /// Splits at the first separator. A line without one has no key.
    pub fn split(&self, line: Bytes) -> (Option<Bytes>, Bytes) {
        let find = |form: &String| memmem::find(&line, form.as_bytes());
        let separator = self.chosen.get().or_else(|| {
            let mut forms = [&self.unescaped, &self.literal].into_iter();
            let form = forms.find(|form| find(form).is_some())?;
            Some(self.chosen.get_or_init(|| form.clone()))
        });
        if let Some((at, separator)) = separator.and_then(|it| Some((find(it)?, it))) {
            return (Some(line.slice(..at)), line.slice(at + separator.len()..));
        }
        self.warning.call_once(|| {
            let separator = &self.literal;
            warn(&format!(
                "a line lacks the key separator '{separator}'; such lines become records without \
                 a key"
            ));
        });
        (None, line)
    }
}

/// With `\t`, `\0`, `\x1f` and `\u001f` replaced. `None` if the text has other escapes.
fn unescaped(text: &str) -> Option<String> {
    let json = text.replace(r"\0", r"\u0000").replace(r"\x", r"\u00");
    serde_json::from_str(&format!("\"{json}\"")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(separator: &str, lines: &[&'static str]) -> Vec<Option<Bytes>> {
        let separator = KeySeparator::new(separator);
        let key = |line: &&'static str| separator.split(Bytes::from(*line)).0;
        lines.iter().map(key).collect()
    }

    #[test]
    fn a_key_ends_at_the_first_separator() {
        let split = |line: &'static str| KeySeparator::new("::").split(Bytes::from(line));
        assert_eq!(split("k::v::w"), (Some("k".into()), "v::w".into()));
        assert_eq!(split("::v"), (Some("".into()), "v".into()));
        assert_eq!(split("no:key"), (None, "no:key".into()));
    }

    #[test]
    fn the_first_line_with_a_separator_decides_what_an_escape_means() {
        let key = |key: &'static str| Some(Bytes::from(key));
        assert_eq!(
            keys(r"\t", &["C:\\temp\tv", r"a\tb"]),
            [key(r"C:\temp"), None]
        );
        assert_eq!(keys(r"\t", &["", r"a\tb", "c\td"]), [None, key("a"), None]);
        for (separator, line) in [
            (r"\0", "k\0v"),
            (r"\x1f", "k\x1fv"),
            (r"\u0001", "k\x01v"),
            (r"\", r"k\v"),
            ("\"", "k\"v"),
        ] {
            assert_eq!(keys(separator, &[line]), [key("k")], "{separator}");
        }
    }
}
