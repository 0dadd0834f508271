//! Threads that behave like those of Kafka Streams: they apply an assignment later, and report their tasks only then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use uuid::Uuid;

use super::super::*;
use crate::coordinator::{Core, Effect, EffectOf, Record};
use crate::group::consumer::tests::shard;
use crate::group::{
    Answer, ConsumerHeartbeatRequest, GroupRecord, GroupShard, JOIN_EPOCH, Partitions, Request,
};
use crate::metadata::{MetadataCommand, MetadataImage};
use klamm_model::{BrokerId, ErrorCode, Now, TopicId};

/// Its tens are its process, and its hundreds its zone. Odd ones are static members.
pub type ThreadId = usize;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fate {
    Answered,
    AnswerLost,
    WriteFails,
}

#[derive(Default)]
pub struct Thread {
    life: usize,
    epoch: i32,
    must_report: bool,
    pending: Option<Partitions>,
    pub running: Partitions,
    pub stored: TaskOffsets,
}

pub struct World {
    shard: GroupShard<usize>,
    now: Now,
    image: Arc<MetadataImage>,
    lives: usize,
    /// Compacted, and replayed in the order of its keys.
    log: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    pub threads: BTreeMap<ThreadId, Thread>,
    /// A planted fault: the coordinator hears of revocations before they have happened.
    pub confirms_early: bool,
}

/// Subtopology 0 is stateless, and 1 has state.
fn topology() -> Arc<Topology> {
    let internal = |name: &str| {
        vec![InternalTopic {
            name: name.into(),
            ..Default::default()
        }]
    };
    let first = Subtopology {
        id: "0".parse().unwrap(),
        sources: vec!["input".into()],
        repartition_sinks: vec!["keyed".into()],
        ..Default::default()
    };
    let second = Subtopology {
        id: "1".parse().unwrap(),
        repartition_sources: internal("keyed"),
        changelogs: internal("state"),
        ..Default::default()
    };
    Arc::new(Topology {
        epoch: 0,
        subtopologies: vec![first, second],
    })
}

impl World {
    pub fn new(partitions: usize) -> World {
        let mut image = MetadataImage::default();
        for (id, name) in (1..).zip(["input", "keyed", "state"]) {
            image.replay(&MetadataCommand::CreateTopic {
                name: name.parse().unwrap(),
                id: TopicId(Uuid::from_u128(id)),
                partitions: vec![vec![BrokerId(1)]; partitions],
                configs: BTreeMap::new(),
            });
        }
        let mut world = World {
            shard: shard(),
            now: Now::at(0),
            image: Arc::new(image),
            lives: 0,
            log: BTreeMap::new(),
            threads: BTreeMap::new(),
            confirms_early: false,
        };
        world.replace_coordinator();
        world
    }

    pub fn configure(&mut self, name: &str, value: impl ToString) {
        Arc::make_mut(&mut self.image).replay(&MetadataCommand::SetGroupConfigs {
            group: "g".into(),
            set: [(name.into(), value.to_string())].into(),
            removed: BTreeSet::new(),
        });
    }

    pub fn replace_coordinator(&mut self) {
        self.shard = shard();
        for (key, value) in &self.log {
            self.shard
                .replay(&GroupRecord::decode(key, value.as_deref()).unwrap().unwrap());
        }
        self.shard.loaded(self.now);
        // Their connections fail, after which they send everything again.
        self.threads
            .values_mut()
            .for_each(|it| it.must_report = true);
    }

    pub fn start(&mut self, id: ThreadId) -> &mut Thread {
        self.lives += 1;
        self.threads.entry(id).or_insert(Thread {
            life: self.lives,
            ..Default::default()
        })
    }

    /// Stops a thread, which says so with this epoch.
    pub fn stop(&mut self, id: ThreadId, epoch: i32) {
        self.start(id).epoch = epoch;
        self.beat(id, Fate::AnswerLost);
        self.threads.remove(&id);
    }

    pub fn apply(&mut self, id: ThreadId) {
        let thread = self.start(id);
        if let Some(tasks) = thread.pending.take() {
            thread.must_report |= tasks != thread.running;
            thread.running = tasks;
        }
    }

    pub fn beat(&mut self, id: ThreadId, fate: Fate) {
        self.start(id);
        let effects = self.shard.handle(self.now, self.request(id), id);
        let answer = self.carry_out(effects, fate);
        let thread = self.start(id);
        thread.must_report = true;
        match answer.filter(|_| fate != Fate::AnswerLost) {
            Some(Answer::StreamsHeartbeat(Ok(StreamsHeartbeatAnswer { common, .. }))) => {
                (thread.epoch, thread.must_report) = (common.epoch, false);
                if common.assignment.is_some() {
                    self.apply(id);
                    self.start(id).pending = common.assignment;
                }
            }
            Some(Answer::StreamsHeartbeat(Err(refusal))) if !refusal.code.is_retriable() => {
                *thread = Thread {
                    life: thread.life,
                    ..Default::default()
                }
            }
            _ => {}
        }
    }

    fn request(&self, id: ThreadId) -> Request {
        let thread = &self.threads[&id];
        let joins = thread.epoch == JOIN_EPOCH;
        let early = thread.pending.clone().filter(|_| self.confirms_early);
        Request::StreamsHeartbeat(Box::new(StreamsHeartbeatRequest {
            common: ConsumerHeartbeatRequest {
                group: "g".into(),
                member: format!("{id}-{}", thread.life).into(),
                epoch: thread.epoch,
                instance: (id % 2 == 1).then(|| id.to_string().into()),
                rebalance_timeout_ms: i32::MAX,
                owned: early.or((joins || thread.must_report).then(|| thread.running.clone())),
                image: self.image.clone(),
                ..Default::default()
            },
            topology: joins.then(topology),
            process: joins.then(|| (id / 10).to_string().into()),
            tags: joins.then(|| [("zone".into(), (id / 100).to_string().into())].into()),
            offsets: joins.then(|| thread.stored.clone()),
            ..Default::default()
        }))
    }

    fn carry_out(
        &mut self,
        mut effects: Vec<EffectOf<GroupShard<usize>>>,
        fate: Fate,
    ) -> Option<Answer> {
        let mut last = None;
        while let Some(effect) = effects.pop() {
            match effect {
                Effect::Answer { answer, .. } => last = Some(answer),
                Effect::Write { purpose, .. } if fate == Fate::WriteFails => effects.extend(
                    self.shard
                        .written(self.now, purpose, Err(ErrorCode::NotEnoughReplicas)),
                ),
                Effect::Write { records, purpose } => {
                    for record in records {
                        self.shard.replay(&record);
                        self.log.insert(record.key(), record.value());
                    }
                    effects.extend(self.shard.written(self.now, purpose, Ok(())));
                }
                _ => panic!("these threads have no transactions"),
            }
        }
        last
    }

    /// Ten seconds pass, in which each thread sends a heartbeat.
    pub fn round(&mut self) {
        for id in Vec::from_iter(self.threads.keys().copied()) {
            self.beat(id, Fate::Answered);
            self.apply(id);
            self.assert_exclusive();
        }
        self.now = self.now + 10_000;
        let effects = self.shard.tick(self.now);
        self.carry_out(effects, Fate::Answered);
    }

    /// Long enough for sessions to expire, and for the rebalance after that.
    pub fn settle(&mut self) {
        (0..11).for_each(|_| self.round());
    }

    /// The tasks that run in this role, each with its thread.
    pub fn placed(&self, role: Role) -> BTreeSet<(Task, ThreadId)> {
        let mut placed = BTreeSet::new();
        for (thread, Thread { running, .. }) in &self.threads {
            for (id, numbers) in running.tasks(role) {
                placed.extend(numbers.iter().map(|number| ((id, *number), *thread)));
            }
        }
        placed
    }

    pub fn assert_exclusive(&self) {
        let (mut tasks, mut directories) = (BTreeSet::new(), BTreeSet::new());
        for role in [Role::Active, Role::Standby] {
            for (task @ (id, number), thread) in self.placed(role) {
                assert!(
                    role == Role::Standby || tasks.insert(task),
                    "task {id}_{number} is active twice"
                );
                assert!(
                    directories.insert((task, thread / 10)),
                    "task {id}_{number} is twice in a process"
                );
            }
        }
    }
}
