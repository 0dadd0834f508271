//! The first frames of a connection between nodes. They exchange identities, agree on a version, and
//! authenticate both sides.
//!
//! ```text
//! dialer                                     acceptor
//!   Hello   own identity, wanted node      →
//!           ←  Challenge   own identity, version, proof
//!   Proof   own proof                      →
//!           ←  Welcome     largest frame
//!   Ready                                  →   the connection is open
//! ```
//!
//! Instead of its next frame, either side may send `Refused` with a reason, and close. A proof is an
//! HMAC-SHA256 with the cluster's secret as the key. It covers a constant for the side and all earlier
//! frames, with a nonce of each side, so neither an old proof nor the other side's own can be replayed.
//! `Welcome` contains the acceptor's largest frame size since version 2: nodes may be configured
//! differently, and a larger frame would end the connection.
//!
//! Inside TLS the proofs also cover the session's channel binding. A proxy that ends TLS has two sessions
//! with different values, so the proofs that it passes on are invalid.
//!
//! `Ready` shows that the dialer was still running after the welcome. If a node restarts and the
//! handshakes of both incarnations overlap, the earlier one never sends it.
//!
//! On [`Lane::Client`] the acceptor answers it with a `Ready` of its own, after which both sides leave
//! the connection to the protocol of clients.
//!
//! A hello is read before a version is agreed on, so additional fields of later versions are ignored.

use std::fmt;
use std::ops::RangeInclusive;

use bytes::{Bytes, BytesMut};
use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use uuid::Uuid;

use super::fields::{Fields, malformed};
use super::frame_builder::FrameBuilder;
use super::refusal::{Refusal, RefusalCode};
use super::{Lane, PeerFrameError};
use crate::frame::split_frame;
use crate::scan::{Payload, scan};
use klamm_model::{BrokerId, ClusterId, Incarnation, cut_message};

/// Largest frame from a peer that isn't authenticated.
pub const HANDSHAKE_FRAME_BYTES_MAX: usize = 4 * 1024;
/// Maximum number of values in a frame, with room for fields of later versions.
const VALUES_MAX: usize = 64;
/// Klamm's cluster IDs have 32 characters; configured ones may be longer.
const CLUSTER_ID_BYTES_MAX: usize = 255;

/// The first field of a hello, by which a connection to the wrong port is recognized.
const MAGIC: &str = "klamm peer";
/// Without the optional ones.
const HELLO_FIELDS: u32 = 9;
/// First version in which a welcome contains the largest frame size.
const WELCOME_SIZE_VERSION: u16 = 2;

const NONCE_BYTES: usize = 16;
const MAC_BYTES: usize = 32;
type Nonce = [u8; NONCE_BYTES];
type MacBytes = [u8; MAC_BYTES];

/// Constants that distinguish the HMACs by purpose.
const ACCEPTOR_PROOF: &[u8] = b"klamm peer 1: the acceptor's proof";
const DIALER_PROOF: &[u8] = b"klamm peer 1: the dialer's proof";
const SESSION_KEYS: &[u8] = b"klamm peer 1: the session's keys";

/// The first field of each frame except the hello.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
enum Tag {
    Challenge = 1,
    Proof = 2,
    Welcome = 3,
    Ready = 4,
    Refused = 5,
}

/// The secret that all nodes of a cluster share.
#[derive(Clone)]
pub struct PeerSecret(Bytes);

impl PeerSecret {
    /// The secret may have any length.
    pub fn new(secret: &[u8]) -> PeerSecret {
        PeerSecret(Bytes::copy_from_slice(secret))
    }
}

impl fmt::Debug for PeerSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PeerSecret(hidden)")
    }
}

/// The initial values of a connection's checksums, one for each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionKeys {
    /// For frames that the dialer sends.
    pub of_dialer: u32,
    /// For frames that the acceptor sends.
    pub of_acceptor: u32,
}

/// The dialer's first frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The protocol versions that the dialer supports.
    pub versions: RangeInclusive<u16>,
    /// `None` for a node that hasn't joined a cluster yet.
    pub cluster_id: Option<ClusterId>,
    /// The dialer.
    pub node: BrokerId,
    /// The dialer's present process.
    pub incarnation: Incarnation,
    /// The node that the dialer wants to reach. A process that isn't a node yet sends -1 for any.
    pub to: BrokerId,
    /// The purpose of the connection.
    pub lane: Lane,
    /// Random, so that proofs can't be replayed.
    pub nonce: Nonce,
    /// Where the dialer accepts connections itself, as `host:port`. Earlier builds don't send it.
    pub address: Option<String>,
}

impl Hello {
    /// The frame with its length.
    pub fn encode(&self) -> Bytes {
        let mut frame = FrameBuilder::new(HELLO_FIELDS + u32::from(self.address.is_some()));
        frame.str(MAGIC);
        frame.int((*self.versions.start()).into());
        frame.int((*self.versions.end()).into());
        frame.optional_str(self.cluster_id.as_ref().map(|id| id.0.as_str()));
        frame.int(self.node.0.into());
        frame.bin(self.incarnation.0.as_bytes());
        frame.int(self.to.0.into());
        frame.int((self.lane as u8).into());
        frame.bin(&self.nonce);
        if let Some(address) = &self.address {
            frame.str(address);
        }
        frame.finish()
    }

    /// Decodes a frame without its length.
    pub fn decode(frame: &[u8]) -> Result<Hello, PeerFrameError> {
        scan(frame, VALUES_MAX, Payload::Bytes)?;
        let foreign = || malformed("the connection isn't from a Klamm node");
        let (mut fields, count) = Fields::of(frame).map_err(|_| foreign())?;
        if fields.str("magic").map_err(|_| foreign())? != MAGIC {
            return Err(foreign());
        }
        if count < HELLO_FIELDS {
            return Err(malformed("the hello has too few fields"));
        }
        let versions = fields.int("version_min")?..=fields.int("version_max")?;
        Ok(Hello {
            versions,
            cluster_id: cluster_id(&mut fields)?,
            node: BrokerId(fields.int("node")?),
            incarnation: incarnation(&mut fields)?,
            to: BrokerId(fields.int("to")?),
            lane: Lane::from_code(fields.int("lane")?).ok_or_else(|| malformed("lane"))?,
            nonce: fields.array("nonce")?,
            address: fields.str("address").ok().map(one_line),
        })
    }

    /// The highest version that both nodes support.
    pub fn version(&self, ours: &RangeInclusive<u16>) -> Result<u16, Refusal> {
        let version = *self.versions.end().min(ours.end());
        let lowest = *self.versions.start().max(ours.start());
        if version >= lowest {
            return Ok(version);
        }
        Err(Refusal::new(
            RefusalCode::UnsupportedVersion,
            format!(
                "the dialer supports versions {} to {} of the peer protocol, the acceptor {} to {}",
                self.versions.start(),
                self.versions.end(),
                ours.start(),
                ours.end()
            ),
        ))
    }
}

/// The acceptor's response to a hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Challenge {
    /// The version for this connection.
    pub version: u16,
    /// `None` for a node that hasn't joined a cluster yet.
    pub cluster_id: Option<ClusterId>,
    /// The acceptor.
    pub node: BrokerId,
    /// The acceptor's present process.
    pub incarnation: Incarnation,
    /// Random, so that proofs can't be replayed.
    pub nonce: Nonce,
}

/// The frames of a handshake so far, from which both sides compute the proofs and the session keys.
#[derive(Clone, Debug)]
pub struct Transcript {
    secret: PeerSecret,
    /// Each frame after its length.
    frames: BytesMut,
}

/// The dialer's proof that it knows the secret. It is valid only for one handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof(MacBytes);

impl Transcript {
    /// Starts with a hello, which is given without its length.
    pub fn new(secret: &PeerSecret, hello: &[u8]) -> Transcript {
        let mut transcript = Transcript {
            secret: secret.clone(),
            frames: BytesMut::new(),
        };
        transcript.add(hello);
        transcript
    }

    /// The same inside a TLS session with this channel binding. It is shorter than any hello, so no
    /// transcript without TLS begins with the same bytes.
    pub fn in_tls(secret: &PeerSecret, binding: &[u8; 32], hello: &[u8]) -> Transcript {
        let mut transcript = Transcript::new(secret, binding);
        transcript.add(hello);
        transcript
    }

    fn add(&mut self, frame: &[u8]) {
        let length = u32::try_from(frame.len()).unwrap_or(u32::MAX);
        self.frames.extend_from_slice(&length.to_be_bytes());
        self.frames.extend_from_slice(frame);
    }

    fn mac(&self, purpose: &[u8]) -> Hmac<Sha256> {
        // HMAC accepts keys of any length; the error exists for other algorithms.
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.secret.0)
            .unwrap_or_else(|_| unreachable!("HMAC accepts keys of any length"));
        mac.update(purpose);
        mac.update(&self.frames);
        mac
    }

    /// For the acceptor: the frame with its challenge and its proof.
    pub fn encode_challenge(&mut self, challenge: &Challenge) -> Bytes {
        let mut frame = FrameBuilder::new(7);
        frame.int(Tag::Challenge as i64);
        frame.int(challenge.version.into());
        frame.optional_str(challenge.cluster_id.as_ref().map(|id| id.0.as_str()));
        frame.int(challenge.node.0.into());
        frame.bin(challenge.incarnation.0.as_bytes());
        frame.bin(&challenge.nonce);
        self.add(frame.content());
        let proof = self.mac(ACCEPTOR_PROOF).finalize();
        frame.bin(&proof.into_bytes());
        frame.finish()
    }

    /// For the dialer: decodes the acceptor's challenge. Returns also whether its proof is valid.
    pub fn decode_challenge(
        &mut self,
        frame: &[u8],
    ) -> Result<(Challenge, bool), HandshakeFrameError> {
        let (mut fields, _) = fields_after(Tag::Challenge, frame)?;
        let challenge = Challenge {
            version: fields.int("version")?,
            cluster_id: cluster_id(&mut fields)?,
            node: BrokerId(fields.int("node")?),
            incarnation: incarnation(&mut fields)?,
            nonce: fields.array("nonce")?,
        };
        let proof_start = frame.len() - fields.rest().len();
        let proof: MacBytes = fields.array("proof")?;
        fields.end()?;
        self.add(&frame[..proof_start]);
        // Compares in constant time.
        let is_valid = self.mac(ACCEPTOR_PROOF).verify_slice(&proof).is_ok();
        Ok((challenge, is_valid))
    }

    /// For the dialer: its proof.
    pub fn proof(&self) -> Proof {
        let mac = self.mac(DIALER_PROOF);
        Proof(mac.finalize().into_bytes().into())
    }

    /// For the acceptor: whether the dialer's proof is valid. Compares in constant time.
    pub fn verify(&self, proof: &Proof) -> bool {
        self.mac(DIALER_PROOF).verify_slice(&proof.0).is_ok()
    }

    /// The initial values of the checksums of all later frames.
    pub fn session_keys(&self) -> SessionKeys {
        let mac = self.mac(SESSION_KEYS).finalize();
        let [a, b, c, d, e, f, g, h, ..] = MacBytes::from(mac.into_bytes());
        SessionKeys {
            of_dialer: u32::from_be_bytes([a, b, c, d]),
            of_acceptor: u32::from_be_bytes([e, f, g, h]),
        }
    }
}

impl Proof {
    /// The frame with its length.
    pub fn encode(&self) -> Bytes {
        let mut frame = FrameBuilder::new(2);
        frame.int(Tag::Proof as i64);
        frame.bin(&self.0);
        frame.finish()
    }

    /// Decodes a frame without its length.
    pub fn decode(frame: &[u8]) -> Result<Proof, HandshakeFrameError> {
        let (mut fields, _) = fields_after(Tag::Proof, frame)?;
        let proof = Proof(fields.array("proof")?);
        fields.end()?;
        Ok(proof)
    }
}

/// The acceptor's last frame of the handshake, with its largest frame size.
pub fn welcome(version: u16, frame_bytes_max: usize) -> Bytes {
    if version < WELCOME_SIZE_VERSION {
        return bare(Tag::Welcome);
    }
    let mut frame = FrameBuilder::new(2);
    frame.int(Tag::Welcome as i64);
    frame.int(i64::try_from(frame_bytes_max).unwrap_or(i64::MAX));
    frame.finish()
}

/// Decodes a welcome, and returns the acceptor's largest frame size; `None` before version 2.
pub fn decode_welcome(frame: &[u8]) -> Result<Option<usize>, HandshakeFrameError> {
    let (mut fields, count) = fields_after(Tag::Welcome, frame)?;
    let frame_bytes_max = match count {
        0..=1 => None,
        _ => Some(fields.int("frame_bytes_max")?),
    };
    fields.end()?;
    Ok(frame_bytes_max)
}

/// The last frame of the handshake.
pub fn ready() -> Bytes {
    bare(Tag::Ready)
}

/// Checks that a frame, without its length, is [`ready`].
pub fn decode_ready(frame: &[u8]) -> Result<(), HandshakeFrameError> {
    Ok(fields_after(Tag::Ready, frame)?.0.end()?)
}

fn bare(tag: Tag) -> Bytes {
    let mut frame = FrameBuilder::new(1);
    frame.int(tag as i64);
    frame.finish()
}

/// The peer didn't send the expected frame.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeFrameError {
    /// It refused the connection.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The frame is malformed, or isn't the expected one.
    #[error(transparent)]
    Unreadable(#[from] PeerFrameError),
}

impl Refusal {
    /// A frame that ends the handshake.
    pub fn encode(&self) -> Bytes {
        let mut frame = FrameBuilder::new(3);
        frame.int(Tag::Refused as i64);
        frame.int((self.code as u8).into());
        frame.str(cut_message(&self.message));
        frame.finish()
    }
}

/// Checks a frame's tag. Returns the fields after it, and the number of all fields.
fn fields_after(expected: Tag, frame: &[u8]) -> Result<(Fields<'_>, u32), HandshakeFrameError> {
    scan(frame, VALUES_MAX, Payload::Bytes).map_err(PeerFrameError::from)?;
    let (mut fields, count) = Fields::of(frame)?;
    let tag: u8 = fields.int("tag")?;
    if tag == Tag::Refused as u8 {
        let code = RefusalCode::from_number(fields.int("code")?);
        let message = one_line(cut_message(fields.str("message")?));
        return Err(Refusal::new(code, message).into());
    }
    if tag != expected as u8 {
        return Err(malformed("the handshake frames are out of order").into());
    }
    Ok((fields, count))
}

/// Makes text from an unauthenticated peer safe for the log.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn cluster_id(fields: &mut Fields) -> Result<Option<ClusterId>, PeerFrameError> {
    let id = fields.optional_str("cluster_id")?;
    if id.is_some_and(|id| id.len() > CLUSTER_ID_BYTES_MAX || id.chars().any(char::is_control)) {
        return Err(malformed("cluster_id"));
    }
    Ok(id.map(|id| ClusterId(id.to_owned())))
}

fn incarnation(fields: &mut Fields) -> Result<Incarnation, PeerFrameError> {
    let bytes = fields.array("incarnation")?;
    Ok(Incarnation(Uuid::from_bytes(bytes)))
}

/// Removes one complete frame of the handshake from the front of `buffer`, and returns it without its
/// length.
pub fn split_handshake_frame(buffer: &mut BytesMut) -> Result<Option<Bytes>, PeerFrameError> {
    Ok(split_frame(buffer, HANDSHAKE_FRAME_BYTES_MAX)?)
}
