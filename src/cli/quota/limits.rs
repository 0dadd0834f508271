//! The options for the kinds of quotas, and limits as people write them.

use std::collections::BTreeMap;

use klamm_inspect::units::{split_size, SIZE_UNITS};
use klamm_model::{quota_value, QuotaEntity, QuotaKind, QUOTA_UNLIMITED};

use crate::error::CliError;

const UNLIMITED: &str = "unlimited";

/// The limits to set.
#[derive(Debug, clap::Args)]
pub struct Limits {
    /// Bytes produced per second, such as 10MiB or 500kB. Each limit may be "unlimited", which overrides a default
    #[arg(long, value_name = "SIZE", value_parser = bytes, help_heading = "Limits")]
    produce: Option<f64>,
    /// Bytes fetched per second
    #[arg(long, value_name = "SIZE", value_parser = bytes, help_heading = "Limits")]
    consume: Option<f64>,
    /// Request processing time, as a percentage of one thread
    #[arg(long, value_name = "PERCENT", value_parser = percent, help_heading = "Limits")]
    request_time: Option<f64>,
    /// Partitions created and deleted per second
    #[arg(long, value_name = "RATE", value_parser = rate, help_heading = "Limits")]
    partition_changes: Option<f64>,
    /// New connections per second, for addresses only
    #[arg(long, value_name = "RATE", value_parser = rate, help_heading = "Limits")]
    connections: Option<f64>,
}

impl Limits {
    /// The limits as a cluster stores them. Fails if there is none, or if the entity can't have one of them.
    pub fn for_entity(&self, entity: &QuotaEntity) -> Result<BTreeMap<QuotaKind, f64>, CliError> {
        let mut limits = BTreeMap::new();
        for kind in QuotaKind::ALL {
            let Some(limit) = self.of(kind) else { continue };
            let usage = |reason| CliError::Usage(format!("--{}: {reason}", name_of(kind)));
            if !kind.applies_to(entity) {
                return Err(usage(match kind {
                    QuotaKind::ConnectionCreationRate => {
                        "only an address can have this quota".into()
                    }
                    _ => "only users and client IDs can have this quota".into(),
                }));
            }
            let thousandths = kind.thousandths_of(limit.min(unlimited(kind)));
            limits.insert(kind, quota_value(thousandths.map_err(usage)?));
        }
        match limits.is_empty() {
            true => Err(CliError::Usage(
                "specify what to limit, with --produce, --consume, --request-time, --partition-changes or --connections".into(),
            )),
            false => Ok(limits),
        }
    }

    fn of(&self, kind: QuotaKind) -> Option<f64> {
        match kind {
            QuotaKind::ProducerByteRate => self.produce,
            QuotaKind::ConsumerByteRate => self.consume,
            QuotaKind::RequestPercentage => self.request_time,
            QuotaKind::ControllerMutationRate => self.partition_changes,
            QuotaKind::ConnectionCreationRate => self.connections,
        }
    }
}

/// The quotas to remove.
#[derive(Debug, clap::Args)]
pub struct Kinds {
    /// The quota on produced bytes
    #[arg(long, help_heading = "Quotas (default: all)")]
    produce: bool,
    /// The quota on fetched bytes
    #[arg(long, help_heading = "Quotas (default: all)")]
    consume: bool,
    /// The quota on request time
    #[arg(long, help_heading = "Quotas (default: all)")]
    request_time: bool,
    /// The quota on created and deleted partitions
    #[arg(long, help_heading = "Quotas (default: all)")]
    partition_changes: bool,
    /// The quota on new connections
    #[arg(long, help_heading = "Quotas (default: all)")]
    connections: bool,
}

impl Kinds {
    /// Whether its option is given, or none is.
    pub fn include(&self, kind: QuotaKind) -> bool {
        let is_given = |kind| match kind {
            QuotaKind::ProducerByteRate => self.produce,
            QuotaKind::ConsumerByteRate => self.consume,
            QuotaKind::RequestPercentage => self.request_time,
            QuotaKind::ControllerMutationRate => self.partition_changes,
            QuotaKind::ConnectionCreationRate => self.connections,
        };
        is_given(kind) || !QuotaKind::ALL.into_iter().any(is_given)
    }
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
fn unlimited(kind: QuotaKind) -> f64 {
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

fn percent(text: &str) -> Result<f64, String> {
    number(text.strip_suffix('%').unwrap_or(text))
}

fn rate(text: &str) -> Result<f64, String> {
    number(text.strip_suffix("/s").unwrap_or(text))
}

/// Rounds to whole bytes. Refuses `10M`, which may be decimal or binary, and `10Mb`, which may be bits.
fn bytes(text: &str) -> Result<f64, String> {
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
