//! Committed offsets: commit, fetch, deletion and expiry.

use super::committed::{CommitKind, Offsets, Place};
use super::context::{Context, write_error};
use super::rebalance::Group;
use super::settings::{GROUPS_MAX, NAME_BYTES_MAX, TOMBSTONES_IN_A_BATCH_MAX};
use super::shard::{GroupShard, Purpose};
use super::stored::CommittedOffset;
use super::{
    Answer, CommitAnswer, CommitRequest, FetchAnswer, FetchRequest, GroupId, GroupRecord,
    GroupState, NamedTopic, NewOffset, OffsetDeletion,
};
use crate::coordinator::Effect;
use klamm_model::{Collect, ErrorCode, LeaderEpoch, Now, Offset, Timestamp, TopicId};
use klamm_wire::consumer_protocol::{CONSUMER, subscribed_topics};

impl<T> GroupShard<T> {
    pub(super) fn commit(&mut self, now: Now, request: CommitRequest, to: T) {
        let count = request.offsets.len();
        let refused = |error| Answer::Commit(CommitAnswer(vec![error; count]));
        let id = request.group.clone();
        let is_transactional = request.transaction.is_some();
        if is_transactional && id.is_empty() {
            return self.context.answer(to, refused(ErrorCode::InvalidGroupId));
        }
        if let Some(consumers) = self.consumers_of(&id) {
            if let Err(error) = consumers.check_commit(&request) {
                return self.context.answer(to, refused(error));
            }
            let group = (self.groups.entry(id.clone())).or_insert_with(|| Group::new(id));
            return match group.state {
                GroupState::Dead => {
                    let error = ErrorCode::CoordinatorNotAvailable;
                    self.context.answer(to, refused(error));
                }
                _ => group.commit(&mut self.context, now, request, to),
            };
        }
        if !self.groups.contains_key(&id) {
            let error = match request.generation {
                0.. if request.predates_member_epochs => ErrorCode::IllegalGeneration,
                0.. => ErrorCode::GroupIdNotFound,
                _ if id.as_str().len() > NAME_BYTES_MAX => ErrorCode::InvalidGroupId,
                _ if self.groups.len() >= GROUPS_MAX => ErrorCode::PolicyViolation,
                _ => ErrorCode::None,
            };
            if !error.is_ok() {
                return self.context.answer(to, refused(error));
            }
            self.groups.insert(id.clone(), Group::new(id.clone()));
        }
        let Some(group) = self.groups.get_mut(&id) else {
            return;
        };
        match group.check_commit(&request) {
            Ok(()) => group.commit(&mut self.context, now, request, to),
            Err(error) => self.context.answer(to, refused(error)),
        }
        self.forget_if_vacant(&id);
    }

    pub(super) fn committed(
        &mut self,
        group: &GroupId,
        (kind, places): (CommitKind, &[Option<Place>]),
        to: T,
        codes: Vec<ErrorCode>,
        written: Result<(), ErrorCode>,
    ) {
        if let Some(group) = self.groups.get_mut(group) {
            let written = places.iter().flatten();
            written.for_each(|place| group.offsets.end(kind, place));
        }
        let error = match written {
            Ok(()) => ErrorCode::None,
            Err(ErrorCode::MessageTooLarge) => ErrorCode::InvalidCommitOffsetSize,
            Err(error) => write_error(error),
        };
        let codes = codes.into_iter().map(|code| match code {
            ErrorCode::None => error,
            refused => refused,
        });
        let answer = Answer::Commit(CommitAnswer(codes.collect()));
        self.context.answer(to, answer);
        self.forget_if_vacant(group);
    }

    pub(super) fn fetch(&self, request: &FetchRequest) -> Answer {
        let consumers = self.consumers_of(&request.group);
        let refusal = consumers.and_then(|c| c.state.check_fetch(request).err());
        match refusal {
            Some(error) => Answer::Code(error),
            None => Answer::Fetch(self.committed_offsets(request)),
        }
    }

    fn committed_offsets(&self, request: &FetchRequest) -> FetchAnswer {
        let none = Offsets::default();
        let offsets = (self.groups.get(&request.group)).map_or(&none, |group| &group.offsets);
        let (image, stability) = (&request.image, request.stability);
        let Some(asked) = &request.partitions else {
            return FetchAnswer(offsets.all(image, stability));
        };
        let fetched = asked.iter().map(|(topic, partitions)| {
            let id = image.topic_by_name(topic).map(|topic| topic.id);
            let places = partitions.iter().map(|index| (topic.clone(), *index));
            let fetched = places.map(|place| offsets.fetch(&place, id, stability));
            (topic.clone(), fetched.collect())
        });
        FetchAnswer(fetched.collect())
    }

    pub(super) fn delete_offsets(&mut self, request: OffsetDeletion, to: T) {
        let (codes, records) = match self.deletions(&request) {
            Ok(deletions) => deletions,
            Err(error) => return self.context.answer(to, Answer::Code(error)),
        };
        let answer = Answer::Commit(CommitAnswer(codes));
        match records.is_empty() {
            true => self.context.answer(to, answer),
            false => {
                let group = request.group;
                let purpose = Purpose::OffsetsDeleted { group, to, answer };
                self.context.write(records, purpose);
            }
        }
    }

    /// One error code per offset, and the tombstones for the offsets that may be deleted.
    fn deletions(
        &self,
        request: &OffsetDeletion,
    ) -> Result<(Vec<ErrorCode>, Vec<GroupRecord>), ErrorCode> {
        self.check_deletion(&request.group)?;
        let group = self.groups.get(&request.group);
        let known = group.map(|group| group.offsets.places());
        let known = known.unwrap_or_default();
        let mut codes = Vec::with_capacity(request.partitions.len());
        let mut records = Vec::new();
        for place in &request.partitions {
            let is_subscribed = self.is_subscribed_to(&request.group, &place.0);
            codes.push(match is_subscribed {
                true => ErrorCode::GroupSubscribedToTopic,
                false => ErrorCode::None,
            });
            if !is_subscribed && known.contains(place) {
                if group.is_some_and(|group| group.offsets.is_in_flight_transactional(place)) {
                    // The client asks again. By then the offset is pending, and the tombstone comes after it.
                    return Err(ErrorCode::CoordinatorNotAvailable);
                }
                records.push(tombstone(&request.group, place.clone()));
            }
        }
        Ok((codes, records))
    }

    /// Checks whether any offsets of the group can be deleted.
    fn check_deletion(&self, id: &GroupId) -> Result<(), ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let group = self.groups.get(id);
        match (group, self.consumers_of(id)) {
            (Some(group), _) if group.state == GroupState::Dead => Err(ErrorCode::GroupIdNotFound),
            (_, Some(_)) => Ok(()),
            (None, None) => Err(ErrorCode::GroupIdNotFound),
            (Some(group), None) => {
                let uses_consumers = group.protocol_type.as_deref() == Some(CONSUMER);
                match group.state == GroupState::Empty || uses_consumers {
                    true => Ok(()),
                    false => Err(ErrorCode::NonEmptyGroup),
                }
            }
        }
    }

    fn is_subscribed_to(&self, id: &GroupId, topic: &str) -> bool {
        match self.consumers_of(id) {
            Some(consumers) => consumers.state.is_subscribed_to(topic),
            None => (self.groups.get(id)).is_some_and(|group| group.is_subscribed_to(topic)),
        }
    }

    /// Deletes the offsets of these deleted topics, so that they don't apply to new topics of the same names.
    pub(super) fn forget_topics(&mut self, topics: &[NamedTopic]) {
        let names = topics.iter().map(|(name, _)| name).collect_set();
        let ids = topics.iter().map(|(_, id)| *id).collect_set();
        for group in self.groups.values() {
            let is_gone = |place: &Place| {
                let is_deleted = |id| id == TopicId::NONE || ids.contains(&id);
                names.contains(&place.0) && group.offsets.topic_ids(place).all(is_deleted)
            };
            let places = group.offsets.places().into_iter();
            let places = places.filter(is_gone).collect();
            forget(&mut self.context, &group.id, places);
        }
    }

    /// The topics of all committed and pending offsets.
    pub(super) fn topics(&self) -> Vec<NamedTopic> {
        let topics = self
            .groups
            .values()
            .flat_map(|group| group.offsets.topics());
        let topics = topics.collect_set();
        let topics = topics.into_iter().map(|(topic, id)| (topic.clone(), id));
        topics.collect()
    }
}

fn tombstone(group: &GroupId, (topic, partition): Place) -> GroupRecord {
    GroupRecord::Offset {
        group: group.clone(),
        topic,
        partition,
        offset: None,
    }
}

/// Writes tombstones for these offsets.
pub(super) fn forget<T>(context: &mut Context<T>, group: &GroupId, places: Vec<Place>) {
    for places in places.chunks(TOMBSTONES_IN_A_BATCH_MAX) {
        let records = places.iter().map(|place| tombstone(group, place.clone()));
        let purpose = Purpose::OffsetsForgotten {
            group: group.clone(),
        };
        context.write(records.collect(), purpose);
    }
}

impl<T> Group<T> {
    /// Checks whether the client may commit. A client that isn't a member may only commit to a group without members,
    /// or in a transaction, where the producer's epoch fences it.
    fn check_commit(&self, request: &CommitRequest) -> Result<(), ErrorCode> {
        if self.state == GroupState::Dead {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        if request.generation < 0 && self.state == GroupState::Empty {
            return Ok(());
        }
        let is_transactional = request.transaction.is_some();
        if request.is_anonymous() {
            return match is_transactional {
                true => Ok(()),
                false => Err(ErrorCode::UnknownMemberId),
            };
        }
        let instance = request.instance.as_ref();
        self.check_generation(&request.member, instance, request.generation)?;
        // Producers don't handle REBALANCE_IN_PROGRESS. A partition's next owner waits until the offset is stable.
        match self.state {
            GroupState::CompletingRebalance if !is_transactional => {
                Err(ErrorCode::RebalanceInProgress)
            }
            _ => Ok(()),
        }
    }

    fn commit(&mut self, context: &mut Context<T>, now: Now, request: CommitRequest, to: T) {
        let kind = match &request.transaction {
            Some(transaction) => CommitKind::Transactional {
                producer_id: transaction.producer.id,
            },
            None => {
                self.hear(context, now, &request.member);
                CommitKind::Plain
            }
        };
        let metadata_max = context.settings.offset_metadata_max_bytes;
        let expires = request.retention_ms.map(|ms| (now + ms.max(0)).wall);
        let mut codes = Vec::with_capacity(request.offsets.len());
        let mut places = Vec::with_capacity(request.offsets.len());
        let mut records = Vec::with_capacity(request.offsets.len());
        for mut new in request.offsets {
            if expires.is_some() {
                // The record format with an expiry time has no fields for these.
                (new.topic_id, new.leader_epoch) = (TopicId::NONE, LeaderEpoch::NONE);
            }
            let place = (new.topic.clone(), new.partition);
            let is_copy = kind == CommitKind::Plain && new.leader_epoch == LeaderEpoch::MIRRORED;
            let code = if new.metadata.len() > metadata_max {
                ErrorCode::OffsetMetadataTooLarge
            } else if is_copy && !self.offsets.accepts_copy(&place, new.topic_id) {
                ErrorCode::UnexpectedOffset
            } else if !self.offsets.has_room_for(kind, &place, context.offsets) {
                ErrorCode::InvalidCommitOffsetSize
            } else {
                self.offsets.begin(kind, &place, new.topic_id);
                records.push(match is_copy && new.offset == Offset::NONE {
                    true => tombstone(&self.id, place.clone()),
                    false => self.offset_record(now.wall, expires, new),
                });
                ErrorCode::None
            };
            codes.push(code);
            places.push(code.is_ok().then_some(place));
        }
        if records.is_empty() {
            return context.answer(to, Answer::Commit(CommitAnswer(codes)));
        }
        let purpose = Purpose::Commit {
            group: self.id.clone(),
            kind,
            places,
            to,
            codes,
        };
        match request.transaction {
            None => context.write(records, purpose),
            Some(transaction) => context.effects.push(Effect::WriteInTransaction {
                records,
                transaction,
                purpose,
            }),
        }
    }

    fn offset_record(
        &self,
        now: Timestamp,
        expires: Option<Timestamp>,
        new: NewOffset,
    ) -> GroupRecord {
        GroupRecord::Offset {
            group: self.id.clone(),
            topic: new.topic,
            partition: new.partition,
            offset: Some(CommittedOffset {
                topic_id: new.topic_id,
                offset: new.offset,
                leader_epoch: new.leader_epoch,
                metadata: new.metadata,
                commit_timestamp: now,
                expire_timestamp: expires,
            }),
        }
    }

    /// Whether a member subscribes to the topic. A member whose subscription can't be read may subscribe to any topic.
    pub(super) fn is_subscribed_to(&self, topic: &str) -> bool {
        let protocol = self.protocol.as_deref();
        self.members.values().any(|member| {
            let metadata = member.subscription(protocol);
            subscribed_topics(&metadata).is_none_or(|topics| topics.contains(&topic))
        })
    }
}
