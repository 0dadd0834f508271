//! Administrative requests: list, describe and delete groups.

use bytes::Bytes;

use super::context::{Context, write_error};
use super::offsets::forget;
use super::rebalance::Group;
use super::shard::{GroupShard, Purpose};
use super::{
    Answer, DescribedGroup, GroupId, GroupProtocol, GroupRecord, GroupState, ListedGroup,
    StoredMember,
};
use klamm_model::ErrorCode;

impl<T> GroupShard<T> {
    pub(super) fn list(&self) -> Vec<ListedGroup> {
        let classic = self
            .groups
            .values()
            .filter(|group| !self.has_consumers(&group.id));
        let classic = classic.map(|group| ListedGroup {
            group: group.id.clone(),
            protocol: GroupProtocol::Classic,
            protocol_type: group.protocol_type.clone().unwrap_or_default(),
            state: group.state.name(),
        });
        let consumer = self
            .consumers
            .iter()
            .filter(|(id, _)| self.has_consumers(id));
        let consumer = consumer.map(|(id, group)| ListedGroup {
            group: id.clone(),
            protocol: group.protocol,
            protocol_type: group.protocol.name().into(),
            state: group.reported_state().name(),
        });
        classic.chain(consumer).collect()
    }

    pub(super) fn describe_group(&self, id: &GroupId) -> Result<DescribedGroup, ErrorCode> {
        let group = self.groups.get(id).filter(|_| !self.has_consumers(id));
        Ok(group.ok_or(ErrorCode::GroupIdNotFound)?.describe())
    }

    pub(super) fn delete(&mut self, id: &GroupId, to: T) {
        if self.has_consumers(id) {
            return self.delete_consumers(id, Some(to));
        }
        let error = match self.groups.get_mut(id) {
            None => ErrorCode::GroupIdNotFound,
            Some(group) => match group.state {
                GroupState::Dead => ErrorCode::GroupIdNotFound,
                GroupState::Empty if group.offsets.has_in_flight_transactional() => {
                    // The client asks again. By then the offsets are pending, and the tombstones come after them.
                    ErrorCode::CoordinatorNotAvailable
                }
                GroupState::Empty => {
                    return group.delete(&mut self.context, Some(to), Vec::new());
                }
                _ => ErrorCode::NonEmptyGroup,
            },
        };
        self.context.answer(to, Answer::Code(error));
    }

    /// Handles the outcome of writing the group's deletion.
    pub(super) fn deleted(&mut self, id: &GroupId, to: Option<T>, written: Result<(), ErrorCode>) {
        let error = match written {
            Ok(()) => {
                let gone = self.groups.remove(id);
                self.context.offsets -= gone.map_or(0, |group| group.offsets.len());
                self.forget_consumers_if_vacant(id);
                ErrorCode::None
            }
            Err(error) => {
                if let Some(group) = self.groups.get_mut(id) {
                    group.state = GroupState::Empty;
                }
                write_error(error)
            }
        };
        if let Some(to) = to {
            self.context.answer(to, Answer::Code(error));
        }
    }
}

impl<T> Group<T> {
    fn describe(&self) -> DescribedGroup {
        // The members' metadata are those for the chosen protocol, so they are only available in a stable group.
        let is_stable = self.state == GroupState::Stable;
        let stable = self.protocol.as_deref().filter(|_| is_stable);
        let members = self.members.values().map(|member| match stable {
            Some(protocol) => member.stored(protocol, member.assignment.clone()),
            None => StoredMember {
                subscription: Bytes::new(),
                ..member.stored("", Bytes::new())
            },
        });
        DescribedGroup {
            state: self.state,
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol: stable.unwrap_or_default().into(),
            members: members.collect(),
        }
    }

    /// Deletes the group. From now on, clients can't join it or commit to it. `also` contains the tombstones for the
    /// group's records of the other protocol.
    pub(super) fn delete(
        &mut self,
        context: &mut Context<T>,
        to: Option<T>,
        also: Vec<GroupRecord>,
    ) {
        self.state = GroupState::Dead;
        let places = self.offsets.places().into_iter().collect();
        forget(context, &self.id, places);
        let record = GroupRecord::Group {
            group: self.id.clone(),
            stored: None,
        };
        let records = also.into_iter().chain([record]).collect();
        let group = self.id.clone();
        context.write(records, Purpose::Deleted { group, to });
    }
}
