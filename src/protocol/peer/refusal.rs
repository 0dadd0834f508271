//! The reasons for which a node refuses or closes a connection.

use thiserror::Error;

/// The reason why a node refuses or closes a connection. Both nodes log it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{message} ({code})")]
pub struct Refusal {
    /// The reason, for programs.
    pub code: RefusalCode,
    /// The reason in a single line, for the log.
    pub message: String,
}

/// The reason for a refusal. The numbers are part of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Error)]
#[repr(u8)]
pub enum RefusalCode {
    /// A reason of a later version.
    #[error("other")]
    Other = 0,
    /// A frame can't be read.
    #[error("malformed")]
    Malformed = 1,
    /// The nodes have no protocol version in common.
    #[error("unsupported version")]
    UnsupportedVersion = 2,
    /// The nodes belong to different clusters.
    #[error("wrong cluster")]
    ForeignCluster = 3,
    /// The node's id is invalid, or that of its peer. Earlier builds also refuse nodes that aren't in `cluster.nodes`.
    #[error("unknown node")]
    UnknownNode = 4,
    /// The address belongs to another node than the dialer expects.
    #[error("wrong node")]
    WrongNode = 5,
    /// The other node's proof is invalid: its secret differs.
    #[error("wrong secret")]
    WrongSecret = 6,
    /// A later process of the same node is connected.
    #[error("superseded")]
    Superseded = 7,
    /// The node has reached its limit of connections.
    #[error("too many connections")]
    TooManyConnections = 8,
    /// The node is shutting down.
    #[error("stopping")]
    Stopping = 9,
    /// One node requires TLS, and the other has none.
    #[error("TLS mismatch")]
    TlsMismatch = 10,
}

impl RefusalCode {
    const ALL: [RefusalCode; 10] = [
        RefusalCode::Malformed,
        RefusalCode::UnsupportedVersion,
        RefusalCode::ForeignCluster,
        RefusalCode::UnknownNode,
        RefusalCode::WrongNode,
        RefusalCode::WrongSecret,
        RefusalCode::Superseded,
        RefusalCode::TooManyConnections,
        RefusalCode::Stopping,
        RefusalCode::TlsMismatch,
    ];

    pub(super) fn from_number(number: u8) -> RefusalCode {
        let mut known = RefusalCode::ALL.into_iter();
        known
            .find(|code| *code as u8 == number)
            .unwrap_or(RefusalCode::Other)
    }
}

impl Refusal {
    /// A refusal with a message in a single line.
    pub fn new(code: RefusalCode, message: impl Into<String>) -> Refusal {
        Refusal {
            code,
            message: message.into(),
        }
    }
}
