//! The options for the kinds of quotas, and limits as people write them.

use std::collections::BTreeMap;

use klamm_inspect::quotas::{bytes, percent, rate, unlimited};
use klamm_model::{QuotaEntity, QuotaKind, quota_value};

use crate::error::CliError;

pub use klamm_inspect::quotas::{name_of, shown};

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
                "specify what to limit, with --produce, --consume, --request-time, \
                 --partition-changes or --connections"
                    .into(),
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
