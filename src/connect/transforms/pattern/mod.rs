//! Java's regular expressions and their replacements.

mod translation;

use fancy_regex::{Regex, RegexBuilder};
use klamm_connect::{ConfigError, Error, Result, Settings, Text};

use translation::{Translation, translate};

/// Limits the memory of a compiled pattern.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// Limits the time for one text. Only look-arounds, atomic groups and possessive quantifiers need backtracking.
const BACKTRACKS_MAX: usize = 1_000_000;

/// A regular expression in Java's syntax, for the names of topics and the like.
#[derive(Clone, Debug)]
pub struct Pattern {
    whole: Regex,
}

impl Pattern {
    /// Refuses a pattern that is invalid, or that would match differently than in Java. The error names the cause.
    pub fn new(pattern: &str) -> Result<Pattern, String> {
        Pattern::of(&translate(pattern)?)
    }

    fn of(translation: &Translation) -> Result<Pattern, String> {
        Ok(Pattern {
            whole: compile(&format!(r"\A(?:{})\z", translation.pattern))?,
        })
    }

    /// Whether it matches the whole text. Fails if that takes too long.
    pub fn matches(&self, text: &str) -> Result<bool> {
        self.whole.is_match(text).map_err(too_slow)
    }
}

fn compile(pattern: &str) -> Result<Regex, String> {
    let mut builder = RegexBuilder::new(pattern);
    // Its rewrites change what a pattern such as `(a+?)*` prefers to match.
    builder.optimize(false);
    builder
        .delegate_size_limit(COMPILED_BYTES_MAX)
        .backtrack_limit(BACKTRACKS_MAX);
    builder
        .build()
        .map_err(|error| format!("the regular expression isn't supported: {error}"))
}

fn too_slow(error: fancy_regex::Error) -> Error {
    Error::data(format!("the regular expression takes too long: {error}"))
}

/// A pattern with a replacement for the texts that it matches.
pub struct Substitution {
    pattern: Pattern,
    first: Regex,
    replacement: Vec<Piece>,
}

enum Piece {
    Literal(char),
    Group(usize),
}

impl Substitution {
    pub(crate) fn from_keys(
        settings: &Settings,
        pattern_key: &str,
        replacement_key: &str,
    ) -> Result<Substitution, ConfigError> {
        Substitution::new(
            (pattern_key, settings.text(pattern_key)),
            (replacement_key, settings.text(replacement_key)),
        )
    }

    /// Takes each text with the config key that an error names.
    pub fn new(
        (pattern_key, pattern): (&str, &str),
        (replacement_key, replacement): (&str, &str),
    ) -> Result<Substitution, ConfigError> {
        let invalid = |cause| ConfigError::new(pattern_key, cause);
        let translation = translate(pattern).map_err(invalid)?;
        let replacement = parse_replacement(replacement, &translation.groups);
        Ok(Substitution {
            pattern: Pattern::of(&translation).map_err(invalid)?,
            first: compile(&translation.pattern).map_err(invalid)?,
            replacement: replacement.map_err(|cause| ConfigError::new(replacement_key, cause))?,
        })
    }

    /// `None` unless the pattern matches the whole text. As in Java, what is replaced is then the first match, which is
    /// shorter if the pattern prefers that: `a|ab` replaces only the `a` of `ab`.
    pub fn apply(&self, text: &str) -> Result<Option<Text>> {
        if !self.pattern.matches(text)? {
            return Ok(None);
        }
        let Some(groups) = self.first.captures(text).map_err(too_slow)? else {
            return Ok(None);
        };
        let mut result = String::new();
        self.expand(|number| Some(groups.get(number)?.as_str()), &mut result);
        result.extend(groups.get(0).map(|matched| &text[matched.end()..]));
        Ok(Some(result.into()))
    }

    /// Replaces each match, like Java's `replaceAll`. Fails if the result would exceed `bytes_max`.
    pub fn replace_all(&self, text: &str, bytes_max: usize) -> Result<String> {
        let (mut result, mut copied, mut next) = (String::new(), 0, Some(0));
        // The library's iterator skips an empty match that follows another match, and Java doesn't.
        while let Some(start) = next.filter(|_| result.len() <= bytes_max) {
            let Some(groups) = self
                .first
                .captures_from_pos(text, start)
                .map_err(too_slow)?
            else {
                break;
            };
            let matched = groups.get(0).expect("group 0 is the match").range();
            result.push_str(&text[copied..matched.start]);
            self.expand(|number| Some(groups.get(number)?.as_str()), &mut result);
            copied = matched.end;
            next = match matched.is_empty() {
                true => text[copied..]
                    .chars()
                    .next()
                    .map(|it| copied + it.len_utf8()),
                false => Some(copied),
            };
        }
        result.push_str(&text[copied..]);
        match result.len() <= bytes_max {
            true => Ok(result),
            false => Err(Error::data(format!(
                "the replacements result in more than {bytes_max} bytes"
            ))),
        }
    }

    fn expand<'a>(&self, group: impl Fn(usize) -> Option<&'a str>, result: &mut String) {
        for piece in &self.replacement {
            match *piece {
                Piece::Literal(c) => result.push(c),
                Piece::Group(number) => result.extend(group(number)),
            }
        }
    }
}

fn parse_replacement(text: &str, groups: &[Option<String>]) -> Result<Vec<Piece>, String> {
    let (mut chars, mut pieces) = (text.chars(), Vec::new());
    while let Some(c) = chars.next() {
        pieces.push(match c {
            '\\' => Piece::Literal(
                chars
                    .next()
                    .ok_or("a backslash at the end escapes nothing")?,
            ),
            '$' => {
                let (number, rest) = parse_reference(chars.as_str(), groups)?;
                chars = rest.chars();
                Piece::Group(number)
            }
            _ => Piece::Literal(c),
        });
    }
    Ok(pieces)
}

/// The group that the text after a `$` names, and the rest. A number takes as many digits as still name a group.
fn parse_reference<'a>(
    text: &'a str,
    groups: &[Option<String>],
) -> Result<(usize, &'a str), String> {
    if let Some((name, rest)) = text.strip_prefix('{').and_then(|text| text.split_once('}')) {
        let number = groups
            .iter()
            .position(|group| group.as_deref() == Some(name));
        return Ok((
            number.ok_or_else(|| format!("the regular expression has no group named {name}"))?,
            rest,
        ));
    }
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let numbers =
        (1..=digits).map_while(|length| Some((text[..length].parse().ok()?, &text[length..])));
    match numbers
        .take_while(|(number, _)| *number < groups.len())
        .last()
    {
        Some(found) => Ok(found),
        None if digits > 0 => Err(format!(
            "the regular expression has no group {}",
            &text[..1]
        )),
        None => {
            Err(r"$ must be followed by a group's number or {name}; \$ is a dollar sign".into())
        }
    }
}
