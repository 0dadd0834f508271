//! Plans and paces a leader's pushes to its followers.

use super::LeaderReplica;
use crate::replica::progress::{Announce, LogBounds, Progress, epoch_before};
use crate::replica::{Epochs, Membership, Push};
use klamm_model::{BrokerId, LeaderEpoch, Offset, ReplicaSelector, Uptime};

/// How a follower keeps up with the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// The follower counts for what is committed now, or has been sent everything that there is.
    Live,
    /// The follower lacks records that others have had for a long time. It must not hold up the in-sync replicas, so
    /// each of its pushes needs a turn ([`crate::replica::CatchUpTurns`]).
    CatchUp,
}

/// A push to a follower: with records that have to be read from the log, or only with a question or new offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PushPlan {
    /// The push, without its records.
    pub push: Push,
    /// Whether the push carries records, from `push.offset` on.
    pub with_records: bool,
    /// With [`Pace::CatchUp`], the push needs a turn first.
    pub pace: Pace,
}

impl<P> LeaderReplica<P> {
    /// The next push to a follower, if anything may be sent now. Report it with [`Self::sent`].
    pub fn next_push(
        &mut self,
        to: BrokerId,
        epochs: &impl Epochs,
        now: Uptime,
    ) -> Option<PushPlan> {
        self.log_start = epochs.start_offset();
        let (epoch, log_end, bounds) = (self.epoch, self.log_end, self.bounds());
        let counts = self.membership.in_sync.contains(&to) || self.is_proposed(to);
        let announce = self.announce();
        let follower = self.follower(to, epoch)?;
        let pace = match counts {
            true => Pace::Live,
            false => follower.pace(),
        };
        follower.start_at_least(bounds.log_start);
        let (offset, with_records) = follower.next(bounds, log_end, pace, announce, now)?;
        Some(PushPlan {
            push: Push {
                leader_epoch: epoch,
                offset,
                previous_epoch: epoch_before(epochs, offset).unwrap_or(LeaderEpoch::NONE),
                high_watermark: bounds.high_watermark,
                log_start: bounds.log_start,
                log_end: epochs.end_offset(),
            },
            with_records,
            pace,
        })
    }

    /// Followers need the high watermark at once if they serve consumers, or if they would be too few to advance it
    /// without this leader.
    fn announce(&self) -> Announce {
        let has_spare = self.membership.in_sync.len() > self.membership.min_in_sync;
        match self.selector == ReplicaSelector::Leader && has_spare {
            true => Announce::WithRecords,
            false => Announce::AtOnce,
        }
    }

    fn bounds(&self) -> LogBounds {
        LogBounds {
            high_watermark: self.high_watermark,
            log_start: self.log_start,
        }
    }

    /// How many of the pushes in flight to a follower hold a turn.
    pub fn turns_in_use(&self, by: BrokerId) -> usize {
        let mut followers = self.followers.iter();
        let follower = followers.find(|follower| follower.id == by);
        follower.map_or(0, Progress::turns_in_use)
    }

    /// A push was sent, with records up to `end`.
    pub fn sent(&mut self, to: BrokerId, end: Offset, bytes: usize, now: Uptime) {
        let (log_end, bounds) = (self.log_end, self.bounds());
        let counts = self.membership.in_sync.contains(&to) || self.is_proposed(to);
        if let Some(follower) = self.follower(to, self.epoch) {
            let pace = match counts {
                true => Pace::Live,
                false => follower.pace(),
            };
            follower.sent((end, log_end), bytes, pace, bounds, now);
        }
    }

    /// Asks followers again that have been silent for too long about what they were sent.
    pub fn tick(&mut self, now: Uptime) {
        for follower in &mut self.followers {
            follower.tick(self.rule, now);
        }
    }

    /// Whether nothing is left to do: all replicas are in sync, have all records, and were sent the high watermark and the
    /// log's start. The ISR is checked too, since a follower that had everything before it could join sends no further ack
    /// once it can.
    pub fn is_at_rest(&self) -> bool {
        let Membership {
            in_sync, replicas, ..
        } = &self.membership;
        let mut followers = self.followers.iter();
        replicas.iter().all(|id| in_sync.contains(id))
            && followers.all(|follower| follower.has_everything(self.log_end, self.bounds()))
    }

    /// Whether the leader can end without leaving anything undone: everything is committed, the in-sync followers know
    /// that, and the others can't join them.
    pub fn may_sleep(&self, may_join: impl Fn(&Membership, BrokerId) -> bool) -> bool {
        let needs_nothing =
            |follower: &Progress| match self.membership.in_sync.contains(&follower.id) {
                true => follower.has_everything(self.log_end, self.bounds()),
                false => !may_join(&self.membership, follower.id),
            };
        self.high_watermark == self.log_end
            && self.proposed.is_none()
            && self.followers.iter().all(needs_nothing)
    }
}
