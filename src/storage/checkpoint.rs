//! The checkpoint of a log: a small file that says where recovery starts.
//!
//! A log's data is synced with each group commit, its checkpoint only every few seconds (or every
//! half minute while it uses the [journal](crate::journal)), since a
//! second sync for each commit would cost as much as the first. So the recovery point in the file
//! lies *behind* what is really synced, and recovery scans from there on. This means:
//!
//! - Below the recovery point, a wrong checksum is corruption, and nothing is cut.
//! - Above it, recovery cuts what may be a torn write, and keeps a copy in the
//!   [quarantine](crate::quarantine). Other damage is corruption there too.
//! - A new log start offset is durable with a checkpoint, which DeleteRecords waits for.
//!
//! The file is a few lines of text with a checksum at the end, and is replaced as a whole. The line
//! `segments stale` says that the log is being reset to its start offset, and that the segments in
//! its directory are to be removed.
//!
//! ```text
//! klamm-log-checkpoint 1
//! start-offset 0
//! recovery-point 1200
//! high-watermark 1200
//! producers some
//! clean-to 900
//! segment 1000 1700000000000 1100
//! epoch 0 0
//! epoch 3 900
//! crc32c 1b2d9c4e
//! ```

mod batch;
mod job;

use std::fmt::Write as _;
use std::io;
use std::path::Path;

pub(crate) use self::batch::write_together;
pub use self::job::{CheckpointJob, CheckpointOrder};
use super::fs::{FileSystem, is_unreadable, read_if_there};
use super::log::LargestTimestamp;
use klamm_model::{LeaderEpoch, Offset, Timestamp};
use klamm_record::checksum;

/// The file's name in the log's directory.
pub const CHECKPOINT_FILE: &str = "checkpoint";

const FIRST_LINE: &str = "klamm-log-checkpoint 1";

/// The largest checkpoint that is read. That is enough for 100,000 leader epochs of 64 bytes.
const CHECKPOINT_BYTES_MAX: usize = 8 << 20;

/// Whether the log remembers idempotent producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Producers {
    /// None, so recovery looks for them only above the recovery point.
    None,
    /// There may be some, so recovery needs their state.
    Some,
}

/// Which log the segments in the directory belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Segments {
    /// This log, as far as they lie above its start.
    Current,
    /// The log as it was before a reset. They are to be removed.
    Stale,
}

/// The content of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogCheckpoint {
    /// The first offset that can be read.
    pub start_offset: Offset,
    /// Everything below this offset is on disk.
    pub recovery_point: Offset,
    /// The high watermark when the checkpoint was taken.
    pub high_watermark: Offset,
    /// Whether the directory's segments are this log's.
    pub segments: Segments,
    /// The log is compacted below this offset.
    pub clean_to: Offset,
    /// Whether recovery needs the producers' state.
    pub producers: Producers,
    /// The active segment's base offset and largest timestamp, which spare recovery a scan of it. `None` if it is empty.
    pub(crate) largest: Option<(Offset, LargestTimestamp)>,
    /// Each leader epoch with its first offset, ascending.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
}

/// The result of reading a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoadedCheckpoint {
    /// There is no file.
    Missing,
    /// The file can't be decoded, for this reason.
    Damaged(String),
    /// The file is valid.
    Found(LogCheckpoint),
}

impl LogCheckpoint {
    pub(crate) fn encode(&self) -> String {
        let mut text = format!(
            "{FIRST_LINE}\nstart-offset {}\nrecovery-point {}\nhigh-watermark {}\nproducers {}\n",
            self.start_offset,
            self.recovery_point,
            self.high_watermark,
            match self.producers {
                Producers::None => "none",
                Producers::Some => "some",
            },
        );
        if self.segments == Segments::Stale {
            text.push_str("segments stale\n");
        }
        // Writing to a string can't fail.
        if self.clean_to > Offset::ZERO {
            let _ = writeln!(text, "clean-to {}", self.clean_to);
        }
        if let Some((base, l)) = &self.largest {
            let _ = writeln!(text, "segment {base} {} {}", l.timestamp, l.offset);
        }
        for (epoch, start) in &self.epochs {
            let _ = writeln!(text, "epoch {epoch} {start}");
        }
        let crc = checksum::crc32c(text.as_bytes());
        let _ = writeln!(text, "crc32c {crc:08x}");
        text
    }

    fn decode(bytes: &[u8]) -> Result<LogCheckpoint, String> {
        let text = std::str::from_utf8(bytes).map_err(|_| "it isn't UTF-8 text")?;
        let (body, crc) = text
            .strip_suffix('\n')
            .and_then(|t| t.rsplit_once("\ncrc32c "))
            .ok_or("it doesn't end with a checksum")?;
        let body = &text[..body.len() + 1];
        let is = checksum::crc32c(body.as_bytes());
        if u32::from_str_radix(crc, 16) != Ok(is) {
            return Err(format!(
                "its stored checksum is {crc}, but the computed one is {is:08x}"
            ));
        }
        let mut lines = body.lines();
        if lines.next() != Some(FIRST_LINE) {
            return Err(format!("it doesn't start with {FIRST_LINE:?}"));
        }
        let mut checkpoint = LogCheckpoint {
            start_offset: Offset::NONE,
            recovery_point: Offset::NONE,
            high_watermark: Offset::NONE,
            segments: Segments::Current,
            clean_to: Offset::ZERO,
            producers: Producers::Some,
            largest: None,
            epochs: Vec::new(),
        };
        for line in lines {
            checkpoint.decode_line(line)?;
        }
        let offsets = [checkpoint.start_offset, checkpoint.recovery_point];
        if offsets.contains(&Offset::NONE) || checkpoint.high_watermark == Offset::NONE {
            return Err("an offset is missing".into());
        }
        Ok(checkpoint)
    }

    fn decode_line(&mut self, line: &str) -> Result<(), String> {
        let mut words = line.split(' ');
        let key = words.next().unwrap_or_default();
        let values: Vec<&str> = words.collect();
        let number = |at: usize| -> Result<i64, String> {
            let value = values.get(at).and_then(|v| v.parse::<i64>().ok());
            value.ok_or_else(|| format!("line {line:?} is invalid"))
        };
        match key {
            "start-offset" => self.start_offset = Offset(number(0)?),
            "recovery-point" => self.recovery_point = Offset(number(0)?),
            "clean-to" => self.clean_to = Offset(number(0)?),
            "high-watermark" => self.high_watermark = Offset(number(0)?),
            "segments" if values == ["stale"] => self.segments = Segments::Stale,
            "producers" if values == ["none"] => self.producers = Producers::None,
            "producers" => self.producers = Producers::Some,
            "segment" => {
                let (timestamp, offset) = (Timestamp(number(1)?), Offset(number(2)?));
                self.largest = Some((Offset(number(0)?), LargestTimestamp { timestamp, offset }));
            }
            "epoch" => {
                let epoch = i32::try_from(number(0)?).map_err(|e| e.to_string())?;
                self.epochs.push((LeaderEpoch(epoch), Offset(number(1)?)));
            }
            _ => return Err(format!("line {line:?} is invalid")),
        }
        Ok(())
    }

    /// Reads the checkpoint in a log's directory.
    pub fn load(fs: &dyn FileSystem, dir: &Path) -> io::Result<LoadedCheckpoint> {
        let bytes = match read_if_there(fs, &dir.join(CHECKPOINT_FILE)) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Ok(LoadedCheckpoint::Missing),
            Err(error) if is_unreadable(&error) => {
                return Ok(LoadedCheckpoint::Damaged(error.to_string()));
            }
            Err(error) => return Err(error),
        };
        if bytes.len() > CHECKPOINT_BYTES_MAX {
            return Ok(LoadedCheckpoint::Damaged(format!(
                "its size of {} bytes is too large",
                bytes.len()
            )));
        }
        Ok(match Self::decode(&bytes) {
            Ok(checkpoint) => LoadedCheckpoint::Found(checkpoint),
            Err(reason) => LoadedCheckpoint::Damaged(reason),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> LogCheckpoint {
        LogCheckpoint {
            start_offset: Offset(5),
            recovery_point: Offset(1200),
            high_watermark: Offset(1100),
            segments: Segments::Current,
            clean_to: Offset(10),
            producers: Producers::None,
            largest: Some((
                Offset(1000),
                LargestTimestamp {
                    timestamp: Timestamp(1_700_000_000_000),
                    offset: Offset(1100),
                },
            )),
            epochs: vec![(LeaderEpoch(0), Offset(5)), (LeaderEpoch(3), Offset(900))],
        }
    }

    #[test]
    fn a_written_checkpoint_can_be_read() {
        let text = example().encode();
        assert_eq!(LogCheckpoint::decode(text.as_bytes()), Ok(example()));
        let stale = LogCheckpoint {
            segments: Segments::Stale,
            ..example()
        };
        assert_eq!(LogCheckpoint::decode(stale.encode().as_bytes()), Ok(stale));
    }

    #[test]
    fn every_flipped_bit_and_every_cut_of_a_checkpoint_is_noticed() {
        let good = example().encode().into_bytes();
        for at in 0..good.len() {
            assert!(LogCheckpoint::decode(&good[..at]).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut bad = good.clone();
                bad[at] ^= 1 << bit;
                // Flipping the case bit of a hexadecimal digit changes nothing.
                if bad.eq_ignore_ascii_case(&good) {
                    continue;
                }
                assert!(
                    LogCheckpoint::decode(&bad).is_err(),
                    "byte {at}, bit {bit}: {:?}",
                    String::from_utf8_lossy(&bad)
                );
            }
        }
    }
}
