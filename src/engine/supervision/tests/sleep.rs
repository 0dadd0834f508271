//! The script's events and effects that concern sleeping replicas.

use std::ops::Range;

use super::*;
use klamm_model::{ErrorCode, LogSummary, Offset, Timestamp, Uptime};

const FOLLOWER: BrokerId = BrokerId(2);
const FOLLOWERS_RUN: Incarnation = Incarnation(Uuid::from_u128(20));

/// A log with one segment, which was written at the time 0.
pub(super) fn log_to(end: &str) -> LogSummary {
    LogSummary {
        end: Offset(end.parse().unwrap()),
        last_epoch: Some(LeaderEpoch(0)),
        size_bytes: 100,
        first_segment_bytes: 100,
        first_segment_time: Timestamp(0),
        ..LogSummary::EMPTY
    }
}

impl Script {
    fn run_of_sleep(&mut self, event: &str) -> Vec<Effect> {
        let core = &mut self.supervisor;
        match event.split_whitespace().collect::<Vec<_>>()[..] {
            ["room", "for", count] => {
                let sleep = SleepSettings {
                    awake_max: count.parse().unwrap(),
                    ..SLEEP
                };
                *core = Supervision::new(NODE, INCARNATION, BrokerDefaults::default(), sleep);
                Vec::new()
            }
            ["tick", at, ref used @ ..] => core.tick(Uptime(at.parse().unwrap()), |id| {
                used.contains(&&*name(&id))
            }),
            ["cleanup", "at", at] => core.check_cleanup(Timestamp(at.parse().unwrap())),
            ["wake", partition] => core.wake(partition_id(partition)),
            ["asleep", partition, "end", end, "epoch", epoch] => {
                let (summary, epoch) = (log_to(end), LeaderEpoch(epoch.parse().unwrap()));
                core.fell_asleep(
                    partition_id(partition),
                    0,
                    SleepOutcome::Asleep { summary, epoch },
                )
            }
            ["busy", partition] => core.fell_asleep(partition_id(partition), 0, SleepOutcome::Busy),
            ["answers", answer, ref run @ ..] => {
                let answers = vec![match answer {
                    "same" => Answer::Same,
                    "different" => Answer::Different,
                    _ => Answer::NotYet,
                }];
                let incarnation = Some(if run.is_empty() {
                    FOLLOWERS_RUN
                } else {
                    INCARNATION
                });
                core.compared(
                    [(
                        FOLLOWER,
                        Answers {
                            incarnation,
                            answers,
                        },
                    )]
                    .into(),
                )
            }
            ["proposal", outcome] => core.proposed([Err(match outcome {
                "refused" => ErrorCode::IneligibleReplica.into(),
                _ => ErrorCode::RequestTimedOut.into(),
            })]),
            ["follower", "registers"] => self.change(MetadataCommand::RegisterBroker {
                id: FOLLOWER,
                incarnation: FOLLOWERS_RUN,
                endpoints: Vec::new(),
                rack: None,
                state: BrokerState::Unfenced,
                metadata_version_max: None,
            }),
            _ => self.run(event),
        }
    }

    pub(super) fn tell_of_sleep(&self, effect: &Effect) -> String {
        let names = |ids: Vec<PartitionId>| Vec::from_iter(ids.iter().map(name)).join(" ");
        match effect {
            Effect::Sleep { id, .. } => format!("sleep {}", name(id)),
            Effect::ShowAsleep { id, asleep } => match asleep.summary {
                Some(log) => format!(
                    "show {} as {:?} epoch {} end {}",
                    name(id),
                    asleep.role,
                    asleep.epoch,
                    log.end
                ),
                None => format!("hold the messages of {}", name(id)),
            },
            Effect::Compare(questions) => {
                format!(
                    "compare {}",
                    names(questions[&FOLLOWER].iter().map(|it| it.partition).collect())
                )
            }
            Effect::ProposeIsrs {
                proposals, after, ..
            } => {
                let partitions = names(proposals.iter().map(|it| it.partition).collect());
                format!(
                    "propose {} members for {partitions} after {after:?}",
                    proposals[0].isr.len()
                )
            }
            _ => panic!("{effect:?} doesn't concern sleep"),
        }
    }
}

#[test]
fn replicas_sleep_wake_and_compare_as_written() {
    assert_plays(
        include_str!("sleep.golden"),
        Script::new,
        |script, event| {
            let mut effects = script.run_of_sleep(event);
            effects.retain(|it| !matches!(it, Effect::Publish(_) | Effect::NotifyWaiters));
            effects
                .iter()
                .map(|effect| script.tell(effect) + "\n")
                .collect()
        },
    );
}

#[test]
fn a_change_of_one_partition_has_one_effect_among_a_hundred_thousand_replicas() {
    let mut script = Script::new();
    script.image.replay(&MetadataCommand::CreateTopic {
        name: "many".parse().unwrap(),
        id: topic_id("many"),
        partitions: vec![vec![NODE, FOLLOWER]; 100_000],
        configs: BTreeMap::new(),
    });
    let effects = script
        .supervisor
        .reconcile(&script.image, |_, _| ExistingReplica::New);
    assert!(!effects.iter().any(|it| matches!(it, Effect::Open { .. })));

    let effects = script.run("leader many-77777 2 epoch 1");
    assert_eq!(
        script.tell(&effects[0]),
        "show many-77777 as Follower epoch 1 end 0"
    );
    assert_eq!(effects[1..], [Effect::Publish(Vec::new())]);
}

fn with_many_new_partitions(room: usize) -> Script {
    let mut script = Script::new();
    script.run_of_sleep(&format!("room for {room}"));
    script.image.replay(&MetadataCommand::CreateTopic {
        name: "many".parse().unwrap(),
        id: topic_id("many"),
        partitions: vec![vec![NODE]; 2_000],
        configs: BTreeMap::new(),
    });
    script
        .supervisor
        .reconcile(&script.image, |_, _| ExistingReplica::New);
    script
}

/// After a tick, requests these partitions. Returns how many logs are opened.
fn write_within_a_tick(script: &mut Script, partitions: Range<i32>) -> usize {
    let mut effects = script.run_of_sleep("tick 0");
    let mut opened = 0;
    for partition in partitions {
        effects.extend(script.run_of_sleep(&format!("wake many-{partition}")));
        while let Some(effect) = effects.pop() {
            effects.extend(match effect {
                Effect::Open { id, .. } => {
                    opened += 1;
                    script.supervisor.opened(id, 0, Ok(()))
                }
                Effect::Sleep { id, .. } => {
                    script.run_of_sleep(&format!("asleep many-{} end 1 epoch 0", id.partition))
                }
                _ => Vec::new(),
            });
        }
    }
    opened
}

#[test]
fn new_partitions_wake_up_ahead_of_a_client_that_writes_to_many_of_them_quickly() {
    let script = &mut with_many_new_partitions(5_000);
    assert_eq!(write_within_a_tick(script, 1_470..1_485), 15);
    assert_eq!(write_within_a_tick(script, 1_485..1_500), 15);
    assert_eq!(write_within_a_tick(script, 1_500..1_520), 1_015);
}

#[test]
fn quiet_replicas_make_room_for_those_that_wake_up_ahead() {
    let script = &mut with_many_new_partitions(100);
    assert_eq!(write_within_a_tick(script, 0..20), 100);
    assert_eq!(write_within_a_tick(script, 100..120), 100);
}
