//! The decisions about brokers and partitions as a script: each line with `>` asks for a change, and what
//! follows it is what becomes of it: the refusal, or the brokers and partitions that are changed by it.
//! A heading begins with three brokers that are there.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::*;
use crate::golden::assert_plays;
use crate::metadata::alter_configs::{ConfigChange, TopicConfigChanges};
use crate::metadata::alter_partition::{IsrChange, IsrMember, step_down};
use crate::metadata::change::{Change, ChangeSettings, Decided};
use crate::metadata::create_topics::NewTopicDefaults;
use crate::metadata::elect_leaders::ElectionType;
use crate::metadata::reassign::{Reassignment, ReplicationFactor};
use crate::metadata::register_broker::{BrokerRegistration, PreviousRun};
use crate::metadata::remote::RemoteCommand;
use klamm_model::{LeaderEpoch, PartitionEpoch, PartitionId, TopicPartition};

pub fn settings() -> ChangeSettings {
    ChangeSettings {
        new_topics: NewTopicDefaults {
            partitions: 1,
            replication_factor: 1,
        },
        defaults: BrokerDefaults::default(),
        limits: MetadataLimits::default(),
        quorum: Default::default(),
        unreachable: Vec::new(),
    }
}

struct Script {
    image: MetadataImage,
    lives: u128,
}

impl Script {
    fn new() -> Script {
        Script {
            image: cluster(3),
            lives: 1_000,
        }
    }

    fn run(&mut self, event: &str) -> String {
        let words: Vec<&str> = event.split_whitespace().collect();
        let before = self.image.clone();
        let decided = match words[..] {
            ["topic", name, ref rest @ ..] => {
                self.create(name, rest);
                Ok(Vec::new())
            }
            ["broker", id] => {
                let id = id.parse().unwrap();
                self.image.replay(&register(id, 100 + id as u128, None));
                Ok(Vec::new())
            }
            _ => self.decide(&words),
        };
        match decided {
            Err(refusal) => format!("refused: {refusal}\n"),
            Ok(commands) => {
                commands
                    .iter()
                    .for_each(|command| self.image.replay(command));
                recover_partition::recover_all(&mut self.image);
                summary(&before, &self.image)
            }
        }
    }

    /// `topic t 1,2,3 2,3,1 min=2 unclean`
    fn create(&mut self, name: &str, rest: &[&str]) {
        let mut partitions = Vec::new();
        let mut configs = BTreeMap::new();
        for word in rest {
            let set = match word.split_once('=') {
                Some(("min", value)) => Some(("min.insync.replicas", value)),
                _ if *word == "unclean" => Some(("unclean.leader.election.enable", "true")),
                _ if *word == "tiered" => Some(("remote.storage.enable", "true")),
                _ => None,
            };
            match set {
                Some((config, value)) => {
                    configs.insert(config.to_owned(), value.to_owned());
                }
                None => partitions.push(ids(word)),
            }
        }
        self.image.replay(&MetadataCommand::CreateTopic {
            name: name.parse().unwrap(),
            id: id_of(name),
            partitions,
            configs,
        });
    }

    fn decide(&mut self, words: &[&str]) -> Decided {
        let change = match *words {
            ["fence", broker] => Change::FenceBroker {
                broker: id(broker),
                epoch: self.epoch(broker),
            },
            ["fence", broker, "epoch", epoch] => Change::FenceBroker {
                broker: id(broker),
                epoch: BrokerEpoch(epoch.parse().unwrap()),
            },
            ["unfence", broker] => Change::UnfenceBroker {
                broker: id(broker),
                epoch: self.epoch(broker),
            },
            ["shutdown", broker] => Change::ControlledShutdown {
                broker: id(broker),
                epoch: self.epoch(broker),
            },
            ["bucket", "found", "by", broker] => Change::Remote(RemoteCommand::Register {
                broker: id(broker),
                marker: 1,
                key: None,
            }),
            ["bucket", "lost", "by", broker] => {
                Change::Remote(RemoteCommand::Unregister { broker: id(broker) })
            }
            ["restart", broker, past] => self.restart(broker, past),
            ["isr", partition, "by", leader, isr, ref rest @ ..] => {
                self.alter_partition(partition, leader, isr, rest)
            }
            ["step-down", partition, "by", leader] => {
                let change = step_down(&self.image, id(leader), partition_id(partition));
                match change {
                    Some(change) => change,
                    None => return Ok(Vec::new()),
                }
            }
            ["elect", election, partition] => Change::ElectLeaders {
                election: match election {
                    "preferred" => ElectionType::Preferred,
                    "unclean" => ElectionType::Unclean,
                    other => panic!("{other:?} is no election"),
                },
                partitions: vec![name_of(partition)],
            },
            ["lead", partition, leader] => Change::ChangeLeader {
                partition: partition_id(partition),
                leader: id(leader),
                seen: self.partition(partition).leader_epoch,
            },
            ["reassign", partition, replicas, ref rest @ ..] => {
                Self::reassign(partition, replicas, rest)
            }
            ["cancel", partition] => Change::ReassignPartitions {
                pinning: Default::default(),
                factor: ReplicationFactor::Stays,
                partitions: vec![Reassignment {
                    partition: name_of(partition),
                    replicas: None,
                }],
            },
            ["allow-unclean", topic] => Change::AlterTopicConfigs(vec![TopicConfigChanges {
                topic: topic.into(),
                changes: vec![(
                    "unclean.leader.election.enable".into(),
                    ConfigChange::Set("true".into()),
                )],
            }]),
            ["unregister", broker] => Change::UnregisterBroker { broker: id(broker) },
            _ => panic!("{words:?} is no change"),
        };
        change.decide(&self.image, &settings()).pop().unwrap()
    }

    /// `reassign t-0 1,2,3`, with `same factor` if the replication factor must stay.
    fn reassign(partition: &str, replicas: &str, rest: &[&str]) -> Change {
        Change::ReassignPartitions {
            pinning: Default::default(),
            factor: match rest {
                [] => ReplicationFactor::MayChange,
                ["same", "factor"] => ReplicationFactor::Stays,
                other => panic!("{other:?} is no rule"),
            },
            partitions: vec![Reassignment {
                partition: name_of(partition),
                replicas: Some(ids(replicas)),
            }],
        }
    }

    /// With another incarnation; `kept` means that the broker has all that it acknowledged.
    fn restart(&mut self, broker: &str, past: &str) -> Change {
        self.lives += 1;
        let epoch = self.epoch(broker);
        Change::RegisterBroker(BrokerRegistration {
            cluster_id: None,
            id: id(broker),
            incarnation: Incarnation(Uuid::from_u128(self.lives)),
            endpoints: vec![endpoint(7070)],
            rack: None,
            lost: Default::default(),
            runs: Vec::new(),
            metadata_version_max: Some(METADATA_VERSION),
            past: match past {
                "kept" => PreviousRun::Kept(epoch),
                "kept-of-before" => PreviousRun::Kept(BrokerEpoch(epoch.0 - 1)),
                "unclean" => PreviousRun::Unclean(epoch),
                "wiped" => PreviousRun::Unknown,
                other => panic!("{other:?} is no past"),
            },
        })
    }

    /// In the epochs of now, unless others are named: `leader-epoch 7`, `partition-epoch 7`, `broker-epoch 7`
    /// of the leader, `member-epoch 7` of all members.
    fn alter_partition(&self, partition: &str, leader: &str, isr: &str, rest: &[&str]) -> Change {
        let named = |what| {
            let at = rest.iter().position(|word| *word == what)?;
            Some(rest[at + 1].parse::<i64>().unwrap())
        };
        let now = self.partition(partition);
        let leader_epoch = named("leader-epoch").map(|epoch| LeaderEpoch(epoch as i32));
        let partition_epoch = named("partition-epoch").map(|epoch| PartitionEpoch(epoch as i32));
        let broker_epoch = named("broker-epoch").map(BrokerEpoch);
        let member = |broker: BrokerId| IsrMember {
            broker,
            epoch: named("member-epoch")
                .map_or_else(|| self.epoch(&broker.to_string()), BrokerEpoch),
        };
        Change::AlterPartition {
            leader: id(leader),
            broker_epoch: broker_epoch.unwrap_or_else(|| self.epoch(leader)),
            proposal: IsrChange {
                partition: partition_id(partition),
                leader_epoch: leader_epoch.unwrap_or(now.leader_epoch),
                partition_epoch: partition_epoch.unwrap_or(now.partition_epoch),
                isr: ids(isr).into_iter().map(member).collect(),
            },
        }
    }

    fn epoch(&self, broker: &str) -> BrokerEpoch {
        let known = self.image.broker(id(broker));
        known.map_or(BrokerEpoch(-1), |known| known.epoch)
    }

    fn partition(&self, name: &str) -> Partition {
        let unknown = Partition {
            replicas: BrokerList::default(),
            leader: BrokerId::NONE,
            leader_epoch: LeaderEpoch(0),
            isr: BrokerList::default(),
            eligible_leaders: BrokerList::default(),
            partition_epoch: PartitionEpoch(0),
            last_known_leader: BrokerId::NONE,
            outage: Default::default(),
            is_pinned: false,
            adding_replicas: BrokerList::default(),
            removing_replicas: BrokerList::default(),
        };
        let found = self.image.partition(partition_id(name));
        found.cloned().unwrap_or(unknown)
    }
}

/// Describes the differences between two images.
fn summary(before: &MetadataImage, after: &MetadataImage) -> String {
    let mut summary = String::new();
    for broker in before.brokers() {
        match after.broker(broker.id) {
            None => summary += &format!("broker {} is gone\n", broker.id),
            Some(now) if now != broker => {
                summary += &format!("broker {} {:?}\n", broker.id, now.state);
            }
            Some(_) => {}
        }
    }
    for topic in after.topics() {
        for (number, now) in (0..).zip(&topic.partitions) {
            let id = PartitionId {
                topic_id: topic.id,
                partition: number,
            };
            if before.partition(id) != Some(now) {
                summary += &format!("{}-{number}: {}\n", topic.name, describe(now));
            }
        }
    }
    if summary.is_empty() {
        summary += "nothing changes\n";
    }
    summary
}

fn describe(partition: &Partition) -> String {
    let list = |ids: &[BrokerId]| {
        let ids: Vec<String> = ids.iter().map(BrokerId::to_string).collect();
        ids.join(",")
    };
    let mut summary = format!(
        "leader {} epoch {} replicas {} isr {}",
        partition.leader,
        partition.leader_epoch,
        list(&partition.replicas),
        list(&partition.isr)
    );
    for (what, ids) in [
        ("eligible", &partition.eligible_leaders),
        ("adding", &partition.adding_replicas),
        ("removing", &partition.removing_replicas),
    ] {
        if !ids.is_empty() {
            summary += &format!(" {what} {}", list(ids));
        }
    }
    if partition.last_known_leader != BrokerId::NONE {
        summary += &format!(" last {}", partition.last_known_leader);
    }
    summary
}

fn id(text: &str) -> BrokerId {
    BrokerId(text.parse().unwrap())
}

fn ids(text: &str) -> Vec<BrokerId> {
    let numbers = text.split(',').filter(|number| *number != "none");
    numbers.map(id).collect()
}

fn id_of(topic: &str) -> TopicId {
    topic_id(
        topic
            .bytes()
            .fold(0, |id, byte| id * 256 + u128::from(byte)),
    )
}

fn name_of(partition: &str) -> TopicPartition {
    let (topic, partition) = partition.rsplit_once('-').unwrap();
    TopicPartition {
        topic: topic.parse().unwrap(),
        partition: partition.parse().unwrap(),
    }
}

fn partition_id(partition: &str) -> PartitionId {
    let name = name_of(partition);
    PartitionId {
        topic_id: id_of(name.topic.as_str()),
        partition: name.partition,
    }
}

#[test]
fn every_decision_is_as_written() {
    let golden = include_str!("decisions.golden");
    assert_plays(golden, Script::new, Script::run);
}
