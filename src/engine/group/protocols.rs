//! Keeps share groups and streams groups apart from the others, with which they have their names in common. A share group
//! never changes its protocol. A streams group and a classic group become each other while they are empty.

use super::consumer::ConsumerGroup;
use super::settings::NAME_BYTES_MAX;
use super::streams::{self, StreamsHeartbeatRequest};
use super::{
    Answer, CommitAnswer, GroupId, GroupProtocol, GroupRecord, GroupShard, GroupState, JOIN_EPOCH,
    Request,
};
use klamm_model::{ErrorCode, Refusal};

impl<T> GroupShard<T> {
    pub(super) fn has_protocol(&self, id: &GroupId, protocol: GroupProtocol) -> bool {
        self.consumers
            .get(id)
            .is_some_and(|it| it.protocol == protocol)
    }

    /// Creates the share group in memory if its name is free. Its records are written later.
    pub(super) fn begin_share_group(&mut self, id: &GroupId) -> Result<(), Refusal> {
        if self.has_protocol(id, GroupProtocol::Share) {
            return Ok(());
        }
        if id.is_empty() || id.as_str().len() > NAME_BYTES_MAX {
            return Err(ErrorCode::InvalidGroupId.into());
        }
        if self.groups.contains_key(id) || self.consumers.contains_key(id) {
            return Err(not_found(format!("Group {id} is not a share group.")));
        }
        self.begin(id, GroupProtocol::Share, Vec::new())
    }

    /// The same for a streams group. It takes over the offsets of an empty classic group.
    pub(super) fn begin_streams_group(
        &mut self,
        request: &StreamsHeartbeatRequest,
    ) -> Result<(), Refusal> {
        streams::check(request)?;
        let id = &request.common.group;
        if self.has_protocol(id, GroupProtocol::Streams) {
            return Ok(());
        }
        let classic = self.groups.get(id);
        if self.consumers.contains_key(id)
            || classic.is_some_and(|it| it.state != GroupState::Empty)
        {
            return Err(not_found(format!("Group {id} is not a streams group.")));
        }
        if request.common.epoch != JOIN_EPOCH {
            return Err(not_found(format!("Streams group {id} not found.")));
        }
        let tombstone = classic.map(|_| GroupRecord::Group {
            group: id.clone(),
            stored: None,
        });
        self.begin(id, GroupProtocol::Streams, Vec::from_iter(tombstone))
    }

    fn begin(
        &mut self,
        id: &GroupId,
        protocol: GroupProtocol,
        prelude: Vec<GroupRecord>,
    ) -> Result<(), Refusal> {
        self.check_room_for_group()?;
        self.consumers.insert(
            id.clone(),
            ConsumerGroup::new(id.clone(), protocol, prelude),
        );
        Ok(())
    }

    /// The answer to a request that the protocol of its group doesn't have.
    pub(super) fn refuse_other_protocol(&self, request: &Request) -> Option<Answer> {
        use GroupProtocol::{Share, Streams};
        let (id, refused_by, code): (_, &[_], _) = match request {
            Request::Join(it) => (&it.group, &[Share], ErrorCode::InconsistentGroupProtocol),
            Request::Sync(it) => (&it.group, &[Share, Streams], ErrorCode::UnknownMemberId),
            Request::Heartbeat(it) => (&it.group, &[Share, Streams], ErrorCode::UnknownMemberId),
            Request::Leave(it) => (&it.group, &[Share], ErrorCode::UnknownMemberId),
            Request::ConsumerHeartbeat(it) => {
                (&it.group, &[Share, Streams], ErrorCode::GroupIdNotFound)
            }
            Request::Commit(it) => (&it.group, &[Share], ErrorCode::GroupIdNotFound),
            Request::DeleteOffsets(it) => (&it.group, &[Share], ErrorCode::GroupIdNotFound),
            _ => return None,
        };
        let protocol = self.consumers.get(id)?.protocol;
        refused_by.contains(&protocol).then(|| match request {
            Request::Commit(it) => Answer::Commit(CommitAnswer(vec![code; it.offsets.len()])),
            _ => request.refused(Refusal::new(
                code,
                format!("Group {id} is a {} group.", protocol.name()),
            )),
        })
    }
}

fn not_found(message: String) -> Refusal {
    Refusal::new(ErrorCode::GroupIdNotFound, message)
}
