//! The group coordinator of one leader epoch, with one group, and the check of the offsets that it tells.

use std::collections::BTreeMap;

use klamm::engine::coordinator::{Core, Effect, EffectOf, Transaction};
use klamm::engine::group::*;
use klamm::model::{ErrorCode, LeaderEpoch, Offset, Outcome, TopicId};

use super::events::{Batch, Call, Env};
use super::log::Entry;
use super::rules::{Broken, Invariant};

/// The number of partitions that the group has offsets for.
const PLACES: u64 = 2;

/// Only producers wait for answers.
type Shard = GroupShard<Option<Call>>;
pub type GroupPurpose = Purpose<Option<Call>>;

/// An offset in the committed log.
struct Logged {
    offset: Offset,
    /// The producer whose marker is missing, and the transaction in the history.
    pending: Option<(i64, Option<usize>)>,
}

pub struct Group {
    shard: Shard,
    /// By place, in the order of the log, from the last tombstone on and without those of aborted transactions.
    logged: [Vec<Logged>; PLACES as usize],
    /// By place: how many offsets of transactions are being written.
    in_flight: [usize; PLACES as usize],
    /// For [`Broken::MarkerDropsLaterCommit`], by producer id.
    held: BTreeMap<i64, Vec<GroupRecord>>,
}

impl Group {
    pub fn load(env: &mut Env, committed: &[Entry]) -> Group {
        let settings = GroupSettings {
            min_session_timeout_ms: 1,
            max_session_timeout_ms: 1,
            max_size: 1,
            initial_rebalance_delay_ms: 0,
            offset_metadata_max_bytes: 0,
            offsets_retention_ms: i64::MAX,
            offsets_retention_check_interval_ms: i64::MAX,
            consumer: ConsumerSettings::default(),
        };
        let mut group = Group {
            shard: Shard::new(settings),
            logged: Default::default(),
            in_flight: Default::default(),
            held: BTreeMap::new(),
        };
        committed.iter().for_each(|entry| group.replay(env, entry));
        assert!(group.shard.loaded(env.clocks()).is_empty());
        group
    }

    pub fn replay(&mut self, env: &mut Env, entry: &Entry) {
        match entry {
            Entry::Plain(record) => {
                self.shard.replay(record);
                self.note(record, None);
            }
            Entry::Batch {
                producer,
                transaction,
                record,
                ..
            } => {
                let record = record.as_ref().expect("only the coordinator writes here");
                self.shard.replay_pending(producer.id, record);
                self.note(record, Some((producer.id, *transaction)));
                if env.is(Broken::PendingOffsetCounts) {
                    self.shard.replay(record);
                }
                if env.is(Broken::MarkerDropsLaterCommit) {
                    (self.held.entry(producer.id).or_default()).push(record.clone());
                }
            }
            Entry::Marker { marker, .. } => {
                let id = marker.producer.id;
                self.shard.replay_marker(id, marker.outcome);
                let held = self.held.remove(&id).unwrap_or_default();
                if marker.outcome == Outcome::Commit {
                    held.iter().for_each(|record| self.shard.replay(record));
                }
                for logged in &mut self.logged {
                    logged.retain_mut(|it| match it.pending.take_if(|it| it.0 == id) {
                        Some((_, of)) => env.history.outcome(of) == Some(Outcome::Commit),
                        None => true,
                    });
                }
            }
        }
    }

    fn note(&mut self, record: &GroupRecord, pending: Option<(i64, Option<usize>)>) {
        let GroupRecord::Offset {
            partition, offset, ..
        } = record
        else {
            panic!("the group has only offsets: {record:?}");
        };
        let logged = &mut self.logged[*partition as usize];
        match offset.as_ref().map(|it| it.offset) {
            Some(offset) => logged.push(Logged { offset, pending }),
            None => logged.clear(),
        }
    }

    /// TxnOffsetCommit. Returns what is to be written.
    pub fn commit(
        &mut self,
        env: &mut Env,
        batch: &Batch,
        call: Call,
    ) -> Option<(GroupRecord, GroupPurpose)> {
        let transaction = Transaction {
            transactional_id: batch.id.clone(),
            producer: batch.producer,
            version: batch.version,
        };
        let request = commit_request(batch.value, Some(transaction));
        let effects = self.shard.handle(env.clocks(), request, Some(call));
        let write = carry_out(env, effects)?;
        self.in_flight[(batch.value % PLACES) as usize] += 1;
        Some(write)
    }

    /// Somebody commits an offset without a transaction, or deletes one. Returns what is to be written.
    pub fn change_offset(&mut self, env: &mut Env) -> Option<(GroupRecord, GroupPurpose)> {
        let value = env.unique();
        let request = match env.random.one_in(4) {
            false => commit_request(value, None),
            true => Request::DeleteOffsets(OffsetDeletion {
                group: "g".into(),
                partitions: vec![("in".into(), (value % PLACES) as i32)],
            }),
        };
        let effects = self.shard.handle(env.clocks(), request, None);
        carry_out(env, effects)
    }

    /// `value` is that of the write's batch, if it is in a transaction.
    pub fn written(
        &mut self,
        env: &mut Env,
        (purpose, value): (GroupPurpose, Option<u64>),
        written: Result<(), ErrorCode>,
    ) {
        if let Some(value) = value {
            self.in_flight[(value % PLACES) as usize] -= 1;
        }
        let effects = self.shard.written(env.clocks(), purpose, written);
        assert!(carry_out(env, effects).is_none());
    }

    /// Fetches the offsets with and without `require_stable`.
    pub fn check(&mut self, env: &mut Env) {
        let required = match env.is(Broken::PendingOffsetIsStable) {
            true => Stability::Any,
            false => Stability::Required,
        };
        let (any, stable) = (self.fetch(env, Stability::Any), self.fetch(env, required));
        for (place, logged) in self.logged.iter().enumerate() {
            let last = logged.iter().rfind(|it| it.pending.is_none());
            let counts = (last.map_or(Offset::NONE, |it| it.offset), ErrorCode::None);
            let is_pending = logged.iter().any(|it| it.pending.is_some());
            if is_pending {
                env.history.count("offsets pending");
            }
            let expected = match is_pending || self.in_flight[place] > 0 {
                true => [counts, (Offset::NONE, ErrorCode::UnstableOffsetCommit)],
                false => [counts, counts],
            };
            let told = [&any[place], &stable[place]].map(|it| (it.offset, it.error));
            if told != expected {
                let how = format!("for place {place} the group tells {told:?}, not {expected:?}");
                env.history.violated(Invariant::Offsets, how);
            }
        }
    }

    fn fetch(&mut self, env: &Env, stability: Stability) -> Vec<FetchedOffset> {
        let request = Request::Fetch(FetchRequest {
            group: "g".into(),
            member: None,
            epoch: -1,
            partitions: Some(vec![("in".into(), (0..PLACES as i32).collect())]),
            stability,
            image: Default::default(),
        });
        match self.shard.handle(env.clocks(), request, None).pop() {
            Some(Effect::Answer {
                answer: Answer::Fetch(FetchAnswer(mut topics)),
                ..
            }) => topics.remove(0).1,
            other => panic!("{other:?}"),
        }
    }
}

/// The value is the offset, and decides the place.
fn commit_request(value: u64, transaction: Option<Transaction>) -> Request {
    Request::Commit(CommitRequest {
        group: "g".into(),
        generation: -1,
        offsets: vec![NewOffset {
            topic: "in".into(),
            topic_id: TopicId::NONE,
            partition: (value % PLACES) as i32,
            offset: Offset(value as i64),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "".into(),
        }],
        transaction,
        ..CommitRequest::default()
    })
}

/// Each request has one offset, so it has one effect.
fn carry_out(
    env: &mut Env,
    mut effects: Vec<EffectOf<Shard>>,
) -> Option<(GroupRecord, GroupPurpose)> {
    assert_eq!(effects.len(), 1);
    match effects.remove(0) {
        Effect::Answer { to: None, .. } => None,
        Effect::Answer {
            to: Some(call),
            answer: Answer::Commit(CommitAnswer(codes)),
        } => {
            env.answer(call, codes[0].is_ok().then_some(None).ok_or(codes[0]));
            None
        }
        Effect::Write {
            mut records,
            purpose,
        }
        | Effect::WriteInTransaction {
            mut records,
            purpose,
            ..
        } => Some((records.remove(0), purpose)),
        other => panic!("{other:?}"),
    }
}
