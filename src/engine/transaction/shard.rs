//! All transactional ids of one partition of `__transaction_state`.

use std::collections::{BTreeMap, BTreeSet};

use super::decide::check_init;
use super::entry::Entry;
use super::hold::Hold;
use super::{
    Answer, IDS_MAX, Listed, Request, TransactionRecord, TransactionSettings, TransactionalId,
};
use crate::coordinator::{Core, Effect, LoadedPartition};
use crate::replica::FencingToken;
use klamm_model::{ErrorCode, LeaderEpoch, Now, Offset, Refusal, Uptime};

/// The most ids that are removed at one tick.
const EXPIRED_AT_ONCE_MAX: usize = 1_000;

type TransactionEffect<T> = Effect<T, Answer, TransactionRecord, Purpose>;

/// The purpose of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The next state of this id.
    State(TransactionalId),
    /// The markers of this id's transaction.
    Markers(TransactionalId),
}

/// What the ids of a shard share.
pub(super) struct Context<T> {
    pub now: Now,
    /// Its end advances with each committed record.
    pub partition: LoadedPartition,
    pub effects: Vec<TransactionEffect<T>>,
    /// How often this coordinator has aborted a transaction because of its timeout.
    pub timeouts: i64,
    pub hold: Hold<T>,
}

impl<T> Context<T> {
    pub fn answer(&mut self, to: T, answer: Answer) {
        self.effects.push(Effect::Answer { to, answer });
    }

    pub fn answer_all(&mut self, all: impl IntoIterator<Item = T>, answer: &Answer) {
        all.into_iter()
            .for_each(|to| self.answer(to, answer.clone()));
    }

    pub fn verified(&self) -> Answer {
        Answer::Verified(FencingToken {
            coordinator_epoch: self.partition.epoch.0,
            position: self.partition.end,
        })
    }
}

/// At most one time for each id.
#[derive(Default)]
struct Timers {
    by_time: BTreeSet<(Uptime, TransactionalId)>,
    by_id: BTreeMap<TransactionalId, Uptime>,
}

impl Timers {
    fn set(&mut self, id: &TransactionalId, time: Option<Uptime>) {
        if let Some(before) = self.by_id.remove(id) {
            self.by_time.remove(&(before, id.clone()));
        }
        if let Some(time) = time {
            self.by_id.insert(id.clone(), time);
            self.by_time.insert((time, id.clone()));
        }
    }

    fn first(&self) -> Option<Uptime> {
        self.by_time.first().map(|(time, _)| *time)
    }

    fn due(&self, now: Uptime) -> impl Iterator<Item = TransactionalId> + '_ {
        let due = self
            .by_time
            .iter()
            .take_while(move |(time, _)| *time <= now);
        due.map(|(_, id)| id.clone())
    }
}

/// The coordinator's core. `T` identifies a request.
pub struct TransactionShard<T> {
    settings: TransactionSettings,
    entries: BTreeMap<TransactionalId, Entry<T>>,
    deadlines: Timers,
    expiries: Timers,
    context: Context<T>,
}

impl<T> TransactionShard<T> {
    /// Without any id.
    pub fn new(settings: TransactionSettings) -> Self {
        TransactionShard {
            settings,
            entries: BTreeMap::new(),
            deadlines: Timers::default(),
            expiries: Timers::default(),
            context: Context {
                now: Now::at(0),
                partition: LoadedPartition {
                    epoch: LeaderEpoch(0),
                    end: Offset::ZERO,
                    batch_bytes_max: usize::MAX,
                },
                effects: Vec::new(),
                timeouts: 0,
                hold: Hold::default(),
            },
        }
    }

    /// Changes an id's entry, and updates its timers.
    fn update(
        &mut self,
        id: &TransactionalId,
        change: impl FnOnce(&mut Entry<T>, &mut Context<T>),
    ) {
        let entry = (self.entries.entry(id.clone())).or_insert_with(|| Entry::new(id.clone()));
        change(entry, &mut self.context);
        self.context.hold.observe(id, entry.is_committing());
        self.deadlines.set(id, entry.deadline());
        self.expiries
            .set(id, entry.expiry(self.settings.id_expiration_ms));
        if entry.is_vacant() {
            self.entries.remove(id);
        }
    }

    /// Checks a request for a new epoch, and makes room if its id is new.
    fn admit(&mut self, request: &Request) -> Result<(), Refusal> {
        let Request::Init(id, init) = request else {
            return Ok(());
        };
        check_init(id, init, &self.settings)?;
        if self.entries.len() < IDS_MAX || self.entries.contains_key(id) {
            return Ok(());
        }
        let oldest = self.expiries.due(Uptime::NEVER).next();
        let message = "the coordinator has reached its limit of open transactions";
        let oldest =
            oldest.ok_or_else(|| Refusal::new(ErrorCode::CoordinatorNotAvailable, message))?;
        self.update(&oldest, Entry::remove);
        Ok(())
    }

    fn describe(&self, id: &str) -> Answer {
        let metadata = self
            .entries
            .get(id)
            .and_then(|entry| entry.metadata.clone());
        Answer::Described(metadata.map(Box::new))
    }

    fn list(&self) -> Answer {
        let listed = self.entries.iter().filter_map(|(id, entry)| {
            let metadata = entry.metadata.as_ref()?;
            Some(Listed {
                transactional_id: id.clone(),
                producer_id: metadata.producer.id,
                state: metadata.state,
                running_ms: entry.running_ms(self.context.now.uptime),
            })
        });
        Answer::Listed(listed.collect())
    }

    fn answer_for_all(&mut self, request: &Request, to: T) {
        let (context, lapsed) = (&mut self.context, ErrorCode::RequestTimedOut.into());
        match *request {
            Request::Hold { number, ms } => {
                let replaced = context.hold.begin(number, context.now.uptime + ms, to);
                context.answer_all(replaced, &Answer::Refused(lapsed));
            }
            Request::Release(number) if context.hold.has_lasted(number) => {
                context.answer(to, Answer::Done);
                self.end_hold();
            }
            Request::Release(_) => context.answer(to, Answer::Refused(lapsed)),
            _ => self.context.answer(to, self.list()),
        }
    }

    fn end_hold(&mut self) {
        for id in self.context.hold.end() {
            self.update(&id, Entry::advance);
        }
    }

    fn take_effects(&mut self) -> Vec<TransactionEffect<T>> {
        let served = self.context.hold.take_served();
        self.context.answer_all(served, &Answer::Done);
        std::mem::take(&mut self.context.effects)
    }
}

impl<T: Send + 'static> Core for TransactionShard<T> {
    type Request = Request;
    type Answer = Answer;
    type Ticket = T;
    type Record = TransactionRecord;
    type Purpose = Purpose;

    fn replay(&mut self, record: &TransactionRecord) {
        self.context.partition.end = self.context.partition.end + 1;
        let id = &record.transactional_id;
        let entry = (self.entries.entry(id.clone())).or_insert_with(|| Entry::new(id.clone()));
        entry.replay(record.metadata.clone());
        if entry.is_vacant() {
            self.entries.remove(id);
        }
    }

    fn set_partition(&mut self, partition: LoadedPartition) {
        self.context.partition = partition;
    }

    fn set_batch_bytes_max(&mut self, bytes: usize) {
        self.context.partition.batch_bytes_max = bytes;
    }

    fn loaded(&mut self, now: Now) -> Vec<TransactionEffect<T>> {
        self.context.now = now;
        for id in self.entries.keys().cloned().collect::<Vec<_>>() {
            self.update(&id, |entry, context| {
                entry.loaded(now);
                entry.advance(context);
            });
        }
        self.take_effects()
    }

    fn handle(&mut self, now: Now, request: Request, to: T) -> Vec<TransactionEffect<T>> {
        self.context.now = now;
        match (self.admit(&request), request.transactional_id().cloned()) {
            (Err(refusal), _) => self.context.answer(to, Answer::Refused(refusal)),
            (Ok(()), None) => self.answer_for_all(&request, to),
            (Ok(()), Some(id)) if matches!(request, Request::Describe(_)) => {
                self.context.answer(to, self.describe(&id));
            }
            (Ok(()), Some(id)) => {
                self.update(&id, |entry, context| entry.request(context, request, to))
            }
        }
        self.take_effects()
    }

    fn written(
        &mut self,
        now: Now,
        purpose: Purpose,
        written: Result<(), ErrorCode>,
    ) -> Vec<TransactionEffect<T>> {
        self.context.now = now;
        match purpose {
            Purpose::State(id) => {
                self.update(&id, |entry, context| entry.written(context, written))
            }
            Purpose::Markers(id) => self.update(&id, Entry::markers_written),
        }
        self.take_effects()
    }

    fn next_tick(&self) -> Option<Uptime> {
        [
            self.deadlines.first(),
            self.expiries.first(),
            self.context.hold.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn tick(&mut self, now: Now) -> Vec<TransactionEffect<T>> {
        self.context.now = now;
        if (self.context.hold.deadline()).is_some_and(|until| until <= now.uptime) {
            self.end_hold();
        }
        for id in self.deadlines.due(now.uptime).collect::<Vec<_>>() {
            self.update(&id, Entry::advance);
        }
        let expired = self.expiries.due(now.uptime).take(EXPIRED_AT_ONCE_MAX);
        for id in expired.collect::<Vec<_>>() {
            self.update(&id, Entry::remove);
        }
        self.take_effects()
    }

    fn gauges(&self) -> Vec<(&'static str, i64)> {
        let states = self.entries.values().filter_map(Entry::state);
        vec![
            ("ids", self.entries.len() as i64),
            (
                "running",
                states.filter(|state| state.is_running()).count() as i64,
            ),
            ("timeouts", self.context.timeouts),
        ]
    }
}
