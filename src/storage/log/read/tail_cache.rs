//! Reads from the tail cache. Its batches were verified when they arrived, so their checksums aren't computed again.

use bytes::Bytes;

use super::super::direct::{DirectFile, count_read};
use super::super::scan::Check;
use super::search::BatchSearch;
use super::{LogError, SegmentRead};
use klamm_record::BatchHeader;

/// Less is copied, so that small responses, which are never evicted, hold no slabs.
const SHARED_BYTES_MIN: usize = 64 << 10;

impl SegmentRead {
    pub(super) fn begins_in_tail_cache(&self) -> bool {
        let direct = self.segment.direct.as_ref();
        direct.is_some_and(|file| file.piece_from(self.start.batch.position).is_some())
    }

    /// `None` unless the tail cache has all of the read.
    pub(super) fn read_from_tail_cache(&self) -> Result<Option<Bytes>, LogError> {
        let Some(file) = &self.segment.direct else {
            return Ok(None);
        };
        let Some(piece) = file.piece_from(self.start.batch.position) else {
            return Ok(None);
        };
        let copy = |buffer: &mut [u8], position| file.read_at_tail(buffer, position);
        let batches = match self.share(file, &piece) {
            Some(batches) => Some(batches),
            None => self.carry_out(&copy, Check::Headers)?,
        };
        Ok(batches.inspect(|it| count_read(it.len() as u64)))
    }

    /// The batches of one append without a copy, if they are all that the read returns.
    fn share(&self, file: &DirectFile, piece: &Bytes) -> Option<Bytes> {
        let BatchSearch::Found { from, to, end } =
            self.look(piece, self.start.batch, Check::Headers)
        else {
            return None;
        };
        let next = file
            .piece_from(end.position)
            .and_then(|it| BatchHeader::decode(&it).ok());
        let is_all = end.offset == self.bounds.upper
            || next.is_some_and(|it| !self.bounds.takes(&it, to - from));
        (is_all && to - from >= SHARED_BYTES_MIN).then(|| {
            self.hints.record_end(self.segment.base, end);
            piece.slice(from..to)
        })
    }
}
