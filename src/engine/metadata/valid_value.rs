//! Validation of config values, with Kafka's rules and error messages.

use super::OffsetReset;
use super::schema_configs::{parse_strategy, parse_validation};
use super::throttles::ThrottledReplicas;

/// The type of a config value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigKind {
    /// Text. Some configs accept only certain words.
    String,
    /// A 16-bit integer.
    Short,
    /// A 32-bit integer.
    Int,
    /// A 64-bit integer.
    Long,
    /// A floating-point number.
    Double,
    /// Comma-separated values.
    List,
    /// `true` or `false`, case-insensitive.
    Boolean,
}

/// The valid values of a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Valid {
    Any,
    /// From this minimum to the maximum of the type.
    AtLeast(i64),
    Between(i64, i64),
    /// In the range, or equal to the third number.
    BetweenOr(i64, i64, i64),
    /// From 0 to 1.
    Ratio,
    /// A finite number above 0.
    Positive,
    /// Exactly one of these words. For a list: any number of them, including none.
    Words(&'static [&'static str]),
    TrueOrFalse,
    /// `*`, or a comma-separated list of `partition:broker`.
    Replicas,
    SchemaValidation,
    SubjectNameStrategy,
    OffsetReset,
}

impl ConfigKind {
    /// Normalises a valid value as Kafka does: parses it and formats it again.
    pub(super) fn written_again(self, value: &str) -> String {
        let value = value.trim();
        let written = match self {
            ConfigKind::String => None,
            ConfigKind::Short | ConfigKind::Int | ConfigKind::Long => {
                value.parse::<i64>().ok().map(|number| number.to_string())
            }
            ConfigKind::Double => value
                .parse::<f64>()
                .ok()
                .map(|number| format!("{number:?}")),
            ConfigKind::Boolean => Some(value.to_ascii_lowercase()),
            ConfigKind::List => {
                let mut items: Vec<&str> = Vec::new();
                for item in list_items(value) {
                    if !items.contains(&item) {
                        items.push(item);
                    }
                }
                Some(items.join(","))
            }
        };
        written.unwrap_or_else(|| value.to_owned())
    }
}

impl Valid {
    /// The error message if the value is invalid for the config `name`, otherwise `None`.
    pub(super) fn error(self, name: &str, kind: ConfigKind, value: &str) -> Option<String> {
        let trimmed = value.trim();
        let why = match self {
            Valid::Any => None,
            Valid::AtLeast(min) => number_error(kind, trimmed, |n| range_error(n, min, i64::MAX)),
            Valid::Between(min, max) => number_error(kind, trimmed, |n| range_error(n, min, max)),
            Valid::BetweenOr(min, max, other) => number_error(kind, trimmed, |number| {
                let is_valid = (min..=max).contains(&number) || number == other;
                let why = || format!("Value must be between {min} and {max} or equal to {other}");
                (!is_valid).then(why)
            }),
            Valid::Ratio => ratio_error(trimmed),
            Valid::Positive => positive_error(trimmed),
            Valid::Words(words) if kind == ConfigKind::List => {
                return list_error(name, trimmed, words);
            }
            Valid::Words(words) => word_error(trimmed, words),
            Valid::TrueOrFalse => boolean_error(trimmed),
            Valid::OffsetReset => OffsetReset::parse(value)
                .is_none()
                .then(|| "Value must be earliest, latest, or like by_duration:PT1H".into()),
            Valid::Replicas => replicas_error(name, value),
            Valid::SchemaValidation => parse_validation(value).err().map(str::to_owned),
            Valid::SubjectNameStrategy => parse_strategy(value).err().map(str::to_owned),
        };
        why.map(|why| invalid(name, value, &why))
    }
}

fn invalid(name: &str, value: &str, why: &str) -> String {
    format!("Invalid value {value} for configuration {name}: {why}")
}

fn number_error(
    kind: ConfigKind,
    value: &str,
    error: impl Fn(i64) -> Option<String>,
) -> Option<String> {
    let (number, kind) = match kind {
        ConfigKind::Short => (value.parse::<i16>().map(i64::from), "SHORT"),
        ConfigKind::Int => (value.parse::<i32>().map(i64::from), "INT"),
        _ => (value.parse::<i64>(), "LONG"),
    };
    match number {
        Ok(number) => error(number),
        Err(_) => Some(format!("Not a number of type {kind}")),
    }
}

fn range_error(number: i64, min: i64, max: i64) -> Option<String> {
    if number < min {
        return Some(format!("Value must be at least {min}"));
    }
    (number > max).then(|| format!("Value must be no more than {max}"))
}

fn word_error(value: &str, words: &[&str]) -> Option<String> {
    if words.contains(&value) {
        return None;
    }
    Some(format!("String must be one of: {}", words.join(", ")))
}

fn ratio_error(value: &str) -> Option<String> {
    match value.parse::<f64>() {
        Ok(ratio) if ratio < 0.0 => Some("Value must be at least 0".into()),
        Ok(ratio) if ratio > 1.0 => Some("Value must be no more than 1".into()),
        Ok(ratio) if !ratio.is_nan() => None,
        _ => Some("Not a number of type DOUBLE".into()),
    }
}

fn positive_error(value: &str) -> Option<String> {
    match value.parse::<f64>() {
        Ok(number) if number <= 0.0 => Some("Value must be greater than 0".into()),
        Ok(number) if number.is_finite() => None,
        _ => Some("Not a number of type DOUBLE".into()),
    }
}

fn boolean_error(value: &str) -> Option<String> {
    let is_valid = ["true", "false"]
        .iter()
        .any(|word| value.eq_ignore_ascii_case(word));
    (!is_valid).then(|| "Expected value to be either true or false".into())
}

fn list_error(name: &str, value: &str, words: &[&str]) -> Option<String> {
    if value.is_empty() {
        return None;
    }
    let error = |item: &str| match item {
        "" => Some(format!("Configuration '{name}' values must not be empty.")),
        item => word_error(item, words).map(|why| invalid(name, item, &why)),
    };
    value.split(',').map(str::trim).find_map(error)
}

fn replicas_error(name: &str, value: &str) -> Option<String> {
    ThrottledReplicas::parse(value).is_none().then(|| {
        format!(
            "{name} must be the literal '*' or a list of replicas in the following format: \
             [partitionId]:[brokerId],[partitionId]:[brokerId],..."
        )
    })
}

/// The non-empty items of a list, without surrounding whitespace.
pub(super) fn list_items(value: &str) -> Vec<&str> {
    let items = value.split(',').map(str::trim);
    items.filter(|item| !item.is_empty()).collect()
}
