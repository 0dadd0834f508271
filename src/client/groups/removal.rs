//! Removes static members and committed offsets from a group.

use crate::coordinator::refused;
use crate::{Admin, ClientError};
use klamm_model::ErrorCode;
use klamm_protocol::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use klamm_protocol::{leave_group, offset_delete};

impl Admin {
    /// Removes a static member from its group, without waiting for the end of its session. It is no error if the group
    /// has no such member. A member that is still running joins again.
    pub async fn remove_static_member(
        &self,
        group: &str,
        instance_id: &str,
    ) -> Result<(), ClientError> {
        let request = leave_group::Request {
            group_id: group.to_owned(),
            member_id: String::new(),
            members: vec![leave_group::MemberIdentity {
                member_id: String::new(),
                group_instance_id: Some(instance_id.to_owned()),
                reason: None,
            }],
        };
        let code = |response: &leave_group::Response| {
            let of_members = response.members.iter().map(|it| it.error_code);
            first_error(response.error_code, of_members)
        };
        let response = self.call_coordinator::<leave_group::Api>(group, &request, code);
        match code(&response.await?) {
            None | Some(ErrorCode::UnknownMemberId) => Ok(()),
            Some(code) => Err(refused(group, "LeaveGroup", code)),
        }
    }

    /// Deletes a group's committed offsets of these partitions. Fails if a member has subscribed to the topic.
    pub async fn delete_group_offsets(
        &self,
        group: &str,
        topic: &str,
        partitions: &[i32],
    ) -> Result<(), ClientError> {
        let partitions = partitions.iter();
        let partitions =
            partitions.map(|&partition_index| OffsetDeleteRequestPartition { partition_index });
        let request = offset_delete::Request {
            group_id: group.to_owned(),
            topics: vec![OffsetDeleteRequestTopic {
                name: topic.to_owned(),
                partitions: partitions.collect(),
            }],
        };
        let code = |response: &offset_delete::Response| {
            let partitions = response.topics.iter().flat_map(|it| &it.partitions);
            first_error(response.error_code, partitions.map(|it| it.error_code))
        };
        let response = self.call_coordinator::<offset_delete::Api>(group, &request, code);
        match code(&response.await?) {
            None | Some(ErrorCode::GroupIdNotFound) => Ok(()),
            Some(code) => Err(refused(group, "OffsetDelete", code)),
        }
    }
}

fn first_error(
    of_request: ErrorCode,
    of_parts: impl Iterator<Item = ErrorCode>,
) -> Option<ErrorCode> {
    let mut codes = std::iter::once(of_request).chain(of_parts);
    codes.find(|code| !code.is_ok())
}
