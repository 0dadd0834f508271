//! [`Predicate`]: an operator with its operand, which is read as the type of the value that it is compared with.

use std::cmp::Ordering;

use klamm_value::{Digits, Logical, Scalar, Typed, Unit};
use memchr::memmem::Finder;
use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::hir::literal::Extractor;

use super::{Outcome, Shown, json_parts};

/// The memory of a compiled regular expression.
const REGEX_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct Predicate {
    operator: Operator,
    text: String,
    /// Then it equals only strings with the same characters.
    is_quoted: bool,
    number: Option<Digits>,
    time: Option<Typed>,
    /// JSON without escapes can pass only if it contains one of them.
    clues: Vec<Finder<'static>>,
}

#[derive(Clone, Debug)]
enum Operator {
    Equals,
    Contains,
    Matches(Regex),
    /// Whether a value passes, given its order relative to the operand.
    Orders(fn(Ordering) -> bool),
}

impl Predicate {
    /// The operator is without its `!`.
    pub fn new(operator: &str, operand: &str) -> Result<Predicate, String> {
        let text = unquoted(operand);
        let (number, time) = (Digits::parse(text), time(text));
        let operator = match operator {
            "=" | "==" | "<>" => Operator::Equals,
            "~" => Operator::Contains,
            "=~" => Operator::Matches(regex(text)?),
            _ if number.is_none() && Digits::parse(&text.replace(',', "")).is_some() => {
                return Err(format!("write {text} without commas, as in 1234.5"));
            }
            "<" => Operator::Orders(Ordering::is_lt),
            "<=" => Operator::Orders(Ordering::is_le),
            ">" => Operator::Orders(Ordering::is_gt),
            _ => Operator::Orders(Ordering::is_ge),
        };
        let clues = match (&operator, &number) {
            (Operator::Contains, _) => vec![finder(text)],
            (Operator::Matches(_), _) => vec![finder(literal_prefix(text).unwrap_or_default())],
            (Operator::Equals, Some(number)) => {
                // Every spelling of the number contains one half of its digits, wherever it has its point.
                let digits = number.significant();
                let (first, second) = digits.split_at(digits.len() / 2);
                vec![finder(first), finder(second)]
            }
            (Operator::Equals, _) if time.is_none() => [text]
                .into_iter()
                .chain(keyword(text))
                .map(finder)
                .collect(),
            _ => vec![finder("")],
        };
        Ok(Predicate {
            operator,
            text: text.to_owned(),
            is_quoted: text != operand,
            number,
            time,
            clues,
        })
    }

    pub fn is_ordering(&self) -> bool {
        matches!(self.operator, Operator::Orders(_))
    }

    /// Rules most records out without parsing them.
    pub fn may_pass_within(&self, json: &[u8]) -> bool {
        self.has_clue(json) || has_escapes(json)
    }

    fn has_clue(&self, bytes: &[u8]) -> bool {
        self.clues.iter().any(|it| it.find(bytes).is_some())
    }

    /// For a key or a value that a record doesn't have.
    pub fn on_absent(&self) -> Outcome {
        match (&self.operator, keyword(&self.text)) {
            (Operator::Equals, Some("null")) => Outcome::Passes,
            _ => Outcome::Missing,
        }
    }

    /// A search also looks behind JSON's escapes: Python writes Köln as `K\u00f6ln`.
    pub fn on_bytes(&self, bytes: &[u8]) -> Outcome {
        match (&self.operator, self.on_text(bytes)) {
            (Operator::Contains, Outcome::Fails) if has_escapes(bytes) => json_parts::texts(bytes)
                .any(|it| self.has_clue(it.as_bytes()))
                .into(),
            (_, outcome) => outcome,
        }
    }

    /// For lowercase hexadecimal digits.
    pub fn on_digits(&self, digits: &[u8]) -> Outcome {
        let lowercase = self.text.to_ascii_lowercase();
        let operand = lowercase.trim_start_matches("0x").as_bytes();
        Outcome::from(match &self.operator {
            Operator::Equals => digits == operand,
            Operator::Contains => memchr::memmem::find(digits, operand).is_some(),
            Operator::Matches(regex) => regex.is_match(digits),
            Operator::Orders(accepts) => accepts(digits.cmp(operand)),
        })
    }

    pub fn on_json(&self, json: &str, shown: Shown) -> Outcome {
        if let Some(text) = json_parts::text(json) {
            // Schemas show decimals as strings, with as many places as their scale.
            let may_be_decimal = shown == Shown::BySchema && !self.is_quoted && text.contains('.');
            return match self.operator {
                Operator::Equals
                    if may_be_decimal && self.by_number(&text) == Some(Ordering::Equal) =>
                {
                    Outcome::Passes
                }
                _ => self.on_text(text.as_bytes()),
            };
        }
        let accepts = match (&self.operator, keyword(&self.text)) {
            (Operator::Contains | Operator::Matches(_), _) => {
                return self.on_bytes(json.as_bytes());
            }
            (Operator::Equals, word) if json == word.unwrap_or(&self.text) => {
                return Outcome::Passes;
            }
            (Operator::Equals, Some(word)) if word == "null" || keyword(json).is_some() => {
                return Outcome::Fails;
            }
            _ if json == "null" => return Outcome::Missing,
            (Operator::Equals, _) if self.is_quoted => return Outcome::OtherType,
            (Operator::Equals, _) => Ordering::is_eq,
            (Operator::Orders(accepts), _) => *accepts,
        };
        self.by_number(json)
            .map_or(Outcome::OtherType, |it| accepts(it).into())
    }

    fn on_text(&self, bytes: &[u8]) -> Outcome {
        let (text, operand) = (|| str::from_utf8(bytes).ok(), self.text.as_bytes());
        let by_time = || match (self.time.as_ref()?, time(text()?)?) {
            (Typed::Timestamp(operand), Typed::Timestamp(time))
            | (Typed::Time(operand), Typed::Time(time)) => Some(time.cmp(operand)),
            _ => None,
        };
        Outcome::from(match &self.operator {
            Operator::Equals => {
                bytes == operand || (!self.is_quoted && by_time() == Some(Ordering::Equal))
            }
            Operator::Contains => self.has_clue(bytes),
            Operator::Matches(regex) => regex.is_match(bytes),
            Operator::Orders(accepts) if self.number.is_none() => {
                accepts(by_time().unwrap_or_else(|| bytes.cmp(operand)))
            }
            Operator::Orders(accepts) => {
                match text().and_then(|it| self.by_number(it.trim_ascii())) {
                    Some(order) => accepts(order),
                    None => return Outcome::OtherType,
                }
            }
        })
    }

    fn by_number(&self, text: &str) -> Option<Ordering> {
        let operand = self.number.as_ref()?;
        Some(Digits::parse(text)?.cmp(operand))
    }
}

/// Quotes keep spaces at the ends, and keep a text from being read as a condition.
pub fn unquoted(text: &str) -> &str {
    let within = |quote| {
        text.strip_prefix(quote)?
            .strip_suffix(quote)
            .filter(|it: &&str| !it.contains(quote))
    };
    within('"').or_else(|| within('\'')).unwrap_or(text)
}

/// A timestamp, which is in UTC unless it has an offset, or a time of day without one.
fn time(text: &str) -> Option<Typed> {
    let logical = match text.contains(':') && !text.contains(['-', '+']) {
        true => Logical::Time(Unit::Nanos),
        false => Logical::Timestamp(Unit::Nanos),
    };
    logical.read(Scalar::String(text))
}

fn keyword(text: &str) -> Option<&'static str> {
    ["null", "true", "false"]
        .into_iter()
        .find(|it| it.eq_ignore_ascii_case(text))
}

fn has_escapes(json: &[u8]) -> bool {
    memchr::memchr(b'\\', json).is_some()
}

fn finder(text: impl AsRef<[u8]>) -> Finder<'static> {
    Finder::new(&text).into_owned()
}

fn literal_prefix(pattern: &str) -> Option<Vec<u8>> {
    let prefixes = Extractor::new().extract(&regex_syntax::parse(pattern).ok()?);
    prefixes.longest_common_prefix().map(Vec::from)
}

fn regex(pattern: &str) -> Result<Regex, String> {
    let built = RegexBuilder::new(pattern)
        .size_limit(REGEX_BYTES_MAX)
        .build();
    built.map_err(|error| {
        // The lines before the last one draw the place.
        let text = error.to_string();
        let reason = text.lines().last().unwrap_or_default();
        format!(
            "invalid regular expression: {}",
            reason.trim_start_matches("error: ")
        )
    })
}
