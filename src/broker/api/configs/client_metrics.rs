//! The configs of subscriptions to client metrics. They can be described but not set, so deleting one always succeeds.

use super::described_config::describe_static;
use crate::invalid;
use klamm_engine::metadata::alter_configs::ConfigChange;
use klamm_engine::metadata::broker_configs::StaticConfig;
use klamm_engine::metadata::ConfigKind;
use klamm_model::Refusal;
use klamm_protocol::describe_configs::DescribeConfigsResourceResult;

/// The configs of a subscription to client metrics, with Kafka's defaults.
const CONFIGS: &[(&str, ConfigKind, &str, &str)] = &[
    (
        "interval.ms",
        ConfigKind::Int,
        "300000",
        "The interval at which clients send their metrics.",
    ),
    (
        "match",
        ConfigKind::List,
        "",
        "The clients that send metrics.",
    ),
    (
        "metrics",
        ConfigKind::List,
        "",
        "The metrics that clients send.",
    ),
];

/// Fails if any config would be set.
pub fn check_unset(changes: &[(String, ConfigChange)]) -> Result<(), Refusal> {
    match changes.iter().find(|(_, it)| *it != ConfigChange::Delete) {
        None => Ok(()),
        Some((name, _)) if CONFIGS.iter().any(|(known, ..)| known == name) => {
            Err(invalid("Klamm doesn't collect client metrics."))
        }
        Some((name, _)) => Err(invalid(format!(
            "Unknown client metrics configuration: {name}"
        ))),
    }
}

pub fn describe(subscription: &str) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    if subscription.is_empty() {
        return Err(invalid(
            "Client metrics subscription name must not be empty",
        ));
    }
    let described = CONFIGS.iter().map(|(name, kind, value, doc)| {
        let config = StaticConfig {
            name,
            kind: *kind,
            value: Some((*value).to_owned()),
            default: Some((*value).to_owned()),
            doc,
        };
        DescribeConfigsResourceResult {
            synonyms: Vec::new(),
            ..describe_static(&config)
        }
    });
    Ok(described.collect())
}
