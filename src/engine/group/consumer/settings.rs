//! Configuration and fixed limits for consumer groups.

use super::super::assignor::Assignor;
use crate::group::GroupProtocol;
use crate::metadata::{BrokerDefaults, MetadataImage};

pub use klamm_model::MigrationPolicy;

/// Maximum number of requests to one group that wait for a write to be committed.
pub(super) const WAITING_MAX: usize = 5_000;
/// Delay before the next attempt if the removal of a timed-out member couldn't be written, in milliseconds.
pub(super) const TIME_OUT_RETRY_MS: i64 = 1_000;
/// Once a write has this many records, or this many bytes of them, no further request is added to it.
pub(super) const RECORDS_OF_A_WRITE_MAX: usize = 1_000;
pub(super) const WEIGHT_OF_A_WRITE_MAX: usize = 256 * 1024;

/// The configuration of consumer groups. The comments give Kafka's names of the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// `group.consumer.session.timeout.ms`
    pub session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.max.size`
    pub max_size: usize,
    /// `group.consumer.assignors`: the assignors that members may request. The first one is the default.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`
    pub migration: MigrationPolicy,
    /// The config file's defaults for share groups and streams groups.
    pub defaults: BrokerDefaults,
}

/// Kafka's defaults, except for the heartbeat interval, which limits how fast a rebalance can be, and the group size.
impl Default for ConsumerSettings {
    fn default() -> ConsumerSettings {
        ConsumerSettings {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 1_000,
            max_size: 1_000,
            assignors: Assignor::ALL.to_vec(),
            migration: MigrationPolicy::default(),
            defaults: BrokerDefaults::default(),
        }
    }
}

/// How often the members of one group send heartbeats, and how long they may fail to.
#[derive(Clone, Copy)]
pub(in super::super) struct Timing {
    pub session_timeout_ms: i32,
    pub heartbeat_interval_ms: i32,
}

impl ConsumerSettings {
    /// The group's own configs, or else these settings.
    pub(super) fn timing(
        &self,
        group: &str,
        protocol: GroupProtocol,
        image: &MetadataImage,
    ) -> Timing {
        let (session_ms, heartbeat_ms) = match protocol {
            GroupProtocol::Share => image.share_timing_ms(group, &self.defaults),
            GroupProtocol::Streams => image.streams_timing_ms(group, &self.defaults),
            _ => (
                image
                    .session_timeout_ms(group)
                    .unwrap_or(self.session_timeout_ms),
                image
                    .heartbeat_interval_ms(group)
                    .unwrap_or(self.heartbeat_interval_ms),
            ),
        };
        Timing {
            session_timeout_ms: session_ms,
            // The group's configs were checked against a config file that may differ from this one.
            heartbeat_interval_ms: match heartbeat_ms < session_ms {
                true => heartbeat_ms,
                false => session_ms / 3,
            },
        }
    }

    pub(super) fn default_assignor(&self) -> Assignor {
        self.assignors.first().copied().unwrap_or(Assignor::Uniform)
    }
}
