//! LeaveGroup: removes members at once, before their sessions expire.

use klamm_kafka_derive::Kafka;
use serde::{Deserialize, Serialize};

use crate::kafka::Adapt;
use klamm_model::ErrorCode;

/// Identifies this API as a type.
pub struct Api;

/// The body of the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Request {
    /// The group's ID.
    pub group_id: String,
    /// The only member in older versions. Always empty in memory.
    #[serde(skip)]
    #[kafka("0-2")]
    pub member_id: String,
    /// The members that leave.
    #[kafka("3+")]
    pub members: Vec<MemberIdentity>,
}

/// A member that leaves.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MemberIdentity {
    /// The member's ID. May be empty if `group_instance_id` is given.
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("3+", nullable = "3+")]
    pub group_instance_id: Option<String>,
    /// Why the member joins or leaves, as human-readable text.
    #[kafka("5+", nullable = "5+")]
    pub reason: Option<String>,
}

impl Adapt for Request {
    fn upgrade(&mut self, version: i16) {
        if version < 3 {
            self.members = vec![MemberIdentity {
                member_id: std::mem::take(&mut self.member_id),
                ..Default::default()
            }];
        }
    }

    fn downgrade(&mut self, version: i16) {
        if version < 3 {
            let only = self.members.drain(..).next().unwrap_or_default();
            self.member_id = only.member_id;
        }
    }
}

/// The body of the response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
#[kafka(adapt)]
pub struct Response {
    /// How long the connection is throttled by a quota, or 0.
    #[kafka("1+")]
    pub throttle_time_ms: i32,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
    /// One for each member, in the order of the request.
    #[kafka("3+")]
    pub members: Vec<MemberResponse>,
}

/// The result for one member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Kafka)]
pub struct MemberResponse {
    /// The member's ID.
    pub member_id: String,
    /// The ID of a static member, else nil (KIP-345).
    #[kafka("3+", nullable = "3+")]
    pub group_instance_id: Option<String>,
    /// 0 if there is no error.
    pub error_code: ErrorCode,
}

impl Adapt for Response {
    /// In older versions, the response's error code is that of the only member.
    fn downgrade(&mut self, version: i16) {
        if version < 3 {
            let only = self.members.drain(..).next().unwrap_or_default();
            if self.error_code.is_ok() {
                self.error_code = only.error_code;
            }
        }
    }
}
