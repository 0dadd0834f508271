//! Transfer of a voter's whole state to another node, in parts.
//!
//! It serves nodes that log entries can't bring up to date: a new copy of the metadata, and a voter
//! or observer that was away until the entries were removed. The copy holds the committed image and
//! one log entry, because async-raft reads the entry before those that it appends.

use std::sync::Arc;

use async_raft::NodeId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::RaftError;
use super::codec::{decode, encode};
use super::log::LogPosition;
use super::network::PeerClient;
use super::rpc::{LogEntry, Part, Reply, Request};
use super::storage::Storage;
use klamm_engine::metadata::MetadataImage;

/// The size of a part.
const PART_BYTES: usize = 512 * 1024;
/// The largest copy. The metadata of a million partitions has a few hundred megabytes.
const COPY_BYTES_MAX: u64 = 1 << 30;

/// The committed state, as another node installs it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StateCopy {
    pub image: MetadataImage,
    /// The position of the image and of the last entry.
    pub position: LogPosition,
    /// The position before the first entry.
    pub beginning: LogPosition,
    pub entries: Vec<LogEntry>,
}

/// Which state to request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CopyKind {
    /// The leader's, with everything committed before the request.
    Latest,
    /// Any voter's. The node fetches later entries afterwards.
    Committed,
}

/// Copies the state of a voter. `None` if it has none to offer now or doesn't answer. Fails if the
/// copy can't be decoded.
pub(super) async fn fetch(
    client: &PeerClient,
    voter: NodeId,
    wanted: CopyKind,
) -> Result<Option<StateCopy>, RaftError> {
    match parts(client, voter, wanted).await {
        Some(bytes) => decode("another voter's metadata", &bytes).map(Some),
        None => Ok(None),
    }
}

async fn parts(client: &PeerClient, voter: NodeId, wanted: CopyKind) -> Option<Vec<u8>> {
    let mut bytes: Vec<u8> = Vec::new();
    let mut copy = None;
    loop {
        let part = Part {
            offset: bytes.len() as u64,
            of: copy,
        };
        let asked = match wanted {
            CopyKind::Latest => Request::Copy(part),
            CopyKind::Committed => Request::State(part),
        };
        let Ok(Reply::Copied { total, chunk, of }) = client.call(voter, asked).await else {
            return None;
        };
        let is_strange = chunk.is_empty() && total > bytes.len() as u64;
        let is_another = copy.is_some_and(|copy| copy != of);
        if total > COPY_BYTES_MAX || is_strange || is_another {
            log::error!(
                "voter {voter} sent an invalid part of its metadata ({total} bytes in total)"
            );
            return None;
        }
        copy = Some(of);
        bytes.extend_from_slice(&chunk);
        if bytes.len() as u64 >= total {
            return Some(bytes);
        }
    }
}

/// An encoded copy, from which parts are served.
#[derive(Clone, Debug)]
pub(super) struct EncodedCopy {
    /// The index of the copy's last entry, which identifies its parts.
    of: u64,
    bytes: Bytes,
}

impl EncodedCopy {
    pub fn new(copy: &StateCopy) -> Result<EncodedCopy, RaftError> {
        Ok(EncodedCopy {
            of: copy.position.index,
            bytes: encode(copy)?.into(),
        })
    }

    /// The part that starts at `offset`.
    fn part(&self, offset: u64) -> Reply {
        let from = usize::try_from(offset).unwrap_or(usize::MAX);
        let from = from.min(self.bytes.len());
        let to = (from + PART_BYTES).min(self.bytes.len());
        Reply::Copied {
            total: self.bytes.len() as u64,
            chunk: self.bytes.slice(from..to),
            of: self.of,
        }
    }

    fn is_over(&self, offset: u64) -> bool {
        offset.saturating_add(PART_BYTES as u64) >= self.bytes.len() as u64
    }
}

/// Serves copies of the state: one at a time, shared by all nodes that ask for one meanwhile.
#[derive(Debug)]
pub(super) struct CopyServer {
    storage: Arc<Storage>,
    current: Mutex<Option<EncodedCopy>>,
}

impl CopyServer {
    pub fn new(storage: Arc<Storage>) -> CopyServer {
        CopyServer {
            storage,
            current: Mutex::default(),
        }
    }

    /// Returns a part. The first part of a copy creates it if necessary. Parts of a copy that has
    /// been replaced are refused.
    pub async fn part(&self, part: Part, wanted: CopyKind) -> anyhow::Result<Reply> {
        let mut current = self.current.lock().await;
        if part.of.is_none() {
            let log_start = self.storage.log().log_start().index;
            let serves = |state_copy: &EncodedCopy| {
                wanted == CopyKind::Committed && state_copy.of >= log_start
            };
            if !current.as_ref().is_some_and(serves) {
                *current = Some(self.storage.copy().await?);
            }
        }
        let is_meant = |state_copy: &&EncodedCopy| part.of.is_none_or(|of| of == state_copy.of);
        let Some(state_copy) = current.as_ref().filter(is_meant) else {
            return Ok(Reply::NotNow);
        };
        let reply = state_copy.part(part.offset);
        if state_copy.is_over(part.offset) {
            *current = None;
        }
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_goes_in_parts() {
        let state_copy = EncodedCopy {
            of: 7,
            bytes: vec![7; PART_BYTES + 1].into(),
        };
        let part = |offset| match state_copy.part(offset) {
            Reply::Copied { total, chunk, of } => (total, chunk.len(), of),
            other => panic!("{other:?}"),
        };
        let total = PART_BYTES as u64 + 1;
        assert_eq!(part(0), (total, PART_BYTES, 7));
        assert_eq!(part(PART_BYTES as u64), (total, 1, 7));
        assert_eq!(part(u64::MAX), (total, 0, 7));
        assert!(!state_copy.is_over(0) && state_copy.is_over(PART_BYTES as u64));
    }
}
