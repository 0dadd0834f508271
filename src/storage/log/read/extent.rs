//! Computes how many bytes a reader can get. Index entries alone would only give an estimate.

use std::io;
use std::sync::Arc;

use super::segment_read::ReadAt;
use super::{OffsetPosition, ReadPlan};
use crate::fs::File;
use klamm_model::Offset;
use klamm_record::BatchHeader;

/// The range that a reader can get from one segment.
#[derive(Clone, Debug)]
pub struct Extent(Option<SegmentExtent>);

/// An extent that isn't empty.
#[derive(Clone, Debug)]
struct SegmentExtent {
    file: Arc<dyn File>,
    from: Offset,
    from_near: OffsetPosition,
    upper: Offset,
    /// `None` if `upper` is the segment's end.
    upper_near: Option<OffsetPosition>,
    segment_end: u64,
}

/// What a range contains. Sizes are in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadableBytes {
    /// The size of all batches in the range.
    pub total: usize,
    /// The size of the first batch, which is 0 if there is none.
    pub first_batch: usize,
    /// If the range starts with empty batches: the offset after them, or that of the last one if
    /// the reader may read nothing after it.
    pub skip_to: Option<Offset>,
}

impl ReadPlan {
    /// The range that the read covers if its size isn't limited.
    pub fn extent(&self) -> Extent {
        Extent(self.0.as_ref().map(|read| SegmentExtent {
            file: read.segment.file.clone(),
            from: read.bounds.from,
            from_near: read.start.batch,
            upper: read.bounds.upper,
            upper_near: read.upper_near,
            segment_end: read.segment.size,
        }))
    }
}

impl Extent {
    /// Whether the segment has been deleted since.
    pub fn is_deleted(&self) -> bool {
        (self.0.as_ref()).is_some_and(|extent| extent.file.is_deleted())
    }

    /// The segment's file, and the position of the first batch in it. Waits for the disk.
    pub fn locate(&self) -> io::Result<(Arc<dyn File>, u64)> {
        let extent = self.0.as_ref().ok_or(io::ErrorKind::UnexpectedEof)?;
        let read = |buffer: &mut [u8], position| extent.file.read_at(buffer, position).map(Some);
        let found = extent.batch_with(extent.from, extent.from_near.position, &read)?;
        let (position, _) = found.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok((extent.file.clone(), position))
    }

    /// Reads the headers from the page cache. `None` if the disk is needed: then call
    /// [`Self::measure`] on a thread that may block.
    pub fn measure_cached(&self) -> io::Result<Option<ReadableBytes>> {
        let Some(extent) = &self.0 else {
            return Ok(Some(ReadableBytes::default()));
        };
        // If only a part is cached, the read returns fewer bytes.
        extent.measure_by(&|buffer, position| {
            let read = extent.file.read_at_cached(buffer, position)?;
            Ok(read.filter(|read| *read == buffer.len()))
        })
    }

    /// Reads the headers and waits for the disk.
    pub fn measure(&self) -> io::Result<ReadableBytes> {
        let Some(extent) = &self.0 else {
            return Ok(ReadableBytes::default());
        };
        let read = |buffer: &mut [u8], position| extent.file.read_at(buffer, position).map(Some);
        Ok(extent.measure_by(&read)?.unwrap_or_default())
    }
}

impl SegmentExtent {
    fn measure_by(&self, read: &ReadAt<'_>) -> io::Result<Option<ReadableBytes>> {
        let Some((begin, first)) = self.batch_with(self.from, self.from_near.position, read)?
        else {
            return Ok(None);
        };
        let end = match self.upper_near {
            Some(near) => match self.batch_with(self.upper, near.position, read)? {
                Some((end, _)) => end,
                None => return Ok(None),
            },
            None => self.segment_end,
        };
        let mut skip_to = None;
        let mut next = (begin, first);
        while let (position, Some(header)) = next {
            // Only a batch with a valid checksum at the expected offset proves that nothing is skipped.
            let is_in_place = skip_to.map_or(header.base_offset <= self.from, |to| {
                header.base_offset == to
            });
            if !is_in_place || !header.is_valid_empty_batch() || header.next_offset() >= self.upper
            {
                break;
            }
            skip_to = Some(header.next_offset());
            match self.batch_with(header.next_offset(), position + header.size() as u64, read)? {
                Some(found) => next = found,
                None => return Ok(None),
            }
        }
        Ok(Some(ReadableBytes {
            total: usize::try_from(end.saturating_sub(begin)).unwrap_or(usize::MAX),
            first_batch: first.map_or(0, |header| header.size()),
            skip_to,
        }))
    }

    /// The position and header of the batch that contains `offset`, searched from `position` on.
    /// Damage ends the search without an error, since the following read reports it.
    fn batch_with(
        &self,
        offset: Offset,
        mut position: u64,
        read: &ReadAt<'_>,
    ) -> io::Result<Option<(u64, Option<BatchHeader>)>> {
        let mut header = [0; BatchHeader::LEN];
        while position < self.segment_end {
            match read(&mut header, position)? {
                Some(BatchHeader::LEN) => {}
                Some(_) => break,
                None => return Ok(None),
            }
            let Ok(header) = BatchHeader::decode(&header) else {
                break;
            };
            if header.next_offset() > offset {
                return Ok(Some((position, Some(header))));
            }
            position += header.size() as u64;
        }
        Ok(Some((position, None)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::FaultyFs;
    use crate::log::FirstBatch;
    use crate::log::tests::{append, batch, config, open};

    /// Batches of many sizes in several segments, with several batches between two index entries.
    #[test]
    fn the_measured_size_of_a_read_is_exact() {
        let mut log = open(&FaultyFs::new(1), config()).unwrap();
        for n in 0..60 {
            append(&mut log, &[batch(1 + n % 3, 10 + 37 * (n % 11))]);
        }
        let end = log.end_offset();
        for from in (0..=end.0).map(Offset) {
            for upper in [from, from + 1, from + 7, end] {
                let plan = log.plan_read(from, upper, 1 << 20, FirstBatch::Always);
                let plan = plan.unwrap();
                let read = plan.read().unwrap();
                let ReadableBytes {
                    total, first_batch, ..
                } = plan.extent().measure().unwrap();
                assert_eq!(total, read.len(), "{from} to {upper}");
                if let Ok(header) = BatchHeader::decode(&read) {
                    assert_eq!(first_batch, header.size(), "{from} to {upper}");
                }
            }
        }
    }
}
