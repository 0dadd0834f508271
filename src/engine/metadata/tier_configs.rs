//! The topic configs of tiered storage, and Kafka's rules for them (KIP-405, KIP-950).

use super::alter_configs::Configs;
use super::change::Decided;
use super::share_config::check_delay;
use super::{
    BrokerDefaults, MetadataCommand, MetadataImage, Refusal, TopicConfig, VERSION_OF_TIERING,
};
use klamm_model::{ErrorCode, RetentionLimits};

pub(super) const REMOTE_STORAGE: &str = "remote.storage.enable";
const DELETE_ON_DISABLE: &str = "remote.log.delete.on.disable";

/// The configs of a tiered topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierConfig {
    /// `local.retention.*`: how long replicas keep what is uploaded.
    pub local_retention: RetentionLimits,
    /// `remote.copy.lag.*`: how long a segment waits for its upload. `None` if it doesn't.
    pub copy_lag: Option<RetentionLimits>,
    /// The opposite of `remote.log.copy.disable`.
    pub is_copied: bool,
}

impl TierConfig {
    /// `None` unless the topic is tiered. `long` returns a config's effective value.
    pub(super) fn resolve(set: &Configs, long: impl Fn(&'static str) -> i64) -> Option<TierConfig> {
        if !is_tiered(set) {
            return None;
        }
        let local = |own, total| match long(own) {
            -2 => long(total),
            value => value,
        };
        let (local_ms, local_bytes) = (
            local("local.retention.ms", "retention.ms"),
            local("local.retention.bytes", "retention.bytes"),
        );
        let lag = |name, local| match long(name) {
            -1 => local,
            value => value,
        };
        let (lag_ms, lag_bytes) = (
            lag("remote.copy.lag.ms", local_ms),
            lag("remote.copy.lag.bytes", local_bytes),
        );
        Some(TierConfig {
            local_retention: RetentionLimits::new(local_ms, local_bytes),
            copy_lag: (lag_ms != 0 && lag_bytes != 0)
                .then(|| RetentionLimits::new(lag_ms, lag_bytes)),
            is_copied: !is_true(set, "remote.log.copy.disable"),
        })
    }
}

/// Whether a topic with these configs is tiered.
pub(super) fn is_tiered(set: &Configs) -> bool {
    is_true(set, REMOTE_STORAGE)
}

fn is_true(set: &Configs, name: &str) -> bool {
    set.get(name)
        .is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

/// Whether builds without tiered storage refuse this config of a topic or a broker.
pub(super) fn needs_tiering(name: &str, value: &str) -> bool {
    name.contains("remote.copy.lag.")
        || (name == REMOTE_STORAGE && value.trim().eq_ignore_ascii_case("true"))
}

/// Returns the commands, unless they create a topic that can't be tiered as it asks.
pub(super) fn check_new_topic(
    image: &MetadataImage,
    commands: Vec<MetadataCommand>,
    defaults: &BrokerDefaults,
) -> Decided {
    if let Some(MetadataCommand::CreateTopic { configs, .. }) = commands.first() {
        check_tiering(image, &Configs::new(), configs, defaults)?;
        check_delay(configs, defaults)?;
    }
    Ok(commands)
}

/// Checks the new configs of a topic whose current ones are `now`.
pub(super) fn check_tiering(
    image: &MetadataImage,
    now: &Configs,
    wanted: &Configs,
    defaults: &BrokerDefaults,
) -> Result<(), Refusal> {
    if is_tiered(wanted) {
        image.check_brokers_support(VERSION_OF_TIERING)?;
    }
    let checked = match (is_tiered(now), is_tiered(wanted)) {
        (true, false) if !is_true(wanted, DELETE_ON_DISABLE) => Err(format!(
            "Turning {REMOTE_STORAGE} off deletes the records that are only in the bucket. Confirm it with {DELETE_ON_DISABLE}=true, \
             or keep them readable with {REMOTE_STORAGE}=true and remote.log.copy.disable=true."
        )),
        (_, false) => Ok(()),
        (false, true) => check_bucket(image).and(check_limits(wanted, defaults)),
        (true, true) => check_limits(wanted, defaults),
    };
    checked.map_err(|message| Refusal::new(ErrorCode::InvalidConfig, message))
}

fn check_bucket(image: &MetadataImage) -> Result<(), String> {
    match image.brokers().find(|it| !image.remote().has_bucket(it.id)) {
        Some(broker) => Err(format!(
            "Tiered Storage functionality is disabled in the broker. Broker {} has no remote.url, or hasn't reached the cluster's bucket.",
            broker.id
        )),
        None => Ok(()),
    }
}

fn check_limits(set: &Configs, defaults: &BrokerDefaults) -> Result<(), String> {
    if TopicConfig::configured_policy(set, defaults).compacts() {
        return Err(format!(
            "A compacted topic can't have {REMOTE_STORAGE}=true."
        ));
    }
    for unit in ["ms", "bytes"] {
        let [total, local, lag] = ["retention", "local.retention", "remote.copy.lag"]
            .map(|name| TopicConfig::configured_number(&format!("{name}.{unit}"), set, defaults));
        let local = if local == -2 { total } else { local };
        if total >= 0 && !(0..=total).contains(&local) {
            return Err(format!(
                "local.retention.{unit} ({local}) must not exceed retention.{unit} ({total})."
            ));
        }
        if local >= 0 && lag > local {
            return Err(format!(
                "remote.copy.lag.{unit} ({lag}) must not exceed local.retention.{unit} ({local})."
            ));
        }
        if local != total && is_true(set, "remote.log.copy.disable") {
            return Err(format!(
                "With remote.log.copy.disable=true, local.retention.{unit} must be -2 or equal retention.{unit}."
            ));
        }
    }
    Ok(())
}
