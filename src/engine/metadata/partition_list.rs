//! [`PartitionList`]: the partitions of a topic, in chunks that successive images share.

use std::iter::FlatMap;
use std::ops::Index;
use std::slice::Iter;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use super::Partition;

/// A change copies one chunk, and a pointer to each of the others.
const CHUNK_LEN: usize = 128;

type Chunk = Arc<[Partition]>;

/// The partitions of a topic, indexed by their numbers. All chunks but the last one are full.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(from = "Vec<Partition>")]
pub struct PartitionList {
    chunks: Vec<Chunk>,
}

impl PartitionList {
    pub(super) const EMPTY: PartitionList = PartitionList { chunks: Vec::new() };

    /// The number of partitions.
    pub fn len(&self) -> usize {
        let with_last = |last: &Chunk| (self.chunks.len() - 1) * CHUNK_LEN + last.len();
        self.chunks.last().map_or(0, with_last)
    }

    /// Whether there are no partitions.
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// The partition with this number. `None` if there is none.
    pub fn get(&self, number: i32) -> Option<&Partition> {
        let index = usize::try_from(number).ok()?;
        self.chunks.get(index / CHUNK_LEN)?.get(index % CHUNK_LEN)
    }

    /// The partition for modification. Its chunk is copied first if another image shares it.
    pub(super) fn get_mut(&mut self, number: i32) -> Option<&mut Partition> {
        let index = usize::try_from(number).ok()?;
        Arc::make_mut(self.chunks.get_mut(index / CHUNK_LEN)?).get_mut(index % CHUNK_LEN)
    }

    /// All partitions, by ascending number.
    pub fn iter(&self) -> impl Iterator<Item = &Partition> {
        self.into_iter()
    }

    /// All partitions with their numbers.
    pub fn numbered(&self) -> impl Iterator<Item = (i32, &Partition)> {
        (0..).zip(self)
    }

    pub(super) fn extend(&mut self, partitions: impl IntoIterator<Item = Partition>) {
        let last = self.chunks.pop().unwrap_or_default();
        let tail = Vec::from_iter(last.iter().cloned().chain(partitions));
        self.chunks.extend(tail.chunks(CHUNK_LEN).map(Chunk::from));
        self.chunks.shrink_to_fit();
    }

    /// The partitions that are new since `earlier` or differ from those in it. Shared chunks are skipped.
    pub(super) fn changed_since<'a>(
        &'a self,
        earlier: &'a PartitionList,
    ) -> impl Iterator<Item = (i32, &'a Partition)> {
        let is_shared =
            |at, chunk| (earlier.chunks.get(at)).is_some_and(|known| Arc::ptr_eq(known, chunk));
        (self.chunks.iter().enumerate())
            .filter(move |(at, chunk)| !is_shared(*at, chunk))
            .flat_map(|(at, chunk)| ((at * CHUNK_LEN) as i32..).zip(chunk.iter()))
            .filter(|(number, partition)| earlier.get(*number) != Some(partition))
    }
}

impl From<Vec<Partition>> for PartitionList {
    fn from(partitions: Vec<Partition>) -> PartitionList {
        let chunks = partitions.chunks(CHUNK_LEN).map(Chunk::from).collect();
        PartitionList { chunks }
    }
}

impl<'a> IntoIterator for &'a PartitionList {
    type Item = &'a Partition;
    type IntoIter = FlatMap<Iter<'a, Chunk>, &'a [Partition], fn(&Chunk) -> &[Partition]>;

    fn into_iter(self) -> Self::IntoIter {
        self.chunks.iter().flat_map(Chunk::as_ref)
    }
}

impl Index<usize> for PartitionList {
    type Output = Partition;

    fn index(&self, index: usize) -> &Partition {
        &self.chunks[index / CHUNK_LEN][index % CHUNK_LEN]
    }
}

impl Serialize for PartitionList {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // MessagePack needs the length first.
        Vec::from_iter(self).serialize(serializer)
    }
}
