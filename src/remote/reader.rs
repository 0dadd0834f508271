//! [`Reader`]: reads a partition's records from the bucket, through the caches.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use klamm_engine::tier::{DataObject, Manifest, ObjectName, RemoteLog};
use klamm_model::{ClusterId, Offset, PartitionId};
use klamm_record::{Batch, BatchHeader};
use klamm_storage::log::AbortedTransactions;
use tokio::runtime::Handle;

use crate::cache::Cache;
use crate::data_object::{Chunk, Index};
use crate::{Archive, BucketError, Folder, Result};

/// How far ahead of a sequential reader chunks are downloaded.
const CHUNKS_AHEAD: usize = 8;
/// How many of these downloads one read starts, so that a reader that soon leaves costs little.
const STARTS_PER_READ: usize = 2;
/// What a manifest is expected to take until it is loaded.
const MANIFEST_BYTES: u64 = 64 << 10;
/// Chunks and indexes that nobody has read for this long give their memory back.
const UNUSED_MAX: Duration = Duration::from_secs(60);

/// One for each node.
pub struct Reader {
    /// The bucket.
    pub archive: Archive,
    manifests: Cache<Arc<Manifest>>,
    indexes: Cache<Arc<LoadedIndex>>,
    chunks: Cache<Bytes>,
}

#[derive(Default)]
pub(crate) struct LoadedIndex {
    chunks: Vec<Chunk>,
    aborted: AbortedTransactions,
    bytes: usize,
}

/// A partition as of one manifest.
pub struct RemotePartition<'a> {
    /// Its objects.
    pub manifest: Arc<Manifest>,
    /// The manifest's name.
    pub name: ObjectName,
    pub(crate) folder: Folder,
    /// `false` for the manifest of a loan.
    pub(crate) is_stored: bool,
    reader: &'a Reader,
    partition: i32,
}

/// Consecutive batches.
pub struct Excerpt {
    /// The offsets that count, beginning with the requested one. There may be batches before and after them.
    pub offsets: Range<Offset>,
    /// As they were in the log.
    pub batches: Bytes,
    /// At least those with batches here.
    pub aborted: AbortedTransactions,
    path: String,
}

impl Reader {
    /// Downloads run on `runtime`.
    pub fn new(archive: Archive, cache_bytes: u64, runtime: Handle) -> Reader {
        Reader {
            archive,
            manifests: Cache::new(
                cache_bytes / 16 * 3,
                |it| size_of_val(&*it.objects),
                runtime.clone(),
            ),
            indexes: Cache::new(cache_bytes / 16, |it| it.bytes, runtime.clone()),
            chunks: Cache::new(cache_bytes / 4 * 3, Bytes::len, runtime),
        }
    }

    /// Loads the manifest with this name.
    pub async fn open(
        &self,
        cluster: &ClusterId,
        id: PartitionId,
        name: ObjectName,
    ) -> Result<RemotePartition<'_>> {
        let folder = self.archive.partition(cluster, id);
        let load = || {
            let folder = folder.clone();
            async move { folder.read_manifest(name).await.map(Arc::new) }
        };
        let manifest = self
            .manifests
            .get(&(folder.path_of(name), 0), MANIFEST_BYTES, load)
            .await?;
        Ok(RemotePartition {
            is_stored: true,
            ..self.assume(folder, id.partition, name, manifest)
        })
    }

    /// The same for a name that may be that of the pointer's loan.
    pub async fn open_in(
        &self,
        cluster: &ClusterId,
        id: PartitionId,
        log: &RemoteLog,
        name: ObjectName,
    ) -> Result<RemotePartition<'_>> {
        let Some(loan) = log.loan_for(name) else {
            return self.open(cluster, id, name).await;
        };
        let load = || {
            let (loan, topic_id) = (loan.clone(), loan.topic);
            let original = (self.archive).partition(&loan.cluster, PartitionId { topic_id, ..id });
            async move {
                let reads = loan
                    .manifests
                    .iter()
                    .map(|name| original.read_manifest(*name));
                Ok(Arc::new(loan.manifest(try_join_all(reads).await?)))
            }
        };
        let folder = self.archive.partition(cluster, id);
        let key = (folder.path_of(name), 0);
        let manifest = self.manifests.get(&key, MANIFEST_BYTES, load).await?;
        Ok(self.assume(folder, id.partition, name, manifest))
    }

    /// The partition as of a manifest that no object has.
    pub(crate) fn assume(
        &self,
        folder: Folder,
        partition: i32,
        name: ObjectName,
        manifest: Arc<Manifest>,
    ) -> RemotePartition<'_> {
        RemotePartition {
            manifest,
            name,
            folder,
            is_stored: false,
            reader: self,
            partition,
        }
    }

    /// Caches a manifest that was just written.
    pub fn remember(&self, folder: &Folder, name: ObjectName, manifest: Manifest) {
        self.manifests
            .insert((folder.path_of(name), 0), manifest.into());
    }

    /// To be called now and then.
    pub fn drop_unused(&self) {
        self.chunks.drop_unused(UNUSED_MAX);
        self.indexes.drop_unused(UNUSED_MAX);
    }
}

impl LoadedIndex {
    /// The chunks that have any of these offsets.
    pub fn chunks_in(&self, offsets: Range<Offset>) -> &[Chunk] {
        let rest = &self.chunks[self
            .chunks
            .partition_point(|it| it.offsets.end <= offsets.start)..];
        &rest[..rest.partition_point(|it| it.offsets.start < offsets.end)]
    }
}

impl RemotePartition<'_> {
    /// The chunk with this offset, for a reader that takes at most `bytes_max` of it. If that is all the rest, the next
    /// chunks are downloaded too.
    pub async fn read(&self, offset: Offset, bytes_max: usize) -> Result<Excerpt> {
        // A fetch may plan its read several times, and only its next one shows that it has got the records.
        self.finish_chunk_before(offset);
        let (excerpt, _) = self.excerpt(offset).await?;
        let first = BatchHeader::each_in(&excerpt.batches)
            .find(|(header, _)| header.next_offset() > offset);
        if first.is_none_or(|(_, place)| {
            place.end.max(place.start.saturating_add(bytes_max)) >= excerpt.batches.len()
        }) {
            self.read_ahead(excerpt.offsets.end);
        }
        Ok(excerpt)
    }

    /// The chunk with this offset, for a reader that takes all chunks, each once.
    pub async fn read_once(&self, offset: Offset) -> Result<Excerpt> {
        let excerpt = self.peek(offset).await?;
        self.read_ahead(excerpt.offsets.end);
        Ok(excerpt)
    }

    /// The chunk with this offset, for a search that needs it once.
    pub(crate) async fn peek(&self, offset: Offset) -> Result<Excerpt> {
        let (excerpt, position) = self.excerpt(offset).await?;
        self.reader.chunks.finish(&(excerpt.path.clone(), position));
        Ok(excerpt)
    }

    /// Copies a restored object from its origin to the partition's own folder.
    pub async fn copy(&self, object: &DataObject) -> Result<()> {
        if object.is_gap() {
            return Ok(());
        }
        let [from, to] = [&self.folder_of(object), &self.folder].map(|it| it.path_of(object.name));
        self.reader.archive.bucket.copy(&from, &to).await
    }

    /// Also returns the chunk's position.
    async fn excerpt(&self, offset: Offset) -> Result<(Excerpt, u64)> {
        let lacks = |name| {
            self.folder
                .damaged(name, format!("it lacks offset {offset}"))
        };
        let object = self
            .manifest
            .objects_from(offset)
            .first()
            .ok_or_else(|| lacks(self.name))?;
        if object.is_gap() {
            return Ok((Excerpt::of_gap(offset..object.offsets.end), 0));
        }
        let index = self.index(object).await?;
        let chunk = index
            .chunks_in(offset..offset + 1)
            .first()
            .ok_or_else(|| lacks(object.name))?;
        let batches = self.chunk(object, chunk).await?;
        let mut end = chunk.offsets.end.min(object.offsets.end);
        if end < chunk.offsets.end.min(self.manifest.end) {
            // The next object may take over in the middle of a batch.
            let mut ends = BatchHeader::each_in(&batches).map(|(header, _)| header.next_offset());
            end = ends.find(|next| *next >= end).unwrap_or(end);
        }
        let excerpt = Excerpt {
            offsets: offset..end,
            batches,
            aborted: self.with_unfinished(&index.aborted, &chunk.offsets),
            path: self.folder_of(object).path_of(object.name),
        };
        Ok((excerpt, chunk.bytes.start))
    }

    /// Adds the transactions that a restore has cut off.
    fn with_unfinished(
        &self,
        aborted: &AbortedTransactions,
        offsets: &Range<Offset>,
    ) -> AbortedTransactions {
        let mut unfinished = self.manifest.unfinished.clone();
        unfinished.retain(|&(_, first, cut)| first < offsets.end && cut > offsets.start);
        if unfinished.is_empty() {
            return aborted.clone();
        }
        for transaction in aborted.overlapping(offsets.start, offsets.end) {
            let (producer, first) = (transaction.producer_id, transaction.first_offset);
            // It may have been aborted after the cut.
            unfinished.retain(|other| (other.0, other.1) != (producer, first));
            unfinished.push((producer, first, transaction.marker_offset));
        }
        AbortedTransactions::of(unfinished)
    }

    fn finish_chunk_before(&self, offset: Offset) -> Option<()> {
        let object = self.manifest.objects_from(offset + -1).first()?;
        let index = self.index(object).now_or_never()?.ok()?;
        let chunk = index
            .chunks_in(offset + -1..offset)
            .iter()
            .find(|it| it.offsets.end == offset)?;
        self.reader.chunks.finish(&(
            self.folder_of(object).path_of(object.name),
            chunk.bytes.start,
        ));
        Some(())
    }

    /// Starts downloads without waiting for them.
    fn read_ahead(&self, from: Offset) {
        let (mut left, mut starts) = (CHUNKS_AHEAD, 0);
        for object in self.manifest.objects_from(from) {
            // One index more than is needed yet, so that the next object's chunks don't wait for it.
            let index = self.index(object).now_or_never();
            if left == 0 {
                return;
            }
            let Some(Ok(index)) = index else {
                left -= 1;
                continue;
            };
            let path = self.folder_of(object).path_of(object.name);
            for chunk in index.chunks_in(from..object.offsets.end).iter().take(left) {
                starts += usize::from(!self.reader.chunks.has(&(path.clone(), chunk.bytes.start)));
                if starts > STARTS_PER_READ || !self.reader.chunks.may_read_ahead() {
                    return;
                }
                self.chunk(object, chunk).now_or_never();
                left -= 1;
            }
        }
    }

    pub(crate) async fn index(&self, object: &DataObject) -> Result<Arc<LoadedIndex>> {
        if object.is_gap() {
            return Ok(Arc::default());
        }
        let (
            folder,
            DataObject {
                name,
                bytes,
                index_bytes,
                ..
            },
        ) = (self.folder_of(object), object.clone());
        let load = || {
            let folder = folder.clone();
            async move {
                let Index { chunks, aborted } = folder
                    .read_value(name, Some(bytes - index_bytes..bytes))
                    .await?;
                let aborted = AbortedTransactions::of(Vec::from_iter(aborted));
                Ok(Arc::new(LoadedIndex {
                    chunks,
                    aborted,
                    bytes: 2 * index_bytes as usize,
                }))
            }
        };
        self.reader
            .indexes
            .get(&(folder.path_of(name), 0), index_bytes, load)
            .await
    }

    async fn chunk(&self, object: &DataObject, Chunk { bytes, .. }: &Chunk) -> Result<Bytes> {
        let (folder, name) = (self.folder_of(object), object.name);
        let load = || {
            let (key, folder, bytes) = (
                self.manifest.key.and(folder.archive.key.clone()),
                folder.clone(),
                bytes.clone(),
            );
            async move { folder.read_block(name, Some(bytes), key.as_deref()).await }
        };
        self.reader
            .chunks
            .get(
                &(folder.path_of(name), bytes.start),
                bytes.end - bytes.start,
                load,
            )
            .await
    }

    pub(crate) fn folder_of(&self, object: &DataObject) -> Folder {
        match self.manifest.origin_of(object) {
            Some(origin) => self.reader.archive.partition(
                &origin.cluster,
                PartitionId {
                    topic_id: origin.topic,
                    partition: self.partition,
                },
            ),
            None => self.folder.clone(),
        }
    }
}

impl Excerpt {
    fn of_gap(offsets: Range<Offset>) -> Excerpt {
        let batches = Batch::gap(offsets.start, offsets.end);
        Excerpt {
            batches: batches.flat_map(|batch| batch.bytes().to_vec()).collect(),
            offsets,
            aborted: AbortedTransactions::default(),
            path: String::new(),
        }
    }

    /// The batches that have any of its offsets, with checked checksums.
    pub fn parse(&self) -> Result<Vec<Batch>> {
        let mut batches =
            Batch::parse_all(self.batches.clone()).map_err(|error| self.damaged(error))?;
        batches.retain(|it| {
            it.header().next_offset() > self.offsets.start
                && it.header().base_offset < self.offsets.end
        });
        Ok(batches)
    }

    /// The error that names its object.
    pub fn damaged(&self, reason: impl ToString) -> BucketError {
        BucketError::Damaged(self.path.clone(), reason.to_string())
    }
}
