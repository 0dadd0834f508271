//! Subscriptions to client metrics (KIP-714). Each says which clients shall send which of their metrics, and how often.

use std::collections::BTreeSet;
use std::sync::Arc;

use regex::Regex;
use serde::{Deserialize, Serialize};

use super::alter_configs::{ConfigChange, Configs, altered, difference};
use super::change::{Decided, decide_in_turn};
use super::image::ConfigsByName;
use super::topic_config::check_one;
use super::valid_value::{ConfigKind, Valid, list_items};
use super::{
    BrokerDefaults, ConfigEntry, ConfigKey, ConfigOrigin, MetadataCommand, MetadataImage,
    MetadataLimits,
};
use klamm_model::{Collect, ErrorCode, Refusal};

/// Every telemetry request is compared with all of them.
const SUBSCRIPTIONS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 255;
/// Clients learn of changes only this often. And librdkafka overflows at intervals of 36 minutes.
const INTERVAL_MS_MAX: i32 = 300_000;
const ALL_METRICS: &str = "*";
/// What a subscription can select clients by.
const SELECTORS: [&str; 5] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
];

/// A client's instance id, client id, library, version and address.
pub type ClientProperties<'a> = [&'a str; SELECTORS.len()];

/// The configs of a subscription, by name.
pub static SUBSCRIPTION_KEYS: [&ConfigKey; 3] = [&INTERVAL, &MATCH, &METRICS];

static INTERVAL: ConfigKey = ConfigKey {
    name: "interval.ms",
    kind: ConfigKind::Int,
    default: "300000",
    broker_synonym: "",
    doc: "The interval at which clients send their metrics.",
    valid: Valid::Between(100, 3_600_000),
};
static MATCH: ConfigKey = ConfigKey {
    name: "match",
    kind: ConfigKind::List,
    default: "",
    broker_synonym: "",
    doc: "The clients that send metrics, such as 'client_id=shop-.*'. Empty: all.",
    valid: Valid::Any,
};
static METRICS: ConfigKey = ConfigKey {
    name: "metrics",
    kind: ConfigKind::List,
    default: "",
    broker_synonym: "",
    doc: "The prefixes of the metrics that clients send, or '*' for all.",
    valid: Valid::Any,
};

/// Config changes of one subscription. Either all or none take effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionChanges {
    /// The subscription's name.
    pub name: String,
    /// Keyed by config name.
    pub changes: Vec<(String, ConfigChange)>,
}

pub(super) fn alter_subscriptions(
    image: &MetadataImage,
    all: &[SubscriptionChanges],
    limits: &MetadataLimits,
) -> Vec<Decided> {
    decide_in_turn(image, all, |image, changes| {
        alter_one(image, changes, limits)
    })
}

fn alter_one(
    image: &MetadataImage,
    SubscriptionChanges { name, changes }: &SubscriptionChanges,
    limits: &MetadataLimits,
) -> Decided {
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        let message = format!("The name of a subscription must have 1 to {NAME_BYTES_MAX} bytes.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let now = image.metrics_subscription(name);
    let configs = altered(now, changes, find_key, |configs, key| {
        value(configs, key).into()
    })?;
    let Some((set, removed)) = difference(now, &configs) else {
        return Ok(Vec::new());
    };
    if now.is_empty() && image.metrics_subscriptions.len() >= SUBSCRIPTIONS_MAX {
        let message = format!("There can be at most {SUBSCRIPTIONS_MAX} subscriptions.");
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    for (name, value) in &set {
        check_one(name, value, find_key, limits)?;
    }
    let subscription = Subscription::parse(&configs)?;
    subscription
        .requested
        .prefixes
        .iter()
        .try_for_each(|it| check_prefix(it))?;
    Ok(vec![MetadataCommand::SetMetricsSubscription {
        name: name.clone(),
        set,
        removed,
    }])
}

/// A pattern, or a name as `/metrics` writes it, would silently match nothing.
fn check_prefix(prefix: &str) -> Result<(), Refusal> {
    if prefix == ALL_METRICS || !(prefix.contains('*') || prefix.starts_with("kafka_client")) {
        return Ok(());
    }
    let message = format!(
        "No metric's name begins with {prefix}. Give a prefix such as org.apache.kafka.producer, or * alone."
    );
    Err(Refusal::new(ErrorCode::InvalidConfig, message))
}

fn find_key(name: &str) -> Result<&'static ConfigKey, Refusal> {
    let found = SUBSCRIPTION_KEYS.into_iter().find(|key| key.name == name);
    found.ok_or_else(|| {
        Refusal::new(
            ErrorCode::InvalidRequest,
            format!("Unknown client metrics configuration: {name}"),
        )
    })
}

fn value<'a>(configs: &'a Configs, key: &ConfigKey) -> &'a str {
    configs.get(key.name).map_or(key.default, |it| it.trim())
}

impl MetadataImage {
    /// The configs that are set for this subscription to client metrics.
    pub fn metrics_subscription(&self, name: &str) -> &Configs {
        static NONE: Configs = Configs::new();
        self.metrics_subscriptions.get(name).unwrap_or(&NONE)
    }

    /// The names of all subscriptions to client metrics.
    pub fn metrics_subscriptions(&self) -> impl Iterator<Item = &String> {
        self.metrics_subscriptions.keys()
    }

    /// All configs of a subscription to client metrics, by name.
    pub fn describe_metrics_subscription(&self, name: &str) -> [ConfigEntry; 3] {
        let (set, defaults) = (self.metrics_subscription(name), BrokerDefaults::default());
        SUBSCRIPTION_KEYS
            .map(|key| defaults.describe_inherited(key, set, ConfigOrigin::MetricsSubscription))
    }
}

/// What a client shall send.
#[derive(Clone, Debug, Hash, PartialEq, Eq)]
pub struct RequestedMetrics {
    /// The beginnings of the metrics' names, or only `*`.
    pub prefixes: BTreeSet<String>,
    /// The time between two pushes.
    pub interval_ms: i32,
}

impl RequestedMetrics {
    /// Whether the metric of this name is among them.
    pub fn includes(&self, name: &str) -> bool {
        self.prefixes
            .iter()
            .any(|it| it == ALL_METRICS || name.starts_with(it))
    }
}

struct Subscription {
    patterns: [Option<Regex>; SELECTORS.len()],
    requested: RequestedMetrics,
}

impl Subscription {
    fn parse(configs: &Configs) -> Result<Subscription, Refusal> {
        let mut patterns: [Option<Regex>; SELECTORS.len()] = Default::default();
        for item in list_items(value(configs, &MATCH)) {
            let illegal = |reason| {
                Refusal::new(
                    ErrorCode::InvalidConfig,
                    format!("Illegal client matching pattern: {item}. {reason}"),
                )
            };
            let selected = item.split_once('=').and_then(|(name, pattern)| {
                Some((
                    SELECTORS.iter().position(|it| *it == name.trim())?,
                    pattern.trim(),
                ))
            });
            let Some((at, pattern)) = selected.filter(|(at, _)| patterns[*at].is_none()) else {
                let names = SELECTORS.join(", ");
                return Err(illegal(format!(
                    "Commas separate items of the form NAME=REGEX, with each of these names at most once: {names}."
                )));
            };
            patterns[at] = Some(
                crate::pattern::compile(SELECTORS[at], pattern)
                    .map_err(|it| illegal(it.to_string()))?,
            );
        }
        let requested = RequestedMetrics {
            prefixes: list_items(value(configs, &METRICS))
                .into_iter()
                .map(Into::into)
                .collect_set(),
            interval_ms: value(configs, &INTERVAL).parse().unwrap_or(i32::MAX),
        };
        Ok(Subscription {
            patterns,
            requested,
        })
    }

    fn matches(&self, client: ClientProperties<'_>) -> bool {
        self.patterns
            .iter()
            .zip(client)
            .all(|(pattern, value)| pattern.as_ref().is_none_or(|it| it.is_match(value)))
    }
}

/// All subscriptions, compiled once for each change.
#[derive(Default)]
pub struct Subscriptions {
    source: Arc<ConfigsByName>,
    compiled: Vec<Subscription>,
}

impl Subscriptions {
    /// The metrics of all subscriptions that match a client, at the shortest of their intervals.
    pub fn requested_of(
        &mut self,
        image: &MetadataImage,
        client: ClientProperties<'_>,
    ) -> RequestedMetrics {
        if !Arc::ptr_eq(&self.source, &image.metrics_subscriptions) {
            self.source = image.metrics_subscriptions.clone();
            self.compiled = self.source.values().flat_map(Subscription::parse).collect();
        }
        let matching = Vec::from_iter(
            self.compiled
                .iter()
                .filter(|it| it.matches(client))
                .map(|it| &it.requested),
        );
        let mut prefixes = matching
            .iter()
            .flat_map(|it| it.prefixes.clone())
            .collect_set();
        if prefixes.contains(ALL_METRICS) {
            prefixes = [ALL_METRICS.into()].into();
        }
        RequestedMetrics {
            prefixes,
            interval_ms: matching
                .iter()
                .map(|it| it.interval_ms)
                .fold(INTERVAL_MS_MAX, i32::min),
        }
    }
}
