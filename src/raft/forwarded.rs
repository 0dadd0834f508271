//! The messages between the controllers of other nodes and the leader's, which is the active one. They are MessagePack
//! with the names of variants and fields, so that later builds can add fields.
//!
//! They share most of their types with the log. Their functions aren't generic, so the large code that serde derives for
//! those types is compiled once, in this crate.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Quorum, codec};
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_model::Refusal;

/// Asks the active controller for a change.
#[derive(Debug, Serialize, Deserialize)]
pub struct ChangeRequest {
    /// The change to decide.
    pub change: Change,
    /// Whether to make the change or only to validate it.
    pub intent: Intent,
}

/// The answer to a [`ChangeRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub enum ChangeResponse {
    /// The controller has decided the change.
    Decided {
        /// One decision for each item of the change.
        decided: Vec<Decided>,
        /// The version of an image that includes the decisions.
        version: u64,
    },
    /// The change was refused as a whole.
    Refused(Refusal),
    /// The node isn't the active controller, and has done nothing.
    NotActive,
}

impl ChangeRequest {
    /// Encodes the request.
    pub fn encode(&self) -> Result<Bytes, String> {
        codec::to_bytes(self).map(Bytes::from)
    }

    /// Fails for a change that this build doesn't know.
    pub fn decode(mut bytes: &[u8]) -> Result<ChangeRequest, String> {
        codec::read(&mut bytes)
    }
}

impl ChangeResponse {
    /// Encodes the response.
    pub fn encode(&self) -> Result<Bytes, String> {
        codec::to_bytes(self).map(Bytes::from)
    }

    /// Decodes a response.
    pub fn decode(mut bytes: &[u8]) -> Result<ChangeResponse, String> {
        codec::read(&mut bytes)
    }
}

impl Quorum {
    /// Encodes a node's report, which is `None` unless it leads.
    pub fn encode(quorum: Option<&Quorum>) -> Result<Bytes, String> {
        codec::to_bytes(&quorum).map(Bytes::from)
    }

    /// Decodes a node's report.
    pub fn decode(mut bytes: &[u8]) -> Result<Option<Quorum>, String> {
        codec::read(&mut bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::BrokerId;

    #[test]
    fn fields_of_a_later_build_are_ignored_and_its_new_changes_are_refused() {
        #[derive(Serialize)]
        enum LaterChange {
            UnregisterBroker { broker: BrokerId, new_field: u8 },
            NewChange,
        }
        #[derive(Serialize)]
        struct LaterRequest {
            change: LaterChange,
            intent: Intent,
            new_field: u8,
        }
        let decode_later = |change| {
            let request = LaterRequest {
                change,
                intent: Intent::Apply,
                new_field: 3,
            };
            ChangeRequest::decode(&rmp_serde::to_vec_named(&request).unwrap())
        };
        let broker = BrokerId(7);
        let change = LaterChange::UnregisterBroker {
            broker,
            new_field: 3,
        };
        let decoded = decode_later(change).unwrap();
        assert_eq!(decoded.change, Change::UnregisterBroker { broker });
        assert!(decode_later(LaterChange::NewChange).is_err());
    }
}
