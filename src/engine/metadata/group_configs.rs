//! The configs of single groups (KIP-848). As in Kafka, they can be set before their group exists, and outlast it.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::alter_configs::{ConfigChange, Configs, altered, difference};
use super::change::{Decided, decide_in_turn};
use super::share_catalogue as share;
use super::streams_config as streams;
use super::topic_config::check_one;
use super::valid_value::{ConfigKind, Valid};
use super::{
    BrokerDefaults, ConfigEntry, ConfigKey, ConfigOrigin, MetadataCommand, MetadataImage,
    MetadataLimits, Refusal,
};
use klamm_model::ErrorCode;

/// All configs of a group, by name.
pub static GROUP_CONFIG_KEYS: LazyLock<Vec<&ConfigKey>> = LazyLock::new(|| {
    let mut keys = [
        &[&HEARTBEAT_INTERVAL, &SESSION_TIMEOUT],
        share::GROUP_KEYS,
        streams::GROUP_KEYS,
    ]
    .concat();
    keys.extend(UNUSED_KEYS);
    keys.sort_by_key(|key| key.name);
    keys
});

/// Kafka's configs that are only stored. Klamm computes each assignment at once, and has no warm-up tasks.
pub(super) static UNUSED_KEYS: &[ConfigKey] = &[
    ConfigKey {
        name: "consumer.assignment.interval.ms",
        ..ASSIGNMENT_INTERVAL
    },
    ConfigKey {
        name: "share.assignment.interval.ms",
        ..ASSIGNMENT_INTERVAL
    },
    ConfigKey {
        name: "streams.assignment.interval.ms",
        ..ASSIGNMENT_INTERVAL
    },
    ConfigKey {
        name: "consumer.assignor.offload.enable",
        ..OFFLOAD
    },
    ConfigKey {
        name: "share.assignor.offload.enable",
        ..OFFLOAD
    },
    ConfigKey {
        name: "streams.assignor.offload.enable",
        ..OFFLOAD
    },
    ConfigKey {
        name: "streams.num.warmup.replicas",
        doc: "The most warm-up tasks of a streams group.",
        ..ASSIGNMENT_INTERVAL
    },
];
const ASSIGNMENT_INTERVAL: ConfigKey = ConfigKey {
    name: "",
    kind: ConfigKind::Int,
    default: "0",
    broker_synonym: "",
    doc: "The least time between two assignments.",
    valid: Valid::AtLeast(0),
};
const OFFLOAD: ConfigKey = ConfigKey {
    name: ".assignor.offload.enable",
    kind: ConfigKind::Boolean,
    default: "true",
    broker_synonym: "",
    doc: "Whether another thread computes assignments.",
    valid: Valid::TrueOrFalse,
};

static HEARTBEAT_INTERVAL: ConfigKey = ConfigKey {
    name: "consumer.heartbeat.interval.ms",
    kind: ConfigKind::Int,
    default: "1000",
    broker_synonym: "group.consumer.heartbeat.interval.ms",
    doc: "The heartbeat interval of members in the consumer protocol.",
    valid: Valid::AtLeast(1),
};
static SESSION_TIMEOUT: ConfigKey = ConfigKey {
    name: "consumer.session.timeout.ms",
    kind: ConfigKind::Int,
    default: "45000",
    broker_synonym: "group.consumer.session.timeout.ms",
    doc: "The time without heartbeats after which a member in the consumer protocol is removed.",
    valid: Valid::AtLeast(1),
};

/// The longest id of a group with configs, since every node keeps it in memory.
const GROUP_ID_BYTES_MAX: usize = 1_024;
/// More frequent heartbeats would keep the coordinator from its other groups.
const HEARTBEAT_MS_MIN: i64 = 50;

/// Config changes of one group. Either all or none take effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupConfigChanges {
    /// The group's id.
    pub group: String,
    /// Keyed by config name. Each name may occur only once.
    pub changes: Vec<(String, ConfigChange)>,
}

/// Changes some configs of each group.
pub fn alter_group_configs(
    image: &MetadataImage,
    groups: &[GroupConfigChanges],
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Vec<Decided> {
    decide_in_turn(image, groups, |image, changes| {
        alter_one(image, changes, defaults, limits)
    })
}

fn alter_one(
    image: &MetadataImage,
    GroupConfigChanges { group, changes }: &GroupConfigChanges,
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Decided {
    let now = image.group_configs(group);
    let configs = altered(now, changes, ConfigKey::find_of_group, |configs, key| {
        defaults.inherited(key, configs).to_owned()
    })?;
    let Some((mut set, removed)) = difference(now, &configs) else {
        return Ok(Vec::new());
    };
    if now.is_empty() {
        check_room(image, group, limits)?;
    }
    for (name, value) in &mut set {
        check_one(name, value, ConfigKey::find_of_group, limits)?;
        check_range(name, value, limits)?;
        *value = ConfigKey::find_of_group(name)?.kind.written_again(value);
        if name == share::DEAD_LETTER_TOPIC.name && !value.is_empty() {
            image.check_dead_letter_topic(value, defaults)?;
        }
    }
    if !configs.is_empty() {
        check_heartbeat_fits(&configs, defaults, &SESSION_TIMEOUT, &HEARTBEAT_INTERVAL)?;
        check_heartbeat_fits(
            &configs,
            defaults,
            &share::SESSION_TIMEOUT,
            &share::HEARTBEAT_INTERVAL,
        )?;
        check_heartbeat_fits(
            &configs,
            defaults,
            &streams::SESSION_TIMEOUT,
            &streams::HEARTBEAT_INTERVAL,
        )?;
    }
    let group = group.clone();
    Ok(vec![MetadataCommand::SetGroupConfigs {
        group,
        set,
        removed,
    }])
}

fn check_room(image: &MetadataImage, group: &str, limits: &MetadataLimits) -> Result<(), Refusal> {
    if group.len() > GROUP_ID_BYTES_MAX {
        let message =
            format!("The id of a group with configs can have at most {GROUP_ID_BYTES_MAX} bytes.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let max = limits.configured_groups_max;
    if image.group_configs.len() >= max {
        let message = format!("At most {max} groups can have configs of their own.");
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    Ok(())
}

/// A group's ranges are narrower than those of the config file.
fn check_range(name: &str, value: &str, limits: &MetadataLimits) -> Result<(), Refusal> {
    let mut key = ConfigKey::find_of_group(name)?.clone();
    let (min, max) = (limits.group_session_ms_min, limits.group_session_ms_max);
    if key == SESSION_TIMEOUT {
        key.valid = Valid::Between(min.into(), max.into());
    } else if key == HEARTBEAT_INTERVAL {
        key.valid = Valid::AtLeast(HEARTBEAT_MS_MIN);
    }
    key.check(value)
}

fn check_heartbeat_fits(
    configs: &Configs,
    defaults: &BrokerDefaults,
    session: &ConfigKey,
    heartbeat: &ConfigKey,
) -> Result<(), Refusal> {
    let ms = |key| defaults.inherited(key, configs).trim().parse().unwrap_or(0);
    let (session_ms, heartbeat_ms): (i32, i32) = (ms(session), ms(heartbeat));
    if session_ms / 2 >= heartbeat_ms {
        return Ok(());
    }
    let (session, heartbeat) = (session.name, heartbeat.name);
    let message =
        format!("{session} ({session_ms}) must be at least twice {heartbeat} ({heartbeat_ms})");
    Err(Refusal::new(ErrorCode::InvalidConfig, message))
}

/// Whether this is a config of groups, or the brokers' default for one, that came with share groups and streams groups.
pub(super) fn is_newer_group_config(name: &str) -> bool {
    let mut keys = streams::GROUP_KEYS.iter().copied().chain(UNUSED_KEYS);
    share::is_queue_config(name) || keys.any(|key| [key.name, key.broker_synonym].contains(&name))
}

/// Whether this is a config of groups that builds before 0.5.0 refuse.
pub(super) fn is_newest_group_config(name: &str) -> bool {
    name.ends_with(OFFLOAD.name) || [share::HOLD_MS.name, share::HOLD_BYTES.name].contains(&name)
}

impl ConfigKey {
    /// Finds a group's config by name.
    pub fn find_of_group(name: &str) -> Result<&'static ConfigKey, Refusal> {
        let found = GROUP_CONFIG_KEYS
            .iter()
            .copied()
            .find(|key| key.name == name);
        found.ok_or_else(|| {
            let message = format!("Unknown group config name: {name}");
            Refusal::new(ErrorCode::InvalidConfig, message)
        })
    }
}

impl MetadataImage {
    /// The configs that are set for this group.
    pub fn group_configs(&self, group: &str) -> &Configs {
        static NONE: Configs = Configs::new();
        self.group_configs.get(group).unwrap_or(&NONE)
    }

    /// The groups that have configs of their own.
    pub fn configured_groups(&self) -> impl Iterator<Item = &String> {
        self.group_configs.keys()
    }

    /// All configs of a group, by name.
    pub fn describe_group_configs(
        &self,
        group: &str,
        defaults: &BrokerDefaults,
    ) -> Vec<ConfigEntry> {
        let set = self.group_configs(group);
        let describe = |key| defaults.describe_inherited(key, set, ConfigOrigin::Group);
        GROUP_CONFIG_KEYS.iter().copied().map(describe).collect()
    }

    /// The group's own value of a config, or else that for all brokers, or else that of the config file.
    pub(super) fn group_value<'a>(
        &'a self,
        group: &str,
        key: &ConfigKey,
        defaults: &'a BrokerDefaults,
    ) -> &'a str {
        let own = self.group_configs(group).get(key.name).map(String::as_str);
        own.or_else(|| self.dynamic_value(None, key.broker_synonym))
            .unwrap_or_else(|| defaults.value_or(key.broker_synonym, key.default))
            .trim()
    }

    pub(super) fn group_number(
        &self,
        group: &str,
        key: &ConfigKey,
        defaults: &BrokerDefaults,
    ) -> i32 {
        self.group_value(group, key, defaults)
            .parse()
            .unwrap_or(i32::MAX)
    }

    /// The group's own `consumer.session.timeout.ms`.
    pub(crate) fn session_timeout_ms(&self, group: &str) -> Option<i32> {
        self.group_configs(group)
            .get(SESSION_TIMEOUT.name)?
            .parse()
            .ok()
    }

    /// The group's own `consumer.heartbeat.interval.ms`.
    pub(crate) fn heartbeat_interval_ms(&self, group: &str) -> Option<i32> {
        self.group_configs(group)
            .get(HEARTBEAT_INTERVAL.name)?
            .parse()
            .ok()
    }
}
