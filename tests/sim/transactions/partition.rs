//! A partition's leader: verifies and appends batches, appends markers, and answers when they are committed.

use std::collections::{BTreeMap, VecDeque};

use klamm::engine::group::GroupRecord;
use klamm::engine::replica::{FencingToken, Verifications};
use klamm::engine::transaction::{AddPartitions, Request};
use klamm::model::{ErrorCode, Marker, ProducerIdentity, Refusal, TransactionVersion};
use klamm::storage::log::MarkerIs;

use super::events::*;
use super::group::{Group, GroupPurpose};
use super::log::{Entry, Log};
use super::rules::Broken;

/// Who waits for an append.
enum Waiter {
    Producer(Call),
    /// With the value of the batch, if the write is in a transaction.
    Group(GroupPurpose, Option<u64>),
    Coordinator(SentMarker),
}

struct Append {
    batch: Batch,
    record: Option<GroupRecord>,
    waiter: Waiter,
}

pub struct Partition {
    pub log: Log,
    number: usize,
    /// Where the log ended when this leader began.
    epoch_start: usize,
    verifications: Verifications<Append>,
    /// The questions to the coordinator that aren't answered.
    questions: BTreeMap<u64, ProducerIdentity>,
    /// With the high watermark that each waits for.
    waiters: VecDeque<(usize, Waiter)>,
    /// Only in [`OFFSETS_PARTITION`], once the records of earlier leaders are committed.
    group: Option<Group>,
}

impl Partition {
    pub fn new(env: &mut Env, number: usize, log: Log) -> Partition {
        let partition = Partition {
            number,
            epoch_start: log.entries.len(),
            log,
            verifications: Verifications::default(),
            questions: BTreeMap::new(),
            waiters: VecDeque::new(),
            group: None,
        };
        partition.replicate(env);
        partition
    }

    /// Those who wait for the former leader get no answer.
    pub fn fail_over(&mut self, env: &mut Env) {
        env.leader_epochs[self.number] += 1;
        self.log.fail_over(env);
        *self = Partition::new(env, self.number, std::mem::take(&mut self.log));
    }

    pub fn handle(&mut self, env: &mut Env, event: PartitionEvent) {
        match event {
            PartitionEvent::Produce(batch, call) => self.produce(env, batch, call),
            PartitionEvent::Marker(sent) => match self.append_marker(env, &sent) {
                Ok(()) => self.wait(env, Waiter::Coordinator(sent)),
                Err(code) => self.answer(env, Waiter::Coordinator(sent), Err(code)),
            },
            PartitionEvent::Verified(question, answer) => self.verified(env, question, answer),
            PartitionEvent::Replicated(epoch, end) if epoch == env.leader_epochs[self.number] => {
                self.commit_to(env, end);
            }
            PartitionEvent::Replicated(..) => {}
        }
        if let Some(group) = &mut self.group {
            group.check(env);
        }
    }

    /// A consumer or an administrator changes an offset of the group.
    pub fn change_offset(&mut self, env: &mut Env) {
        let write = (self.group.as_mut()).and_then(|group| group.change_offset(env));
        if let Some((record, purpose)) = write {
            self.log.append(Entry::Plain(record));
            self.wait(env, Waiter::Group(purpose, None));
        }
    }

    fn produce(&mut self, env: &mut Env, batch: Batch, call: Call) {
        let (record, waiter) = match (self.number, &mut self.group) {
            (OFFSETS_PARTITION, None) => {
                return env.answer(call, Err(ErrorCode::CoordinatorLoadInProgress));
            }
            (_, Some(group)) => match group.commit(env, &batch, call) {
                Some((record, purpose)) => {
                    (Some(record), Waiter::Group(purpose, Some(batch.value)))
                }
                None => return,
            },
            (_, None) => (None, Waiter::Producer(call)),
        };
        let append = Append {
            batch: batch.clone(),
            record,
            waiter,
        };
        let producer = batch.producer;
        let is_open = self.log.transactions.is_open(producer);
        if (is_open && !self.verifications.is_pending(producer)) || env.is(Broken::NoVerification) {
            self.append(env, append);
        } else if self.verifications.hold(producer, append) {
            self.ask(env, batch);
        }
    }

    fn ask(&mut self, env: &mut Env, batch: Batch) {
        let (partition, question) = (self.number, env.unique());
        self.questions.insert(question, batch.producer);
        let named = topic_partition(partition);
        let request = match batch.version {
            TransactionVersion::V1 => Request::Verify(batch.id, batch.producer, named),
            TransactionVersion::V2 => Request::AddPartitions(
                batch.id,
                AddPartitions {
                    producer: batch.producer,
                    partitions: vec![named],
                    connection: None,
                },
            ),
        };
        let asker = Asker::Leader {
            partition,
            question,
        };
        let epoch = env.find_coordinator();
        env.send_to_broker(Event::Coordinator(
            epoch,
            CoordinatorEvent::Request(request, asker),
        ));
        let timeout = PartitionEvent::Verified(question, Err(ErrorCode::NotCoordinator.into()));
        env.after(2 * REQUEST_TIMEOUT_MS, Event::Partition(partition, timeout));
    }

    fn verified(&mut self, env: &mut Env, question: u64, answer: Result<FencingToken, Refusal>) {
        let Some(producer) = self.questions.remove(&question) else {
            return;
        };
        let is_forced = answer.is_ok() && env.is(Broken::StaleConfirmationTaken);
        let last_epoch = self.log.transactions.coordinator_epoch(producer.id);
        let (appends, verdict) = self.verifications.answered(producer, answer, last_epoch);
        for append in appends {
            match &verdict {
                Err(refusal) if !is_forced => self.answer(env, append.waiter, Err(refusal.code)),
                _ => self.append(env, append),
            }
        }
    }

    fn append(&mut self, env: &mut Env, append: Append) {
        if let Err(error) = self.log.transactions.check_batch(append.batch.producer) {
            return self.answer(env, append.waiter, Err(error.code()));
        }
        // The batches of a group coordinator have no sequences.
        if append.record.is_some() || !self.log.has_batch(&append.batch) {
            self.log.append_batch(env, &append.batch, append.record);
        }
        self.wait(env, append.waiter);
    }

    fn append_marker(&mut self, env: &mut Env, sent: &SentMarker) -> Result<(), ErrorCode> {
        let is_for_this_leader = sent.leader_epoch == env.leader_epochs[self.number];
        if !is_for_this_leader && !env.is(Broken::MarkerForAnyLeader) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        let producer_id = sent.marker.producer.id;
        if !env.is(Broken::AnyMarkerEnds) {
            let admitted =
                self.verifications
                    .admit_marker(sent.marker.producer, sent.version, sent.token);
            admitted.map_err(|refusal| refusal.code)?;
        }
        let checked = Marker {
            coordinator_epoch: match env.is(Broken::MarkerOfAnyCoordinator) {
                true => i32::MAX,
                false => sent.marker.coordinator_epoch,
            },
            ..sent.marker
        };
        match self.log.transactions.check_marker(&checked, sent.version) {
            Err(error) if !env.is(Broken::AnyMarkerEnds) => return Err(error.code()),
            Ok(MarkerIs::Repeated) if env.is(Broken::RepeatedMarkerRefused) => {
                return Err(ErrorCode::InvalidTxnState);
            }
            Ok(MarkerIs::Repeated) => {}
            _ => self.log.append_marker(env, sent),
        }
        self.verifications.marker_appended(producer_id);
        Ok(())
    }

    /// Answers when the log is committed up to its present end.
    fn wait(&mut self, env: &mut Env, waiter: Waiter) {
        self.waiters.push_back((self.log.entries.len(), waiter));
        self.replicate(env);
    }

    fn replicate(&self, env: &mut Env) {
        let epoch = env.leader_epochs[self.number];
        let event = PartitionEvent::Replicated(epoch, self.log.entries.len());
        env.soon(Event::Partition(self.number, event));
    }

    fn commit_to(&mut self, env: &mut Env, end: usize) {
        let before = self.log.high_watermark;
        let end = end.max(before);
        self.log.commit_to(env, end);
        if let Some(group) = &mut self.group {
            let committed = self.log.entries[before..end].iter();
            committed.for_each(|entry| group.replay(env, entry));
        } else if self.number == OFFSETS_PARTITION && end >= self.epoch_start {
            self.group = Some(Group::load(env, &self.log.entries[..end]));
        }
        let done = self.waiters.partition_point(|(needs, _)| *needs <= end);
        for (_, waiter) in self.waiters.drain(..done).collect::<Vec<_>>() {
            self.answer(env, waiter, Ok(()));
        }
    }

    fn answer(&mut self, env: &mut Env, waiter: Waiter, result: Result<(), ErrorCode>) {
        match waiter {
            Waiter::Producer(call) => env.answer(call, result.map(|()| None)),
            Waiter::Group(purpose, value) => {
                let group = self.group.as_mut().expect("it has written");
                group.written(env, (purpose, value), result);
            }
            Waiter::Coordinator(sent) => {
                let event = CoordinatorEvent::MarkerAnswered(sent.delivery, self.number, result);
                env.send_to_broker(Event::Coordinator(sent.marker.coordinator_epoch, event));
            }
        }
    }
}
