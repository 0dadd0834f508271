//! The keys that published configs carry, and that change no record. They are accepted unless the connector declares them.

use klamm_connect::{Config, Key, Plugin};

/// The settings of a client that concern its login, after `consumer.override.` and the like.
const LOGIN: &[&str] = &["sasl.*", "security.*", "ssl.*"];
/// Those that tune it.
const TUNING: &[&str] = &[
    "acks",
    "auto.commit.interval.ms",
    "batch.size",
    "buffer.memory",
    "check.crcs",
    "client.dns.lookup",
    "client.rack",
    "confluent.monitoring.*",
    "connections.max.idle.ms",
    "default.api.timeout.ms",
    "delivery.timeout.ms",
    "enable.idempotence",
    "enable.metrics.push",
    "fetch.*",
    "group.protocol",
    "heartbeat.interval.ms",
    "linger.ms",
    "max.block.ms",
    "max.in.flight.requests.per.connection",
    "max.partition.fetch.bytes",
    "max.poll.*",
    "max.request.size",
    "metadata.*",
    "metric*",
    "partition.assignment.strategy",
    "receive.buffer.bytes",
    "reconnect.*",
    "request.timeout.ms",
    "retries",
    "retry.*",
    "send.buffer.bytes",
    "session.timeout.ms",
    "socket.*",
];
/// Comments, and the licence and the deployment of Confluent's connectors.
const ANNOTATIONS: &[&str] = &[
    "_*",
    "#*",
    "//*",
    "$comment",
    "comment*",
    "description",
    "confluent.*",
];
/// The settings of a Java worker.
const OF_WORKERS: &[&str] = &[
    "internal.key.converter*",
    "internal.value.converter*",
    "offset.flush.*",
    "offset.storage.*",
    "plugin.path",
];

/// Release 0.3.0 took any value for these, and stored configs have to keep running.
const ONCE_IGNORED: &[&str] = &[
    "http.connect.timeout.ms",
    "incremental.snapshot.chunk.size",
    "report.errors.as",
    "reporter.*",
    "s3.send.digest",
    "signal.poll.interval.ms",
    "ssl.enabled",
];

/// Whether a key keeps its default because its value is invalid. That release couldn't write reports, so a config that does is new.
pub fn is_tolerated(plugin: &Plugin, config: &Config, key: &str) -> bool {
    let is_set = |topic| {
        config
            .get(&format!("reporter.{topic}.topic.name"))
            .is_some_and(|it| !it.trim().is_empty())
    };
    is_among(key, ONCE_IGNORED)
        && plugin.key(key).is_some()
        && !["result", "error"].into_iter().any(is_set)
        && (plugin.settings(&Config::from([(key.into(), config[key].clone())])))
            .is_err_and(|errors| errors.iter().any(|it| it.key == key))
}

/// Why a key has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unused {
    Harmless,
    Invalid,
    Login,
    Misplaced,
    NoDeadLetters,
    NoReports,
    OtherCluster,
}

impl Unused {
    /// For a key that nobody declares by its name.
    pub fn of(key: &str, value: &str) -> Option<Unused> {
        let of_client = ["producer.", "consumer.", "admin."]
            .iter()
            .find_map(|it| key.strip_prefix(it));
        let is_monitor = |class: &str| class.trim().starts_with("io.confluent.monitoring.");
        Some(
            match of_client.and_then(|rest| rest.strip_prefix("override.")) {
                Some(name) if is_among(name, TUNING) => Unused::Harmless,
                Some(name) if is_among(name, LOGIN) => Unused::Login,
                Some("interceptor.classes") if value.split(',').all(is_monitor) => Unused::Harmless,
                Some(_) => return None,
                None if is_among(key, ANNOTATIONS) => Unused::Harmless,
                None if is_among(
                    key,
                    &["principal.service.*", "kafka.api.*", "kafka.auth.mode"],
                ) =>
                {
                    Unused::Login
                }
                None if of_client.is_some_and(|name| is_among(name, TUNING))
                    || is_among(key, OF_WORKERS)
                    || key.starts_with("max.poll.") =>
                {
                    Unused::Misplaced
                }
                None if key.starts_with("reporter.") => Unused::NoReports,
                None => return None,
            },
        )
    }

    /// What its author should be told.
    pub fn reason(self) -> Option<&'static str> {
        match self {
            Unused::Harmless => None,
            Unused::Invalid => Some("the value is invalid"),
            Unused::Login => Some("tasks have the rights of the connector's user"),
            Unused::Misplaced => Some("only a Java worker's own properties can set this"),
            Unused::NoReports => Some("this connector writes no reports"),
            Unused::OtherCluster => Some("tasks always use this cluster"),
            Unused::NoDeadLetters => Some(
                "only sinks have a dead letter topic (errors.log.enable logs the failed records of a source)",
            ),
        }
    }
}

fn is_among(name: &str, patterns: &[&'static str]) -> bool {
    patterns
        .iter()
        .any(|pattern| Key::ignored(pattern).matches(name))
}
