//! The leader's replica: its high watermark, and the requests that wait for it.

mod isr;
mod pushes;
mod race;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use super::progress::Progress;
use super::{Ack, Epochs, FlushLimits, Membership, Mismatch, ReadableReplica, check_epoch};
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, ReplicaSelector, Uptime};

use race::Race;

pub use isr::IsrProposal;
pub use pushes::{Pace, PushPlan};

/// When a producer gets its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// Never.
    None,
    /// When the leader has appended the records.
    Leader,
    /// When every in-sync replica has the records, as defined by [`CommitRule`].
    All,
}

impl Acks {
    /// Reads Kafka's number: 0, 1, or -1 for all.
    pub fn from_code(code: i16) -> Result<Acks, ErrorCode> {
        match code {
            0 => Ok(Acks::None),
            1 => Ok(Acks::Leader),
            -1 => Ok(Acks::All),
            _ => Err(ErrorCode::InvalidRequiredAcks),
        }
    }
}

/// When a record counts as replicated on a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitRule {
    /// Synced it to disk: `log.flush = "synced"`.
    Synced,
    /// Written it to the page cache, as Kafka does: `log.flush = "os"`.
    Written,
}

/// The producers whose records a change of the replica has committed, in the order of their records.
pub type Released<P> = Vec<P>;

/// The result of [`LeaderReplica::wait_for_commit`].
#[derive(Debug, PartialEq, Eq)]
pub enum Commit<P> {
    /// The records are committed already, so there is nothing to wait for.
    Done(P),
    /// The ticket is kept until the records are committed or the deadline has passed.
    Waits,
}

struct Producer<P> {
    until: Offset,
    deadline: Uptime,
    ticket: P,
}

/// The initial state of a leader.
#[derive(Clone, Debug)]
pub struct LeaderStart {
    /// The broker that leads.
    pub node: BrokerId,
    /// The leader epoch that begins.
    pub epoch: LeaderEpoch,
    /// The rule from the broker's config file; it is the same for all partitions.
    pub rule: CommitRule,
    /// Whether consumers read from followers, which then need each high watermark at once.
    pub selector: ReplicaSelector,
    /// The end of the log. The data that recovery or the previous follower has left is on disk up to `synced`.
    pub log_end: Offset,
    /// Up to where the log is on disk; not above `log_end`.
    pub synced: Offset,
    /// The high watermark, as far as the log knows it.
    pub high_watermark: Offset,
}

/// The state of a partition's leader in one leader epoch.
///
/// Invariants: `high_watermark` never decreases, and never exceeds what [`CommitRule`] allows, on this node and on each
/// replica that is in the ISR or proposed for it; `producers` is sorted by `until`, and each `until` is above the high
/// watermark.
///
/// `P` is the ticket of a waiting producer.
pub struct LeaderReplica<P> {
    node: BrokerId,
    epoch: LeaderEpoch,
    rule: CommitRule,
    flush: FlushLimits,
    selector: ReplicaSelector,
    membership: Membership,
    /// The proposed ISR, unless it is known to be refused. The replicas that it adds count already.
    proposed: Option<IsrProposal>,
    followers: Vec<Progress>,
    /// As of the last planned push.
    log_start: Offset,
    log_end: Offset,
    synced: Offset,
    /// Where the log ended when the epoch began.
    epoch_start: Offset,
    high_watermark: Offset,
    /// The end of the last batch that was acknowledged without waiting for its commit.
    acknowledged_early: Offset,
    producers: VecDeque<Producer<P>>,
    race: Option<Race>,
}

impl<P> LeaderReplica<P> {
    /// Creates a leader at the start of its epoch. It learns from its followers what was committed by then, unless it
    /// is the only in-sync replica: then everything that it has is committed.
    pub fn new(start: LeaderStart, membership: Membership, now: Uptime) -> Self {
        let mut replica = LeaderReplica {
            node: start.node,
            epoch: start.epoch,
            rule: start.rule,
            flush: FlushLimits::NONE,
            selector: start.selector,
            membership,
            proposed: None,
            followers: Vec::new(),
            log_start: Offset::NONE,
            log_end: start.log_end,
            synced: start.synced,
            epoch_start: start.log_end,
            high_watermark: start.high_watermark,
            acknowledged_early: Offset::ZERO,
            producers: VecDeque::new(),
            race: None,
        };
        replica.meet_followers(now);
        // Nothing waits yet, so nothing is released.
        replica.advance();
        replica
    }

    /// The log was replaced by an empty one at this offset, before anything was appended or pushed in this epoch.
    pub fn restart_at(&mut self, offset: Offset, now: Uptime) {
        (
            self.log_end,
            self.synced,
            self.epoch_start,
            self.high_watermark,
        ) = (offset, offset, offset, offset);
        self.followers.clear();
        self.meet_followers(now);
    }

    /// The leader epoch in which this replica leads; it never changes.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Whether there are other replicas. One of them could become the leader without this one's knowledge.
    pub fn has_others(&self) -> bool {
        self.membership.replicas.len() > 1
    }

    /// Records below this offset are committed, and consumers read only those.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether the high watermark has reached the end that the log had when the epoch began. Until then, more may be
    /// committed than this leader knows (KIP-207).
    pub fn knows_what_is_committed(&self) -> bool {
        self.high_watermark >= self.epoch_start
    }

    /// The membership from the latest metadata.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// How many producers wait for a response.
    pub fn waiting_producers(&self) -> usize {
        self.producers.len()
    }

    /// Takes over the membership from new metadata. Older metadata are ignored.
    pub fn assign(&mut self, membership: Membership, now: Uptime) -> Released<P> {
        if membership.partition_epoch < self.membership.partition_epoch {
            return Vec::new();
        }
        if membership.partition_epoch > self.membership.partition_epoch {
            // The proposal was committed, or another change has overtaken it.
            self.proposed = None;
            self.race = None;
        }
        self.membership = membership;
        self.meet_followers(now);
        self.advance()
    }

    /// From now on, records whose sync is due by these limits aren't committed before it.
    pub fn set_flush_limits(&mut self, flush: FlushLimits) {
        self.flush = flush;
    }

    /// Adds new followers and removes those that have left. The others keep their progress.
    fn meet_followers(&mut self, now: Uptime) {
        let LeaderReplica {
            followers,
            membership,
            node,
            log_end,
            ..
        } = self;
        followers.retain(|known| membership.replicas.contains(&known.id));
        for id in membership.replicas.iter().filter(|id| *id != node) {
            if !followers.iter().any(|known| known.id == *id) {
                followers.push(Progress::new(*id, *log_end, now));
            }
        }
    }

    /// Whether an append with these acks is allowed now.
    pub fn admit(&self, acks: Acks) -> Result<(), ErrorCode> {
        match acks {
            Acks::All if self.membership.in_sync.len() < self.membership.min_in_sync => {
                Err(ErrorCode::NotEnoughReplicas)
            }
            _ => Ok(()),
        }
    }

    /// Checks a client's leader epoch (KIP-320); -1 matches any.
    pub fn check_epoch(&self, believed: LeaderEpoch) -> Result<(), ErrorCode> {
        check_epoch(believed, self.epoch)
    }

    /// The log now ends at `log_end`.
    pub fn appended(&mut self, log_end: Offset, now: Uptime) -> Released<P> {
        for follower in &mut self.followers {
            follower.log_grows(self.rule, self.log_end, now);
        }
        self.log_end = log_end;
        self.advance()
    }

    /// The log is on disk up to `synced`.
    pub fn synced(&mut self, synced: Offset) -> Released<P> {
        self.synced = self.synced.max(synced);
        self.advance()
    }

    /// Handles a follower's acknowledgement. One of another epoch is ignored.
    pub fn acked(&mut self, from: BrokerId, ack: Ack, now: Uptime) -> Released<P> {
        let (rule, log_end) = (self.rule, self.log_end);
        if let Some(follower) = self.follower(from, ack.leader_epoch) {
            follower.acked(ack, rule, log_end, now);
        }
        self.advance()
    }

    /// Handles a mismatch: the follower can't take what it was sent.
    pub fn mismatched(&mut self, from: BrokerId, found: &Mismatch, epochs: &impl Epochs) {
        if let Some(follower) = self.follower(from, found.leader_epoch) {
            follower.mismatched(found, epochs);
        }
    }

    /// The link to a follower was lost, along with the pushes in flight, or is up again.
    pub fn link_lost(&mut self, to: BrokerId, now: Uptime) {
        let (rule, log_end) = (self.rule, self.log_end);
        if let Some(follower) = self.follower(to, self.epoch) {
            follower.log_grows(rule, log_end, now);
            follower.link_lost();
        }
    }

    fn follower(&mut self, id: BrokerId, epoch: LeaderEpoch) -> Option<&mut Progress> {
        let mut followers = self.followers.iter_mut();
        let follower = followers.find(|follower| follower.id == id);
        follower.filter(|_| epoch == self.epoch)
    }

    /// All other replicas in the metadata, in sync or not.
    pub fn followers(&self) -> impl Iterator<Item = BrokerId> + '_ {
        self.followers.iter().map(|follower| follower.id)
    }

    /// The in-sync followers from which a consumer can continue to read at `offset`.
    pub fn readable_at(&self, offset: Offset) -> impl Iterator<Item = ReadableReplica> + '_ {
        let in_sync = |follower: &&Progress| self.membership.in_sync.contains(&follower.id);
        let followers = self.followers.iter().filter(in_sync);
        followers.filter_map(move |follower| follower.readable_at(offset))
    }

    /// Whether all in-sync followers have deleted everything below `log_start`, as far as they have reported.
    pub fn is_deleted_everywhere(&self, log_start: Offset) -> bool {
        let in_sync = |follower: &&Progress| self.membership.in_sync.contains(&follower.id);
        let mut followers = self.followers.iter().filter(in_sync);
        followers.all(|follower| follower.has_deleted_below(log_start))
    }

    /// The offset below which every replica has everything, whether it is in sync or not.
    pub fn replicated_to(&self) -> Offset {
        let position = |follower: &Progress| follower.position(self.rule).unwrap_or(Offset::ZERO);
        let positions = self.followers.iter().map(position);
        positions.fold(self.high_watermark, Offset::min)
    }

    /// Lets a producer wait until everything below `until` is committed, or until `deadline`.
    pub fn wait_for_commit(&mut self, until: Offset, deadline: Uptime, ticket: P) -> Commit<P> {
        if until <= self.high_watermark {
            return Commit::Done(ticket);
        }
        let at = self.producers.partition_point(|p| p.until <= until);
        self.producers.insert(
            at,
            Producer {
                until,
                deadline,
                ticket,
            },
        );
        Commit::Waits
    }

    /// A producer is answered at once for its records below `until`, as with acks=1.
    pub fn acknowledged_early(&mut self, until: Offset) {
        self.acknowledged_early = self.acknowledged_early.max(until);
    }

    /// The end of the acknowledged records, if only this node's sync keeps them from readers. Kafka doesn't sync, so
    /// there they would be readable already.
    pub fn acknowledged_unsynced(&self) -> Option<Offset> {
        let is_alone = || self.membership.in_sync.len() == 1 && self.committable().is_some();
        let is_unsynced = self.acknowledged_early > self.synced.max(self.high_watermark);
        (is_unsynced && is_alone()).then_some(self.acknowledged_early)
    }

    /// Removes and returns the producers whose deadline has passed. Their records stay in the log, and may still be
    /// committed.
    pub fn expire(&mut self, now: Uptime) -> Vec<P> {
        let (expired, waiting) = std::mem::take(&mut self.producers)
            .into_iter()
            .partition::<VecDeque<_>, _>(|producer| producer.deadline <= now);
        self.producers = waiting;
        expired.into_iter().map(|p| p.ticket).collect()
    }

    /// The log can't be synced at present: removes and returns the producers that wait for a sync.
    pub fn sync_refused(&mut self) -> Vec<P> {
        if self.rule == CommitRule::Written && !self.flush.is_sync_due(self.synced, self.log_end) {
            return Vec::new();
        }
        let synced = self.producers.partition_point(|p| p.until <= self.synced);
        let refused = self.producers.split_off(synced);
        refused.into_iter().map(|p| p.ticket).collect()
    }

    /// The offset up to which every replica that is in the ISR or proposed for it has everything. `None` while nothing
    /// more may be committed.
    fn committable(&self) -> Option<Offset> {
        let membership = &self.membership;
        // If `min.insync.replicas` exceeds the number of replicas, acks=all is refused, but other records are still
        // committed.
        let min_in_sync = membership.min_in_sync.min(membership.replicas.len());
        if membership.in_sync.len() < min_in_sync || membership.has_eligible_leaders {
            return None;
        }
        let mut to = self.own_position();
        for follower in &self.followers {
            let counts = membership.in_sync.contains(&follower.id) || self.is_proposed(follower.id);
            if counts {
                to = to.min(follower.position(self.rule)?);
            }
        }
        Some(to)
    }

    /// The offset up to which this replica counts for the high watermark.
    fn own_position(&self) -> Offset {
        match self.rule {
            CommitRule::Synced => self.synced,
            CommitRule::Written => self.flush.written(self.synced, self.log_end),
        }
    }

    fn is_proposed(&self, id: BrokerId) -> bool {
        let proposed = self.proposed.as_ref();
        proposed.is_some_and(|proposal| proposal.isr.contains(&id))
    }

    fn advance(&mut self) -> Released<P> {
        let to = match self.committable() {
            Some(to) if to > self.high_watermark => to,
            _ => return Vec::new(),
        };
        self.high_watermark = to;
        let covered = self.producers.partition_point(|p| p.until <= to);
        self.producers.drain(..covered).map(|p| p.ticket).collect()
    }
}
