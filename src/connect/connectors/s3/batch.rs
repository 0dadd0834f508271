//! [`Batch`]: the open files of one partition, which end together. It does no I/O and reads no clock.

use std::collections::HashMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use jiff::tz::TimeZone;
use klamm_connect::{ConfigError, Origin, Record, Result, Settings};
use sha2::{Digest, Sha256};

use super::Options;
use super::format::{Contents, Draft};
use super::journal::File;
use super::keys::{BY_FIELD, BY_PARTITION};
use super::layout::{ID_CHARS, Name};
use super::time::{Extractor, Now};

/// The most directories in a batch, which bounds the duration of a commit.
const DIRECTORIES_MAX: usize = 1000;
/// What an open file takes besides its contents, with the longest path.
const FILE_OVERHEAD_BYTES: usize = 2560;

/// When batches end.
pub struct Rotation {
    records_max: usize,
    directories_max: usize,
    /// `None` if neither the directories nor the rotation need a record's time.
    extractor: Option<Extractor>,
    interval_ms: Option<i64>,
    schedule_ms: Option<i64>,
    zone: TimeZone,
}

impl Rotation {
    pub fn new(settings: &Settings) -> Result<Rotation, ConfigError> {
        let positive = |key| Some(settings.integer::<i64>(key)).filter(|number| *number > 0);
        let interval_ms = positive("rotate.interval.ms");
        let is_by_time = ![BY_PARTITION, BY_FIELD].contains(&settings.text("partitioner.class"));
        let has_one_directory = is_by_time
            && interval_ms.is_some()
            && settings.boolean("rotate.file.on.partition.change");
        let directories_max = match positive("partitioner.max.open.files") {
            _ if has_one_directory => 1,
            Some(limit) => DIRECTORIES_MAX.min(limit as usize),
            None => DIRECTORIES_MAX,
        };
        Ok(Rotation {
            records_max: settings.integer("flush.size"),
            directories_max,
            extractor: (is_by_time || interval_ms.is_some()).then(|| Extractor::new(settings)),
            interval_ms,
            schedule_ms: positive("rotate.schedule.interval.ms"),
            zone: crate::zone::configured(settings, "timezone")?,
        })
    }

    /// The record's time in milliseconds since 1970, if it matters.
    pub fn time_of(&self, record: &Record, now: Now) -> Result<Option<i64>> {
        let extractor = (self.extractor.as_ref()).filter(|_| !record.value.value.is_null());
        extractor.map(|it| it.time_of(record, now)).transpose()
    }

    /// When a batch that begins now ends, even if no more records arrive.
    fn deadline(&self, now: Now) -> Option<Instant> {
        let scheduled = (self.schedule_ms).map(|ms| now.next_multiple(ms, &self.zone));
        let elapsed = (self.interval_ms)
            .filter(|_| matches!(self.extractor, Some(Extractor::WallClock)))
            .map(|ms| now.instant + Duration::from_millis(ms as u64));
        scheduled.into_iter().chain(elapsed).min()
    }
}

/// A record on its way into a batch.
pub struct Entry<'a> {
    pub origin: &'a Origin,
    pub directory: String,
    pub contents: Contents<'a>,
    pub time: Option<i64>,
}

/// It holds every record within its offsets that wasn't filtered out or rejected.
#[derive(Default)]
pub struct Batch {
    directories: HashMap<String, Directory>,
    offsets: Option<Range<i64>>,
    records: usize,
    bytes: usize,
    first_time: Option<i64>,
    deadline: Option<Instant>,
    /// The directory of the tombstones doesn't count towards the limit.
    has_tombstones: bool,
}

impl Batch {
    /// `None` while it is empty.
    pub fn offsets(&self) -> Option<Range<i64>> {
        self.offsets.clone()
    }

    /// About how much memory it takes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    pub fn is_full(&self, rotation: &Rotation) -> bool {
        self.records >= rotation.records_max
    }

    /// Whether the record belongs to the next batch.
    pub fn ends_before(&self, entry: &Entry<'_>, rotation: &Rotation, now: Now) -> bool {
        let age_ms = (self.first_time.zip(entry.time)).map(|(first, it)| it.saturating_sub(first));
        let counted = self.directories.len() - usize::from(self.has_tombstones);
        let has_room = match self.directories.get(&entry.directory) {
            Some(directory) => directory.accepts(&entry.contents),
            None => entry.contents.is_tombstone() || counted < rotation.directories_max,
        };
        !has_room
            || self.deadline.is_some_and(|at| at <= now.instant)
            || (age_ms.zip(rotation.interval_ms)).is_some_and(|(age, limit)| age >= limit)
    }

    /// Adds a record before which it doesn't end, and returns by how many bytes it has grown. After an error it is
    /// unchanged.
    pub fn add(&mut self, entry: Entry<'_>, options: &Options, now: Now) -> Result<usize> {
        let growth = match self.directories.get_mut(&entry.directory) {
            Some(directory) => directory.add(&entry)?,
            None => {
                let mut directory = Directory::new(&entry, options)?;
                directory.add(&entry)?;
                let bytes = directory.bytes();
                self.has_tombstones |= entry.contents.is_tombstone();
                self.directories.insert(entry.directory, directory);
                bytes
            }
        };
        let offset = entry.origin.offset;
        if self.offsets.is_none() {
            self.deadline = options.rotation.deadline(now);
        }
        self.offsets.get_or_insert(offset..offset).end = offset + 1;
        self.first_time = self.first_time.or(entry.time);
        self.records += 1;
        self.bytes += growth;
        Ok(growth)
    }

    /// Completes the files. An error is fatal, since no single record is to blame.
    pub fn finish(self) -> Result<Vec<File>> {
        let mut files = Vec::new();
        for directory in self.directories.into_values() {
            let digest: [u8; 32] = directory.records.finalize().into();
            for (name, draft) in directory.files {
                let contents = draft.finish(&digest)?;
                files.push(File::new(name, id(&digest, &contents), contents));
            }
        }
        Ok(files)
    }
}

/// Depends on nothing but the records and their encoding, so a file that is written again after a reset of the offsets
/// is recognised.
fn id(records: &[u8], contents: &[u8]) -> String {
    let checksum = crc32c::crc32c(contents).to_be_bytes();
    let digest = Sha256::new_with_prefix(records).chain_update(checksum);
    hex::encode(&digest.finalize()[..ID_CHARS / 2])
}

/// The open file in one directory, and its companions with the keys and the headers. All have the same records.
struct Directory {
    files: Vec<(Name, Draft)>,
    /// A hash of the topic's id and the offsets.
    records: Sha256,
}

impl Directory {
    fn new(first: &Entry<'_>, options: &Options) -> Result<Directory> {
        let files = first.contents.iter().map(|(part, data)| {
            let name = (options.layout).name(&first.directory, first.origin, &part.extension)?;
            Ok((name, Draft::new(part, data)?))
        });
        Ok(Directory {
            files: files.collect::<Result<_>>()?,
            records: Sha256::new_with_prefix(first.origin.partition.topic_id.to_be_bytes()),
        })
    }

    fn accepts(&self, contents: &Contents<'_>) -> bool {
        let mut pairs = self.files.iter().zip(contents.iter());
        self.files.len() == contents.iter().count()
            && pairs.all(|((_, draft), (_, data))| draft.accepts(data))
    }

    /// Adds the record to all files or to none, and returns the growth in bytes.
    fn add(&mut self, entry: &Entry<'_>) -> Result<usize> {
        let before = self.bytes();
        let mut pairs = self.files.iter_mut().zip(entry.contents.iter());
        let result = pairs.try_for_each(|((_, draft), (_, data))| draft.push(data));
        for (_, draft) in &mut self.files {
            match result {
                Ok(()) => draft.keep(),
                Err(_) => draft.discard(),
            }
        }
        result?;
        self.records.update(entry.origin.offset.to_be_bytes());
        Ok(self.bytes() - before)
    }

    fn bytes(&self) -> usize {
        let files = self.files.iter();
        files.map(|(_, it)| it.bytes() + FILE_OVERHEAD_BYTES).sum()
    }
}
