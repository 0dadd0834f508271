//! The supervisor's decisions as a script: each line with `>` is an event, and the lines below it are the resulting
//! effects.

mod sleep;

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::*;
use crate::golden::assert_plays;
use crate::metadata::{BrokerList, BrokerState, MetadataCommand, PartitionChange};

const NODE: BrokerId = BrokerId(1);
const INCARNATION: Incarnation = Incarnation(Uuid::from_u128(7));
const SLEEP: SleepSettings = SleepSettings {
    idle_ms: 60_000,
    awake_max: 100,
};

struct Script {
    image: MetadataImage,
    supervisor: Supervision,
    /// As the effects have left it.
    published: BTreeMap<TopicId, Vec<PartitionId>>,
    /// The replicas that the next supervisor finds.
    found: BTreeMap<PartitionId, ExistingReplica>,
}

impl Script {
    fn new() -> Script {
        let mut image = MetadataImage::default();
        image.replay(&registration(INCARNATION));
        Script {
            image,
            supervisor: Supervision::new(NODE, INCARNATION, BrokerDefaults::default(), SLEEP),
            published: BTreeMap::new(),
            found: BTreeMap::new(),
        }
    }

    fn run(&mut self, event: &str) -> Vec<Effect> {
        let words: Vec<&str> = event.split_whitespace().collect();
        match words[..] {
            ["create", topic, partitions] => self.change(MetadataCommand::CreateTopic {
                name: topic.parse().unwrap(),
                id: topic_id(topic),
                partitions: vec![vec![NODE, BrokerId(2)]; partitions.parse().unwrap()],
                configs: BTreeMap::new(),
            }),
            ["delete", topic] => self.change(MetadataCommand::DeleteTopic {
                id: topic_id(topic),
            }),
            ["retain", topic, ms] => self.change(MetadataCommand::SetTopicConfigs {
                id: topic_id(topic),
                set: BTreeMap::from([("retention.ms".into(), ms.into())]),
                removed: BTreeSet::new(),
            }),
            ["leader", partition, leader, "epoch", epoch] => {
                self.change(MetadataCommand::ChangePartitionLeader {
                    partition: partition_id(partition),
                    leader: BrokerId(leader.parse().unwrap()),
                    leader_epoch: LeaderEpoch(epoch.parse().unwrap()),
                })
            }
            ["replicas", partition, replicas] => self.move_to(partition_id(partition), replicas),
            ["cleaned", "up", partition] => {
                let effect = self.supervisor.cleaned_up(partition_id(partition));
                Vec::from_iter(effect)
            }
            ["there", "is", partition, ref what @ ..] => {
                let found = found(what);
                self.found.insert(partition_id(partition), found);
                Vec::new()
            }
            ["takes", "over", partition, ref what @ ..] => {
                let id = partition_id(partition);
                let mut effects = self.reconcile();
                effects.extend(self.supervisor.take_over(id, found(what)));
                effects
            }
            ["a", "supervisor", "that", "knows", "nothing"] => {
                self.supervisor = Script::new().supervisor;
                Vec::new()
            }
            ["another", "supervisor"] => {
                self.supervisor = Script::new().supervisor;
                self.reconcile()
            }
            [_, _, "restarts", ..] => self.report(event, &words),
            ["give-up", "refused", partition] => {
                Vec::from_iter(self.supervisor.give_up_refused(partition_id(partition)))
            }
            ["registered", "incarnation", incarnation] => {
                let incarnation = Incarnation(Uuid::from_u128(incarnation.parse().unwrap()));
                self.change(registration(incarnation))
            }
            ["isr", partition, members] => self.members(partition, Some(members), None),
            ["eligible", partition, members] => self.members(partition, None, Some(members)),
            ["damaged", partition] => self.supervisor.damaged(partition_id(partition)),
            ["examined", partition, word] => self
                .supervisor
                .examined(partition_id(partition), verdict(word)),
            ["close"] => self.supervisor.close(),
            ["refused", partition, "epoch", seen, "after", after] => {
                let seen = LeaderEpoch(seen.parse().unwrap());
                let id = partition_id(partition);
                let effect = self.supervisor.epoch_refused(id, seen, time(after));
                Vec::from_iter(effect)
            }
            _ => panic!("{event:?} is no event"),
        }
    }

    /// What became of a replica's actor, which is identified by its partition and its count of restarts.
    fn report(&mut self, event: &str, words: &[&str]) -> Vec<Effect> {
        match *words {
            ["opened", partition, "restarts", restarts] => {
                let restarts = restarts.parse().unwrap();
                self.supervisor
                    .opened(partition_id(partition), restarts, Ok(()))
            }
            [
                failure @ ("failed" | "crowded" | "missing" | "unreadable"),
                partition,
                "restarts",
                restarts,
            ] => {
                let reason = match failure {
                    "failed" => OpenError::Unavailable("the disk is gone".into()),
                    "crowded" => OpenError::QuarantineFailed("three are put aside".into()),
                    "missing" => OpenError::Missing("no directory".into()),
                    _ => OpenError::Corrupt("a bad checksum".into()),
                };
                let restarts = restarts.parse().unwrap();
                self.supervisor
                    .opened(partition_id(partition), restarts, Err(reason))
            }
            ["corrupt", partition, "restarts", restarts] => {
                let restarts = restarts.parse().unwrap();
                Vec::from_iter(self.supervisor.corrupt(partition_id(partition), restarts))
            }
            ["released", partition, "restarts", restarts] => {
                let restarts = restarts.parse().unwrap();
                self.supervisor
                    .released(partition_id(partition), restarts, Ok(()))
            }
            ["lost", partition, "restarts", restarts, "after", age] => {
                let (restarts, lost) = (restarts.parse().unwrap(), Err(time(age)));
                self.supervisor
                    .released(partition_id(partition), restarts, lost)
            }
            ["died", partition, "restarts", restarts, "after", age] => {
                let restarts = restarts.parse().unwrap();
                self.supervisor
                    .died(partition_id(partition), restarts, time(age))
            }
            _ => panic!("{event:?} is no event"),
        }
    }

    fn members(
        &mut self,
        partition: &str,
        isr: Option<&str>,
        eligible: Option<&str>,
    ) -> Vec<Effect> {
        let id = partition_id(partition);
        let ids = |text: &str| {
            let ids = text.split(',').filter(|id| *id != "none");
            ids.map(|id| BrokerId(id.parse().unwrap())).collect()
        };
        let change = PartitionChange {
            partition: id.partition,
            seen: self.image.partition(id).unwrap().partition_epoch,
            isr: isr.map(ids),
            eligible_leaders: eligible.map(ids),
            ..PartitionChange::default()
        };
        self.change(MetadataCommand::ChangePartitions {
            topic: id.topic_id,
            changes: vec![change],
        })
    }

    fn change(&mut self, command: MetadataCommand) -> Vec<Effect> {
        self.image.replay(&command);
        self.reconcile()
    }

    /// The first replica leads.
    fn move_to(&mut self, id: PartitionId, replicas: &str) -> Vec<Effect> {
        let replicas = replicas.split(',').map(|id| BrokerId(id.parse().unwrap()));
        let replicas: BrokerList = replicas.collect();
        let change = PartitionChange {
            partition: id.partition,
            seen: self.image.partition(id).unwrap().partition_epoch,
            leader: replicas.first().copied(),
            isr: Some(replicas.clone()),
            replicas: Some(replicas),
            ..PartitionChange::default()
        };
        self.change(MetadataCommand::ChangePartitions {
            topic: id.topic_id,
            changes: vec![change],
        })
    }

    fn reconcile(&mut self) -> Vec<Effect> {
        let found = &self.found;
        self.supervisor.reconcile(&self.image, |id, _| {
            found
                .get(&id)
                .copied()
                .unwrap_or(ExistingReplica::Stored(None))
        })
    }

    fn tell(&mut self, effect: &Effect) -> String {
        match effect {
            Effect::Open {
                id,
                restarts,
                config,
                last_user,
                if_lost,
                after,
            } => format!(
                "open {}{} restarts {restarts} retention {} of {last_user:?} after {after:?}",
                name(id),
                match if_lost {
                    IfLost::Refuse => "",
                    IfLost::BeginEmpty => " or begin it empty,",
                },
                retention(config)
            ),
            Effect::Start {
                id,
                role,
                restarts,
                assignment,
            } => format!(
                "start {} {role:?} restarts {restarts} {}",
                name(id),
                summary(assignment)
            ),
            Effect::Release { id, restarts } => format!("release {} restarts {restarts}", name(id)),
            Effect::Update { id, assignment } => {
                format!("update {} {}", name(id), summary(assignment))
            }
            Effect::TakeOffline { id, reason } => format!("offline {}: {reason}", name(id)),
            Effect::Examine { id } => format!("examine {}", name(id)),
            Effect::StepDown { id } => format!("step down from {}", name(id)),
            Effect::MarkRestarting { id } => format!("mark_restarting {}", name(id)),
            Effect::RaiseEpoch { id, seen, after } => {
                format!("raise {} epoch {seen} after {after:?}", name(id))
            }
            Effect::GiveUpLog { id, after } => {
                format!("give up the log of {} after {after:?}", name(id))
            }
            Effect::Close { id, cleanup } => format!("close {} {cleanup:?}", name(id)),
            Effect::CleanUp { id, cleanup } => format!("clean up {} {cleanup:?}", name(id)),
            Effect::Sleep { .. }
            | Effect::ShowAsleep { .. }
            | Effect::Compare(_)
            | Effect::ProposeIsrs { .. } => self.tell_of_sleep(effect),
            Effect::Publish(topics) => {
                for id in topics {
                    let here = self.supervisor.published(*id).map(|(_, _, here)| here);
                    self.published.insert(*id, here.unwrap_or_default());
                }
                let names: Vec<String> = self.published.values().flatten().map(name).collect();
                format!("publish [{}]", names.join(" "))
            }
            Effect::NotifyWaiters => "notify waiters".into(),
            Effect::AllClosed { well: true } => "all closed".into(),
            Effect::AllClosed { well: false } => "all closed, and not all well".into(),
        }
    }
}

fn registration(incarnation: Incarnation) -> MetadataCommand {
    MetadataCommand::RegisterBroker {
        id: NODE,
        incarnation,
        endpoints: Vec::new(),
        rack: None,
        state: BrokerState::Unfenced,
        metadata_version_max: None,
    }
}

fn summary(assignment: &Assignment) -> String {
    let partition = &assignment.partition;
    format!(
        "leader {} epoch {} retention {}",
        partition.leader,
        partition.leader_epoch,
        retention(&assignment.config)
    )
}

fn retention(config: &TopicConfig) -> i64 {
    config.retention_ms.unwrap_or(-1)
}

fn found(words: &[&str]) -> ExistingReplica {
    match *words {
        ["leading", "restarts", restarts] => ExistingReplica::Running {
            role: Role::Leader,
            restarts: restarts.parse().unwrap(),
        },
        ["following", "restarts", restarts] => ExistingReplica::Running {
            role: Role::Follower,
            restarts: restarts.parse().unwrap(),
        },
        ["offline", "restarts", restarts] => ExistingReplica::Offline {
            restarts: restarts.parse().unwrap(),
        },
        ["dead", "restarts", restarts, "after", age] => ExistingReplica::Dead {
            restarts: restarts.parse().unwrap(),
            age: time(age),
        },
        ["new"] => ExistingReplica::New,
        ["stored", end] => ExistingReplica::Stored(Some(sleep::log_to(end))),
        ["needed", end] => ExistingReplica::Asleep {
            summary: Some(sleep::log_to(end)),
            is_needed: true,
            restarts: 1,
        },
        ["falling", "asleep"] => ExistingReplica::FallingAsleep {
            role: Role::Leader,
            restarts: 0,
        },
        _ => panic!("{words:?} can't be found"),
    }
}

fn verdict(word: &str) -> Verdict {
    match word {
        "intact" => Verdict::Intact,
        "repairable" => Verdict::Repairable,
        "replaceable" => Verdict::Replaceable,
        "needed" => Verdict::Needed,
        _ => panic!("{word:?} is no verdict"),
    }
}

/// Milliseconds.
fn time(text: &str) -> Duration {
    Duration::from_millis(text.trim_end_matches("ms").parse().unwrap())
}

/// A topic's id is its name.
fn topic_id(name: &str) -> TopicId {
    let mut bytes = [0; 16];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    TopicId(Uuid::from_bytes(bytes))
}

fn partition_id(text: &str) -> PartitionId {
    let (topic, partition) = text.rsplit_once('-').unwrap();
    PartitionId {
        topic_id: topic_id(topic),
        partition: partition.parse().unwrap(),
    }
}

fn name(id: &PartitionId) -> String {
    let bytes = id.topic_id.0.as_bytes();
    let name = std::str::from_utf8(bytes).unwrap().trim_end_matches('\0');
    format!("{name}-{}", id.partition)
}

#[test]
fn every_transition_is_as_written() {
    assert_plays(
        include_str!("supervision.golden"),
        Script::new,
        |script, event| {
            let mut effects = script.run(event);
            // Each replica waits for a moment before its log is first opened.
            effects.retain(|it| !matches!(it, Effect::ShowAsleep { .. }));
            effects
                .iter()
                .map(|effect| script.tell(effect) + "\n")
                .collect()
        },
    );
}
