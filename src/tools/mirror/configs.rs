//! Keeps the configs of the mirror topics equal to their sources'.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use klamm_client::{ClientError, ConfigChange, Resource};
use klamm_model::{BrokerId, Collect, ErrorCode, MIRROR_CUT_OVER_CONFIG, MIRROR_SOURCE_CONFIG};
use klamm_protocol::describe_configs::{self, ConfigSource, RESOURCE_TOPIC};
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

use crate::cluster::{Cluster, concurrently};
use crate::log::Cleanup;
use crate::topics::{Mirrored, Survey};
use crate::{Error, Report};

pub const CLEANUP_POLICY: &str = "cleanup.policy";
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
const TOPICS_PER_REQUEST_MAX: usize = 200;

/// These decide which records are accepted and kept. So they are copied also where the source's brokers set them, and
/// even if the target's default is the same: that may change, or differ on another of its brokers.
const INHERITED: [&str; 10] = [
    CLEANUP_POLICY,
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];
/// These mean something only in their own cluster.
const LOCAL: [&str; 4] = [
    "follower.replication.throttled.replicas",
    "leader.replication.throttled.replicas",
    MIRROR_CUT_OVER_CONFIG,
    MIRROR_SOURCE_CONFIG,
];

/// A topic's effective configs.
#[derive(Clone, Debug, Default)]
pub struct Configs(BTreeMap<String, Entry>);

#[derive(Clone, Debug)]
struct Entry {
    value: String,
    /// Whether the topic sets it, and not the brokers.
    is_own: bool,
}

impl Configs {
    /// Asks this broker, or any, for the configs of each topic.
    pub async fn describe(
        cluster: &Cluster,
        broker: Option<BrokerId>,
        topics: &[Arc<str>],
    ) -> Result<HashMap<String, Result<Configs, Error>>, Error> {
        let mut all = HashMap::new();
        for topics in topics.chunks(TOPICS_PER_REQUEST_MAX) {
            let resources = (topics.iter()).map(|name| describe_configs::DescribeConfigsResource {
                resource_type: RESOURCE_TOPIC,
                resource_name: name.to_string(),
                configuration_keys: None,
            });
            let request = describe_configs::Request {
                resources: resources.collect(),
                ..Default::default()
            };
            let response = cluster
                .raw()
                .call::<describe_configs::Api>(broker, &request);
            for result in response.await.map_err(|it| cluster.failed(it))?.results {
                let entries = result.configs.into_iter().filter_map(|config| {
                    let is_own = config.config_source == ConfigSource::DynamicTopicConfig as i8;
                    let value = config.value?;
                    Some((config.name, Entry { value, is_own }))
                });
                let checked = cluster.check("DescribeConfigs", result.error_code);
                all.insert(
                    result.resource_name,
                    checked.map(|()| Configs(entries.collect())),
                );
            }
        }
        Ok(all)
    }

    /// A topic that sets these configs itself.
    #[cfg(test)]
    pub fn of(own: &[(&str, &str)]) -> Configs {
        let entry = |value: &str| Entry {
            value: value.into(),
            is_own: true,
        };
        Configs(own.iter().map(|it| (it.0.into(), entry(it.1))).collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|entry| entry.value.trim())
    }

    /// Ignores the case of the value, as the brokers do.
    pub fn is_cut_over(&self) -> bool {
        (self.get(MIRROR_CUT_OVER_CONFIG)).is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    fn is_tiered(&self) -> bool {
        self.get("remote.storage.enable")
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    pub fn cleanup(&self) -> Cleanup {
        match self
            .get(CLEANUP_POLICY)
            .is_some_and(|it| it.contains("compact"))
        {
            true => Cleanup::Compact,
            false => Cleanup::Delete,
        }
    }

    /// The changes that make the target's configs equal to these. Configs that the source doesn't know stay as they are.
    fn changes_of(&self, target: &Configs) -> Vec<ConfigChange> {
        // Each cluster has its own bucket. A source that isn't tiered, or no longer, must not delete the target's objects.
        let keeps_tiering = target.is_tiered() && !self.is_tiered();
        let is_of_tiering =
            |name: &str| name.starts_with("remote.") || name.starts_with("local.retention.");
        let is_local = |name: &str| LOCAL.contains(&name) || (keeps_tiering && is_of_tiering(name));
        let copied = self.0.iter().filter(|(name, _)| !is_local(name));
        let changes = copied.filter_map(|(name, entry)| {
            let is_own_there = target.0.get(name).is_some_and(|it| it.is_own);
            let differs = target.get(name) != self.get(name);
            let is_inherited = INHERITED.contains(&name.as_str());
            if (entry.is_own || is_inherited) && (differs || !is_own_there) {
                Some((name.clone(), AlterConfigOp::Set, Some(entry.value.clone())))
            } else {
                let is_removed = is_own_there && !entry.is_own && !is_inherited;
                is_removed.then(|| (name.clone(), AlterConfigOp::Delete, None))
            }
        });
        changes.collect()
    }
}

/// Fails unless the topic still is the mirror of this source. The brokers check that only for appends.
///
/// Call it between reading the source and changing the target. Then nothing that happens at the source after the cut-over
/// reaches the target.
pub async fn check_still_mirror(
    target: &Cluster,
    broker: Option<BrokerId>,
    topic: &Arc<str>,
    mirror_source: &str,
) -> Result<(), Error> {
    let mut described = Configs::describe(target, broker, std::slice::from_ref(topic)).await?;
    match described.remove(&**topic).transpose()? {
        Some(it) if it.get(MIRROR_SOURCE_CONFIG) == Some(mirror_source) && !it.is_cut_over() => {
            Ok(())
        }
        _ => Err(Error::Failed(
            "it is no longer a mirror of this source".into(),
        )),
    }
}

/// A config of a topic, with its value.
type Setting = (Arc<str>, String, Option<String>);

/// Remembers what the target has refused, so that it isn't asked in each round.
#[derive(Default)]
pub struct ConfigSync {
    refused: HashMap<Setting, String>,
}

impl ConfigSync {
    pub async fn run(&mut self, target: &Cluster, survey: &Survey, report: &mut Report) {
        let each = survey.mirrored().map(|topic| async {
            let name = topic.name().clone();
            (name, self.sync(target, topic).await)
        });
        let mut refused = HashMap::new();
        for (topic, result) in concurrently(each).await.into_iter().collect_map() {
            let subject = format_args!("topic {topic}");
            match result {
                Ok(not_taken) => {
                    for (setting, reason) in not_taken {
                        let (name, value) = (&setting.1, setting.2.as_deref().unwrap_or_default());
                        report.note(
                            subject,
                            format_args!("{name}={value} isn't taken: {reason}"),
                        );
                        refused.insert(setting, reason);
                    }
                }
                Err(error) => report.problem(subject, error),
            }
        }
        self.refused = refused;
    }

    /// Returns the settings that the target refuses, with the reasons.
    async fn sync(
        &self,
        target: &Cluster,
        topic: &Mirrored,
    ) -> Result<Vec<(Setting, String)>, Error> {
        let setting =
            |(name, _, value): &ConfigChange| (topic.name().clone(), name.clone(), value.clone());
        let mut changes = topic.source.configs.changes_of(&topic.target.configs);
        let mut not_taken = Vec::new();
        changes.retain(|change| {
            let reason = self.refused.get(&setting(change)).cloned();
            let reason = reason.or_else(|| exceeds_replicas(change, topic.target.replicas()));
            let is_taken = reason.is_none();
            not_taken.extend(reason.map(|it| (setting(change), it)));
            is_taken
        });
        if changes.is_empty() {
            return Ok(not_taken);
        }
        let admin = target.client.admin();
        let resource = Resource::Topic(topic.name().to_string());
        check_still_mirror(target, None, topic.name(), &topic.mirror_source).await?;
        if admin.alter_configs(&resource, &changes).await.is_ok() {
            return Ok(not_taken);
        }
        for change in changes.chunks(1) {
            match admin.alter_configs(&resource, change).await {
                Err(ClientError::Topic {
                    code: ErrorCode::InvalidConfig,
                    message,
                    ..
                }) => not_taken.push((setting(&change[0]), message)),
                other => other.map_err(|error| target.failed(error))?,
            }
        }
        Ok(not_taken)
    }
}

fn exceeds_replicas((name, _, value): &ConfigChange, replicas: usize) -> Option<String> {
    let needed: usize = value.as_ref()?.trim().parse().ok()?;
    (name == MIN_INSYNC_REPLICAS && needed > replicas)
        .then(|| format!("the target's replication factor is {replicas}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_defaults(own: &[(&str, &str)], of_brokers: &[(&str, &str)]) -> Configs {
        let mut configs = Configs::of(of_brokers);
        configs.0.values_mut().for_each(|it| it.is_own = false);
        configs.0.extend(Configs::of(own).0);
        configs
    }

    #[test]
    fn own_configs_are_copied_and_of_the_brokers_those_that_decide_about_records() {
        let source = with_defaults(
            &[("segment.ms", "5"), (LOCAL[0], "*"), ("flush.ms", "1")],
            &[
                ("retention.ms", "-1"),
                ("retention.bytes", "-1"),
                ("segment.bytes", "7"),
                ("preallocate", "false"),
            ],
        );
        let target = with_defaults(
            &[
                ("flush.ms", "1"),
                ("preallocate", "true"),
                ("only.in.klamm", "x"),
            ],
            &[
                ("segment.ms", "5"),
                ("retention.ms", "9"),
                ("retention.bytes", "-1"),
                ("segment.bytes", "8"),
            ],
        );
        let expected = [
            ("preallocate".into(), AlterConfigOp::Delete, None),
            (
                "retention.bytes".into(),
                AlterConfigOp::Set,
                Some("-1".into()),
            ),
            ("retention.ms".into(), AlterConfigOp::Set, Some("-1".into())),
            ("segment.ms".into(), AlterConfigOp::Set, Some("5".into())),
        ];
        assert_eq!(source.changes_of(&target), expected);
    }
}
