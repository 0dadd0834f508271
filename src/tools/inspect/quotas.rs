//! The limits of quotas as people write them.

use crate::units::{SIZE_UNITS, split_size};
use klamm_model::{QUOTA_UNLIMITED, QuotaKind, quota_value};

const UNLIMITED: &str = "unlimited";

/// The inverse of [`shown`].
pub fn parse(kind: QuotaKind, text: &str) -> Result<f64, String> {
    let limit = match kind {
        QuotaKind::ProducerByteRate | QuotaKind::ConsumerByteRate => bytes(text),
        QuotaKind::RequestPercentage => percent(text),
        QuotaKind::ControllerMutationRate | QuotaKind::ConnectionCreationRate => rate(text),
    };
    kind.thousandths_of(limit?.min(unlimited(kind)))
        .map(quota_value)
}

/// The name of the kind's option.
pub fn name_of(kind: QuotaKind) -> &'static str {
    match kind {
        QuotaKind::ProducerByteRate => "produce",
        QuotaKind::ConsumerByteRate => "consume",
        QuotaKind::RequestPercentage => "request-time",
        QuotaKind::ControllerMutationRate => "partition-changes",
        QuotaKind::ConnectionCreationRate => "connections",
    }
}

/// The limit with its unit, exactly, and as its option accepts it.
pub fn shown(kind: QuotaKind, limit: f64) -> String {
    match kind {
        _ if limit >= unlimited(kind) => UNLIMITED.into(),
        QuotaKind::ProducerByteRate | QuotaKind::ConsumerByteRate => {
            let whole = SIZE_UNITS
                .into_iter()
                .find(|(_, bytes)| limit % bytes == 0.0);
            let (unit, bytes) = whole.unwrap_or(("B", 1.0));
            format!("{}{unit}/s", limit / bytes)
        }
        QuotaKind::RequestPercentage => format!("{limit}%"),
        QuotaKind::ControllerMutationRate | QuotaKind::ConnectionCreationRate => {
            format!("{limit}/s")
        }
    }
}

/// The largest limit of a kind.
pub fn unlimited(kind: QuotaKind) -> f64 {
    match kind {
        QuotaKind::ConnectionCreationRate => f64::from(i32::MAX),
        _ => quota_value(QUOTA_UNLIMITED),
    }
}

/// A decimal number above 0. Infinite for "unlimited".
fn number(text: &str) -> Result<f64, String> {
    if text == UNLIMITED {
        return Ok(f64::INFINITY);
    }
    let decimal = text.parse().ok().filter(|_| text.chars().all(is_decimal));
    let positive = decimal.filter(|number| *number > 0.0);
    positive.ok_or_else(|| format!("it must be a number above 0, or {UNLIMITED:?}"))
}

fn is_decimal(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

pub fn percent(text: &str) -> Result<f64, String> {
    number(text.strip_suffix('%').unwrap_or(text))
}

pub fn rate(text: &str) -> Result<f64, String> {
    number(text.strip_suffix("/s").unwrap_or(text))
}

/// Rounds to whole bytes. Refuses `10M`, which may be decimal or binary, and `10Mb`, which may be bits.
pub fn bytes(text: &str) -> Result<f64, String> {
    let text = text.strip_suffix("/s").unwrap_or(text);
    let (digits, factor) = split_size(text)?;
    match number(digits)? * factor {
        ..1.0 => Err("it must be at least 1 byte".into()),
        bytes => Ok(bytes.round()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_decimal_or_a_binary_unit_and_is_shown_exactly() {
        for (text, expected, as_shown) in [
            ("1", 1.0, "1B/s"),
            ("10MiB", 10_485_760.0, "10MiB/s"),
            ("10MB", 1e7, "10MB/s"),
            ("10 mb/s", 1e7, "10MB/s"),
            ("500KB", 5e5, "500kB/s"),
            ("1.5GiB", 1_610_612_736.0, "1536MiB/s"),
            ("0.1KiB", 102.0, "102B/s"),
            ("1048577", 1_048_577.0, "1048577B/s"),
            ("unlimited", f64::INFINITY, "unlimited"),
        ] {
            assert_eq!(bytes(text), Ok(expected), "{text}");
            assert_eq!(shown(QuotaKind::ProducerByteRate, expected), as_shown);
            assert_eq!(bytes(as_shown), Ok(expected), "{as_shown}");
        }
    }

    #[test]
    fn a_size_that_is_ambiguous_or_no_size_is_refused() {
        for text in [
            "", "0", "0MB", "0.5", "-1", "10M", "10Mb", "10Mbit", "MB", "1.2.3MB", "1e6", "1,000",
            "inf", "NaN", "1ü",
        ] {
            assert!(bytes(text).is_err(), "{text}");
        }
    }
}
