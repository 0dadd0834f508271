//! State shared by all groups of a shard: settings, timers and pending effects.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::consumer::Wait;
use super::settings::LARGEST_MEMBERS_MAX;
use super::shard::{GroupEffect, Purpose};
use super::{Answer, GroupId, GroupRecord, GroupSettings, JoinAnswer, MemberId, SyncAnswer};
use crate::coordinator::Effect;
use crate::metadata::MetadataImage;
use klamm_model::{ErrorCode, Now, SettledClock, Uptime};

/// A timer of a group. Timers are never cancelled: when one fires, the group checks whether it still applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// The time for members to join is over.
    Join(GroupId),
    /// The time for members to request their assignments is over.
    Sync(GroupId),
    /// The member's session may have expired.
    Session(GroupId, MemberId),
    /// A client got a member id and its time to join with that id is over.
    Pending(GroupId, MemberId),
    /// A deadline of a member in a consumer group is over.
    Consumer(GroupId, MemberId, Wait),
    /// Offsets may have expired.
    Retention,
}

pub(super) struct Context<T> {
    pub settings: GroupSettings,
    pub timers: BTreeSet<(Uptime, Timer)>,
    /// Decides which offsets and groups have expired.
    pub retention_clock: SettledClock,
    pub effects: Vec<GroupEffect<T>>,
    /// Total size of the metadata of all members, in bytes.
    pub metadata_bytes: usize,
    /// The limit for the metadata of one member, in bytes.
    pub member_bytes_max: usize,
    /// Number of committed and pending offsets in all groups.
    pub offsets: usize,
    /// The latest cluster metadata received with a request.
    pub image: Arc<MetadataImage>,
}

impl<T> Context<T> {
    pub fn answer(&mut self, to: T, answer: Answer) {
        self.effects.push(Effect::Answer { to, answer });
    }

    pub fn answer_join(&mut self, to: T, answer: JoinAnswer) {
        self.answer(to, Answer::Join(answer));
    }

    pub fn refuse_join(&mut self, to: T, error: ErrorCode, member: MemberId) {
        self.answer_join(to, JoinAnswer::refused(error, member));
    }

    pub fn refuse_sync(&mut self, to: T, error: ErrorCode) {
        self.answer(to, Answer::Sync(SyncAnswer::refused(error)));
    }

    pub fn write(&mut self, records: Vec<GroupRecord>, purpose: Purpose<T>) {
        self.effects.push(Effect::Write { records, purpose });
    }

    /// How many more bytes of metadata the members may send.
    pub fn room_bytes(&self) -> usize {
        let all_bytes_max = self.member_bytes_max.saturating_mul(LARGEST_MEMBERS_MAX);
        all_bytes_max.saturating_sub(self.metadata_bytes)
    }

    /// Stores the metadata if it is newer. Requests may arrive out of order.
    pub fn see(&mut self, image: &Arc<MetadataImage>) {
        if image.version() > self.image.version() {
            self.image = image.clone();
        }
    }

    pub fn set_timer(&mut self, at: Uptime, timer: Timer) {
        self.timers.insert((at, timer));
    }
}

/// The deadline `ms` milliseconds after `now`.
pub(super) fn after(now: Now, ms: i64) -> Uptime {
    now.uptime + ms.max(0)
}

/// The error code for a client whose record can't be written, translated as in Kafka.
pub(super) fn write_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge => ErrorCode::UnknownServerError,
        other => other,
    }
}
