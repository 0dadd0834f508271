//! Describes a consumer group, and checks whether a client may commit or fetch the group's offsets.

use super::super::{CommitRequest, FetchRequest, NewOffset};
use super::group::ConsumerGroup;
use super::messages::{DescribedConsumer, DescribedConsumerGroup};
use super::streams::{Role, TaskSet};
use super::target::assignor_of;
use super::{ConsumerMember, ConsumerSettings, ConsumerState, Partitions};
use crate::group::{ConsumerGroupState, GroupProtocol};
use crate::metadata::MetadataImage;
use klamm_model::ErrorCode;

impl<T> ConsumerGroup<T> {
    /// A share group has no rebalances that its members would wait for.
    pub fn reported_state(&self) -> ConsumerGroupState {
        match self.protocol {
            GroupProtocol::Share if !self.state.members().is_empty() => ConsumerGroupState::Stable,
            _ => self.state.state(),
        }
    }

    pub fn describe(
        &self,
        settings: &ConsumerSettings,
        image: &MetadataImage,
    ) -> DescribedConsumerGroup {
        let state = &self.state;
        let members = state
            .members()
            .iter()
            .map(|(id, member)| DescribedConsumer {
                member: id.clone(),
                metadata: member.metadata.clone(),
                current: member.current.clone(),
                target: Partitions::clone(&state.target(id.as_str())),
            });
        DescribedConsumerGroup {
            state: self.reported_state(),
            epoch: state.epoch(),
            target_epoch: state.target_epoch(),
            assignor: match self.protocol {
                GroupProtocol::Share => "simple",
                GroupProtocol::Streams => "sticky",
                _ => assignor_of(state, settings).name(),
            },
            members: members.collect(),
            streams: state.topology().map(|it| self.streams.describe(it, image)),
        }
    }

    /// A member that is being removed can't commit any more. The same write may assign its partitions to another
    /// member, which then fetches their offsets.
    pub fn check_commit(&self, request: &CommitRequest) -> Result<(), ErrorCode> {
        self.state.check_commit(request)?;
        let is_member = |state: &ConsumerState| state.member(request.member.as_str()).is_some();
        let next = self.next.as_ref().filter(|next| !next.is_absent());
        match next.is_some_and(|next| is_member(&self.state) && !is_member(next)) {
            true => Err(ErrorCode::UnknownMemberId),
            false => Ok(()),
        }
    }
}

impl ConsumerState {
    /// A client that isn't a member may only commit to a group without members, or in a transaction. A member may also
    /// finish a commit that it started in an earlier epoch, if it has owned the partitions since then.
    fn check_commit(&self, request: &CommitRequest) -> Result<(), ErrorCode> {
        if request.generation < 0 && self.members().is_empty() {
            return Ok(());
        }
        if request.transaction.is_some() && request.is_anonymous() {
            return Ok(());
        }
        let member = self.member(request.member.as_str());
        let member = member.ok_or(ErrorCode::UnknownMemberId)?;
        if request.predates_member_epochs && !member.speaks_classic() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let since = &member.current.since;
        let is_still_its_own = |offset: &NewOffset| {
            let assigned_as = match self.topology() {
                Some(topology) => topology
                    .reader_of(&offset.topic)
                    .map(|id| TaskSet(Role::Active, id).into()),
                None => Some(offset.topic_id),
            };
            let since = assigned_as.and_then(|id| since.get(&(id, offset.partition)));
            since.is_some_and(|since| request.generation >= *since)
        };
        let is_late = request.generation < member.current.epoch;
        match is_late && request.offsets.iter().all(is_still_its_own) {
            true => Ok(()),
            false => check_epoch(member, request.generation),
        }
    }

    /// A client that doesn't claim to be a member may fetch all offsets.
    pub fn check_fetch(&self, request: &FetchRequest) -> Result<(), ErrorCode> {
        match &request.member {
            None if request.epoch < 0 => Ok(()),
            member => {
                let member = member.as_ref().map_or("", |member| member.as_str());
                let member = self.member(member).ok_or(ErrorCode::UnknownMemberId)?;
                check_epoch(member, request.epoch)
            }
        }
    }

    pub fn is_subscribed_to(&self, topic: &str) -> bool {
        if let Some(topology) = self.topology() {
            return !self.members().is_empty() && topology.reader_of(topic).is_some();
        }
        let mut members = self.members().values();
        members.any(|member| {
            let mut names = self.topic_names_of(&member.metadata);
            names.any(|name| **name == *topic)
        })
    }
}

fn check_epoch(member: &ConsumerMember, epoch: i32) -> Result<(), ErrorCode> {
    match epoch == member.current.epoch {
        true => Ok(()),
        false if member.speaks_classic() => Err(ErrorCode::IllegalGeneration),
        false => Err(ErrorCode::StaleMemberEpoch),
    }
}
