//! One transactional id: its committed state, its write, and the requests that wait for it.

use std::collections::VecDeque;

use super::connections::Connections;
use super::decide::{self, Decided, Decision};
use super::records::{partitions_size_max, size_max};
use super::shard::{Context, Purpose};
use super::{
    Answer, PARTITIONS_MAX, Replaced, Request, TransactionMetadata, TransactionRecord,
    TransactionState, TransactionalId, WAIT_MS_MAX,
};
use crate::coordinator::{Effect, Markers};
use klamm_model::{
    ErrorCode, Marker, Now, Outcome, ProducerIdentity, Refusal, TopicPartition, TransactionVersion,
    Uptime,
};

/// The most requests that wait for one id. Each partition of a transaction may send one.
const WAITING_MAX: usize = 4_096;
/// How long the record of a complete transaction is put off, since that of the next transaction can replace it.
const COMPLETION_DELAY_MS: i64 = 200;
/// The pause after a failed write, before the coordinator writes again on its own.
const RETRY_DELAY_MS: i64 = 100;
/// How long an id outlives the connection that it ends with. The producer may still ask for its last outcome.
const DISCONNECTED_EXPIRATION_MS: i64 = 5 * 60 * 1000;

const COMMITTING: TransactionState = TransactionState::Prepare(Outcome::Commit);

struct Waiting<T> {
    request: Request,
    to: T,
    until: Uptime,
}

/// A write that isn't committed yet.
struct Write<T> {
    /// Get the new identity.
    producers: Vec<T>,
    /// Have added partitions.
    adders: Vec<T>,
    /// The state that it stores.
    state: Option<TransactionState>,
}

impl<T> Default for Write<T> {
    fn default() -> Self {
        Write {
            producers: Vec::new(),
            adders: Vec::new(),
            state: None,
        }
    }
}

pub(super) struct Entry<T> {
    id: TransactionalId,
    /// As committed, except that a transaction is complete as soon as its markers are committed.
    pub metadata: Option<TransactionMetadata>,
    /// The two times of `metadata` on the monotonic clock, from which the timeout and the expiry are measured.
    started: Uptime,
    updated: Uptime,
    write: Option<Write<T>>,
    waiting: VecDeque<Waiting<T>>,
    /// When to write the record of the complete transaction.
    completion_due: Option<Uptime>,
    /// The coordinator writes nothing on its own before this time.
    retry_at: Uptime,
    is_writing_markers: bool,
    /// The producer that has ended with its connection. Its requests to other brokers may still be on their way.
    disconnected: Option<ProducerIdentity>,
    connections: Connections,
}

impl<T> Entry<T> {
    pub fn new(id: TransactionalId) -> Self {
        Entry {
            id,
            metadata: None,
            started: Uptime::MIN,
            updated: Uptime::MIN,
            write: None,
            waiting: VecDeque::new(),
            completion_due: None,
            retry_at: Uptime::MIN,
            is_writing_markers: false,
            disconnected: None,
            connections: Connections::default(),
        }
    }

    pub fn replay(&mut self, metadata: Option<TransactionMetadata>) {
        self.metadata = metadata;
        self.completion_due = None;
        if self.state() != Some(TransactionState::Ongoing) {
            self.connections.transaction_ended();
        }
    }

    /// All records of earlier coordinators are replayed.
    pub fn loaded(&mut self, now: Now) {
        if let Some(metadata) = &mut self.metadata {
            // The previous coordinator's clock may have been ahead.
            metadata.started = metadata.started.min(now.wall);
            self.started = now.uptime_of(metadata.started);
            self.updated = now.uptime_of(metadata.updated);
        }
        if self.state() == Some(TransactionState::Ongoing) {
            self.connections.inherit();
        }
    }

    pub fn state(&self) -> Option<TransactionState> {
        self.metadata.as_ref().map(|metadata| metadata.state)
    }

    /// How long the transaction has been running, if there is one.
    pub fn running_ms(&self, now: Uptime) -> Option<i64> {
        self.is_running().then(|| now - self.started)
    }

    fn is_running(&self) -> bool {
        self.state().is_some_and(|state| state.is_running())
    }

    /// Whether a commit is decided or being decided, and may lack markers.
    pub fn is_committing(&self) -> bool {
        let written = self.write.as_ref().and_then(|write| write.state);
        [self.state(), written].contains(&Some(COMMITTING))
    }

    /// Whether nothing is stored or under way.
    pub fn is_vacant(&self) -> bool {
        self.metadata.is_none() && self.write.is_none() && self.waiting.is_empty()
    }

    /// Decides a request now or later.
    pub fn request(&mut self, context: &mut Context<T>, request: Request, to: T) {
        let waiting = Waiting {
            request,
            to,
            until: context.now.uptime + WAIT_MS_MAX,
        };
        self.decide_all(context, [waiting]);
    }

    /// The write is committed and replayed, or it has failed.
    pub fn written(&mut self, context: &mut Context<T>, written: Result<(), ErrorCode>) {
        let write = self.write.take().unwrap_or_default();
        let (producer, verified) = match (written, &self.metadata) {
            (Ok(()), Some(metadata)) => (Answer::Producer(metadata.current()), context.verified()),
            (Ok(()), None) => (Answer::Done, Answer::Done),
            (Err(code), _) => {
                self.retry_at = context.now.uptime + RETRY_DELAY_MS;
                let message = format!("the coordinator can't write: {code}");
                let refused =
                    Answer::Refused(Refusal::new(ErrorCode::CoordinatorNotAvailable, message));
                // They would cause the same write again at once.
                context.answer_all(self.waiting.drain(..).map(|it| it.to), &refused);
                (refused.clone(), refused)
            }
        };
        context.answer_all(write.producers, &producer);
        context.answer_all(write.adders, &verified);
        self.advance(context);
    }

    /// All markers of the transaction are committed.
    pub fn markers_written(&mut self, context: &mut Context<T>) {
        self.is_writing_markers = false;
        if let Some(metadata) = &mut self.metadata {
            metadata.complete();
            self.completion_due = Some(context.now.uptime + COMPLETION_DELAY_MS);
        }
        self.advance(context);
    }

    /// Does everything that is due or has become possible.
    pub fn advance(&mut self, context: &mut Context<T>) {
        self.write_markers(context);
        if self
            .timeout_due()
            .is_some_and(|at| at <= context.now.uptime)
        {
            let aborted = |open: &TransactionMetadata| {
                open.prepared_with_next_epoch(Outcome::Abort, Some(Replaced::ByTimeout))
            };
            self.begin_write(
                context,
                self.metadata.as_ref().map(aborted),
                Write::default(),
            );
            context.timeouts += 1;
        }
        let waiting = std::mem::take(&mut self.waiting);
        self.decide_all(context, waiting);
        if self
            .own_write_due(self.completion_due)
            .is_some_and(|at| at <= context.now.uptime)
        {
            self.begin_write(context, self.metadata.clone(), Write::default());
        }
    }

    /// When to call [`Entry::advance`].
    pub fn deadline(&self) -> Option<Uptime> {
        let waiting = self.waiting.front().map(|waiting| waiting.until);
        let completion = self.own_write_due(self.completion_due);
        [waiting, completion, self.timeout_due()]
            .into_iter()
            .flatten()
            .min()
    }

    /// When the id expires. `None` while it is in use.
    pub fn expiry(&self, expiration_ms: i64) -> Option<Uptime> {
        if self.state()?.is_running() {
            return None;
        }
        let expiration_ms = match self.disconnected == Some(self.metadata.as_ref()?.current()) {
            true => expiration_ms.min(DISCONNECTED_EXPIRATION_MS),
            false => expiration_ms,
        };
        self.own_write_due(Some(self.updated + expiration_ms))
    }

    /// Writes the id's tombstone. It must have an [`Entry::expiry`].
    pub fn remove(&mut self, context: &mut Context<T>) {
        self.begin_write(context, None, Write::default());
    }

    fn timeout_due(&self) -> Option<Uptime> {
        let open = self
            .metadata
            .as_ref()
            .filter(|it| it.state == TransactionState::Ongoing)?;
        self.own_write_due(Some(self.started + i64::from(open.timeout_ms)))
    }

    /// When a write that no request asks for can begin, if it is wanted at this time.
    fn own_write_due(&self, wanted: Option<Uptime>) -> Option<Uptime> {
        let wanted = wanted.filter(|_| self.write.is_none());
        wanted.map(|at| at.max(self.retry_at))
    }

    /// Decides requests in their order. All that add partitions share one write.
    fn decide_all(
        &mut self,
        context: &mut Context<T>,
        requests: impl IntoIterator<Item = Waiting<T>>,
    ) {
        let mut addition = None;
        for mut waiting in requests {
            let decision = self.decide(&waiting.request);
            let commits = matches!(
                &decision,
                Ok(Decision::Write(next) | Decision::WriteFirst(next)) if next.state == COMMITTING
            );
            if let Some(until) = commits.then(|| context.hold.keep_back(&self.id)).flatten() {
                // Not every client repeats a refused commit.
                waiting.until = until.max(context.now.uptime) + WAIT_MS_MAX;
                self.wait(context, waiting);
                continue;
            }
            let may_write = self.write.is_none() && addition.is_none();
            match (decision, &waiting.request) {
                // The write may begin a transaction.
                (_, Request::Disconnect(_)) if !may_write => self.wait(context, waiting),
                (Err(refusal), _) => context.answer(waiting.to, Answer::Refused(refusal)),
                (Ok(Decision::Answer(answer)), _) => context.answer(waiting.to, answer),
                (Ok(Decision::Verified), _) => context.answer(waiting.to, context.verified()),
                (Ok(Decision::Add), Request::AddPartitions(_, add)) if self.write.is_none() => {
                    self.add(context, &mut addition, &add.partitions, waiting.to);
                }
                (Ok(Decision::Write(next)), _) if may_write => {
                    let write = Write {
                        producers: vec![waiting.to],
                        ..Write::default()
                    };
                    self.begin_write(context, Some(next), write);
                }
                (Ok(Decision::WriteFirst(next)), _) if may_write => {
                    self.begin_write(context, Some(next), Write::default());
                    self.wait(context, waiting);
                }
                (Ok(_), _) => self.wait(context, waiting),
            }
        }
        if let Some(Addition { next, adders, .. }) = addition {
            let write = Write {
                adders,
                ..Write::default()
            };
            self.begin_write(context, Some(next), write);
        }
    }

    fn decide(&mut self, request: &Request) -> Decided {
        let known = self.metadata.as_ref();
        match request {
            Request::Init(_, init) => decide::init(known, init),
            // Only the timeout would end the transaction that this begins.
            Request::AddPartitions(_, add) if self.disconnected == Some(add.producer) => {
                Err(Refusal::new(
                    ErrorCode::ProducerFenced,
                    "the producer's connection was closed",
                ))
            }
            Request::AddPartitions(_, add) => {
                let decision = decide::add_partitions(known, add)?;
                if let (Some(connection), Decision::Add) = (add.connection, &decision) {
                    self.connections.used(connection);
                }
                Ok(decision)
            }
            Request::Verify(_, producer, partition) => decide::verify(known, *producer, partition),
            Request::End(_, end) => {
                let decision = decide::end(known, end)?;
                let may_be_late = end.version == TransactionVersion::V1
                    && self.state() == Some(TransactionState::Ongoing);
                match may_be_late && !self.connections.admit_end(end) {
                    true => Err(ErrorCode::ConcurrentTransactions.into()),
                    false => Ok(decision),
                }
            }
            Request::Disconnect(_) => {
                self.disconnected = known.map(TransactionMetadata::current);
                Ok(decide::disconnect(known))
            }
            Request::Describe(_) | Request::List | Request::Hold { .. } | Request::Release(_) => {
                unreachable!("the shard answers these")
            }
        }
    }

    /// Adds a request's partitions to the next write, unless the transaction would become too large.
    fn add(
        &self,
        context: &mut Context<T>,
        addition: &mut Option<Addition<T>>,
        partitions: &[TopicPartition],
        to: T,
    ) {
        let Some(known) = &self.metadata else { return };
        let (before, bytes) = match addition {
            Some(addition) => (&addition.next, addition.bytes),
            None => (known, size_max(&self.id, &known.partitions)),
        };
        let new = partitions
            .iter()
            .filter(|it| !before.partitions.contains(it));
        let count = before.partitions.len() + new.clone().count();
        let bytes = bytes + partitions_size_max(new);
        if count > PARTITIONS_MAX || bytes > context.partition.batch_bytes_max {
            let message = format!("a transaction with {count} partitions is too large to store");
            let refusal = Refusal::new(ErrorCode::TransactionAbortable, message);
            return context.answer(to, Answer::Refused(refusal));
        }
        let addition = addition.get_or_insert_with(|| Addition {
            next: known.clone(),
            bytes,
            adders: Vec::new(),
        });
        addition.next.add(partitions, context.now.wall);
        addition.bytes = bytes;
        addition.adders.push(to);
    }

    fn wait(&mut self, context: &mut Context<T>, waiting: Waiting<T>) {
        if waiting.until <= context.now.uptime || self.waiting.len() == WAITING_MAX {
            let refused = Answer::Refused(ErrorCode::ConcurrentTransactions.into());
            return context.answer(waiting.to, refused);
        }
        self.waiting.push_back(waiting);
    }

    fn begin_write(
        &mut self,
        context: &mut Context<T>,
        metadata: Option<TransactionMetadata>,
        write: Write<T>,
    ) {
        let state = metadata.as_ref().map(|next| next.state);
        self.write = Some(Write { state, ..write });
        if !self.is_running() {
            // If this write doesn't begin a transaction, a later one sets the time again.
            self.started = context.now.uptime;
        }
        if metadata.is_some() {
            self.updated = context.now.uptime;
        }
        let metadata = metadata.map(|next| TransactionMetadata {
            updated: context.now.wall,
            ..next
        });
        context.effects.push(Effect::Write {
            records: vec![TransactionRecord {
                transactional_id: self.id.clone(),
                metadata,
            }],
            purpose: Purpose::State(self.id.clone()),
        });
    }

    /// Sends the markers of a decided transaction, once.
    fn write_markers(&mut self, context: &mut Context<T>) {
        let Some(metadata) = self.metadata.as_ref().filter(|_| !self.is_writing_markers) else {
            return;
        };
        let TransactionState::Prepare(outcome) = metadata.state else {
            return;
        };
        self.is_writing_markers = true;
        let markers = Markers {
            transactional_id: self.id.clone(),
            has_timed_out: metadata.has_timed_out(),
            marker: Marker {
                producer: metadata.producer,
                outcome,
                coordinator_epoch: context.partition.epoch.0,
            },
            version: metadata.version,
            position: context.partition.end,
            partitions: metadata.partitions.iter().cloned().collect(),
        };
        let purpose = Purpose::Markers(self.id.clone());
        context
            .effects
            .push(Effect::WriteMarkers { markers, purpose });
    }
}

/// The partitions that several requests add with one write.
struct Addition<T> {
    next: TransactionMetadata,
    /// The most that a batch with `next` can have.
    bytes: usize,
    adders: Vec<T>,
}
