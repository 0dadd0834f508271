//! Decides what the leader of a share-partition does next: fill a fetch, read the log, write to its coordinator, or end.

use std::collections::VecDeque;
use std::iter::from_fn;

use super::writer::Proof;
use super::{Acknowledgements, DeadLetters, Holder, Operation, SharePartition, Writer};
use crate::metadata::ShareConfig;
use klamm_model::queue::AcknowledgeType;
use klamm_model::{Isolation, Now, Offset, Refusal, Uptime};

/// While members fetch, the fence is checked at least this often. Without writes, nothing else would show a reset.
const FENCE_CHECK_MS: i64 = 10_000;
/// How long members may finish their records before the log is read again with other rules.
const DRAIN_MS_MAX: i64 = 60_000;

/// A loaded share-partition. Call [`Delivery::proceed`] after each event. At most one read, one write of the state and one write
/// of dead letters are in flight.
///
/// `F` is a fetch, and `C` identifies a member that waits for the answer to its acknowledgements.
pub struct Delivery<F, C> {
    /// The state of each record.
    pub records: SharePartition,
    rules: ScanRules,
    phase: Phase,
    reading: Reading,
    writer: Writer<C>,
    /// In the order of their arrival.
    fetches: VecDeque<Waiting<F>>,
}

/// The configs that decide what a scan finds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ScanRules {
    /// The group's.
    pub isolation: Isolation,
    /// Whether the topic allows delays.
    pub reads_delays: bool,
    /// Whether the group orders by key.
    pub reads_keys: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Serving,
    /// The rules have changed. Members may finish their records until this time, but get no more.
    Draining(Uptime),
}

#[derive(Clone, Copy, PartialEq)]
enum Reading {
    Idle,
    /// A scan from this offset is in flight, and the log hasn't grown since it began.
    Scanning(Offset),
    /// Another read is in flight.
    Busy,
    /// A scan has found nothing at this offset, and the log hasn't grown since.
    AtEnd(Offset),
}

struct Waiting<F> {
    fetch: F,
    arrived: Uptime,
    /// It gets no records before the write with this number is finished.
    needed_write: Option<(u64, Proof)>,
}

/// Whether a session has fetched from a partition before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Familiarity {
    /// It hasn't, so the group may have been reset since the leader loaded its state.
    New,
    /// It has.
    Known,
}

/// Whether the lease allows a fetch to acquire records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    /// It does.
    Granted,
    /// If there are records, the fetch must answer [`Filling::NeedsRenewal`].
    Expired,
}

/// The result of an attempt to fill a fetch.
pub enum Filling {
    /// It needs nothing more from here.
    Done,
    /// The batch with this offset must be read first. The fetch wants this many more records.
    NeedsBatch(Offset, usize),
    /// The lease must be renewed first.
    NeedsRenewal,
    /// No record is ready.
    Nothing,
}

/// What the caller must do.
pub enum Effect<C> {
    /// Read from this offset on. If there are records, call [`Delivery::log_grew`] and [`SharePartition::scan`]. Then call
    /// [`Delivery::read_ended`].
    Scan(Offset, ScanRules),
    /// Read the batch with this offset again, and enough for this many records. Then call [`Delivery::read_ended`].
    Reread(Offset, usize),
    /// Tell the waiting fetches that there is nothing for now.
    Exhausted,
    /// Send this to the coordinator until it answers, and call [`Delivery::written`]. End if it refuses.
    Write(Operation),
    /// Write these, and call [`SharePartition::dead_letters_written`].
    WriteDeadLetters(Vec<DeadLetters>),
    /// Tell the member that its acknowledgements are stored.
    Confirm(C),
    /// Drop this state machine. The next fetch loads the state again, with the new rules.
    Restart,
}

impl<F, C> Delivery<F, C> {
    /// Begins to serve a claimed state.
    pub fn new(records: SharePartition, rules: ScanRules, writer: Writer<C>) -> Delivery<F, C> {
        Delivery {
            records,
            rules,
            phase: Phase::Serving,
            reading: Reading::Idle,
            writer,
            fetches: VecDeque::new(),
        }
    }

    /// Applies the current configs.
    pub fn configure(&mut self, now: Uptime, config: ShareConfig, rules: ScanRules) {
        self.records.config = config;
        if rules != self.rules && self.phase == Phase::Serving {
            self.phase = Phase::Draining(now + DRAIN_MS_MAX);
        }
    }

    /// Queues a fetch that arrived at this time.
    pub fn fetch(&mut self, arrived: Uptime, fetch: F, familiarity: Familiarity) {
        let checks_fence =
            familiarity == Familiarity::New || arrived - self.writer.last_began > FENCE_CHECK_MS;
        let needed_write = checks_fence.then(|| (self.writer.next_number(), Proof::Fence));
        self.fetches.push_back(Waiting {
            fetch,
            arrived,
            needed_write,
        });
    }

    /// The waiting fetches.
    pub fn fetches(&mut self) -> impl ExactSizeIterator<Item = &mut F> {
        self.fetches.iter_mut().map(|waiting| &mut waiting.fetch)
    }

    /// Takes fetches out of the queue.
    pub fn remove_fetches(&mut self, is_over: impl Fn(&F) -> bool) -> Vec<F> {
        let (over, waiting) = self
            .fetches
            .drain(..)
            .partition(|waiting| is_over(&waiting.fetch));
        self.fetches = waiting;
        over.into_iter().map(|waiting| waiting.fetch).collect()
    }

    /// Returns the answer if it need not wait for a write.
    pub fn acknowledge(
        &mut self,
        now: Now,
        holder: &Holder,
        acknowledgements: &Acknowledgements,
        member: C,
    ) -> Option<(C, Result<(), Refusal>)> {
        let outcome = self.records.acknowledge(now, holder, acknowledgements);
        if outcome.is_err()
            || acknowledgements
                .iter()
                .all(|(_, kind)| *kind == AcknowledgeType::Renew)
        {
            return Some((member, outcome));
        }
        self.writer.confirm_later(member);
        None
    }

    /// Where the log is believed to end, so that no scan begins before [`Self::log_grew`].
    pub fn assumed_log_end(&self) -> Option<Offset> {
        match self.reading {
            Reading::Scanning(offset) | Reading::AtEnd(offset) => Some(offset),
            Reading::Idle | Reading::Busy => None,
        }
    }

    /// The log may have new records.
    pub fn log_grew(&mut self) {
        self.reading = match self.reading {
            Reading::Scanning(_) | Reading::Busy => Reading::Busy,
            Reading::AtEnd(_) | Reading::Idle => Reading::Idle,
        }
    }

    /// A read has ended, perhaps with an error.
    pub fn read_ended(&mut self) {
        self.reading = match self.reading {
            Reading::Scanning(offset) => Reading::AtEnd(offset),
            _ => Reading::Idle,
        }
    }

    /// The coordinator has answered an [`Effect::Write`] with this start offset.
    pub fn written(&mut self, start: Offset) {
        self.writer.answered(&mut self.records, start);
    }

    /// Does what the last event has made possible. `fill` lets a fetch acquire records.
    pub fn proceed(
        &mut self,
        now: Now,
        fill: impl FnMut(&mut F, &mut SharePartition, Permission) -> Filling,
    ) -> Vec<Effect<C>> {
        self.records.expire(now);
        let mut effects = Vec::from_iter(
            from_fn(|| self.writer.take_confirmation(now.uptime)).map(Effect::Confirm),
        );
        if self.phase == Phase::Serving {
            effects.extend(self.fill(fill));
        }
        let finished = self.writer.finished;
        let needed = || {
            self.fetches
                .iter()
                .filter_map(|waiting| waiting.needs(finished))
                .max()
        };
        effects.extend(
            self.writer
                .next_operation(now.uptime, &mut self.records, needed)
                .map(Effect::Write),
        );
        effects.extend(
            self.records
                .begin_dead_letters()
                .map(Effect::WriteDeadLetters),
        );
        if matches!(self.phase, Phase::Draining(end) if end <= now.uptime || self.is_at_rest()) {
            effects.push(Effect::Restart);
        }
        effects
    }

    /// When to proceed without an event.
    pub fn next_tick(&self, now: Now) -> Option<Uptime> {
        let drained = match self.phase {
            Phase::Serving => None,
            Phase::Draining(end) => Some(end),
        };
        [
            self.records.next_tick(now),
            self.writer.next_confirmation(),
            drained,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Whether nothing would be lost with this state machine.
    pub fn is_at_rest(&self) -> bool {
        self.records.is_at_rest() && self.writer.is_at_rest()
    }

    /// How many records wait for their time or their key. `None` if that depends on unscanned records.
    pub fn delayed(&self, now: Now, log_end: Offset) -> Option<i64> {
        let is_known = !(self.rules.reads_delays || self.rules.reads_keys)
            || self.records.first_unscanned() >= log_end;
        is_known.then(|| self.records.delayed(now))
    }

    /// Fills the fetches in turn, until one has to wait.
    fn fill(
        &mut self,
        mut fill: impl FnMut(&mut F, &mut SharePartition, Permission) -> Filling,
    ) -> Option<Effect<C>> {
        loop {
            let finished = self.writer.finished;
            let first = self
                .fetches
                .front_mut()
                .filter(|first| first.needs(finished).is_none())?;
            let permission = match first.arrived < self.writer.lease.end {
                true => Permission::Granted,
                false => Permission::Expired,
            };
            match fill(&mut first.fetch, &mut self.records, permission) {
                Filling::Done => drop(self.fetches.pop_front()),
                // The write in flight may be enough.
                Filling::NeedsRenewal => first.needed_write = Some((finished + 1, Proof::Commit)),
                _ if matches!(self.reading, Reading::Scanning(_) | Reading::Busy) => return None,
                Filling::NeedsBatch(offset, wanted) => {
                    self.reading = Reading::Busy;
                    let count = if self.records.is_delivering_by_time() {
                        1
                    } else {
                        wanted
                    };
                    return Some(Effect::Reread(offset, count));
                }
                Filling::Nothing => return Some(self.look_further()),
            }
        }
    }

    fn look_further(&mut self) -> Effect<C> {
        match self.records.next_to_scan() {
            Some(offset)
                if self.records.has_free_locks() && self.reading != Reading::AtEnd(offset) =>
            {
                self.reading = Reading::Scanning(offset);
                Effect::Scan(offset, self.rules)
            }
            _ => Effect::Exhausted,
        }
    }
}

impl<F> Waiting<F> {
    /// What the next write must prove for this fetch, after this many finished writes.
    fn needs(&self, finished: u64) -> Option<Proof> {
        self.needed_write
            .filter(|(write, _)| *write > finished)
            .map(|(_, proof)| proof)
    }
}
