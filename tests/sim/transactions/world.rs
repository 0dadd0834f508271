//! One run: faults for a while, then the time in which all transactions must end, then one more transaction for each id.

use std::collections::{BTreeMap, BTreeSet};

use klamm::engine::transaction::*;
use klamm::model::{ProducerIdentity, Timestamp, TransactionVersion};
use klamm_harness::env_number;

use super::coordinator::Coordinators;
use super::events::*;
use super::log::Log;
use super::partition::Partition;
use super::producer::Producer;
use super::rules::{Broken, Invariant};

const IDS: [&str; 2] = ["a", "b"];
const FAULTS_MS: usize = 2_000;
/// The longest time between two faults of [`World::fault`].
const FAULT_INTERVAL_MS_MAX: usize = 50;
/// The most events in one run. Only cores that answer each other without end need more.
const EVENTS_MAX: usize = 200_000;

pub struct World {
    env: Env,
    coordinators: Coordinators,
    partitions: Vec<Partition>,
    producers: Vec<Producer>,
    events: usize,
    is_traced: bool,
}

impl World {
    pub fn new(seed: u64, broken: Option<Broken>) -> World {
        let mut env = Env::new(seed, broken);
        let settings = TransactionSettings {
            max_timeout_ms: TRANSACTION_TIMEOUT_MS as i32,
            id_expiration_ms: env.random.pick(&[300, 1_000_000]).unwrap(),
        };
        let records = IDS.iter().filter_map(|id| old_id(&mut env, id)).collect();
        let coordinators = Coordinators::new(&mut env, settings, records);
        let partitions = (0..PARTITIONS).map(|it| Partition::new(&mut env, it, Log::new(it)));
        World {
            partitions: partitions.collect(),
            env,
            coordinators,
            producers: Vec::new(),
            events: 0,
            is_traced: env_number("KLAMM_TRACE", 0) != 0,
        }
    }

    /// Returns how often things have happened, or the first violation.
    pub fn run(mut self) -> Result<BTreeMap<&'static str, u64>, String> {
        IDS.iter().for_each(|id| self.start_producer((*id).into()));
        self.env.after(0, Event::Fault);
        self.run_for(FAULTS_MS)?;

        self.env.fault_rarity = None;
        (self.producers.iter_mut()).for_each(|producer| producer.is_running = false);
        self.run_for(DELAY_MS_MAX + TRANSACTION_TIMEOUT_MS + 1_000)?;
        self.check_that_all_has_ended();

        let first = self.producers.len();
        IDS.iter().for_each(|id| self.start_producer((*id).into()));
        self.run_for(TRANSACTION_TIMEOUT_MS)?;
        if let Some(stuck) = self.producers[first..].iter().find(|it| !it.has_committed) {
            let how = format!("a new producer of {} can't commit", stuck.id);
            self.env.history.violated(Invariant::NothingHangs, how);
        }
        self.verdict()?;
        Ok(self.env.history.counts)
    }

    fn verdict(&self) -> Result<(), String> {
        match &self.env.history.violation {
            Some(violation) => Err(format!("at {} ms, {violation}", self.env.now.0)),
            None => Ok(()),
        }
    }

    fn run_for(&mut self, ms: usize) -> Result<(), String> {
        let end = self.env.now + ms as i64;
        loop {
            self.verdict()?;
            self.events += 1;
            assert!(self.events < EVENTS_MAX, "time stands at {}", self.env.now);
            let tick = self.coordinators.next_tick().unwrap_or(end);
            let event = self.env.next_time().unwrap_or(end);
            self.env.now = tick.min(event).min(end).max(self.env.now);
            if self.env.now == end {
                return Ok(());
            } else if tick <= event {
                self.coordinators.tick(&mut self.env);
            } else if let Some(event) = self.env.next_event() {
                self.handle(event);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        self.trace(format_args!("{event:?}"));
        let env = &mut self.env;
        let has_faults = env.fault_rarity.is_some();
        match event {
            Event::Coordinator(epoch, event) => self.coordinators.handle(env, epoch, event),
            Event::Partition(number, event) => self.partitions[number].handle(env, event),
            Event::Producer(number, event) => {
                let producer = &mut self.producers[number];
                let was_running = producer.is_running;
                producer.handle(env, event);
                if was_running && !producer.is_running {
                    self.replace_if_last(number, 0);
                }
            }
            Event::StartProducer(id) if has_faults => self.start_producer(id),
            Event::Fault if has_faults => {
                let ms = env.random.below(FAULT_INTERVAL_MS_MAX);
                env.after(ms, Event::Fault);
                self.fault();
            }
            Event::StartProducer(_) | Event::Fault => {}
        }
    }

    fn trace(&self, what: std::fmt::Arguments<'_>) {
        if self.is_traced {
            println!("{} {what}", self.env.now.0);
        }
    }

    fn start_producer(&mut self, id: TransactionalId) {
        let producer = Producer::start(&mut self.env, self.producers.len(), id);
        self.producers.push(producer);
    }

    /// Starts another producer for the id of one that has stopped, unless the id still has one.
    fn replace_if_last(&mut self, stopped: usize, after_ms: usize) {
        let id = self.producers[stopped].id.clone();
        if !self.producers.iter().any(|it| it.is_running && it.id == id) {
            self.env.after(after_ms, Event::StartProducer(id));
        }
    }

    fn fault(&mut self) {
        let random = &mut self.env.random;
        let id: TransactionalId = random.pick(&IDS).unwrap().into();
        let partition = random.below(PARTITIONS);
        match random.below(40) {
            0..6 => {
                self.trace(format_args!("the coordinator fails over"));
                self.coordinators.fail_over(&mut self.env);
            }
            6..16 => {
                self.trace(format_args!("partition {partition} fails over"));
                self.partitions[partition].fail_over(&mut self.env);
            }
            // The id's producer becomes a zombie.
            16 => self.start_producer(id),
            17 => self.crash(&id),
            18 => {
                let request = CoordinatorEvent::Request(Request::Disconnect(id), Asker::Nobody);
                let epoch = self.env.find_coordinator();
                self.env.send(Event::Coordinator(epoch, request));
            }
            _ => self.partitions[OFFSETS_PARTITION].change_offset(&mut self.env),
        }
    }

    fn crash(&mut self, id: &TransactionalId) {
        let running = (self.producers.iter()).position(|it| it.is_running && it.id == *id);
        if let Some(number) = running {
            self.trace(format_args!("producer {number} crashes"));
            self.producers[number].is_running = false;
            let ms = self.env.random.below(2 * TRANSACTION_TIMEOUT_MS);
            self.replace_if_last(number, ms);
        }
    }

    fn check_that_all_has_ended(&mut self) {
        let history = &mut self.env.history;
        if let Some(record) = self.coordinators.unfinished().first() {
            history.violated(Invariant::NothingHangs, format!("{record:?}"));
        }
        for (number, Partition { log, .. }) in self.partitions.iter().enumerate() {
            let (stable, end) = (log.last_stable_offset(), log.entries.len());
            if stable != end {
                let how = format!("{number} is stable up to {stable}, but ends at {end}");
                history.violated(Invariant::NothingHangs, how);
            }
        }
    }
}

/// Every other id begins with few epochs left.
fn old_id(env: &mut Env, id: &str) -> Option<TransactionRecord> {
    let producer = ProducerIdentity {
        id: env.unique() as i64,
        epoch: EPOCH_MAX - env.random.below(8) as i16,
    };
    env.random.one_in(2).then(|| TransactionRecord {
        transactional_id: id.into(),
        metadata: Some(TransactionMetadata {
            producer,
            next_producer_id: None,
            predecessor: None,
            timeout_ms: TRANSACTION_TIMEOUT_MS as i32,
            state: TransactionState::Empty,
            version: TransactionVersion::V1,
            partitions: BTreeSet::new(),
            started: Timestamp::NONE,
            updated: Timestamp(0),
        }),
    })
}
