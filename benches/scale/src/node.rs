//! A node: the real supervision, whose replicas all sleep. One that is woken copies its log to the followers that lack it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use klamm_engine::metadata::MetadataImage;
use klamm_engine::supervision::{
    Effect, ExistingReplica, SleepOutcome, SleepSettings, Supervision,
};
use klamm_model::{LeaderEpoch, LogSummary, Offset, PartitionId};

use crate::controller::{broker_id, defaults, incarnation};

/// Every log that a node has is this one. Its size and traffic are only told to the balancer.
fn whole_log() -> LogSummary {
    LogSummary {
        end: Offset(1),
        last_epoch: Some(LeaderEpoch(0)),
        ..LogSummary::EMPTY
    }
}

pub struct Node {
    pub run: u64,
    /// `None` while the node is down.
    pub supervision: Option<Supervision>,
    /// The partitions whose records it has.
    pub logs: BTreeSet<PartitionId>,
    /// The replicas that run, with their leader epochs.
    pub awake: BTreeMap<PartitionId, LeaderEpoch>,
    /// Effects that need other nodes or the controller.
    pub outbox: Vec<Effect>,
    /// How many logs it has opened.
    pub opened: usize,
}

impl Node {
    pub fn new() -> Node {
        Node {
            run: 0,
            supervision: None,
            logs: BTreeSet::new(),
            awake: BTreeMap::new(),
            outbox: Vec::new(),
            opened: 0,
        }
    }

    pub fn start(&mut self, number: usize) {
        let sleep = SleepSettings {
            idle_ms: 1_000,
            awake_max: 10_000,
        };
        self.run += 1;
        self.supervision = Some(Supervision::new(
            broker_id(number),
            incarnation(self.run),
            defaults(),
            sleep,
        ));
    }

    pub fn kill(&mut self) {
        (self.supervision, self.awake, self.outbox) = Default::default();
    }

    pub fn reconcile(&mut self, image: &MetadataImage) {
        let Some(supervision) = &mut self.supervision else {
            return;
        };
        let log_of = |id| {
            if self.logs.contains(&id) {
                whole_log()
            } else {
                LogSummary::EMPTY
            }
        };
        let effects =
            supervision.reconcile(image, |id, _| ExistingReplica::Stored(Some(log_of(id))));
        self.carry_out(effects, image);
    }

    /// Does something with the supervision, if the node runs.
    pub fn with(
        &mut self,
        image: &MetadataImage,
        event: impl FnOnce(&mut Supervision) -> Vec<Effect>,
    ) {
        let effects = self.supervision.as_mut().map(event).unwrap_or_default();
        self.carry_out(effects, image);
    }

    fn carry_out(&mut self, effects: Vec<Effect>, image: &MetadataImage) {
        let Some(supervision) = &mut self.supervision else {
            return;
        };
        let mut effects = VecDeque::from(effects);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Open { id, restarts, .. } => {
                    self.opened += 1;
                    effects.extend(supervision.opened(id, restarts, Ok(())));
                }
                Effect::Start { id, assignment, .. } | Effect::Update { id, assignment } => {
                    self.awake.insert(id, assignment.epoch());
                }
                Effect::Release { id, restarts } => {
                    self.awake.remove(&id);
                    effects.extend(supervision.released(id, restarts, Ok(())));
                }
                Effect::Sleep { id, restarts } => {
                    let partition = image.partition(id).expect("no topic is deleted");
                    let lacks = |it| image.is_active(it) && !partition.isr.contains(&it);
                    let outcome = match partition.replicas.iter().copied().any(lacks) {
                        true => SleepOutcome::Busy,
                        false => {
                            let epoch = self.awake.remove(&id).expect("it runs");
                            SleepOutcome::Asleep {
                                summary: whole_log(),
                                epoch,
                            }
                        }
                    };
                    effects.extend(supervision.fell_asleep(id, restarts, outcome));
                }
                Effect::CleanUp { id, .. } => {
                    self.logs.remove(&id);
                    effects.extend(supervision.cleaned_up(id));
                }
                Effect::Compare(_) | Effect::ProposeIsrs { .. } => self.outbox.push(effect),
                Effect::ShowAsleep { .. } | Effect::Publish(_) | Effect::NotifyWaiters => {}
                other => panic!("no replica fails here, but a supervisor wants {other:?}"),
            }
        }
    }
}
