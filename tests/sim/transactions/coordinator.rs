//! A partition of `__transaction_state` with its coordinators: the leading one, and deposed ones that don't know it yet.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use klamm::engine::coordinator::{Core, Effect, EffectOf, LoadedPartition, Markers, Record};
use klamm::engine::replica::FencingToken;
use klamm::engine::transaction::*;
use klamm::model::{ErrorCode, LeaderEpoch, Marker, Offset, Uptime};

use super::events::*;
use super::rules::Broken;

/// The longest time for which a deposed coordinator goes on.
const DEPOSED_MS_MAX: usize = 400;

type Shard = TransactionShard<Asker>;

/// The log of the partition.
#[derive(Default)]
struct StateLog {
    records: Vec<TransactionRecord>,
    committed: usize,
}

impl StateLog {
    fn commit_to(&mut self, env: &mut Env, end: usize) {
        while self.committed < end {
            (env.history).committed(self.committed, &self.records[self.committed]);
            self.committed += 1;
        }
    }
}

/// The markers of a transaction, until all partitions have them.
struct Delivery {
    markers: Markers,
    transaction: Option<usize>,
    missing: BTreeSet<usize>,
    /// `None` for [`Broken::MarkerBeforePrepare`].
    purpose: Option<Purpose>,
}

/// The coordinator of one leader epoch.
struct Coordinator {
    shard: Shard,
    epoch: i32,
    replayed: usize,
    /// How much was committed when it was deposed. It learns of nothing beyond.
    deposed_at: Option<usize>,
    /// With the end of each in the log.
    appended: VecDeque<(usize, Purpose)>,
    failed: VecDeque<Purpose>,
    deliveries: BTreeMap<u64, Delivery>,
}

pub struct Coordinators {
    settings: TransactionSettings,
    log: StateLog,
    running: BTreeMap<i32, Coordinator>,
}

impl Coordinators {
    pub fn new(
        env: &mut Env,
        settings: TransactionSettings,
        records: Vec<TransactionRecord>,
    ) -> Self {
        let mut coordinators = Coordinators {
            settings,
            log: StateLog {
                records,
                committed: 0,
            },
            running: BTreeMap::new(),
        };
        coordinators.start(env, 0);
        coordinators
    }

    /// The next leader may lack what isn't committed, and commits the rest.
    pub fn fail_over(&mut self, env: &mut Env) {
        let (epoch, deposed) = self.running.iter_mut().next_back().expect("one leads");
        let (epoch, log) = (*epoch, &mut self.log);
        deposed.deposed_at = Some(log.committed);
        let uncommitted = log.records.len() - log.committed;
        (log.records).truncate(log.committed + env.random.below(uncommitted + 1));
        let ms = env.random.below(2) * env.random.below(DEPOSED_MS_MAX);
        env.after(ms, Event::Coordinator(epoch, CoordinatorEvent::Stop));
        self.start(env, epoch + 1);
    }

    /// Loads the log through the records' encoding, as if compaction had cleaned a part of it.
    fn start(&mut self, env: &mut Env, epoch: i32) {
        let end = self.log.records.len();
        self.log.commit_to(env, end);
        let dirty = end.saturating_sub(env.random.below(10));
        let (clean, dirty) = self.log.records.split_at(dirty);
        let last: BTreeMap<_, _> = clean.iter().map(|it| (&it.transactional_id, it)).collect();
        let mut shard = Shard::new(self.settings);
        for record in last.into_values().chain(dirty) {
            let decoded = TransactionRecord::decode(&record.key(), record.value().as_deref());
            shard.replay(&decoded.unwrap().unwrap());
        }
        shard.set_partition(LoadedPartition {
            epoch: LeaderEpoch(epoch),
            end: Offset(end as i64),
            batch_bytes_max: usize::MAX,
        });
        let mut coordinator = Coordinator {
            shard,
            epoch,
            replayed: end,
            deposed_at: None,
            appended: VecDeque::new(),
            failed: VecDeque::new(),
            deliveries: BTreeMap::new(),
        };
        let mut effects = coordinator.shard.loaded(env.clocks());
        if env.is(Broken::MarkersNotResumed) {
            effects.retain(|effect| !matches!(effect, Effect::WriteMarkers { .. }));
        }
        coordinator.carry_out(env, &mut self.log, effects);
        self.running.insert(epoch, coordinator);
        env.coordinators.push(epoch);
    }

    pub fn handle(&mut self, env: &mut Env, epoch: i32, event: CoordinatorEvent) {
        // A request goes to a node. Two nodes take turns, so it may find a later coordinator there.
        let on_node = self.running.keys().rfind(|it| *it % 2 == epoch % 2);
        let is_request = matches!(event, CoordinatorEvent::Request(..));
        let epoch = on_node.filter(|_| is_request).copied().unwrap_or(epoch);
        match (self.running.get_mut(&epoch), event) {
            (_, CoordinatorEvent::Stop) => {
                self.running.remove(&epoch);
                env.coordinators.retain(|running| *running != epoch);
            }
            (Some(coordinator), event) => coordinator.handle(env, &mut self.log, event),
            (None, CoordinatorEvent::Request(_, asker)) => {
                answer(
                    env,
                    asker,
                    Answer::Refused(ErrorCode::NotCoordinator.into()),
                );
            }
            (None, _) => {}
        }
    }

    pub fn next_tick(&self) -> Option<Uptime> {
        let ticks = self.running.values().filter_map(|it| it.shard.next_tick());
        ticks.min()
    }

    pub fn tick(&mut self, env: &mut Env) {
        for coordinator in self.running.values_mut() {
            if coordinator
                .shard
                .next_tick()
                .is_some_and(|at| at <= env.now)
            {
                let effects = coordinator.shard.tick(env.clocks());
                coordinator.carry_out(env, &mut self.log, effects);
            }
        }
    }

    /// The ids whose transaction isn't complete according to the committed log.
    pub fn unfinished(&self) -> Vec<&TransactionRecord> {
        let committed = self.log.records[..self.log.committed].iter();
        let last: BTreeMap<_, _> = committed.map(|it| (&it.transactional_id, it)).collect();
        let is_running =
            |it: &&TransactionRecord| it.metadata.as_ref().is_some_and(|it| it.state.is_running());
        last.into_values().filter(is_running).collect()
    }
}

impl Coordinator {
    fn handle(&mut self, env: &mut Env, log: &mut StateLog, event: CoordinatorEvent) {
        match event {
            CoordinatorEvent::Request(mut request, asker) => {
                if env.is(Broken::LateEndTaken) {
                    take_for_current_epoch(&mut request, &log.records[..self.replayed]);
                }
                let effects = self.shard.handle(env.clocks(), request, asker);
                self.carry_out(env, log, effects);
            }
            CoordinatorEvent::Replicated(end) if self.deposed_at.is_none() => {
                log.commit_to(env, end);
                env.soon(Event::Coordinator(self.epoch, CoordinatorEvent::Committed));
            }
            CoordinatorEvent::Committed => {
                let committed = self.deposed_at.unwrap_or(log.committed);
                while self.appended.front().is_some_and(|it| it.0 <= committed) {
                    let (end, purpose) = self.appended.pop_front().unwrap();
                    let records = log.records[self.replayed..end].iter();
                    records.for_each(|record| self.shard.replay(record));
                    self.replayed = end;
                    self.written(env, log, purpose, Ok(()));
                }
            }
            CoordinatorEvent::WriteFailed => {
                let purpose = self.failed.pop_front().expect("one event for each");
                self.written(env, log, purpose, Err(ErrorCode::NotEnoughReplicas));
            }
            CoordinatorEvent::SendMarkers(delivery) => self.send_markers(env, log, delivery),
            // A partition with a later epoch or transaction of the producer needs no marker for this one.
            CoordinatorEvent::MarkerAnswered(
                number,
                partition,
                Ok(()) | Err(ErrorCode::InvalidProducerEpoch),
            ) => {
                if let Some(delivery) = self.deliveries.get_mut(&number) {
                    delivery.missing.remove(&partition);
                    if delivery.missing.is_empty() {
                        self.send_markers(env, log, number);
                    }
                }
            }
            CoordinatorEvent::MarkerAnswered(..)
            | CoordinatorEvent::Replicated(_)
            | CoordinatorEvent::Stop => {}
        }
    }

    fn written(
        &mut self,
        env: &mut Env,
        log: &mut StateLog,
        purpose: Purpose,
        written: Result<(), ErrorCode>,
    ) {
        let effects = self.shard.written(env.clocks(), purpose, written);
        self.carry_out(env, log, effects);
    }

    fn carry_out(&mut self, env: &mut Env, log: &mut StateLog, effects: Vec<EffectOf<Shard>>) {
        for effect in effects {
            match effect {
                Effect::Answer { to, answer: it } => {
                    if self.deposed_at.is_some() && !matches!(it, Answer::Refused(_)) {
                        env.history.count("answers of deposed coordinators");
                    }
                    answer(env, to, it);
                }
                Effect::Write { purpose, .. } if env.fault(40) => {
                    self.failed.push_back(purpose);
                    env.soon(Event::Coordinator(
                        self.epoch,
                        CoordinatorEvent::WriteFailed,
                    ));
                }
                // Only its own replica gets the records.
                Effect::Write { .. } if self.deposed_at.is_some() => {}
                Effect::Write { records, purpose } => {
                    if env.is(Broken::MarkerBeforePrepare) {
                        self.deliver_early(env, &records[0]);
                    }
                    log.records.extend(records);
                    let end = log.records.len();
                    self.appended.push_back((end, purpose));
                    env.soon(Event::Coordinator(
                        self.epoch,
                        CoordinatorEvent::Replicated(end),
                    ));
                }
                Effect::WriteMarkers { markers, purpose } => {
                    self.deliver(env, markers, Some(purpose))
                }
                other => panic!("{other:?}"),
            }
        }
    }

    fn deliver(&mut self, env: &mut Env, markers: Markers, purpose: Option<Purpose>) {
        let (number, producer_id) = (env.unique(), markers.marker.producer.id);
        let partitions = markers.partitions.iter();
        let delivery = Delivery {
            transaction: env.history.transaction_before(producer_id, self.replayed),
            missing: partitions.map(|it| it.partition as usize).collect(),
            markers,
            purpose,
        };
        self.deliveries.insert(number, delivery);
        let ms = env.random.below(env.marker_delay_ms_max);
        env.after(
            ms,
            Event::Coordinator(self.epoch, CoordinatorEvent::SendMarkers(number)),
        );
    }

    fn deliver_early(&mut self, env: &mut Env, record: &TransactionRecord) {
        let Some(metadata) = &record.metadata else {
            return;
        };
        if let TransactionState::Prepare(outcome) = metadata.state {
            let markers = Markers {
                transactional_id: record.transactional_id.clone(),
                has_timed_out: false,
                marker: Marker {
                    producer: metadata.producer,
                    outcome,
                    coordinator_epoch: self.epoch,
                },
                version: metadata.version,
                position: Offset(self.replayed as i64),
                partitions: metadata.partitions.iter().cloned().collect(),
            };
            self.deliver(env, markers, None);
        }
    }

    /// Sends the missing markers to the present leaders, or tells the core that none is missing.
    fn send_markers(&mut self, env: &mut Env, log: &mut StateLog, number: u64) {
        let Some(delivery) = self.deliveries.get(&number) else {
            return;
        };
        if delivery.missing.is_empty() {
            if let Some(purpose) = self.deliveries.remove(&number).and_then(|it| it.purpose) {
                self.written(env, log, purpose, Ok(()));
            }
            return;
        }
        for partition in delivery.missing.iter().copied() {
            let sent = SentMarker {
                marker: delivery.markers.marker,
                version: delivery.markers.version,
                token: FencingToken {
                    coordinator_epoch: self.epoch,
                    position: delivery.markers.position,
                },
                leader_epoch: env.leader_epochs[partition],
                delivery: number,
                transaction: delivery.transaction,
            };
            env.send_to_broker(Event::Partition(partition, PartitionEvent::Marker(sent)));
        }
        let again = Event::Coordinator(self.epoch, CoordinatorEvent::SendMarkers(number));
        env.after(REQUEST_TIMEOUT_MS, again);
    }
}

fn answer(env: &mut Env, to: Asker, answer: Answer) {
    match (to, answer) {
        (Asker::Nobody, _) => {}
        (Asker::Producer(call), Answer::Refused(refusal)) => env.answer(call, Err(refusal.code)),
        (Asker::Producer(call), Answer::Producer(next)) => env.answer(call, Ok(Some(next))),
        (Asker::Producer(call), Answer::Verified(_)) => env.answer(call, Ok(None)),
        (
            Asker::Leader {
                partition,
                question,
            },
            answer,
        ) => {
            let answer = match answer {
                Answer::Verified(token) => Ok(token),
                Answer::Refused(refusal) => Err(refusal),
                other => panic!("a leader is answered {other:?}"),
            };
            let event = PartitionEvent::Verified(question, answer);
            env.send_to_broker(Event::Partition(partition, event));
        }
        (_, other) => panic!("a producer is answered {other:?}"),
    }
}

/// [`Broken::LateEndTaken`]
fn take_for_current_epoch(request: &mut Request, records: &[TransactionRecord]) {
    let Request::End(id, end) = request else {
        return;
    };
    let last = records.iter().rfind(|it| it.transactional_id == *id);
    let known = last.and_then(|it| it.metadata.as_ref());
    let is_next = |it: &&TransactionMetadata| {
        it.state == TransactionState::Ongoing && it.producer.epoch - 1 == end.producer.epoch
    };
    if let Some(known) = known.filter(is_next) {
        end.producer = known.producer;
    }
}
