//! Names: which ones are included, and how they are made valid for topics and for Avro.

use std::fmt::Write;

use klamm_connect::{ConfigError, Result, Settings};
use klamm_transforms::Pattern;

const TOPIC_CHARACTERS_MAX: usize = 249;

/// Regular expressions that include or exclude whole names, in any letter case.
pub struct Filter {
    patterns: Vec<Pattern>,
    excludes: bool,
}

impl Filter {
    /// Reads `SUBJECT.include.list` or `SUBJECT.exclude.list`, or their former names.
    pub fn of(settings: &Settings, subject: &str) -> Result<Filter, ConfigError> {
        let spelling = |current, former| {
            let [current, former] = [current, former].map(|it| format!("{subject}.{it}"));
            let old = settings
                .contains(&former)
                .then(|| settings.get(&former))
                .flatten();
            match (settings.get(&current), old) {
                (Some(new), Some(old)) if new != old => Err(ConfigError::new(
                    former,
                    format!("differs from {current}, which has replaced it"),
                )),
                (None, Some(_)) => Ok(former),
                _ => Ok(current),
            }
        };
        let (include, exclude) = (
            spelling("include.list", "whitelist")?,
            spelling("exclude.list", "blacklist")?,
        );
        match (settings.get(&include), settings.get(&exclude)) {
            (Some(_), Some(_)) => Err(ConfigError::new(
                exclude,
                format!("can't be set together with {include}"),
            )),
            (Some(_), None) => Filter::including(settings, &include),
            (None, _) => Ok(Filter {
                patterns: patterns(settings, &exclude)?,
                excludes: true,
            }),
        }
    }

    /// Includes the names in this list, or all if it is empty.
    pub fn including(settings: &Settings, key: &str) -> Result<Filter, ConfigError> {
        let patterns = patterns(settings, key)?;
        Ok(Filter {
            excludes: patterns.is_empty(),
            patterns,
        })
    }

    pub fn includes(&self, name: &str) -> Result<bool> {
        for pattern in &self.patterns {
            if pattern.matches(name)? {
                return Ok(!self.excludes);
            }
        }
        Ok(self.excludes)
    }
}

/// A comma within an expression is written `\,`.
pub fn patterns(settings: &Settings, key: &str) -> Result<Vec<Pattern>, ConfigError> {
    let list = settings.text(key).replace("\\,", "\0");
    let expressions = list.split(',').map(str::trim).filter(|it| !it.is_empty());
    expressions
        .map(|it| pattern(key, &it.replace('\0', ",")))
        .collect()
}

pub fn pattern(key: &str, expression: &str) -> Result<Pattern, ConfigError> {
    Pattern::new(&format!("(?i){expression}"))
        .map_err(|cause| ConfigError::new(key, format!("{expression}: {cause}")))
}

pub fn is_topic_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || "._-".contains(character)
}

/// Replaces what a topic's name can't contain. Like Java, it counts in UTF-16.
pub fn topic(name: &str) -> String {
    let valid = |unit: u16| char::from_u32(unit.into()).filter(|&it| is_topic_character(it));
    name.encode_utf16()
        .map(|unit| valid(unit).unwrap_or('_'))
        .take(TOPIC_CHARACTERS_MAX)
        .collect()
}

/// Writes underscores, and what a topic's name can't contain, as `_u` and a number. Debezium pads only the small ones.
pub fn escaped(name: &str) -> String {
    let escape = |unit: u16| match char::from_u32(unit.into()) {
        Some(it) if it != '_' && is_topic_character(it) => it.into(),
        _ if unit <= 0xFF => format!("_u00{unit:x}"),
        _ => format!("_u{unit:x}"),
    };
    name.encode_utf16().map(escape).collect()
}

/// What becomes of the characters that Avro doesn't allow in names.
#[derive(Clone, Copy, PartialEq)]
pub enum Adjustment {
    None,
    /// An underscore.
    Avro,
    /// `_u` and four hexadecimal digits. The underscore is replaced too.
    AvroUnicode,
}

impl Adjustment {
    pub fn of_schema(self, name: &str) -> String {
        self.adjust(name, |character| character == '.')
    }

    pub fn of_field(self, name: &str) -> String {
        self.adjust(name, |_| false)
    }

    fn adjust(self, name: &str, is_separator: fn(char) -> bool) -> String {
        if self == Adjustment::None {
            return name.into();
        }
        let mut adjusted = String::new();
        for (index, unit) in name.encode_utf16().enumerate() {
            let it = char::from_u32(unit.into()).unwrap_or_default();
            if it.is_ascii_alphabetic() || index > 0 && (it.is_ascii_digit() || is_separator(it)) {
                adjusted.push(it);
            } else if self == Adjustment::Avro {
                adjusted.push('_');
                adjusted.extend(Some(it).filter(char::is_ascii_digit));
            } else {
                let _ = write!(adjusted, "_u{unit:04x}");
            }
        }
        adjusted
    }
}
