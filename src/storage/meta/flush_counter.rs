//! Counts the flushes that the store has acknowledged, in a file of its own.
//!
//! When sled opens a log with a damaged message, it takes the damage for a torn write and drops
//! everything after it. One flipped bit can so undo acknowledged writes without an error. To detect
//! that, each flush has a number, which is written to sled before the flush and to this file after
//! it. If sled has a lower number than this file, it has lost something.
//!
//! The file isn't synced: after a power failure it may be behind sled, but never ahead. Two slots
//! are written in turn, so a torn write leaves the previous number readable.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use klamm_record::checksum;

/// The file's name in the store's directory.
pub const FILE_NAME: &str = "mark";
const MAGIC: [u8; 8] = *b"klammark";
/// Magic, number, and the CRC-32C of both.
const SLOT_LEN: usize = 20;
/// Each slot has a page of its own.
const SLOT_STRIDE: u64 = 4_096;

#[derive(Debug)]
pub struct FlushCounter {
    file: File,
    flushes: u64,
}

/// The result of reading the file.
#[derive(Debug)]
pub enum LoadedCounter {
    Valid(FlushCounter),
    /// There is no file.
    Missing,
    /// Neither slot is valid.
    Damaged,
}

impl FlushCounter {
    pub fn open(path: &Path) -> io::Result<LoadedCounter> {
        let opened = File::options().read(true).write(true).open(path);
        let file = match opened {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(LoadedCounter::Missing);
            }
            Err(error) => return Err(error),
        };
        let slots = [read_slot(&file, 0)?, read_slot(&file, 1)?];
        Ok(match slots.into_iter().flatten().max() {
            Some(flushes) => LoadedCounter::Valid(FlushCounter { file, flushes }),
            None => LoadedCounter::Damaged,
        })
    }

    /// Creates the file with the number 0 and syncs it. The caller syncs the directory.
    pub fn create(path: &Path) -> io::Result<FlushCounter> {
        let mut options = File::options();
        let file = options.read(true).write(true).create(true).truncate(true);
        let file = file.open(path)?;
        // Both slots take their space now, since the disk may be full later.
        file.write_all_at(&[0; SLOT_LEN], SLOT_STRIDE)?;
        write_slot(&file, 0)?;
        file.sync_all()?;
        Ok(FlushCounter { file, flushes: 0 })
    }

    /// The highest acknowledged number.
    pub fn flushes(&self) -> u64 {
        self.flushes
    }

    /// Records that a flush was acknowledged. Lower numbers than the current one are ignored.
    pub fn raise(&mut self, flushes: u64) -> io::Result<()> {
        if flushes > self.flushes {
            write_slot(&self.file, flushes)?;
            self.flushes = flushes;
        }
        Ok(())
    }
}

fn write_slot(file: &File, flushes: u64) -> io::Result<()> {
    let mut slot = [0; SLOT_LEN];
    slot[..8].copy_from_slice(&MAGIC);
    slot[8..16].copy_from_slice(&flushes.to_be_bytes());
    let crc = checksum::crc32c(&slot[..16]);
    slot[16..].copy_from_slice(&crc.to_be_bytes());
    file.write_all_at(&slot, flushes % 2 * SLOT_STRIDE)
}

/// `None` if the slot is invalid.
fn read_slot(file: &File, number: u64) -> io::Result<Option<u64>> {
    let mut slot = [0; SLOT_LEN];
    match file.read_exact_at(&mut slot, number * SLOT_STRIDE) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error),
    }
    let (body, crc) = slot.split_at(16);
    if body[..8] != MAGIC || checksum::crc32c(body).to_be_bytes() != crc {
        return Ok(None);
    }
    let flushes = body[8..]
        .iter()
        .fold(0, |n, byte| n << 8 | u64::from(*byte));
    Ok(Some(flushes))
}
