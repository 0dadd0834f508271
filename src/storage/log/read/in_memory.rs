//! A read of batches that were downloaded. It follows the same rules as one of a segment.

use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::segment_read::{SegmentRead, Shortcuts, Source, Start};
use super::{FirstBatch, OffsetPosition, PlannedSegment, ReadBounds, ReadPlan};
use crate::fs::File;
use klamm_model::{Offset, Timestamp};
use klamm_record::BatchHeader;

impl ReadPlan {
    /// Plans a read of these `offsets` from consecutive batches. The reader may read up to `upper`.
    pub fn in_memory(
        batches: &Bytes,
        offsets: Range<Offset>,
        upper: Offset,
        max_bytes: usize,
        first: FirstBatch,
    ) -> ReadPlan {
        let wanted = offsets.start + 1..=offsets.end.min(upper);
        let found = BatchHeader::each_in(batches)
            .filter(|(header, _)| wanted.contains(&header.next_offset()));
        let found = found.map(|(header, place)| (header.base_offset..header.next_offset(), place));
        let all = found.reduce(|all, next| (all.0.start..next.0.end, all.1.start..next.1.end));
        ReadPlan(all.map(|(covered, place)| SegmentRead {
            segment: PlannedSegment {
                size: place.len() as u64,
                file: Arc::new(InMemory(batches.slice(place))),
                direct: None,
                dir: Path::new("(bucket)").into(),
                base: covered.start,
                end: covered.end,
                epochs: Default::default(),
            },
            bounds: ReadBounds {
                from: offsets.start,
                upper,
                max_bytes,
                first,
            },
            start: Start {
                batch: OffsetPosition::of_segment(covered.start),
                source: Source::EarlierRead,
            },
            upper_near: None,
            hints: Arc::default(),
            shortcuts: Shortcuts::default(),
        }))
    }
}

#[derive(Debug)]
struct InMemory(Bytes);

impl File for InMemory {
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        io::Read::read(
            &mut self.0.get(position as usize..).unwrap_or_default(),
            buffer,
        )
    }

    fn read_at_cached(&self, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
        self.read_at(buffer, position).map(Some)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    /// So that a slow client's response doesn't hold on to it.
    fn is_deleted(&self) -> bool {
        true
    }

    fn evict(&self, _: Range<u64>) {}

    fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn drop_cache(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn preallocate(&self, _: u64, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn modified(&self) -> io::Result<Timestamp> {
        Err(ErrorKind::Unsupported.into())
    }

    fn set_modified(&self, _: Timestamp) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
}
