//! The groups of one partition of `__consumer_offsets`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::GroupProtocol;
use super::committed::{CommitKind, Offsets, Place};
use super::consumer::{ConsumerGroup, ConsumerRecord, ConsumerState};
use super::context::{Context, Timer, write_error};
use super::rebalance::Group;
use super::settings::METADATA_BYTES_MAX;
use super::{Answer, GroupId, GroupRecord, GroupSettings, JoinAnswer, MemberId, Request};
use crate::coordinator::{Core, Effect};
use crate::metadata::MetadataImage;
use klamm_model::{ErrorCode, Now, Outcome, SettledClock, Uptime};

/// `T` identifies the client to answer.
pub struct GroupShard<T> {
    /// The classic groups, and the offsets of all groups.
    pub(super) groups: BTreeMap<GroupId, Group<T>>,
    /// The groups of the other protocols, including those whose creation isn't committed yet.
    pub(super) consumers: BTreeMap<GroupId, ConsumerGroup<T>>,
    /// The partitions with pending offsets, by producer id, from a transaction's first offset until its marker.
    pub(super) transactions: BTreeMap<i64, BTreeSet<(GroupId, Place)>>,
    pub(super) context: Context<T>,
}

pub(super) type GroupEffect<T> = Effect<T, Answer, GroupRecord, Purpose<T>>;

/// The purpose of a write, which decides what happens when the write succeeds or fails.
#[derive(Debug)]
pub enum Purpose<T> {
    /// An offset commit. A refused offset has `None` in `places` and its error in `codes`.
    Commit {
        /// The group that commits.
        group: GroupId,
        /// Whether the offsets belong to a transaction.
        kind: CommitKind,
        /// For each offset, the partition that is being written.
        places: Vec<Option<Place>>,
        /// The client that waits for the codes.
        to: T,
        /// One code per offset. If the write fails, its error replaces [`ErrorCode::None`].
        codes: Vec<ErrorCode>,
    },
    /// The leader's assignment for a generation.
    Assigned {
        /// The group whose members wait for their assignments.
        group: GroupId,
        /// The assigned generation. If the group is in another one by now, the outcome of the write is ignored.
        generation: i32,
    },
    /// A restarted static member has replaced its previous member id.
    Replaced {
        /// The client of the restarted member.
        to: T,
        /// Sent if the write succeeds.
        answer: Answer,
    },
    /// Changes to a consumer group, with the answers to its members.
    Consumer {
        /// The group whose state the records change.
        group: GroupId,
        /// Sent if the write succeeds; otherwise each member gets an error.
        answers: Vec<(T, Answer)>,
    },
    /// The group has lost its last member.
    Emptied,
    /// An administrator has deleted offsets.
    OffsetsDeleted {
        /// The group. Removed from memory if nothing is left of it.
        group: GroupId,
        /// The administrator's client that waits for the answer.
        to: T,
        /// Sent if the write succeeds.
        answer: Answer,
    },
    /// Offsets were deleted because they expired, or because their topic or group was deleted.
    OffsetsForgotten {
        /// The group. Removed from memory if nothing is left of it.
        group: GroupId,
    },
    /// A group was deleted, on request or because nothing was left of it.
    Deleted {
        /// The group that is deleted.
        group: GroupId,
        /// The client that requested the deletion. `None`: there was no request.
        to: Option<T>,
    },
}

impl<T> GroupShard<T> {
    /// Creates a shard without groups. Replaying the records adds them.
    pub fn new(settings: GroupSettings) -> GroupShard<T> {
        GroupShard {
            groups: BTreeMap::new(),
            consumers: BTreeMap::new(),
            transactions: BTreeMap::new(),
            context: Context {
                settings,
                timers: Default::default(),
                retention_clock: SettledClock::new(Now::at(0)),
                effects: Vec::new(),
                metadata_bytes: 0,
                member_bytes_max: METADATA_BYTES_MAX,
                offsets: 0,
                image: Default::default(),
            },
        }
    }

    /// Gives it metadata before any request brings some, so that restored members get their groups' own timeouts.
    pub fn with_image(mut self, image: &Arc<MetadataImage>) -> GroupShard<T> {
        self.context.see(image);
        self
    }

    pub(super) fn forget_if_vacant(&mut self, id: &GroupId) {
        if self.groups.get(id).is_some_and(Group::is_vacant) {
            self.groups.remove(id);
        }
    }

    fn group(&mut self, id: &GroupId) -> &mut Group<T> {
        let new = || Group::new(id.clone());
        self.groups.entry(id.clone()).or_insert_with(new)
    }

    /// Changes a group's offsets, and keeps count of them.
    pub(super) fn change_offsets(&mut self, id: &GroupId, change: impl FnOnce(&mut Offsets)) {
        let offsets = &mut self.group(id).offsets;
        let before = offsets.len();
        change(offsets);
        let after = offsets.len();
        self.context.offsets = self.context.offsets + after - before;
        self.forget_if_vacant(id);
    }

    fn take_effects(&mut self) -> Vec<GroupEffect<T>> {
        std::mem::take(&mut self.context.effects)
    }

    fn timer(&mut self, now: Now, at: Uptime, timer: Timer) {
        let id = match &timer {
            Timer::Retention => return self.expire(now),
            Timer::Join(id) | Timer::Sync(id) => id.clone(),
            Timer::Session(id, _) | Timer::Pending(id, _) => id.clone(),
            Timer::Consumer(id, member, wait) => {
                if let Some(consumers) = self.consumers.get_mut(id) {
                    let what = (member.clone(), *wait);
                    consumers.timer(&mut self.context, now, at, what);
                }
                return;
            }
        };
        // A classic group that is being converted to a consumer group makes no decisions any more.
        if self.consumers.contains_key(&id) {
            return;
        }
        let Some(group) = self.groups.get_mut(&id) else {
            return;
        };
        let context = &mut self.context;
        match timer {
            Timer::Join(_) => group.join_timer(context, now, at),
            Timer::Sync(_) => group.sync_timer(context, now, at),
            Timer::Session(_, member) => group.session_timer(context, now, at, &member),
            Timer::Pending(_, member) => group.pending_timer(context, now, &member),
            Timer::Consumer(..) | Timer::Retention => {}
        }
        self.forget_if_vacant(&id);
    }

    fn replay_consumers(&mut self, id: GroupId, protocol: GroupProtocol, record: &ConsumerRecord) {
        let new = || ConsumerGroup::new(id.clone(), protocol, Vec::new());
        let group = self.consumers.entry(id.clone()).or_insert_with(new);
        // A deleted group of another protocol may have had the name.
        group.protocol = protocol;
        let state = &mut group.state;
        let size = |state: &ConsumerState| match record {
            ConsumerRecord::Member(member, _) => {
                let member = state.member(member.as_str());
                member.map_or(0, |member| member.metadata.size())
            }
            ConsumerRecord::Topology(_) => state.topology().map_or(0, |it| it.size()),
            _ => 0,
        };
        let before = size(state);
        state.replay(record);
        self.context.metadata_bytes = self.context.metadata_bytes + size(state) - before;
    }

    /// Processes a request. The answer is sent at once, or when the records that it depends on are committed.
    pub(super) fn decide(&mut self, now: Now, request: Request, to: T) {
        if let Some(image) = request.image() {
            self.context.see(image);
        }
        if let Some(answer) = self.refuse_other_protocol(&request) {
            return self.context.answer(to, answer);
        }
        let Some((request, to)) = self.for_consumers(now, request, to) else {
            return;
        };
        let answer = match request {
            Request::Join(request) => return self.join(now, request, to),
            Request::Sync(request) => return self.sync(now, request, to),
            Request::Commit(request) => return self.commit(now, request, to),
            Request::DeleteOffsets(request) => return self.delete_offsets(request, to),
            Request::Delete(group) => return self.delete(&group, to),
            Request::Heartbeat(request) => Answer::Code(self.heartbeat(now, &request)),
            Request::Leave(request) => Answer::Leave(self.leave(now, &request)),
            // `for_consumers` has already handled these.
            Request::ConsumerHeartbeat(_)
            | Request::ShareHeartbeat(_)
            | Request::StreamsHeartbeat(_)
            | Request::ConfirmEmptyShare(_) => Answer::Code(ErrorCode::UnknownServerError),
            Request::Fetch(request) => self.fetch(&request),
            Request::Describe(group) => Answer::Described(self.describe_group(&group)),
            Request::DescribeConsumers(group) => {
                Answer::ConsumersDescribed(self.describe_consumers(&group, GroupProtocol::Consumer))
            }
            Request::DescribeShare(group) => {
                Answer::ConsumersDescribed(self.describe_consumers(&group, GroupProtocol::Share))
            }
            Request::DescribeStreams(group, _) => {
                Answer::ConsumersDescribed(self.describe_consumers(&group, GroupProtocol::Streams))
            }
            Request::List => Answer::Listed(self.list()),
            Request::Topics => Answer::Topics(self.topics()),
            Request::ForgetTopics(topics) => {
                self.forget_topics(&topics);
                Answer::Code(ErrorCode::None)
            }
        };
        self.context.answer(to, answer);
    }
}

impl<T: Send + Unpin + 'static> Core for GroupShard<T> {
    type Request = Request;
    type Answer = Answer;
    type Ticket = T;
    type Record = GroupRecord;
    type Purpose = Purpose<T>;

    fn replay(&mut self, record: &GroupRecord) {
        match record.clone() {
            GroupRecord::Offset {
                group,
                topic,
                partition,
                offset,
            } => self.replay_offset(&group, (topic, partition), offset),
            GroupRecord::Group { group, stored } => {
                self.group(&group).stored = stored;
                self.forget_if_vacant(&group);
            }
            GroupRecord::Consumer { group, record } => {
                self.replay_consumers(group, GroupProtocol::Consumer, &record)
            }
            GroupRecord::Share { group, record } => {
                self.replay_consumers(group, GroupProtocol::Share, &record)
            }
            GroupRecord::Streams { group, record } => {
                self.replay_consumers(group, GroupProtocol::Streams, &record)
            }
        }
    }

    /// Transactions write only offsets, and no tombstones.
    fn replay_pending(&mut self, producer_id: i64, record: &GroupRecord) {
        if let GroupRecord::Offset {
            group,
            topic,
            partition,
            offset: Some(offset),
        } = record.clone()
        {
            self.replay_pending_offset(producer_id, &group, (topic, partition), offset);
        }
    }

    fn replay_marker(&mut self, producer_id: i64, outcome: Outcome) {
        self.end_transaction(producer_id, outcome);
    }

    fn set_batch_bytes_max(&mut self, bytes: usize) {
        self.context.member_bytes_max = bytes.max(METADATA_BYTES_MAX);
    }

    fn loaded(&mut self, now: Now) -> Vec<GroupEffect<T>> {
        for group in self.groups.values_mut() {
            group.restore(&mut self.context, now);
        }
        self.consumers.retain(|_, consumers| !consumers.is_vacant());
        for consumers in self.consumers.values_mut() {
            consumers.restore(&mut self.context, now);
        }
        self.context.retention_clock = SettledClock::new(now);
        self.context.set_timer(now.uptime, Timer::Retention);
        self.take_effects()
    }

    fn handle(&mut self, now: Now, request: Request, to: T) -> Vec<GroupEffect<T>> {
        self.decide(now, request, to);
        self.take_effects()
    }

    fn written(
        &mut self,
        now: Now,
        purpose: Purpose<T>,
        written: Result<(), ErrorCode>,
    ) -> Vec<GroupEffect<T>> {
        match purpose {
            Purpose::Commit {
                group,
                kind,
                places,
                to,
                codes,
            } => self.committed(&group, (kind, &places), to, codes, written),
            Purpose::Assigned { group, generation } => {
                // A group that is being converted ignores this outcome. Its members are answered when the conversion is
                // committed or fails.
                let classic = match self.consumers.contains_key(&group) {
                    true => None,
                    false => self.groups.get_mut(&group),
                };
                if let Some(group) = classic {
                    group.assigned(&mut self.context, now, generation, written);
                }
            }
            Purpose::Replaced { to, answer } => {
                let answer = match written.map_err(write_error) {
                    Ok(()) => answer,
                    Err(error) => Answer::Join(JoinAnswer::refused(error, MemberId::default())),
                };
                self.context.answer(to, answer);
            }
            Purpose::Consumer { group, answers } => {
                self.consumers_written(now, &group, answers, written);
            }
            Purpose::Emptied => {}
            Purpose::OffsetsDeleted { group, to, answer } => {
                let answer = match written {
                    Ok(()) => answer,
                    Err(error) => Answer::Code(write_error(error)),
                };
                self.context.answer(to, answer);
                self.forget_if_vacant(&group);
            }
            Purpose::OffsetsForgotten { group } => self.forget_if_vacant(&group),
            Purpose::Deleted { group, to } => self.deleted(&group, to, written),
        }
        self.take_effects()
    }

    fn next_tick(&self) -> Option<Uptime> {
        self.context.timers.first().map(|(at, _)| *at)
    }

    fn tick(&mut self, now: Now) -> Vec<GroupEffect<T>> {
        while self.next_tick().is_some_and(|at| at <= now.uptime) {
            if let Some((at, timer)) = self.context.timers.pop_first() {
                self.timer(now, at, timer);
            }
        }
        self.take_effects()
    }

    fn gauges(&self) -> Vec<(&'static str, i64)> {
        let groups = self.groups.values();
        let classic: usize = groups.clone().map(|group| group.members.len()).sum();
        let offsets: usize = groups.map(|group| group.offsets.len()).sum();
        let consumers = self.consumers.values();
        let consumers: usize = consumers.map(|group| group.state.members().len()).sum();
        let classic_ids = self.groups.keys().filter(|id| !self.has_consumers(id));
        let consumer_ids = self.consumers.keys().filter(|id| self.has_consumers(id));
        let listed = classic_ids.count() + consumer_ids.count();
        let members = classic + consumers;
        let counts = [
            ("groups", listed),
            ("members", members),
            ("offsets", offsets),
        ];
        let gauges = counts.map(|(name, count)| (name, i64::try_from(count).unwrap_or(i64::MAX)));
        gauges.to_vec()
    }
}
