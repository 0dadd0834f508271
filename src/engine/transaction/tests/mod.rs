//! Tests of the coordinator's core, with a runtime that commits on request.

mod epochs;
mod holds;
mod limits;
mod records;
mod transactions;

use std::assert_matches;
use std::collections::BTreeMap;

use super::*;
use crate::coordinator::{Core, Effect, EffectOf, LoadedPartition, Markers, Record};
use klamm_model::Outcome::{Abort, Commit};
use klamm_model::TransactionVersion::{V1, V2};
use klamm_model::{
    ErrorCode, LeaderEpoch, Now, Offset, Outcome, ProducerIdentity, TopicPartition,
    TransactionVersion,
};

const TIMEOUT_MS: i32 = 10_000;
const SETTINGS: TransactionSettings = TransactionSettings {
    max_timeout_ms: 60_000,
    id_expiration_ms: 3_600_000,
};
const UNUSED_ID: i64 = 900;

type Shard = TransactionShard<usize>;

struct Runtime {
    shard: Shard,
    now: Now,
    epoch: i32,
    log: Vec<TransactionRecord>,
    writes: Vec<(Vec<TransactionRecord>, Purpose)>,
    markers: Vec<(Markers, Purpose)>,
    answers: BTreeMap<usize, Answer>,
    requests: usize,
}

impl Runtime {
    fn new() -> Runtime {
        let mut runtime = Runtime {
            shard: Shard::new(SETTINGS),
            now: Now::at(1_000),
            epoch: 0,
            log: Vec::new(),
            writes: Vec::new(),
            markers: Vec::new(),
            answers: BTreeMap::new(),
            requests: 0,
        };
        runtime.fail_over();
        runtime
    }

    /// With the id "t" in this epoch of producer 7.
    fn in_epoch(epoch: i16) -> Runtime {
        let mut runtime = Runtime::new();
        let metadata = TransactionMetadata::initialized(producer(epoch), None, TIMEOUT_MS);
        runtime.log.push(TransactionRecord {
            transactional_id: "t".into(),
            metadata: Some(metadata),
        });
        runtime.fail_over();
        runtime
    }

    /// The same with an open transaction.
    fn open_in_epoch(epoch: i16) -> Runtime {
        let mut runtime = Runtime::in_epoch(epoch);
        assert_matches!(runtime.ask(add(epoch, &[0])), Answer::Verified(_));
        runtime
    }

    /// Starts another coordinator from the encoded records.
    fn fail_over(&mut self) {
        self.epoch += 1;
        self.writes.clear();
        self.markers.clear();
        self.shard = Shard::new(SETTINGS);
        for record in &self.log {
            let decoded = TransactionRecord::decode(&record.key(), record.value().as_deref());
            assert_eq!(decoded, Ok(Some(record.clone())));
            self.shard.replay(record);
        }
        self.shard.set_partition(LoadedPartition {
            epoch: LeaderEpoch(self.epoch),
            end: Offset(self.log.len() as i64),
            batch_bytes_max: 20_000,
        });
        self.call(Shard::loaded);
    }

    fn call(&mut self, call: impl FnOnce(&mut Shard, Now) -> Vec<EffectOf<Shard>>) {
        for effect in call(&mut self.shard, self.now) {
            match effect {
                Effect::Answer { to, answer } => assert_eq!(self.answers.insert(to, answer), None),
                Effect::Write { records, purpose } => self.writes.push((records, purpose)),
                Effect::WriteMarkers { markers, purpose } => self.markers.push((markers, purpose)),
                Effect::WriteInTransaction { .. } => panic!("only groups write in transactions"),
            }
        }
    }

    /// Returns the request's ticket, and commits nothing.
    fn send(&mut self, request: Request) -> usize {
        self.requests += 1;
        let ticket = self.requests;
        self.call(|shard, now| shard.handle(now, request, ticket));
        ticket
    }

    fn ask(&mut self, request: Request) -> Answer {
        let ticket = self.send(request);
        self.commit();
        self.answers.remove(&ticket).expect("the request waits")
    }

    fn refusal(&mut self, request: Request) -> ErrorCode {
        code(&self.ask(request))
    }

    /// Commits all writes, and those that follow from them.
    fn commit(&mut self) {
        while !self.writes.is_empty() {
            self.settle(Ok(()));
        }
    }

    fn settle(&mut self, written: Result<(), ErrorCode>) {
        for (records, purpose) in std::mem::take(&mut self.writes) {
            for record in records.into_iter().filter(|_| written.is_ok()) {
                self.shard.replay(&record);
                self.log.push(record);
            }
            self.call(|shard, now| shard.written(now, purpose, written));
        }
    }

    /// Commits the markers of the only transaction that has some to write, and what follows from that.
    fn commit_markers(&mut self) -> Markers {
        assert_eq!(self.markers.len(), 1);
        let (markers, purpose) = self.markers.remove(0);
        self.call(|shard, now| shard.written(now, purpose, Ok(())));
        self.commit();
        markers
    }

    fn advance(&mut self, ms: i64) {
        self.now = self.now + ms;
        while self
            .shard
            .next_tick()
            .is_some_and(|at| at <= self.now.uptime)
        {
            self.call(Shard::tick);
        }
    }

    fn describe(&mut self, id: &str) -> Option<TransactionMetadata> {
        match self.ask(Request::Describe(id.into())) {
            Answer::Described(metadata) => metadata.map(|it| *it),
            other => panic!("{other:?}"),
        }
    }

    fn state(&mut self) -> &'static str {
        self.describe("t").unwrap().state.name()
    }
}

fn code(answer: &Answer) -> ErrorCode {
    match answer {
        Answer::Refused(refusal) => refusal.code,
        _ => ErrorCode::None,
    }
}

fn producer(epoch: i16) -> ProducerIdentity {
    ProducerIdentity { id: 7, epoch }
}

fn goes_on_in(epoch: i16) -> Answer {
    Answer::Producer(producer(epoch))
}

fn partition(partition: i32) -> TopicPartition {
    TopicPartition {
        topic: "orders".parse().unwrap(),
        partition,
    }
}

fn init_id(id: &str, epoch: Option<i16>) -> Request {
    let init = Init {
        timeout_ms: TIMEOUT_MS,
        current: epoch.map(producer),
        unused_producer_id: UNUSED_ID,
    };
    Request::Init(id.into(), init)
}

fn init(epoch: Option<i16>) -> Request {
    init_id("t", epoch)
}

fn add(epoch: i16, partitions: &[i32]) -> Request {
    let add = AddPartitions {
        producer: producer(epoch),
        partitions: partitions.iter().copied().map(partition).collect(),
        connection: Some(ConnectionId(5)),
    };
    Request::AddPartitions("t".into(), add)
}

fn end(epoch: i16, outcome: Outcome, version: TransactionVersion) -> Request {
    end_over(5, epoch, outcome, version)
}

fn end_over(connection: u64, epoch: i16, outcome: Outcome, version: TransactionVersion) -> Request {
    let end = End {
        producer: producer(epoch),
        outcome,
        version,
        unused_producer_id: Some(UNUSED_ID),
        connection: ConnectionId(connection),
        client_retries: true,
    };
    Request::End("t".into(), end)
}
