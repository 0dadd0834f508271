//! Time, the links, and what all parts of the simulation share.

use std::collections::BTreeMap;

use klamm::engine::replica::FencingToken;
use klamm::engine::transaction::{Request, TransactionalId};
use klamm::model::{
    ErrorCode, Marker, Now, ProducerIdentity, Refusal, TopicPartition, TransactionVersion, Uptime,
};
use klamm_harness::rng::Rng;

use super::history::History;
use super::rules::Broken;

pub const PARTITIONS: usize = 3;
/// The partition that stands for `__consumer_offsets`.
pub const OFFSETS_PARTITION: usize = 0;
/// The longest way of a message that is late.
pub const DELAY_MS_MAX: usize = 150;
/// After this time a request is repeated or given up.
pub const REQUEST_TIMEOUT_MS: usize = 30;
pub const TRANSACTION_TIMEOUT_MS: usize = 300;

/// A producer's request.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub producer: usize,
    pub number: u64,
}

/// Who waits for a coordinator's answer.
#[derive(Clone, Copy, Debug)]
pub enum Asker {
    Producer(Call),
    Leader { partition: usize, question: u64 },
    Nobody,
}

/// A batch of a transaction, or an offset if it is for [`OFFSETS_PARTITION`].
#[derive(Clone, Debug)]
pub struct Batch {
    pub id: TransactionalId,
    pub producer: ProducerIdentity,
    pub version: TransactionVersion,
    /// The transaction as its producer sees it, in the [`History`].
    pub attempt: usize,
    /// The same only if the batch is repeated.
    pub value: u64,
}

/// A marker on its way to one partition.
#[derive(Clone, Copy, Debug)]
pub struct SentMarker {
    pub marker: Marker,
    pub version: TransactionVersion,
    pub token: FencingToken,
    pub leader_epoch: i32,
    pub delivery: u64,
    /// In the [`History`].
    pub transaction: Option<usize>,
}

#[derive(Clone, Debug)]
pub enum Event {
    /// For the coordinator of this epoch.
    Coordinator(i32, CoordinatorEvent),
    Partition(usize, PartitionEvent),
    Producer(usize, ProducerEvent),
    StartProducer(TransactionalId),
    Fault,
}

#[derive(Clone, Debug)]
pub enum CoordinatorEvent {
    Request(Request, Asker),
    /// So many records are committed.
    Replicated(usize),
    /// The coordinator learns what is committed.
    Committed,
    /// The oldest write that wasn't appended is reported.
    WriteFailed,
    SendMarkers(u64),
    /// With the delivery and the partition.
    MarkerAnswered(u64, usize, Result<(), ErrorCode>),
    Stop,
}

#[derive(Clone, Debug)]
pub enum PartitionEvent {
    Produce(Batch, Call),
    Marker(SentMarker),
    /// The answer to a question, or its timeout.
    Verified(u64, Result<FencingToken, Refusal>),
    /// In this leader epoch so many entries are committed.
    Replicated(i32, usize),
}

#[derive(Clone, Debug)]
pub enum ProducerEvent {
    /// With the next identity, if the request was InitProducerId or EndTxn.
    Answer(u64, Result<Option<ProducerIdentity>, ErrorCode>),
    Timeout(u64),
    Continue,
}

pub struct Env {
    pub now: Uptime,
    pub random: Rng,
    pub history: History,
    /// One message in so many is late, and a quarter as many are lost. `None`: there are no faults any more.
    pub fault_rarity: Option<usize>,
    /// In some runs markers are slow, so that producers are ahead of them.
    pub marker_delay_ms_max: usize,
    /// The epochs of the coordinators that run. The last one leads the partition.
    pub coordinators: Vec<i32>,
    pub leader_epochs: [i32; PARTITIONS],
    broken: Option<Broken>,
    events: BTreeMap<(Uptime, u64), Event>,
    numbers: u64,
}

impl Env {
    pub fn new(seed: u64, broken: Option<Broken>) -> Env {
        let mut random = Rng::new(seed);
        Env {
            now: Uptime(0),
            fault_rarity: random.pick(&[8, 20, 200]),
            marker_delay_ms_max: random.pick(&[1, REQUEST_TIMEOUT_MS]).unwrap(),
            random,
            history: History::new(broken.map(Broken::invariant)),
            coordinators: Vec::new(),
            leader_epochs: [0; PARTITIONS],
            broken,
            events: BTreeMap::new(),
            numbers: 0,
        }
    }

    pub fn is(&self, broken: Broken) -> bool {
        self.broken == Some(broken)
    }

    /// A number that wasn't given out before.
    pub fn unique(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// True once in so many times, as long as there are faults.
    pub fn fault(&mut self, times: usize) -> bool {
        self.fault_rarity.is_some() && self.random.one_in(times)
    }

    pub fn after(&mut self, ms: usize, event: Event) {
        let key = (self.now + ms as i64, self.unique());
        self.events.insert(key, event);
    }

    /// After the time of a message, which may be late.
    pub fn soon(&mut self, event: Event) {
        let is_late = self.fault_rarity.is_some_and(|n| self.random.one_in(n));
        let ms = self.random.below(if is_late { DELAY_MS_MAX } else { 3 });
        self.after(ms, event);
    }

    /// Over a client's connection, which may be slow or break.
    pub fn send(&mut self, event: Event) {
        if !self.fault_rarity.is_some_and(|n| self.random.one_in(4 * n)) {
            self.soon(event);
        }
    }

    /// Over a link between brokers, where a message may also be repeated much later.
    pub fn send_to_broker(&mut self, event: Event) {
        if self.fault(8) {
            let ms = self.random.below(DELAY_MS_MAX);
            self.after(ms, event.clone());
        }
        self.send(event);
    }

    pub fn answer(&mut self, call: Call, answer: Result<Option<ProducerIdentity>, ErrorCode>) {
        let answer = ProducerEvent::Answer(call.number, answer);
        self.send(Event::Producer(call.producer, answer));
    }

    /// The epoch of the coordinator according to metadata that may be out of date.
    pub fn find_coordinator(&mut self) -> i32 {
        let found = match self.fault(2) {
            true => self.random.pick(&self.coordinators),
            false => self.coordinators.last().copied(),
        };
        found.expect("the leading coordinator never stops")
    }

    /// The time for a coordinator.
    pub fn clocks(&self) -> Now {
        Now::at(self.now.0)
    }

    pub fn next_time(&self) -> Option<Uptime> {
        self.events.first_key_value().map(|((at, _), _)| *at)
    }

    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_first().map(|(_, event)| event)
    }
}

pub fn topic_partition(partition: usize) -> TopicPartition {
    TopicPartition {
        topic: "t".parse().unwrap(),
        partition: partition as i32,
    }
}
