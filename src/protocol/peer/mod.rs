//! The protocol between the nodes of a cluster.
//!
//! Frames have the same form as those of clients: a big-endian `u32` length and a MessagePack value.
//! Each node opens several connections to each other node, its *lanes*. The dialer sends requests and
//! records, the acceptor responses and acknowledgements, so a response never waits behind a request.
//!
//! | File | Contents |
//! |---|---|
//! | `handshake` | the first five frames: identities, version and authentication |
//! | `refusal` | the reasons for refusing a connection |
//! | `frame` | all later frames, each with a checksum |
//! | `body` | the bodies of frames, whose types are defined elsewhere |
//!
//! Both sides prove that they know the cluster's secret, with an HMAC-SHA256 over all earlier frames,
//! which include a nonce of each side. This authenticates the nodes when the connection is opened. It
//! doesn't encrypt the traffic, or protect it from someone who can modify it: that takes TLS
//! (`listeners.peer.tls`) or a trusted network. The checksums detect accidental changes.

mod body;
mod fields;
mod frame;
mod frame_builder;
mod handshake;
mod refusal;

#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::RangeInclusive;

use super::frame::FrameError;
use super::scan::ScanError;

pub use body::{BodyError, decode_body, encode_body};
pub use frame::{CallError, CallErrorCode, FrameReader, FrameWriter, Message, Outgoing};
pub use handshake::{
    Challenge, HANDSHAKE_FRAME_BYTES_MAX, HandshakeFrameError, Hello, PeerSecret, Proof,
    SessionKeys, Transcript, decode_ready, decode_welcome, ready, split_handshake_frame, welcome,
};
pub use refusal::{Refusal, RefusalCode};

/// The versions of this protocol that this build supports.
///
/// A cluster is upgraded one node at a time, so a build must share a version with the build before it,
/// and may send only what the other node can read. Rules for changes:
///
/// | Change | Effect on a build that doesn't know it |
/// |---|---|
/// | a new field at the end of a hello | ignored |
/// | a new field in a body on the control lane, which is a map with names | ignored; its default isn't written, so it must mean the same as a missing field |
/// | a new variant there, such as a metadata change or a Raft request | refused as unreadable, without effect; the sender has to manage without it |
/// | a new [`Kind`] | a request is refused as not served, a one-way message is dropped |
/// | a new field in a body on the data lane, which is an array | unreadable: append it, add a protocol version, and send it only on connections of that version, which the session and the link's state know |
/// | a new form of frame, or a new meaning of existing fields | needs a new protocol version |
///
/// The format of the metadata log depends on the metadata version instead, on which all nodes agree.
///
/// Version 2 added the largest frame size to the welcome, version 3 [`Lane::Client`], version 4 its checksums,
/// version 5 the high watermark in a follower's acknowledgement, and version 6 all [data lanes](Lane::DATA) but the first.
pub const VERSIONS: RangeInclusive<u16> = 1..=6;
/// The first version with [`Lane::Client`].
pub const CLIENT_LANE_VERSION: u16 = 3;
/// The first version in which that lane, unless it uses TLS, carries its bytes in frames of [`Kind::CLIENT_BYTES`].
pub const CLIENT_CHECKSUMS_VERSION: u16 = 4;
/// The first version in which a follower reports its high watermark.
pub const ACKED_HIGH_WATERMARK_VERSION: u16 = 5;
/// The first version with several [data lanes](Lane::DATA).
pub const DATA_LANES_VERSION: u16 = 6;

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Lane {
    /// Small and urgent messages: Raft, heartbeats, requests to the controller.
    Control = 0,
    /// Records for followers, their acknowledgements, and the requests of transactions.
    Data = 1,
    /// No link: after the handshake the dialer is a client of the acceptor, in the native protocol.
    Client = 2,
    /// The records and acknowledgements of a share of the partitions, on another thread.
    Data2 = 3,
    /// Like [`Lane::Data2`].
    Data3 = 4,
    /// Like [`Lane::Data2`].
    Data4 = 5,
}

impl Lane {
    /// The lanes of the links that every node opens.
    pub const ALL: [Lane; 2] = [Lane::Control, Lane::Data];
    /// The lanes for records. A node opens as many as it has threads for.
    pub const DATA: [Lane; 4] = [Lane::Data, Lane::Data2, Lane::Data3, Lane::Data4];

    /// Whether it is a data lane other than the first.
    pub fn is_additional(self) -> bool {
        Lane::DATA[1..].contains(&self)
    }

    fn from_code(code: u8) -> Option<Lane> {
        let mut lanes = [Lane::Control, Lane::Client].into_iter().chain(Lane::DATA);
        lanes.find(|lane| *lane as u8 == code)
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Lane::Control => "control",
            Lane::Data => "data",
            Lane::Client => "client",
            Lane::Data2 => "data2",
            Lane::Data3 => "data3",
            Lane::Data4 => "data4",
        })
    }
}

/// The type of a message's body, which decides the recipient. A request of a kind that the node doesn't
/// serve gets an error response; the connection stays open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kind(pub u8);

impl Kind {
    /// A Raft request.
    pub const RAFT: Kind = Kind(1);
    /// A request to the active controller.
    pub const CONTROLLER: Kind = Kind(2);
    /// A broker's heartbeat to the active controller.
    pub const HEARTBEAT: Kind = Kind(3);
    /// Asks the leader of the metadata quorum for the state of the voters.
    pub const QUORUM: Kind = Kind(4);
    /// Checks whether a node responds. No node serves it: the error response is enough.
    pub const PING: Kind = Kind(5);
    /// A partition's leader asks a transaction coordinator to confirm a transaction. On the data lane.
    pub const VERIFY_TRANSACTION: Kind = Kind(6);
    /// Transaction markers for the partitions that a node leads. On the data lane.
    pub const WRITE_MARKERS: Kind = Kind(7);
    /// A new node asks for its id and its settings. It has no id yet, so it uses a negative one.
    pub const JOIN: Kind = Kind(8);
    /// Asks whether sleeping followers have the same logs as their leaders. On the data lane.
    pub const COMPARE_LOGS: Kind = Kind(9);
    /// The active controller asks for the sizes and the traffic of a broker's replicas. On the data lane.
    pub const REPORT_LOAD: Kind = Kind(10);
    /// Asks the active controller for its balancer's plan. On the data lane.
    pub const DESCRIBE_BALANCE: Kind = Kind(11);
    /// The active controller asks where the logs of partitions without a leader end. On the data lane.
    pub const REPORT_LOGS: Kind = Kind(12);
    /// Asks a replica to check a part of its log's files. On the data lane.
    pub const SCAN_LOG: Kind = Kind(14);
    /// Asks a replica for batches that are damaged in the sender's log. On the data lane.
    pub const READ_LOG: Kind = Kind(15);
    /// Records for a follower. One-way.
    pub const PUSH: Kind = Kind(16);
    /// A follower's acknowledgement of records. One-way.
    pub const ACK: Kind = Kind(17);
    /// The next bytes of a connection on [`Lane::Client`]. One-way.
    pub const CLIENT_BYTES: Kind = Kind(18);
    /// A request to a share coordinator. On the data lane.
    pub const SHARE_STATE: Kind = Kind(19);
    /// Asks a leader for the offsets and the locks of share-partitions. On the data lane.
    pub const INSPECT_SHARES: Kind = Kind(20);
    /// Dead letters for a partition that a node leads. On the data lane.
    pub const DEAD_LETTERS: Kind = Kind(21);
    /// The active controller asks in which of a broker's partitions share groups have locks. On the data lane.
    pub const REPORT_LOCKS: Kind = Kind(22);
    /// The active controller asks for a step of a restore point. On the data lane.
    pub const CUT_LOGS: Kind = Kind(23);
    /// Asks leaders to upload topics that are about to be deleted or restored. On the data lane.
    pub const SAVE_TOPICS: Kind = Kind(24);
    /// Asks leaders to check or erase objects in the bucket. On the data lane.
    pub const INSPECT_OBJECTS: Kind = Kind(25);
    /// Asks whether a node runs on its original data directory. On the data lane.
    pub const ASK_STANDING: Kind = Kind(26);
    /// Asks whether a node can read the bucket. On the data lane.
    pub const REACH_BUCKET: Kind = Kind(27);
    /// What a node has measured of itself and of the others.
    pub const REPORT_HEALTH: Kind = Kind(28);
    /// Asks for all leader epochs of a replica's log, for an operator who chooses a leader.
    pub const REPORT_HISTORY: Kind = Kind(29);
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Kind::RAFT => f.write_str("raft"),
            Kind::CONTROLLER => f.write_str("controller"),
            Kind::HEARTBEAT => f.write_str("heartbeat"),
            Kind::QUORUM => f.write_str("quorum"),
            Kind::PING => f.write_str("ping"),
            Kind::VERIFY_TRANSACTION => f.write_str("verify transaction"),
            Kind::WRITE_MARKERS => f.write_str("write markers"),
            Kind::JOIN => f.write_str("join"),
            Kind::COMPARE_LOGS => f.write_str("compare logs"),
            Kind::REPORT_LOAD => f.write_str("report load"),
            Kind::REPORT_LOCKS => f.write_str("report locks"),
            Kind::DESCRIBE_BALANCE => f.write_str("describe balance"),
            Kind::REPORT_LOGS => f.write_str("report logs"),
            Kind::SCAN_LOG => f.write_str("scan log"),
            Kind::READ_LOG => f.write_str("read log"),
            Kind::PUSH => f.write_str("push"),
            Kind::ACK => f.write_str("ack"),
            Kind::CLIENT_BYTES => f.write_str("client bytes"),
            Kind::SHARE_STATE => f.write_str("share state"),
            Kind::INSPECT_SHARES => f.write_str("inspect shares"),
            Kind::DEAD_LETTERS => f.write_str("dead letters"),
            Kind::CUT_LOGS => f.write_str("cut logs"),
            Kind::SAVE_TOPICS => f.write_str("save topics"),
            Kind::INSPECT_OBJECTS => f.write_str("inspect objects"),
            Kind::ASK_STANDING => f.write_str("ask standing"),
            Kind::REACH_BUCKET => f.write_str("reach bucket"),
            Kind::REPORT_HEALTH => f.write_str("report health"),
            Kind::REPORT_HISTORY => f.write_str("report history"),
            Kind(other) => write!(f, "kind {other}"),
        }
    }
}

/// An invalid frame from a peer. The connection has to be closed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerFrameError {
    /// The frame's length is invalid.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The frame isn't valid MessagePack or exceeds a limit.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The checksum doesn't match.
    #[error("a frame has a bad checksum: bytes were changed, lost or repeated in transit")]
    Checksum,
    /// Names the invalid field, or the reason.
    #[error("can't read a message: {0}")]
    Malformed(&'static str),
}
