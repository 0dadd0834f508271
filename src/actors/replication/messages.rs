//! The messages between a leader and its followers on other nodes, in the form in which they are sent.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use klamm_engine::replica::{Ack, Mismatch, Push};
use klamm_model::PartitionId;
use klamm_protocol::Records;

/// Records for a follower.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PushMessage {
    pub partition: PartitionId,
    pub push: Push,
    /// Whole batches, byte for byte as in the leader's log.
    pub records: Records,
    /// The producers before the records, in a push at the start of a tiered log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<Bytes>,
}

/// A follower's reply to a push. One of the two fields is set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AckMessage {
    pub partition: PartitionId,
    ack: Option<Ack>,
    mismatch: Option<Mismatch>,
}

impl AckMessage {
    pub fn new(partition: PartitionId, reply: FollowerReply) -> AckMessage {
        let (ack, mismatch) = match reply {
            FollowerReply::Ack(ack) => (Some(ack), None),
            FollowerReply::Mismatch(found) => (None, Some(found)),
        };
        AckMessage {
            partition,
            ack,
            mismatch,
        }
    }

    /// `None` if a later build has sent something else.
    pub fn reply(&self) -> Option<FollowerReply> {
        let ack = self.ack.map(FollowerReply::Ack);
        ack.or(self.mismatch.map(FollowerReply::Mismatch))
    }
}

/// A follower's reply to a push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowerReply {
    /// It has the records up to here.
    Ack(Ack),
    /// Its log differs from the leader's before the push.
    Mismatch(Mismatch),
}
