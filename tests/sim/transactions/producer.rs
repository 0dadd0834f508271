//! A transactional producer of either protocol. It follows the rules of Kafka's clients, and takes every liberty that
//! they leave.

use std::collections::{BTreeMap, VecDeque};

use klamm::engine::transaction::{
    AddPartitions, ConnectionId, EPOCH_MAX, End, Init, Request, TransactionalId,
};
use klamm::model::{ErrorCode, Outcome, ProducerIdentity, TransactionVersion};

use super::events::*;
use super::rules::{Broken, Invariant};

/// After so many connections in one transaction the producer asks for a new epoch. The coordinator recognises a late
/// EndTxn of version 1 only among a limited number of connections.
const CONNECTIONS_MAX: usize = 4;

#[derive(Clone, Debug)]
enum Step {
    Init,
    /// AddPartitionsToTxn or AddOffsetsToTxn.
    Add(Vec<usize>),
    /// Produce or TxnOffsetCommit, with the partition and the batch's value.
    Write(usize, u64),
    End(Outcome),
}

pub struct Producer {
    pub id: TransactionalId,
    /// False once it is fenced, has crashed, or has nothing more to do.
    pub is_running: bool,
    pub has_committed: bool,
    number: usize,
    version: TransactionVersion,
    identity: Option<ProducerIdentity>,
    /// With the epoch of the coordinator at its other end.
    connection: Option<(ConnectionId, i32)>,
    connections: usize,
    attempt: usize,
    /// The steps of one element are taken at the same time, when all earlier ones have succeeded.
    plan: VecDeque<Vec<Step>>,
    calls: BTreeMap<u64, Step>,
    /// What each EndTxn has asked for, including those that it doesn't wait for any more.
    ends: BTreeMap<u64, (usize, (ProducerIdentity, TransactionVersion), Outcome)>,
}

fn some_version(env: &mut Env) -> TransactionVersion {
    match env.random.one_in(2) {
        true => TransactionVersion::V1,
        false => TransactionVersion::V2,
    }
}

impl Producer {
    pub fn start(env: &mut Env, number: usize, id: TransactionalId) -> Producer {
        env.after(0, Event::Producer(number, ProducerEvent::Continue));
        Producer {
            id,
            is_running: true,
            has_committed: false,
            number,
            version: some_version(env),
            identity: None,
            connection: None,
            connections: 0,
            attempt: 0,
            plan: [vec![Step::Init]].into(),
            calls: BTreeMap::new(),
            ends: BTreeMap::new(),
        }
    }

    pub fn handle(&mut self, env: &mut Env, event: ProducerEvent) {
        if let ProducerEvent::Answer(call, Ok(_)) = &event
            && let Some((attempt, producer, outcome)) = self.ends.remove(call)
        {
            env.history.told(attempt, producer, outcome);
        }
        let (call, answer) = match event {
            _ if !self.is_running => return,
            ProducerEvent::Continue => return self.go_on(env),
            ProducerEvent::Answer(call, answer) => (call, answer),
            ProducerEvent::Timeout(call) => (call, Err(ErrorCode::RequestTimedOut)),
        };
        let Some(step) = self.calls.remove(&call) else {
            return;
        };
        match answer {
            Ok(next) => self.succeeded(env, &step, next),
            Err(code) if code.is_retriable() => self.retry(env, step, code),
            Err(code) => self.refused(env, &step, code),
        }
        if self.calls.is_empty() {
            let ms = match env.fault(150) {
                true => env.random.below(2 * TRANSACTION_TIMEOUT_MS),
                false => 0,
            };
            env.after(ms, Event::Producer(self.number, ProducerEvent::Continue));
        }
    }

    fn go_on(&mut self, env: &mut Env) {
        if self.plan.is_empty() {
            self.plan_transaction(env);
        }
        for step in self.plan.pop_front().unwrap_or_default() {
            self.take(env, step);
        }
    }

    fn plan_transaction(&mut self, env: &mut Env) {
        self.attempt = env.history.begin_attempt();
        self.connections = 0;
        if env.fault(20) {
            // Clients change their protocol between transactions, and ask for a new epoch first.
            self.version = some_version(env);
            self.plan.push_back(vec![Step::Init]);
        }
        for _ in 0..=env.random.below(2) {
            let count = 1 + env.random.below(3);
            let partitions: Vec<_> = (0..count).map(|_| env.random.below(PARTITIONS)).collect();
            let writes = partitions.iter().map(|it| Step::Write(*it, env.unique()));
            let writes = writes.collect();
            if self.version == TransactionVersion::V1 {
                self.plan.push_back(vec![Step::Add(partitions)]);
            }
            self.plan.push_back(writes);
        }
        let outcome = Outcome::from_committed(!env.fault(3));
        self.plan.push_back(vec![Step::End(outcome)]);
    }

    fn take(&mut self, env: &mut Env, step: Step) {
        let call = Call {
            producer: self.number,
            number: env.unique(),
        };
        let event = match step {
            Step::Write(partition, value) => {
                let batch = Batch {
                    id: self.id.clone(),
                    producer: self.identity.expect("InitProducerId comes first"),
                    version: self.version,
                    attempt: self.attempt,
                    value,
                };
                Event::Partition(partition, PartitionEvent::Produce(batch, call))
            }
            _ => {
                let (connection, epoch) = self.connect(env);
                let request = self.request(env, &step, call, connection);
                Event::Coordinator(
                    epoch,
                    CoordinatorEvent::Request(request, Asker::Producer(call)),
                )
            }
        };
        env.send(event);
        let timeout = Event::Producer(self.number, ProducerEvent::Timeout(call.number));
        env.after(REQUEST_TIMEOUT_MS, timeout);
        self.calls.insert(call.number, step);
    }

    /// A connection may also be lost between requests.
    fn connect(&mut self, env: &mut Env) -> (ConnectionId, i32) {
        let kept = self.connection.filter(|_| !env.fault(6));
        let connection = kept.unwrap_or_else(|| {
            self.connections += 1;
            let id = if env.is(Broken::AnyConnectionEnds) {
                0
            } else {
                env.unique()
            };
            (ConnectionId(id), env.find_coordinator())
        });
        *self.connection.insert(connection)
    }

    fn request(
        &mut self,
        env: &mut Env,
        step: &Step,
        call: Call,
        connection: ConnectionId,
    ) -> Request {
        let (id, version) = (self.id.clone(), self.version);
        let unused_producer_id = call.number as i64;
        match (step, self.identity) {
            (Step::Add(partitions), Some(producer)) => {
                let add = AddPartitions {
                    producer,
                    partitions: partitions.iter().copied().map(topic_partition).collect(),
                    connection: Some(connection),
                };
                Request::AddPartitions(id, add)
            }
            (&Step::End(outcome), Some(producer)) => {
                if outcome == Outcome::Commit {
                    env.history.asked_to_commit(self.attempt);
                }
                (self.ends).insert(call.number, (self.attempt, (producer, version), outcome));
                let end = End {
                    producer,
                    outcome,
                    version,
                    unused_producer_id: (producer.epoch == EPOCH_MAX).then_some(unused_producer_id),
                    connection,
                    client_retries: true,
                };
                Request::End(id, end)
            }
            (_, current) => {
                let init = Init {
                    timeout_ms: TRANSACTION_TIMEOUT_MS as i32,
                    current,
                    unused_producer_id,
                };
                Request::Init(id, init)
            }
        }
    }

    fn succeeded(&mut self, env: &mut Env, step: &Step, next: Option<ProducerIdentity>) {
        if let Some(next) = next.filter(|next| next.epoch > EPOCH_MAX) {
            let how = format!("{step:?} gives {next}, which no marker can fence");
            env.history.violated(Invariant::AnswersAreTrue, how);
        }
        if matches!(step, Step::Init) || self.version == TransactionVersion::V2 {
            self.identity = next.or(self.identity);
        }
        match (step, self.version) {
            (Step::End(Outcome::Commit), version) => {
                env.history.count(match version {
                    TransactionVersion::V1 => "commits of version 1",
                    TransactionVersion::V2 => "commits of version 2",
                });
                self.has_committed = true;
                self.is_running = env.fault_rarity.is_some();
            }
            (Step::End(Outcome::Abort), _) => env.history.count("aborts"),
            _ => {}
        }
    }

    /// Repeats the step, or gives it up although its request may still arrive.
    fn retry(&mut self, env: &mut Env, step: Step, code: ErrorCode) {
        if !matches!(step, Step::Write(..)) && code != ErrorCode::ConcurrentTransactions {
            self.connection = None;
        }
        let gives_up = env.fault(4) || self.connections >= CONNECTIONS_MAX;
        match (&step, self.version) {
            (Step::Write(..) | Step::Add(_), _) if gives_up => self.abort(),
            (Step::End(Outcome::Commit), TransactionVersion::V2) if env.fault(8) => self.abort(),
            (Step::End(_), _) if gives_up => self.replan([Step::Init]),
            _ => self.take(env, step),
        }
    }

    fn refused(&mut self, env: &mut Env, step: &Step, code: ErrorCode) {
        match (step, code) {
            (Step::Init, _) => {
                env.history.count("producers fenced");
                self.is_running = false;
            }
            (Step::Write(..), _)
            | (Step::End(Outcome::Commit), ErrorCode::TransactionAbortable) => {
                self.abort();
            }
            _ => self.replan([Step::Init]),
        }
    }

    /// Gives up a transaction with requests of unknown outcome. In version 1 only a new epoch fences them (KIP-360).
    fn abort(&mut self) {
        match self.version {
            TransactionVersion::V1 => self.replan([Step::End(Outcome::Abort), Step::Init]),
            TransactionVersion::V2 => self.replan([Step::End(Outcome::Abort)]),
        }
    }

    fn replan(&mut self, steps: impl IntoIterator<Item = Step>) {
        self.calls.clear();
        self.plan = steps.into_iter().map(|step| vec![step]).collect();
    }
}
