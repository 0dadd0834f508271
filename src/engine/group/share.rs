//! Keeps share groups and other groups apart. They have their names in common, and neither can become the other.

use super::consumer::ConsumerGroup;
use super::settings::NAME_BYTES_MAX;
use super::{Answer, CommitAnswer, GroupId, GroupProtocol, GroupShard, Request};
use klamm_model::{ErrorCode, Refusal};

impl<T> GroupShard<T> {
    pub(super) fn is_share_group(&self, id: &GroupId) -> bool {
        self.consumers
            .get(id)
            .is_some_and(|it| it.protocol == GroupProtocol::Share)
    }

    /// Creates the share group in memory if its name is free. Its records are written later.
    pub(super) fn begin_share_group(&mut self, id: &GroupId) -> Result<(), Refusal> {
        if self.is_share_group(id) {
            return Ok(());
        }
        if id.is_empty() || id.as_str().len() > NAME_BYTES_MAX {
            return Err(ErrorCode::InvalidGroupId.into());
        }
        if self.groups.contains_key(id) || self.consumers.contains_key(id) {
            let message = format!("Group {id} is not a share group.");
            return Err(Refusal::new(ErrorCode::GroupIdNotFound, message));
        }
        self.check_room_for_group()?;
        let group = ConsumerGroup::new(id.clone(), GroupProtocol::Share, Vec::new());
        self.consumers.insert(id.clone(), group);
        Ok(())
    }

    /// The answer to a request of another protocol that names a share group.
    pub(super) fn refuse_for_share_group(&self, request: &Request) -> Option<Answer> {
        let (id, code) = match request {
            Request::Join(it) => (&it.group, ErrorCode::InconsistentGroupProtocol),
            Request::Sync(it) => (&it.group, ErrorCode::UnknownMemberId),
            Request::Heartbeat(it) => (&it.group, ErrorCode::UnknownMemberId),
            Request::Leave(it) => (&it.group, ErrorCode::UnknownMemberId),
            Request::ConsumerHeartbeat(it) => (&it.group, ErrorCode::GroupIdNotFound),
            Request::Commit(it) => (&it.group, ErrorCode::GroupIdNotFound),
            Request::DeleteOffsets(it) => (&it.group, ErrorCode::GroupIdNotFound),
            _ => return None,
        };
        self.is_share_group(id).then(|| match request {
            Request::Commit(it) => Answer::Commit(CommitAnswer(vec![code; it.offsets.len()])),
            _ => request.refused(Refusal::new(code, format!("Group {id} is a share group."))),
        })
    }
}
