//! The catalogue of the broker configs that can be changed at run time.

use std::sync::LazyLock;

use super::valid_value::{ConfigKind, Valid};
use super::{ConfigKey, Refusal, TOPIC_CONFIG_KEYS};
use super::{share_catalogue, streams_config};
use klamm_model::ErrorCode;

/// The broker configs that set the throttle rates.
pub(super) const FOLLOWER_THROTTLED_RATE: &str = "follower.replication.throttled.rate";
pub(super) const LEADER_THROTTLED_RATE: &str = "leader.replication.throttled.rate";
/// The broker config that keeps new partitions off a broker (KIP-1066).
pub(super) const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";
pub(super) const BALANCE_MODE: &str = "balance.mode";
pub(super) const DEFAULT_REPLICATION_FACTOR: &str = "default.replication.factor";

/// All dynamic broker configs, by name. They include the defaults of topics, under their broker synonyms.
pub static BROKER_CONFIG_KEYS: LazyLock<Vec<ConfigKey>> = LazyLock::new(|| {
    let of_topics = TOPIC_CONFIG_KEYS.iter().filter_map(ConfigKey::on_broker);
    let own = PLACEMENT_KEYS
        .iter()
        .chain(NEW_TOPIC_KEYS)
        .chain(CLEANER_KEYS)
        .cloned();
    let mut keys = Vec::from_iter(own.chain(of_topics).chain(share_catalogue::broker_keys()));
    keys.extend(
        streams_config::GROUP_KEYS
            .iter()
            .filter_map(|key| key.on_broker()),
    );
    keys.sort_by_key(|key| key.name);
    keys
});

/// Where replicas go, and how fast. These need no later metadata version than broker configs as such.
pub(super) static PLACEMENT_KEYS: &[ConfigKey] = &[
    ConfigKey {
        name: BALANCE_MODE,
        kind: ConfigKind::String,
        default: "auto",
        broker_synonym: "",
        doc: "Whether the controller moves replicas and leaders by itself. 'auto' is 'on' unless a release before 0.3.0 has founded the cluster or cluster.balance_by_default is false. Only for all brokers together.",
        valid: Valid::Words(&["auto", "on", "off"]),
    },
    ConfigKey {
        name: CORDONED_LOG_DIRS,
        kind: ConfigKind::List,
        default: "",
        broker_synonym: "",
        doc: "'*' cordons the broker: the controller doesn't choose it for new partitions.",
        valid: Valid::Words(&["*"]),
    },
    ConfigKey {
        name: FOLLOWER_THROTTLED_RATE,
        kind: ConfigKind::Long,
        default: "9223372036854775807",
        broker_synonym: "",
        doc: "The rate, in bytes per second, at which the broker receives data for throttled replicas that aren't in sync.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: LEADER_THROTTLED_RATE,
        kind: ConfigKind::Long,
        default: "9223372036854775807",
        broker_synonym: "",
        doc: "The rate, in bytes per second, at which the broker sends data to out-of-sync followers of the throttled replicas that it leads.",
        valid: Valid::AtLeast(0),
    },
];

static NEW_TOPIC_KEYS: &[ConfigKey] = &[ConfigKey {
    name: DEFAULT_REPLICATION_FACTOR,
    kind: ConfigKind::Int,
    default: "1",
    broker_synonym: "",
    doc: "The number of replicas of a new topic whose creator doesn't choose one. Only for all brokers together.",
    valid: Valid::Between(1, 32_767),
}];

/// Their ranges are those of the config file.
static CLEANER_KEYS: &[ConfigKey] = &[
    ConfigKey {
        name: "log.cleaner.backoff.ms",
        kind: ConfigKind::Long,
        default: "15000",
        broker_synonym: "",
        doc: "The interval at which the broker looks for logs to compact.",
        valid: Valid::Between(10, 86_400_000),
    },
    ConfigKey {
        name: "log.cleaner.dedupe.buffer.size",
        kind: ConfigKind::Long,
        default: "134217728",
        broker_synonym: "",
        doc: "The memory for the keys that are being compacted, for all threads together.",
        valid: Valid::AtLeast(1_048_576),
    },
    ConfigKey {
        name: "log.cleaner.io.buffer.load.factor",
        kind: ConfigKind::Double,
        default: "0.9",
        broker_synonym: "",
        doc: "How full the memory for keys may become.",
        valid: Valid::Ratio,
    },
    ConfigKey {
        name: "log.cleaner.io.buffer.size",
        kind: ConfigKind::Int,
        default: "524288",
        broker_synonym: "",
        doc: "The memory for the cleaner's reads and writes.",
        valid: Valid::AtLeast(0),
    },
    ConfigKey {
        name: "log.cleaner.io.max.bytes.per.second",
        kind: ConfigKind::Double,
        default: "1.7976931348623157E308",
        broker_synonym: "",
        doc: "The rate at which all threads of the cleaner together may read and write.",
        valid: Valid::Positive,
    },
    ConfigKey {
        name: "log.cleaner.threads",
        kind: ConfigKind::Int,
        default: "1",
        broker_synonym: "",
        doc: "The number of threads that compact logs.",
        valid: Valid::Between(1, 1024),
    },
];

impl ConfigKey {
    /// Finds a dynamic broker config by name.
    pub fn find_of_broker(name: &str) -> Result<&'static ConfigKey, Refusal> {
        let found = BROKER_CONFIG_KEYS.iter().find(|key| key.name == name);
        found.ok_or_else(|| {
            let message = format!("Cannot update these configs dynamically: [{name}]");
            Refusal::new(ErrorCode::InvalidRequest, message)
        })
    }

    /// The broker config that sets the default of this one, if there is one.
    pub(super) fn on_broker(&self) -> Option<ConfigKey> {
        (!self.broker_synonym.is_empty()).then(|| ConfigKey {
            name: self.broker_synonym,
            broker_synonym: "",
            ..self.clone()
        })
    }
}
