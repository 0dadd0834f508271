//! The regular expressions of a schema. Java's registry reads them as Java does, which no crate does exactly. So a pattern
//! counts as invalid only for a mistake that every dialect refuses.

use std::sync::OnceLock;

use fancy_regex::{Error, Expr, ParseError, Regex, RegexBuilder};
use regex_syntax::ast::{ErrorKind, parse::Parser};

use super::dialect::translate;

/// Steps back while a pattern looks at one name.
const MOST_STEPS_BACK: usize = 10_000;

/// Bytes of a compiled pattern.
const LARGEST: usize = 1 << 20;

/// Compiled when it is first needed.
#[derive(Debug)]
pub(super) struct Pattern {
    text: Box<str>,
    compiled: OnceLock<Option<Regex>>,
}

impl Pattern {
    /// The error says what is wrong.
    pub(super) fn new(text: &str) -> Result<Pattern, String> {
        check(text)?;
        Ok(Pattern {
            text: text.into(),
            compiled: OnceLock::new(),
        })
    }

    /// What a look at one name costs at most, in comparisons of two subschemas.
    pub(super) fn steps(&self) -> usize {
        match self.compiled.get() {
            None => 1000,
            Some(_) => 10,
        }
    }

    /// False as well for a pattern that only Java understands, or that takes too long.
    pub(super) fn is_in(&self, name: &str) -> bool {
        let compile = || {
            let translated = translate(&self.text);
            let mut builder = RegexBuilder::new(translated.as_deref().unwrap_or(&self.text));
            // Its rewrites let a pattern such as `(?:a+(?:ba+)?)+` match more than it should.
            builder.optimize(false);
            builder.backtrack_limit(MOST_STEPS_BACK);
            builder.delegate_size_limit(LARGEST);
            builder.build().ok()
        };
        let regex = self.compiled.get_or_init(compile).as_ref();
        regex.is_some_and(|regex| regex.is_match(name).unwrap_or(false))
    }
}

pub(super) fn check(text: &str) -> Result<(), String> {
    let Err(error) = Parser::new().parse(text) else {
        return Ok(());
    };
    match error.kind() {
        ErrorKind::ClassRangeInvalid
        | ErrorKind::ClassUnclosed
        | ErrorKind::EscapeUnexpectedEof
        | ErrorKind::GroupUnclosed
        | ErrorKind::GroupUnopened
        | ErrorKind::RepetitionCountInvalid
        | ErrorKind::RepetitionCountUnclosed => Err(error.kind().to_string()),
        // Java takes a count for nothing, such as `{2}`, but no other repetition.
        ErrorKind::RepetitionMissing if !text[error.span().start.offset..].starts_with('{') => {
            Err(error.kind().to_string())
        }
        // Perhaps something that this parser doesn't know, such as a look-ahead. It has not seen the rest.
        _ => match Expr::parse_tree(text) {
            Err(Error::ParseError(
                _,
                error @ (ParseError::UnclosedOpenParen
                | ParseError::InvalidRepeat
                | ParseError::TrailingBackslash
                | ParseError::InvalidClass),
            )) => Err(error.to_string()),
            _ => Ok(()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_clear_mistakes_are_refused() {
        for good in [
            "^[a-z]+$",
            r"^(?!x)\w+$",
            r"(a)\1",
            r"\p{Alpha}",
            r"\Qa.b\E",
            "a*+",
            r"^\/v1",
            r"(?<year>\d{4})",
            r"\u00e9\cA",
            "{2}",
        ] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for bad in ["(", ")", "[a", "[z-a]", "*a", "a{2,1}", "a\\", "(?!a"] {
            assert!(check(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn nested_loops_keep_their_meaning() {
        let pattern = Pattern::new("^(?:a+(?:ba+)?)+$").unwrap();
        assert!(pattern.is_in("abaaba"));
        assert!(!pattern.is_in("ababa"));
    }

    #[test]
    fn digits_and_words_are_ascii() {
        for (text, ascii, other) in [(r"^\d$", "3", "٣"), (r"^\w$", "e", "é")] {
            let pattern = Pattern::new(text).unwrap();
            assert!(pattern.is_in(ascii) && !pattern.is_in(other), "{text}");
        }
    }

    #[test]
    fn patterns_match_anywhere() {
        let pattern = Pattern::new("(?!S_X)S_").unwrap();
        assert!(pattern.is_in("a S_1"));
        assert!(!pattern.is_in("S_X"));
    }
}
