//! Filters on records, such as `key=42`, `value.customer.city~Berlin` or `header.trace=~^ab`.
//!
//! They can't run code, and take time in proportion to the record's size.

use std::cmp::Ordering;
use std::str::FromStr;

use memchr::memmem::Finder;
use regex::bytes::{Regex, RegexBuilder};
use regex_syntax::hir::literal::Extractor;
use serde_json::value::RawValue;

use super::bound::Bound;
use super::{json_parts, Record};
use crate::units::time;

/// The memory of a compiled regular expression.
const REGEX_BYTES_MAX: usize = 1 << 20;
const TEXT_BYTES_MAX: usize = 4096;

/// Records must meet all its conditions.
#[derive(Clone, Debug, Default)]
pub struct Filter(pub Vec<Condition>);

impl Filter {
    pub fn matches(&self, record: &Record<'_>) -> bool {
        self.0.iter().all(|condition| condition.is_met_by(record))
    }
}

/// A field, an operator and a text. Anything else is a text to look for in the key, the value and the headers.
#[derive(Clone, Debug)]
pub struct Condition {
    field: Field,
    test: Test,
    is_negated: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Field {
    Any,
    /// With the path to a part of its JSON, which may be empty.
    Key(Vec<String>),
    Value(Vec<String>),
    Header(String),
    /// As milliseconds since 1970.
    Timestamp,
}

#[derive(Clone, Debug)]
enum Test {
    Equals(Box<Finder<'static>>),
    Contains(Box<Finder<'static>>),
    /// With the text that every match starts with, which may be empty.
    Matches(Regex, Box<Finder<'static>>),
    Within(Bound),
}

impl FromStr for Condition {
    type Err = String;

    fn from_str(text: &str) -> Result<Condition, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("a filter has at most {TEXT_BYTES_MAX} bytes"));
        }
        let Some((field, operator, operand)) = split(text) else {
            return Ok(Condition {
                field: Field::Any,
                test: Test::Contains(finder(unquoted(text))),
                is_negated: false,
            });
        };
        let operand = &*match unquoted(operand.trim()) {
            text if field == Field::Timestamp && text.parse::<i64>().is_err() => {
                time(text)?.0.to_string()
            }
            text => text.to_owned(),
        };
        let test = match operator.trim_start_matches('!') {
            "=" | "==" | "<>" => Test::Equals(finder(operand)),
            "~" => Test::Contains(finder(operand)),
            "<" => Test::Within(Bound::new(operand, Ordering::is_lt)?),
            "<=" => Test::Within(Bound::new(operand, Ordering::is_le)?),
            ">" => Test::Within(Bound::new(operand, Ordering::is_gt)?),
            ">=" => Test::Within(Bound::new(operand, Ordering::is_ge)?),
            _ => Test::Matches(
                regex(operand)?,
                finder(literal_prefix(operand).unwrap_or_default()),
            ),
        };
        Ok(Condition {
            field,
            test,
            is_negated: operator.starts_with('!') || operator == "<>",
        })
    }
}

fn split(text: &str) -> Option<(Field, &str, &str)> {
    let (name, rest) = text.split_at(text.find(['=', '~', '!', '<', '>'])?);
    let operators = [
        "!=~", "=~", "==", "!=", "!~", "<>", "<=", ">=", "=", "~", "<", ">",
    ];
    let operator = operators.into_iter().find(|it| rest.starts_with(it))?;
    Some((field(name.trim())?, operator, &rest[operator.len()..]))
}

fn field(name: &str) -> Option<Field> {
    let (part, path) = name.split_at(name.find(['.', '[']).unwrap_or(name.len()));
    let steps = path.split(['.', '[', ']']).filter(|it| !it.is_empty());
    let steps = Vec::from_iter(steps.map(str::to_owned));
    match &*part.to_ascii_lowercase() {
        "key" => Some(Field::Key(steps)),
        "value" => Some(Field::Value(steps)),
        "timestamp" if path.is_empty() => Some(Field::Timestamp),
        "header" | "headers" => Some(Field::Header(path.strip_prefix('.')?.to_owned())),
        _ => None,
    }
}

/// Quotes keep spaces at the ends, and keep a text from being read as a condition.
fn unquoted(text: &str) -> &str {
    let inner = text.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    inner.filter(|it| !it.contains('"')).unwrap_or(text)
}

fn finder(text: impl AsRef<[u8]>) -> Box<Finder<'static>> {
    Box::new(Finder::new(&text).into_owned())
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

impl Condition {
    fn is_met_by(&self, record: &Record<'_>) -> bool {
        let mut headers = record.view.headers.raw();
        let passes = |bytes: Option<&[u8]>| bytes.is_some_and(|it| self.test.passes(it));
        let is_found = match &self.field {
            Field::Any => {
                passes(record.value()) || passes(record.key()) || headers.any(|it| passes(it.1))
            }
            Field::Key(path) => self.finds(record.key(), record.decoded_key.is_some(), path),
            Field::Value(path) => self.finds(record.value(), record.decoded_value.is_some(), path),
            Field::Timestamp => passes(Some(record.view.timestamp.0.to_string().as_bytes())),
            Field::Header(name) => headers.any(|it| it.0 == name.as_bytes() && passes(it.1)),
        };
        is_found != self.is_negated
    }

    /// A missing key or value counts as the text `null`.
    fn finds(&self, bytes: Option<&[u8]>, is_decoded: bool, path: &[String]) -> bool {
        let Some(bytes) = bytes else {
            return path.is_empty() && self.test.is_equal_to(b"null");
        };
        if path.is_empty() && !is_decoded {
            return self.test.passes(bytes);
        }
        self.test.may_pass_within(bytes)
            && str::from_utf8(bytes).is_ok_and(|json| self.finds_at(json.trim_ascii(), path))
    }

    /// A step into an array is an index. Any other step applies to each element.
    fn finds_at(&self, json: &str, path: &[String]) -> bool {
        let Some((step, rest)) = path.split_first() else {
            return self.test.passes_json(json);
        };
        if !json.starts_with('[') {
            return json_parts::field(json, step).is_some_and(|it| self.finds_at(it.get(), rest));
        }
        let elements: Vec<&RawValue> = serde_json::from_str(json).unwrap_or_default();
        match step.parse::<usize>() {
            Ok(index) => (elements.get(index)).is_some_and(|it| self.finds_at(it.get(), rest)),
            // Only objects, so that the depth of the recursion depends on the path and not on the record.
            Err(_) => (elements.iter())
                .any(|it| it.get().starts_with('{') && self.finds_at(it.get(), path)),
        }
    }
}

impl Test {
    fn passes(&self, bytes: &[u8]) -> bool {
        match self {
            Test::Equals(_) => self.is_equal_to(bytes),
            Test::Contains(text) => text.find(bytes).is_some(),
            Test::Matches(regex, _) => regex.is_match(bytes),
            Test::Within(bound) => bound.admits(bytes),
        }
    }

    fn is_equal_to(&self, bytes: &[u8]) -> bool {
        matches!(self, Test::Equals(text) if text.needle() == bytes)
    }

    /// A string counts without its quotes and escapes, and a number without the zeros after its fraction.
    fn passes_json(&self, json: &str) -> bool {
        if let Some(text) = json_parts::text(json) {
            return self.passes(text.as_bytes());
        }
        match self {
            Test::Equals(text) => shortest(text.needle()) == shortest(json.as_bytes()),
            Test::Within(bound) if !bound.is_number() => false,
            _ => self.passes(json.as_bytes()),
        }
    }

    /// Rules most records out without parsing them.
    fn may_pass_within(&self, json: &[u8]) -> bool {
        let (Test::Equals(text) | Test::Contains(text) | Test::Matches(_, text)) = self else {
            return true;
        };
        let is_number = shortest(text.needle()) != text.needle();
        is_number || text.find(json).is_some() || memchr::memchr(b'\\', json).is_some()
    }
}

/// `12.50` becomes `12.5`, and `3.0` becomes `3`. Numbers are compared as text, since they may have more digits than a float.
fn shortest(mut number: &[u8]) -> &[u8] {
    let is_decimal = |byte: &u8| byte.is_ascii_digit() || b"-.".contains(byte);
    if !number.contains(&b'.') || !number.iter().all(is_decimal) {
        return number;
    }
    while let Some(shorter) = number.strip_suffix(b"0") {
        number = shorter;
    }
    number.strip_suffix(b".").unwrap_or(number)
}

#[cfg(test)]
mod tests {
    use klamm_model::Timestamp;
    use klamm_record::{Batch, BatchBuilder, Codec, Header, ProducerStamp};

    use super::*;

    const ORDER: &str = r#"{"id": 9223372036854775807, "total": 12.50, "city": "K\u00f6ln",
        "items": [{"sku": "a-1"}, {"sku": "b-2"}], "note": null}"#;

    fn matches(condition: &str, key: Option<&str>, value: &str) -> bool {
        let headers = [Header {
            key: "trace.id",
            value: Some(b"abc"),
        }];
        let mut builder = BatchBuilder::default();
        builder.append(
            Timestamp(0),
            key.map(str::as_bytes),
            Some(value.as_bytes()),
            &headers,
        );
        let batch = Batch::parse(builder.build(Codec::None, ProducerStamp::NONE).unwrap());
        let records = batch.unwrap().records(1 << 20).unwrap();
        let view = (&records).into_iter().next().unwrap().unwrap();
        Filter(vec![condition.parse().unwrap()]).matches(&Record::raw("t", 0, view))
    }

    #[test]
    fn conditions_select_by_key_value_header_and_path() {
        for (condition, expected) in [
            ("key=order-7", true),
            ("KEY = \"order-7\"", true),
            ("key==order-7", true),
            ("key=order", false),
            ("key!=order", true),
            ("key~der-", true),
            ("key!~der-", false),
            (r"key=~^order-\d$", true),
            ("header.trace.id=abc", true),
            ("header.trace=abc", false),
            ("value.id=9223372036854775807", true),
            ("value.id=9223372036854775806", false),
            ("value.total=12.5", true),
            ("value.total=12.500", true),
            ("value.total=125", false),
            ("value.city=Köln", true),
            ("value.items[1].sku=b-2", true),
            ("value.items.0.sku=b-2", false),
            ("value.items.sku=b-2", true),
            ("value.note=null", true),
            ("value.missing=null", false),
            ("value.missing!=1", true),
            ("key.id=7", false),
        ] {
            assert_eq!(
                matches(condition, Some("order-7"), ORDER),
                expected,
                "{condition}"
            );
        }
        assert!(matches("key=null", None, ""));
    }

    #[test]
    fn numbers_are_ordered_as_numbers_and_texts_as_texts() {
        for (condition, expected) in [
            ("value.total>9", true),
            ("value.total >= 12.5", true),
            ("value.total>12.5", false),
            ("value.total<1e2", true),
            ("value.total<=-1", false),
            ("value.total<>12", true),
            ("value.id>9223372036854775806", true),
            ("value.items.sku>b", true),
            ("value.city>1", false),
            ("value.note>a", false),
            ("value.missing<1", false),
            ("key>=2026-01-31", true),
            ("key<2026-01-31", false),
            ("timestamp<1", true),
            ("timestamp>=1970-01-01T01:00:00+01:00", true),
            ("timestamp>1970-01-01T00:00:00Z", false),
        ] {
            let key = Some("2026-02-01T08:00:00Z");
            assert_eq!(matches(condition, key, ORDER), expected, "{condition}");
        }
        assert!(matches("<key>7</key>", None, "<a><key>7</key></a>"));
        assert!("value.total>12,5".parse::<Condition>().is_err());
    }

    #[test]
    fn an_expression_matches_a_field_whatever_it_starts_with() {
        for pattern in [
            "^Kö",
            "ln$",
            "(?i)^KÖLN",
            "Bonn|Köln",
            "^(Alt-)?K",
            "^.{4}$",
            "x*",
        ] {
            for json in [r#"{"city":"Köln"}"#, ORDER] {
                assert!(
                    matches(&format!("value.city=~{pattern}"), None, json),
                    "{pattern}"
                );
            }
        }
        assert!(!matches("value.city=~^ln", None, ORDER));
    }

    #[test]
    fn other_text_is_looked_for_everywhere() {
        for text in ["order", "user=ana", "abc", "\"key=1\""] {
            assert!(matches(text, Some("order-7"), "user=ana key=1"), "{text}");
        }
        assert!(!matches("trace.id", Some("order-7"), "user=ana"));
    }

    #[test]
    fn an_invalid_or_huge_expression_is_refused_in_one_line() {
        for (condition, reason) in [
            ("key=~(", "unclosed group"),
            (r"key=~\w{999}", "size limit"),
        ] {
            let error = condition.parse::<Condition>().unwrap_err();
            assert!(error.contains(reason) && !error.contains('\n'), "{error}");
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        let nested = "[".repeat(100_000) + "1" + &"]".repeat(100_000);
        assert!(!matches("value.a=1", None, &nested));
    }
}
