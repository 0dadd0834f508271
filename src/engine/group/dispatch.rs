//! Decides which protocol handles a request. While a consumer group of a name exists, it handles all member requests
//! for that name, whichever protocol they use. The classic group of the same name then only keeps the offsets.

use super::GroupProtocol;
use super::consumer::{
    ConsumerGroup, ConsumerHeartbeatRequest, JOIN_EPOCH, check_heartbeat, upgrade,
};
use super::context::Context;
use super::join::check as check_join;
use super::rebalance::Group;
use super::settings::GROUPS_MAX;
use super::shard::GroupShard;
use super::{Answer, DescribedConsumerGroup, GroupId, GroupRecord, GroupState, MemberId, Request};
use klamm_model::{ErrorCode, Now, Refusal};
use klamm_wire::consumer_protocol::CONSUMER;

impl<T> GroupShard<T> {
    /// The consumer group of this name, if its creation is committed.
    pub(super) fn consumers_of(&self, id: &GroupId) -> Option<&ConsumerGroup<T>> {
        let consumers = self.consumers.get(id);
        consumers.filter(|consumers| !consumers.state.is_absent())
    }

    pub(super) fn has_consumers(&self, id: &GroupId) -> bool {
        self.consumers_of(id).is_some()
    }

    /// Handles requests for consumer groups. Returns all other requests.
    pub(super) fn for_consumers(
        &mut self,
        now: Now,
        request: Request,
        to: T,
    ) -> Option<(Request, T)> {
        let id = match &request {
            Request::ConsumerHeartbeat(heartbeat) | Request::ShareHeartbeat(heartbeat) => {
                &heartbeat.group
            }
            Request::StreamsHeartbeat(heartbeat) => &heartbeat.common.group,
            Request::ConfirmEmptyShare(group) => group,
            Request::Join(join) => &join.group,
            Request::Sync(sync) => &sync.group,
            Request::Heartbeat(heartbeat) => &heartbeat.group,
            Request::Leave(leave) => &leave.group,
            _ => return Some((request, to)),
        };
        let id = id.clone();
        let begun = match &request {
            Request::ConsumerHeartbeat(heartbeat) => self.begin_consumers(now, heartbeat),
            Request::ShareHeartbeat(heartbeat) => {
                check_heartbeat(heartbeat, &self.context.settings.consumer)
                    .and_then(|()| self.begin_share_group(&id))
            }
            Request::StreamsHeartbeat(heartbeat) => self.begin_streams_group(heartbeat),
            Request::ConfirmEmptyShare(_) => self.begin_share_group(&id),
            _ if !self.consumers.contains_key(&id) => return Some((request, to)),
            Request::Join(join) => check_join(join, &self.context).map_err(Refusal::from),
            _ => Ok(()),
        };
        let is_dead = (self.groups.get(&id)).is_some_and(|group| group.state == GroupState::Dead);
        let begun = match is_dead {
            true => Err(ErrorCode::CoordinatorNotAvailable.into()),
            false => begun,
        };
        match (begun, self.consumers.get_mut(&id)) {
            (Err(refusal), _) => self.context.answer(to, request.refused(refusal)),
            (Ok(()), Some(consumers)) => consumers.request(&mut self.context, now, request, to),
            (Ok(()), None) => {}
        }
        self.forget_consumers_if_vacant(&id);
        None
    }

    /// Creates the consumer group in memory if it doesn't exist and the request may start one. Its records are written
    /// later.
    fn begin_consumers(
        &mut self,
        now: Now,
        request: &ConsumerHeartbeatRequest,
    ) -> Result<(), Refusal> {
        let settings = &self.context.settings;
        check_heartbeat(request, &settings.consumer)?;
        let id = &request.group;
        if self.consumers.contains_key(id) {
            return Ok(());
        }
        let classic = self.groups.get(id);
        let has_consumers =
            classic.is_some_and(|group| group.protocol_type.as_deref() == Some(CONSUMER));
        if request.epoch > JOIN_EPOCH && has_consumers {
            // The group became classic when this member's session ended. With Kafka's GROUP_ID_NOT_FOUND, librdkafka
            // would give up instead of joining again.
            let message = format!("Member {} is not a member of group {id}.", request.member);
            return Err(Refusal::new(ErrorCode::UnknownMemberId, message));
        }
        if request.epoch != JOIN_EPOCH {
            let message = match classic {
                Some(_) => format!("Group {id} is not a consumer group."),
                None => format!("Consumer group {id} not found."),
            };
            return Err(Refusal::new(ErrorCode::GroupIdNotFound, message));
        }
        if classic.is_none() {
            self.check_room_for_group()?;
        }
        let prelude = match classic {
            Some(classic) => upgrade(classic, settings, &self.context.image, now.wall)?,
            None => Vec::new(),
        };
        let consumers = ConsumerGroup::new(id.clone(), GroupProtocol::Consumer, prelude);
        self.consumers.insert(id.clone(), consumers);
        Ok(())
    }

    pub(super) fn check_room_for_group(&self) -> Result<(), Refusal> {
        if self.groups.len() + self.consumers.len() < GROUPS_MAX {
            return Ok(());
        }
        let message = "the coordinator has reached its limit of groups";
        Err(Refusal::new(ErrorCode::GroupMaxSizeReached, message))
    }

    /// Handles the outcome of a consumer group's write: it is committed, or nothing of it was appended.
    pub(super) fn consumers_written(
        &mut self,
        now: Now,
        id: &GroupId,
        answers: Vec<(T, Answer)>,
        written: Result<(), ErrorCode>,
    ) {
        let Some(consumers) = self.consumers.get_mut(id) else {
            return;
        };
        consumers.written(&mut self.context, now, answers, written);
        let classic = self.groups.get_mut(id);
        match (consumers.state.is_absent(), written, classic) {
            (false, Ok(()), Some(classic)) => classic.dissolve(&mut self.context),
            (true, Ok(()), Some(classic)) => classic.restore(&mut self.context, now),
            (true, Err(_), Some(classic)) => classic.resume(&mut self.context, now),
            _ => {}
        }
        if !consumers.state.is_absent() {
            consumers.work(&mut self.context, now);
        }
        self.forget_if_vacant(id);
        let Some(consumers) = self.consumers.get_mut(id) else {
            return;
        };
        if consumers.is_vacant() {
            let waiting = consumers.take_waiting();
            self.consumers.remove(id);
            for (request, to) in waiting {
                self.decide(now, request, to);
            }
        }
    }

    pub(super) fn forget_consumers_if_vacant(&mut self, id: &GroupId) {
        if self.consumers.get(id).is_some_and(ConsumerGroup::is_vacant) {
            self.consumers.remove(id);
        }
    }

    pub(super) fn describe_consumers(
        &self,
        id: &GroupId,
        protocol: GroupProtocol,
    ) -> Result<DescribedConsumerGroup, ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let consumers = self
            .consumers_of(id)
            .filter(|it| it.protocol == protocol)
            .ok_or(ErrorCode::GroupIdNotFound)?;
        Ok(consumers.describe(&self.context.settings.consumer, &self.context.image))
    }

    /// Deletes the group, on request or because nothing is left of it.
    pub(super) fn delete_consumers(&mut self, id: &GroupId, to: Option<T>) {
        let Some(consumers) = self.consumers.get(id) else {
            return;
        };
        let tombstones = consumers.state.tombstones().into_iter();
        let tombstones =
            tombstones.map(|record| GroupRecord::of(consumers.protocol, id.clone(), record));
        let is_empty = consumers.state.members().is_empty();
        let group = (self.groups.entry(id.clone())).or_insert_with(|| Group::new(id.clone()));
        let is_at_rest = consumers.is_at_rest() && !group.offsets.has_in_flight_transactional();
        let error = match (group.state, is_empty, is_at_rest) {
            (GroupState::Dead, ..) => ErrorCode::GroupIdNotFound,
            (_, true, true) => {
                return group.delete(&mut self.context, to, tombstones.collect());
            }
            (_, true, false) => ErrorCode::CoordinatorNotAvailable,
            _ => ErrorCode::NonEmptyGroup,
        };
        if let Some(to) = to {
            self.context.answer(to, Answer::Code(error));
        }
        self.forget_if_vacant(id);
    }
}

impl<T> Group<T> {
    /// Clears the classic group after its conversion to a consumer group. Waiting members get an error, retry, and are
    /// then answered as members of the consumer group.
    fn dissolve(&mut self, context: &mut Context<T>) {
        let ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for id in ids {
            self.remove(context, &id, ErrorCode::RebalanceInProgress);
        }
        let offsets = std::mem::take(&mut self.offsets);
        let stored = self.stored.take();
        *self = Group {
            offsets,
            stored,
            ..Group::new(self.id.clone())
        };
    }

    /// Resumes the classic group after its conversion failed. Its timers may have fired without effect in the meantime.
    fn resume(&mut self, context: &mut Context<T>, now: Now) {
        let ids: Vec<MemberId> = self.members.keys().cloned().collect();
        for id in ids {
            if let Some(member) = self.members.get_mut(&id) {
                member.session_timer = None;
            }
            self.hear(context, now, &id);
        }
        self.pending.clear();
        // Only wait for the current members.
        self.initial = None;
        if !self.members.is_empty() {
            self.prepare(context, now);
        }
    }
}
