//! Replays the journal after a crash. An interrupted replay can be repeated.
//!
//! The valid commits of a damaged journal are replayed too. The node then no longer vouches for its records, and either
//! gets the rest from other nodes ([`accept_damage`]) or refuses to start ([`check_damage`]).

use std::collections::BTreeMap;
use std::io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use super::format::{Entry, FileId};
use super::incomplete::{flags_of_awake_logs, incomplete_flag};
use super::writer::remove_in_order;
use super::JOURNAL_DIR;
use crate::data_dir::{storage, DataDirError, Layout, Registration};
use crate::fs::{is_unreadable, parent_of, File, FileSystem};
use crate::log::read_readable;
use klamm_model::plural;
use klamm_record::{Batch, BatchHeader};

/// The extension of files that are kept for a recovery by hand. No replay reads them.
const UNRESTORED: &str = "unrestored";
/// The extension of files with a damaged commit, until the possible loss is accepted.
const DAMAGED: &str = "damaged";

/// The positions and bytes of one file's copies, ascending.
type Copies<'a> = Vec<(u64, &'a [u8])>;

/// Whether the data directory has a journal that a start would replay.
pub fn is_in_use(fs: &dyn FileSystem, data_dir: &Path) -> bool {
    let names = fs.list(&data_dir.join(JOURNAL_DIR)).unwrap_or_default();
    names.iter().any(|name| FileId::parse(name).is_some())
}

/// Fails if a replay has found damage. For a node that has the only copy of its records.
pub fn check_damage(fs: &dyn FileSystem, data_dir: &Path) -> Result<(), DataDirError> {
    let Some((id, file)) = damaged_files(fs, data_dir)?.pop() else {
        return Ok(());
    };
    let (content, unreadable_at) = read(fs, &file)?;
    let position = id.decode(&content).1.or(unreadable_at).unwrap_or(0);
    Err(DataDirError::JournalDamaged { file, position })
}

/// Continues without the commits that a replay has found damaged. Logs that may need them open only if they have other
/// replicas.
pub fn accept_damage(fs: &dyn FileSystem, data_dir: &Path) -> Result<(), DataDirError> {
    let paths = Vec::from_iter(
        damaged_files(fs, data_dir)?
            .into_iter()
            .map(|(_, path)| path),
    );
    set_aside_in_order(fs, &paths, &[]).map_err(storage("empty", &data_dir.join(JOURNAL_DIR)))
}

fn damaged_files(
    fs: &dyn FileSystem,
    data_dir: &Path,
) -> Result<Vec<(FileId, PathBuf)>, DataDirError> {
    let dir = data_dir.join(JOURNAL_DIR);
    let names = match fs.list(&dir) {
        Err(error) if error.kind() == NotFound => Vec::new(),
        names => names.map_err(storage("list", &dir))?,
    };
    let id_of = |name: &str| FileId::parse(&format!("{}journal", name.strip_suffix(DAMAGED)?));
    Ok(names
        .iter()
        .filter_map(|name| Some((id_of(name)?, dir.join(name))))
        .collect())
}

/// Restores what the files have lost, syncs them, and removes the journal's files.
pub(super) fn replay(fs: &dyn FileSystem, data_dir: &Path) -> Result<(), DataDirError> {
    let dir = data_dir.join(JOURNAL_DIR);
    if !fs.is_dir(&dir).map_err(storage("look for", &dir))? {
        return start_without(fs, data_dir);
    }
    let ids = list(fs, &dir).map_err(storage("list", &dir))?;
    if ids.is_empty() {
        return Ok(());
    }
    let paths = Vec::from_iter(ids.iter().map(|id| dir.join(id.to_string())));
    let contents = paths.iter().map(|path| read(fs, path));
    let contents = contents.collect::<Result<Vec<_>, _>>()?;

    let mut files = BTreeMap::<&str, Copies<'_>>::new();
    let mut damaged = Vec::new();
    for ((id, path), (content, unreadable_at)) in ids.iter().zip(&paths).zip(&contents) {
        let (entries, damage) = id.decode(content);
        if let Some(position) = damage.or(*unreadable_at) {
            log::error!(
                "{} is damaged at byte {position}: after a power loss, logs may lack their last records",
                path.display()
            );
            damaged.push(path);
        }
        for entry in entries {
            match entry {
                Entry::Copy {
                    name,
                    position,
                    bytes,
                } => files.entry(name).or_default().push((position, bytes)),
                Entry::Forget { name } => drop(files.remove(name)),
            }
        }
    }

    // It only speeds up the syncs below.
    let _ = fs.write_back(data_dir);
    let (mut restored, mut is_complete) = (0, damaged.is_empty());
    // A damaged commit doesn't tell which logs it was for.
    let mut flags = match is_complete {
        true => Vec::new(),
        false => flags_of_awake_logs(fs, data_dir)?,
    };
    for (name, copies) in &files {
        let path = data_dir.join(name);
        match restore(fs, &path, copies) {
            Ok(bytes) => restored += bytes,
            // The recovery of its log decides what becomes of it.
            Err(error) if matches!(error.kind(), InvalidData | NotFound | UnexpectedEof) => {
                is_complete = false;
                let log = parent_of(&path).file_name();
                flags.extend(log.map(|log| incomplete_flag(data_dir, log)));
                log::warn!(
                    "can't restore the last records of {} from the journal: {error}. They are kept in {}/*.{UNRESTORED}",
                    path.display(),
                    dir.display()
                );
            }
            Err(source) => return Err(DataDirError::Replay { file: path, source }),
        }
    }
    log::info!(
        "replayed the journal: checked {} and restored {}",
        plural(files.len(), "segment"),
        plural(restored, "byte")
    );
    let emptied = match is_complete {
        true => remove_in_order(fs, &paths),
        false => {
            for flag in &flags {
                fs.create(flag).map_err(storage("create", flag))?;
            }
            fs.sync_dir(&dir).map_err(storage("sync", &dir))?;
            Registration::record_loss(fs, data_dir)?;
            set_aside_in_order(fs, &paths, &damaged)
        }
    };
    emptied.map_err(storage("empty", &dir))
}

fn read(fs: &dyn FileSystem, path: &Path) -> Result<(Vec<u8>, Option<usize>), DataDirError> {
    let read = fs.open_read_only(path).and_then(|it| read_readable(&*it));
    read.map_err(storage("read", path))
}

/// Handles a missing directory, which is a loss if the last run has used the journal.
fn start_without(fs: &dyn FileSystem, data_dir: &Path) -> Result<(), DataDirError> {
    if !Layout::WithJournal.is_recorded(fs, data_dir)? {
        return Ok(());
    }
    log::warn!(
        "{} is missing: after a power loss, logs may lack their last records",
        data_dir.join(JOURNAL_DIR).display()
    );
    Registration::record_loss(fs, data_dir)?;
    let recorded = Layout::Plain.record(fs, data_dir);
    recorded.map_err(storage("write the layout of", data_dir))
}

fn set_aside_in_order(
    fs: &dyn FileSystem,
    paths: &[PathBuf],
    damaged: &[&PathBuf],
) -> io::Result<()> {
    for path in paths {
        let extension = if damaged.contains(&path) {
            DAMAGED
        } else {
            UNRESTORED
        };
        fs.rename(path, &path.with_extension(extension))?;
        fs.sync_dir(parent_of(path))?;
    }
    Ok(())
}

/// The journal's files, the oldest first.
fn list(fs: &dyn FileSystem, dir: &Path) -> io::Result<Vec<FileId>> {
    // The last run may have removed a file without a sync. It must not come back.
    fs.sync_dir(dir)?;
    let mut ids = Vec::from_iter(fs.list(dir)?.iter().filter_map(|name| FileId::parse(name)));
    ids.sort();
    Ok(ids)
}

/// Writes the copies that differ from the file, and returns their size.
fn restore(fs: &dyn FileSystem, path: &Path, copies: &Copies<'_>) -> io::Result<usize> {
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
