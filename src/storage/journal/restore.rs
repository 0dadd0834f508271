//! Writes the journal's copies back into one segment.

use std::io::ErrorKind::{InvalidData, UnexpectedEof};
use std::io::{self, IoSlice};
use std::path::Path;

use crate::fs::{File, FileSystem, is_unreadable};
use klamm_record::{Batch, BatchHeader};

/// The positions and bytes of one file's copies, ascending.
pub(super) type Copies<'a> = Vec<(u64, &'a [u8])>;

/// Writes the copies that differ from the file, and returns their size.
pub(super) fn restore(fs: &dyn FileSystem, path: &Path, copies: &Copies<'_>) -> io::Result<usize> {
    let file = fs.open(path)?;
    // After a failed sync, the page cache may hold bytes that the disk doesn't.
    file.drop_cache(copies.first().map_or(0, |(position, _)| *position))?;
    let (mut restored, mut found) = (0, Vec::new());
    for &(position, bytes) in copies {
        found.resize(bytes.len(), 0);
        let read = read_or_give_up(&*file, &mut found, position)?;
        if read == 0 && position > file.len()? {
            file.sync_data()?;
            return Err(io::Error::new(
                UnexpectedEof,
                "it lacks earlier bytes that were synced",
            ));
        }
        if found[..read] != *bytes {
            if has_other_batch(&*file, position, bytes, &found[..read])? {
                file.sync_data()?;
                return Err(io::Error::new(
                    InvalidData,
                    "it has other records in their place",
                ));
            }
            file.write_vectored_at(&[IoSlice::new(bytes)], position)?;
            restored += bytes.len();
        }
    }
    file.sync_data()?;
    Ok(restored)
}

/// Whether [`restore`] has failed because the disk couldn't read the segment.
pub(super) fn is_read_error(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|it| it.downcast_ref());
    cause.is_some_and(is_unreadable)
}

/// A block that can't be read is damage to this file alone. What was restored before it is synced.
fn read_or_give_up(file: &dyn File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    match file.read_at(buffer, position) {
        Err(error) if is_unreadable(&error) => {
            file.sync_data()?;
            Err(io::Error::new(InvalidData, error))
        }
        read => read,
    }
}

/// Whether the file has a valid batch in the place of the copy's first one that differs from `found`. Then it was
/// truncated and written again, and the journal has lost the entry that says so.
fn has_other_batch(file: &dyn File, position: u64, copy: &[u8], found: &[u8]) -> io::Result<bool> {
    let header_in = |bytes: &[u8], at: usize| BatchHeader::decode(bytes.get(at..)?).ok();
    let mut at = 0;
    while let Some((copied, there)) = header_in(copy, at).zip(header_in(found, at)) {
        // The batch's checksum doesn't cover its leader epoch, but the journal's does.
        let leader_epoch = copied.leader_epoch;
        let flipped_bits = (leader_epoch.0 ^ there.leader_epoch.0).count_ones();
        if flipped_bits <= 1
            && copied
                == (BatchHeader {
                    leader_epoch,
                    ..there
                })
        {
            at += copied.size();
            continue;
        }
        let position = position + at as u64;
        if copied.base_offset != there.base_offset || position + there.size() as u64 > file.len()? {
            break;
        }
        let mut batch = vec![0; there.size()];
        read_or_give_up(file, &mut batch, position)?;
        return Ok(Batch::parse(batch.into()).is_ok());
    }
    Ok(false)
}
