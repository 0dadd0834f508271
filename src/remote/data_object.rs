//! A data object: chunks of unchanged batches, and then their [`Index`]. Each is a block.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::try_join_all;
use klamm_engine::tier::{DataObject, ObjectName};
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_record::BatchHeader;
use klamm_storage::log::AbortedTransactions;
use serde::{Deserialize, Serialize};

use crate::block::{self, BackupKey};
use crate::{Folder, Result};

/// The size of a download, unless a batch is larger.
pub const CHUNK_BYTES: usize = 2 << 20;
/// An object ends with the chunk that reaches this size. One request writes it, so no multipart upload is ever left behind.
pub const OBJECT_BYTES: usize = 16 << 20;
/// How much of an object's last chunk is read back.
const SAMPLE_BYTES: usize = 64;

#[derive(Default, Serialize, Deserialize)]
pub struct Index {
    pub chunks: Vec<Chunk>,
    /// The producer, first offset and marker's offset of each aborted transaction with batches here. The marker may come later.
    pub aborted: BTreeSet<(i64, Offset, Offset)>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Chunk {
    pub offsets: Range<Offset>,
    pub bytes: Range<u64>,
    pub max_timestamp: Timestamp,
}

/// A data object in memory.
pub struct ObjectBuilder {
    folder: Folder,
    name: ObjectName,
    key: Option<Arc<BackupKey>>,
    offsets: Range<Offset>,
    contents: Vec<u8>,
    index: Index,
    epochs: Vec<(LeaderEpoch, Offset)>,
}

impl ObjectBuilder {
    /// For about `bytes` of batches from the offset `start` on.
    pub fn new(folder: &Folder, name: ObjectName, start: Offset, bytes: usize) -> ObjectBuilder {
        ObjectBuilder {
            folder: folder.clone(),
            name,
            key: None,
            offsets: start..start,
            contents: folder
                .archive
                .spare_buffers
                .take(bytes + bytes.min(2 * CHUNK_BYTES)),
            index: Index::default(),
            epochs: Vec::new(),
        }
    }

    /// Encrypts the batches that are added with the backup key.
    pub fn encrypt(&mut self) {
        self.key = self.folder.archive.key.clone();
    }

    /// Adds the next batches of the log as one chunk. Returns the offset after them.
    pub fn add(&mut self, batches: &[u8], aborted: &AbortedTransactions) -> Offset {
        let (first, position, mut max_timestamp) = (
            self.offsets.end,
            self.contents.len() as u64,
            Timestamp::NONE,
        );
        for (header, _) in BatchHeader::each_in(batches) {
            assert!(
                (header.base_offset..header.next_offset()).contains(&self.offsets.end),
                "a log has no gaps"
            );
            if self
                .epochs
                .last()
                .is_none_or(|it| it.0 != header.leader_epoch)
            {
                self.epochs.push((header.leader_epoch, self.offsets.end));
            }
            self.offsets.end = header.next_offset();
            max_timestamp = max_timestamp.max(header.max_timestamp);
        }
        block::append(&mut self.contents, self.name, batches, self.key.as_deref());
        let aborted = aborted.overlapping(first, self.offsets.end);
        self.index.aborted.extend(
            aborted
                .iter()
                .map(|it| (it.producer_id, it.first_offset, it.marker_offset)),
        );
        self.index.chunks.push(Chunk {
            offsets: first..self.offsets.end,
            bytes: position..self.contents.len() as u64,
            max_timestamp,
        });
        self.offsets.end
    }

    /// Its size so far.
    pub fn bytes(&self) -> usize {
        self.contents.len()
    }

    /// Writes it, and reads parts of it back, since replicas may then delete the records. Returns its entry for the manifest,
    /// and its leader epochs.
    pub async fn upload(mut self) -> Result<(DataObject, Vec<(LeaderEpoch, Offset)>)> {
        let index_start = self.bytes();
        block::append_value(&mut self.contents, self.name, &self.index, None);
        let entry = DataObject {
            name: self.name,
            bytes: self.bytes() as u64,
            index_bytes: (self.bytes() - index_start) as u64,
            offsets: self.offsets,
            max_timestamp: self
                .index
                .chunks
                .iter()
                .map(|it| it.max_timestamp)
                .fold(Timestamp::NONE, Ord::max),
            uploaded_at: Timestamp::now(),
        };
        let (archive, contents) = (&self.folder.archive, Bytes::from(self.contents));
        let path = self.folder.path_of(self.name);
        archive.bucket.put(&path, contents.clone()).await?;
        // Readers ask for ranges within an object, and at its end.
        let ranges = [
            index_start.saturating_sub(SAMPLE_BYTES)..index_start,
            index_start..contents.len(),
        ];
        let reads = ranges.map(|range| archive.read_back(&path, &contents, range));
        if let Err(error) = try_join_all(reads).await {
            _ = self.folder.delete(&[entry]).await;
            return Err(error);
        }
        archive.spare_buffers.give_back(contents);
        Ok((entry, self.epochs))
    }
}
