//! Describes committed commands in sentences, for the log of the active controller.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use super::remote::RemoteCommand;
use super::{BrokerState, MetadataCommand, MetadataImage, PartitionChange};
use klamm_model::{
    Acl, BrokerId, PatternType, Permission, RoleChange, TopicId, plural, quota_value,
};

/// The most partitions whose changes are described one by one. The loss of a broker may change thousands.
const PARTITIONS_MAX: usize = 20;
/// The same for ACLs. One filter may delete all.
const ACLS_MAX: usize = 1_000;

/// Describes the commands of one proposal, which have led from the image `before` to `after`. No sentence contains a
/// password or a key.
pub fn narrate(
    commands: &[MetadataCommand],
    before: &MetadataImage,
    after: &MetadataImage,
) -> Vec<String> {
    let mut narrator = Narrator {
        images: [after, before],
        sentences: Vec::new(),
        changed_partitions: 0,
        changed_acls: 0,
    };
    commands.iter().for_each(|it| narrator.describe(it));
    if let omitted @ 1.. = narrator.changed_partitions.saturating_sub(PARTITIONS_MAX) {
        let omitted = plural(omitted, "more partition");
        (narrator.sentences).push(format!("changed the leader or the replicas of {omitted}"));
    }
    if let omitted @ 1.. = narrator.changed_acls.saturating_sub(ACLS_MAX) {
        let omitted = plural(omitted, "more ACL");
        (narrator.sentences).push(format!("created or deleted {omitted}"));
    }
    narrator.sentences
}

struct Narrator<'a> {
    /// Where the names of topics are looked up.
    images: [&'a MetadataImage; 2],
    sentences: Vec<String>,
    changed_partitions: usize,
    changed_acls: usize,
}

impl Narrator<'_> {
    fn describe(&mut self, command: &MetadataCommand) {
        use MetadataCommand::*;
        let sentence = match command {
            BootstrapCluster { cluster_id, .. } => format!("created the cluster {cluster_id}"),
            SetMetadataVersion { version } => format!(
                "raised the metadata version to {version}: nodes whose build doesn't support it will stop"
            ),
            RegisterBroker { id, .. } => format!("registered broker {id}"),
            UnregisterBroker { id, .. } => format!("unregistered broker {id}"),
            ChangeBrokerState {
                id,
                state,
                slowness,
                ..
            } => match slowness {
                _ if self.images[1]
                    .broker(*id)
                    .is_none_or(|was| was.state != *state) =>
                {
                    broker_state(*id, *state)
                }
                Some(cause) => {
                    format!("broker {id} is slow, and hands over its partitions: {cause}")
                }
                None => format!("broker {id} is no longer slow, and may take its partitions back"),
            },
            ReadmitVoter { voter, directory } => {
                format!("readmitted voter {voter} with metadata directory {directory}")
            }
            SetVoters { voters, .. } => format!("changed the voters to {}", list(voters.keys())),
            Remote(RemoteCommand::Register { broker, .. }) => {
                format!("broker {broker} has the cluster's bucket")
            }
            Remote(RemoteCommand::Unregister { broker }) => {
                format!("broker {broker} no longer has the cluster's bucket")
            }
            Remote(RemoteCommand::Forget { topic }) => {
                format!("purged the objects of the deleted topic with id {topic}")
            }
            ReserveNodeId { id } => format!("reserved the id {id} for a new node"),
            CreateTopic {
                name,
                id,
                partitions,
                configs,
            } => new_topic(name, *id, partitions, configs),
            DeleteTopic { id } => format!("deleted topic {} (id {id})", self.name(*id)),
            AddPartitions { id, partitions, .. } => {
                let added = plural(partitions.len(), "partition");
                format!("added {added} to topic {}", self.name(*id))
            }
            SetTopicConfigs { id, set, removed } => {
                configs(format!("topic {}", self.name(*id)), set, removed)
            }
            SetBrokerConfigs {
                broker,
                set,
                removed,
            } => {
                let brokers = broker.map_or("all brokers".into(), |id| format!("broker {id}"));
                configs(brokers, set, removed)
            }
            SetGroupConfigs {
                group,
                set,
                removed,
            } => configs(format!("group {group:?}"), set, removed),
            SetMetricsSubscription { name, set, removed } => configs(
                format!("the subscription {name:?} to client metrics"),
                set,
                removed,
            ),
            ChangePartitionLeader {
                partition, leader, ..
            } => {
                let change = PartitionChange {
                    partition: partition.partition,
                    leader: Some(*leader),
                    ..PartitionChange::default()
                };
                return self.describe_partitions(partition.topic_id, &[change]);
            }
            ChangePartitions { topic, changes } => {
                return self.describe_partitions(*topic, changes);
            }
            // Routine, and of no consequence for anybody.
            AllocateProducerIds { .. } | Remote(_) => return,
            SetCredential {
                user, mechanism, ..
            } => {
                format!("set the {} password of user {user:?}", mechanism.name())
            }
            DeleteCredential { user, mechanism } => {
                format!("deleted the {} password of user {user:?}", mechanism.name())
            }
            CreateAcl { acl } => return self.describe_acls("created", std::slice::from_ref(acl)),
            DeleteAcls { acls } => return self.describe_acls("deleted", acls),
            SetQuotas {
                entity,
                thousandths,
            } => {
                let quotas = thousandths.iter().map(|(kind, limit)| match limit {
                    Some(limit) => format!("{kind}={}", quota_value(*limit)),
                    None => format!("no {kind}"),
                });
                format!("changed the quotas of {entity}: {}", list(quotas))
            }
            ChangeRole { change } => membership(change),
            SetTokenKey { replace: false, .. } => "created the key that signs tokens".into(),
            SetTokenKey { replace: true, .. } => {
                "replaced the key that signs tokens, which revokes all tokens".into()
            }
        };
        self.sentences.push(sentence);
    }

    fn describe_partitions(&mut self, topic: TopicId, changes: &[PartitionChange]) {
        let room = PARTITIONS_MAX.saturating_sub(self.changed_partitions);
        for change in changes.iter().take(room) {
            let (name, number) = (self.name(topic), change.partition);
            let mut news = partition_news(change);
            if self.is_unclean(topic, change) {
                news += "; the election was unclean, so committed records may be lost";
            }
            (self.sentences).push(format!("partition {name}-{number}: {news}"));
        }
        self.changed_partitions += changes.len();
    }

    fn is_unclean(&self, topic: TopicId, change: &PartitionChange) -> bool {
        let before = self.images[1]
            .topic(topic)
            .and_then(|it| it.partition(change.partition));
        (before.zip(change.outage))
            .is_some_and(|(before, now)| now.unclean_in > before.leader_epoch)
    }

    fn describe_acls(&mut self, verb: &str, acls: &[Acl]) {
        let sentence = |acl: &Acl| {
            let effect = match acl.permission {
                Permission::Allow => "allows",
                Permission::Deny => "denies",
            };
            let pattern = match acl.pattern_type {
                PatternType::Literal => "name",
                PatternType::Prefixed => "prefix",
            };
            format!(
                "{verb} the ACL that {effect} {} from host {} the operation {} on the {} with the {pattern} {:?}",
                acl.principal, acl.host, acl.operation, acl.resource_type, acl.resource_name
            )
        };
        let room = ACLS_MAX.saturating_sub(self.changed_acls);
        self.sentences.extend(acls.iter().take(room).map(sentence));
        self.changed_acls += acls.len();
    }

    /// The id stands in for a topic that was created and deleted in the same proposal.
    fn name(&self, id: TopicId) -> String {
        let topic = self.images.iter().find_map(|image| image.topic(id));
        topic.map_or_else(|| id.to_string(), |topic| topic.name.to_string())
    }
}

fn broker_state(id: BrokerId, state: BrokerState) -> String {
    match state {
        BrokerState::Unfenced => format!("unfenced broker {id}: it can lead partitions"),
        BrokerState::Fenced => format!("fenced broker {id}: it has stopped or isn't responding"),
        BrokerState::ShuttingDown => {
            format!("broker {id} is shutting down and handing over its partitions")
        }
    }
}

fn new_topic(
    name: impl Display,
    id: TopicId,
    partitions: &[Vec<BrokerId>],
    configs: &BTreeMap<String, String>,
) -> String {
    let mut properties = vec![
        plural(partitions.len(), "partition"),
        format!(
            "replication factor {}",
            partitions.first().map_or(0, Vec::len)
        ),
    ];
    properties.extend(settings(configs));
    format!("created topic {name} (id {id}) with {}", list(properties))
}

fn configs(owner: String, set: &BTreeMap<String, String>, removed: &BTreeSet<String>) -> String {
    let reset = removed
        .iter()
        .map(|key| format!("{key} reset to its default"));
    let changes = list(settings(set).chain(reset));
    format!("changed the configs of {owner}: {changes}")
}

fn settings(configs: &BTreeMap<String, String>) -> impl Iterator<Item = String> + '_ {
    configs.iter().map(|(key, value)| format!("{key}={value}"))
}

fn partition_news(change: &PartitionChange) -> String {
    let leader = change.leader.map(|leader| match leader {
        BrokerId::NONE => "it has no leader".to_owned(),
        leader => format!("broker {leader} leads"),
    });
    let sets = [
        ("in sync", &change.isr),
        ("replicas", &change.replicas),
        ("being added", &change.adding_replicas),
        ("being removed", &change.removing_replicas),
        ("eligible to lead", &change.eligible_leaders),
    ];
    let sets = sets
        .into_iter()
        .filter_map(|(label, brokers)| Some(format!("{label}: {}", list(brokers.as_ref()?))));
    let pinning = change.is_pinned.map(|is_pinned| match is_pinned {
        true => "it is pinned, so the balancer leaves it alone".to_owned(),
        false => "the balancer may move it again".to_owned(),
    });
    let news: Vec<_> = leader.into_iter().chain(sets).chain(pinning).collect();
    match news.is_empty() {
        true => "its leader and its replicas stay the same".into(),
        false => news.join("; "),
    }
}

fn membership(change: &RoleChange) -> String {
    let RoleChange { role, member, .. } = change;
    match change.is_member {
        true => format!("added {member} to the role {role:?}"),
        false => format!("removed {member} from the role {role:?}"),
    }
}

/// The items with commas between them, or "none".
pub(super) fn list(items: impl IntoIterator<Item: Display>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    match items.is_empty() {
        true => "none".into(),
        false => items.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_changed_partitions_the_first_are_described_and_the_others_counted() {
        let (id, brokers) = (TopicId(uuid::Uuid::from_u128(1)), [1, 2].map(BrokerId));
        let mut image = MetadataImage::default();
        image.replay(&MetadataCommand::CreateTopic {
            name: "orders".parse().unwrap(),
            id,
            partitions: vec![brokers.into(); 15],
            configs: BTreeMap::new(),
        });
        let change = |partition| PartitionChange {
            partition,
            leader: Some(BrokerId(2)),
            isr: Some([BrokerId(2)].into()),
            ..PartitionChange::default()
        };
        let command = MetadataCommand::ChangePartitions {
            topic: id,
            changes: (0..15).map(change).collect(),
        };
        let sentences = narrate(&[command.clone(), command], &image, &image);
        assert_eq!(
            sentences[0],
            "partition orders-0: broker 2 leads; in sync: 2"
        );
        let counted = ["changed the leader or the replicas of 10 more partitions"];
        assert_eq!(sentences[PARTITIONS_MAX..], counted);
    }
}
