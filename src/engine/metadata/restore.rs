//! Restores topics and settings from a backup of the metadata. What the cluster already has stays as it is.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::alter_configs::Configs;
use super::broker_catalogue::DEFAULT_REPLICATION_FACTOR;
use super::change::{ChangeSettings, Decided};
use super::create_topics::{NewTopic, create_topics};
use super::mirror_configs::is_mirror_config;
use super::remote::RemoteCommand;
use super::share_config::check_delay;
use super::tier_configs::check_tiering;
use super::{BrokerDefaults, BrokerEpoch, MetadataCommand, MetadataImage, Refusal, Topic};
use crate::tier::{Loan, ManifestSummary};
use klamm_model::{BrokerId, Collect, ErrorCode, PartitionId, RoleChange, ScramMechanism, TopicId};

/// Producers that outlive the original cluster may have got their ids after its last backup.
const PRODUCER_IDS_SKIPPED: i64 = 1 << 32;

/// A topic that begins with the records of another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoredTopic {
    /// Its name, id and configs.
    pub topic: NewTopic,
    /// For each partition. The epoch in a manifest's name becomes the partition's first.
    pub manifests: Vec<Option<ManifestSummary>>,
    /// From which these manifests follow. Nodes of 0.4.0 write the manifests to the bucket instead.
    #[serde(default)]
    pub loans: Vec<Arc<Loan>>,
}

impl RestoredTopic {
    pub(super) fn decide(&self, image: &MetadataImage, settings: &ChangeSettings) -> Decided {
        let (topic_id, name) = (self.topic.id, &self.topic.name);
        if image.was_deleted(topic_id) || image.remote().deleted.contains_key(&topic_id) {
            let message = format!(
                "The topic {name} was restored and deleted again. Skip it, or restore it as a single topic."
            );
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let request = std::slice::from_ref(&self.topic);
        let mut commands =
            create_topics(image, request, settings.new_topics, &settings.limits).remove(0)?;
        if let Some(MetadataCommand::CreateTopic { configs, .. }) = commands.first() {
            // As if it were tiered already, since brokers that can only read the bucket may restore it.
            check_tiering(image, configs, configs, &settings.defaults)?;
            check_delay(configs, &settings.defaults)?;
        }
        commands.extend((0..).zip(&self.manifests).map(|(partition, manifest)| {
            MetadataCommand::Remote(RemoteCommand::Restore {
                partition: PartitionId {
                    topic_id,
                    partition,
                },
                manifest: manifest.clone().map(Box::new),
                loan: self.loans.get(partition as usize).cloned(),
            })
        }));
        Ok(commands)
    }
}

impl NewTopic {
    /// Sets the configs that the original has inherited, where this topic would inherit something else.
    pub fn keep_inherited(&mut self, before: &Configs, now: &BrokerDefaults) {
        for (name, value) in now.for_topics() {
            let original = before.get(&name).filter(|it| **it != value);
            if original.is_some() && self.configs.iter().all(|it| it.0 != name) {
                self.configs.push((name, original.cloned()));
            }
        }
    }

    /// Removes the limits of retention.
    pub fn keep_forever(&mut self) {
        let limits = ["retention.bytes", "retention.ms"];
        self.configs.retain(|it| !limits.contains(&&*it.0));
        self.configs
            .extend(limits.map(|name| (name.into(), Some("-1".into()))));
    }
}

impl MetadataImage {
    /// A topic like the original, with at most as many replicas as this cluster has brokers.
    pub fn topic_like(&self, original: &Topic, name: String, id: TopicId) -> NewTopic {
        let replicas = original
            .partition(0)
            .map_or(1, |it| it.target_replicas().len());
        // A mirror follows the source's topic of the same name.
        let is_renamed = name != original.name.as_str();
        let configs = original
            .configs
            .iter()
            .filter(|(name, _)| is_portable(name) && !(is_renamed && is_mirror_config(name)));
        NewTopic {
            name,
            id,
            partitions: original.partitions.len() as i32,
            replication_factor: replicas.min(self.brokers().len()) as i16,
            assignments: Vec::new(),
            configs: configs
                .map(|(name, value)| (name.clone(), Some(value.clone())))
                .collect(),
        }
    }

    /// Whether a restore from either would give the same topics and settings.
    pub fn restores_like(&self, other: &MetadataImage) -> bool {
        let is_same = |(one, other): (&Arc<Topic>, &Arc<Topic>)| {
            (one.id, &one.configs, one.partitions.len())
                == (other.id, &other.configs, other.partitions.len())
        };
        self.topic_count() == other.topic_count()
            && self.topics_by_id().zip(other.topics_by_id()).all(is_same)
            && (&self.access, &self.quotas) == (&other.access, &other.quotas)
            && (&self.broker_configs, &self.group_configs)
                == (&other.broker_configs, &other.group_configs)
            && self.metrics_subscriptions == other.metrics_subscriptions
    }

    /// The commands that add the original's users, roles, ACLs, quotas and configs, as far as they are missing here.
    pub fn settings_to_restore(&self, original: &MetadataImage) -> Vec<MetadataCommand> {
        let mut commands = self.access_to_restore(original);
        let quotas = original
            .quotas
            .iter()
            .filter(|it| self.quotas.get(&it.entity).is_none());
        commands.extend(quotas.map(|it| {
            MetadataCommand::SetQuotas {
                entity: it.entity.clone(),
                thousandths: it
                    .thousandths
                    .iter()
                    .map(|(kind, limit)| (*kind, Some(*limit)))
                    .collect_map(),
            }
        }));
        for (group, configs) in original.group_configs.iter() {
            let set = missing(configs, self.group_configs.get(group));
            commands.extend(set.map(|set| MetadataCommand::SetGroupConfigs {
                group: group.clone(),
                set,
                removed: BTreeSet::new(),
            }));
        }
        for (name, configs) in original.metrics_subscriptions.iter() {
            let set = missing(configs, self.metrics_subscriptions.get(name));
            commands.extend(set.map(|set| MetadataCommand::SetMetricsSubscription {
                name: name.clone(),
                set,
                removed: BTreeSet::new(),
            }));
        }
        let set = original
            .broker_configs
            .get(&None)
            .and_then(|it| missing(it, self.broker_configs.get(&None)));
        commands.extend(set.map(|set| MetadataCommand::SetBrokerConfigs {
            broker: None,
            set,
            removed: BTreeSet::new(),
        }));
        let up_to = original
            .next_producer_id
            .saturating_add(PRODUCER_IDS_SKIPPED);
        if up_to > self.next_producer_id {
            commands.push(MetadataCommand::AllocateProducerIds {
                broker: BrokerId::NONE,
                broker_epoch: BrokerEpoch::default(),
                up_to,
            });
        }
        commands
    }

    fn access_to_restore(&self, original: &MetadataImage) -> Vec<MetadataCommand> {
        let (here, there) = (&self.access, &original.access);
        let acls = there.acls().iter().filter(|it| !here.acls().contains(it));
        let mut commands =
            Vec::from_iter(acls.map(|it| MetadataCommand::CreateAcl { acl: it.clone() }));
        let memberships = there
            .memberships()
            .filter_map(|(role, member)| Some((role.role_name()?, member)));
        for (role, member) in memberships.filter(|(role, member)| !here.is_member(role, member)) {
            let change = RoleChange {
                role: role.into(),
                member: member.clone(),
                is_member: true,
            };
            commands.push(MetadataCommand::ChangeRole { change });
        }
        for user in there
            .users()
            .map(|it| &*it.name)
            .filter(|it| here.user(it).is_none())
        {
            commands.extend(ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
                let credential = there.credential(user, mechanism)?.clone();
                Some(MetadataCommand::SetCredential {
                    user: user.into(),
                    mechanism,
                    credential,
                })
            }));
        }
        commands
    }
}

/// `None` if there are none.
fn missing(original: &Configs, current: Option<&Configs>) -> Option<Configs> {
    let mut set = original.clone();
    set.retain(|name, _| is_portable(name) && current.is_none_or(|it| !it.contains_key(name)));
    (!set.is_empty()).then_some(set)
}

/// Whether a config means the same with other brokers.
fn is_portable(name: &str) -> bool {
    !name.contains(".throttled.") && name != DEFAULT_REPLICATION_FACTOR
}
