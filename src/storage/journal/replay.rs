//! Replays the journal after a crash. An interrupted replay can be repeated.
//!
//! The valid commits of a damaged journal are replayed too. The node then no longer vouches for its records, and either
//! gets the rest from other nodes ([`accept_damage`]) or refuses to start ([`check_damage`]).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
use std::path::{Path, PathBuf};

use super::JOURNAL_DIR;
use super::format::{Entry, FileId};
use super::incomplete::{flag_of_segment, flags_by_journal, flags_of_awake_logs, set_flag};
use super::restore::{Copies, is_read_error, restore};
use super::writer::remove_in_order;
use crate::data_dir::{DataDirError, Layout, Registration, storage};
use crate::fs::{FileSystem, RemovedFile, is_failed_sync, parent_of};
use crate::log::read_readable;
use klamm_model::{Collect, plural};

/// The extension of files that are kept for another attempt, or for a recovery by hand.
const UNRESTORED: &str = "unrestored";
/// The extension of files with a damaged commit, until the possible loss is accepted.
const DAMAGED: &str = "damaged";

/// One of the journal's files, as far as the disk can read it.
struct JournalFile {
    id: FileId,
    path: PathBuf,
    content: Vec<u8>,
    unreadable_at: Option<usize>,
}

impl JournalFile {
    fn read(fs: &dyn FileSystem, id: FileId, path: PathBuf) -> Result<JournalFile, DataDirError> {
        let read = fs.open_read_only(&path).and_then(|it| read_readable(&*it));
        let (content, unreadable_at) = read.map_err(storage("read", &path))?;
        Ok(JournalFile {
            id,
            path,
            content,
            unreadable_at,
        })
    }
}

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
    let read = JournalFile::read(fs, id, file.clone())?;
    let position = id
        .decode(&read.content)
        .1
        .or(read.unreadable_at)
        .unwrap_or(0);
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
    for (ids, flags) in flags_by_journal(fs, &dir).map_err(storage("list", &dir))? {
        replay_again(fs, data_dir, &ids, flags)?;
    }
    let ids = list(fs, &dir).map_err(storage("list", &dir))?;
    if ids.is_empty() {
        return Ok(());
    }
    let paths = Vec::from_iter(ids.iter().map(|id| dir.join(id.to_string())));
    let journal = ids
        .iter()
        .zip(&paths)
        .map(|(id, path)| JournalFile::read(fs, *id, path.clone()));
    let journal = journal.collect::<Result<Vec<_>, _>>()?;
    let (files, damaged) = decode(&journal);

    // It only speeds up the syncs below.
    let _ = fs.write_back(data_dir);
    let (mut restored, mut is_complete) = (0, damaged.is_empty());
    // A damaged commit doesn't tell which logs it was for.
    let affected = match is_complete {
        true => Vec::new(),
        false => flags_of_awake_logs(fs, data_dir)?,
    };
    // Each with whether a later start should retry. Only a read error may pass: a missing file may come back as another.
    let has_read_error = journal.iter().any(|it| it.unreadable_at.is_some());
    let mut flags = affected
        .into_iter()
        .map(|it| (it, has_read_error))
        .collect_map();
    for (name, copies) in &files {
        let path = data_dir.join(name);
        match restore(fs, &path, copies) {
            Ok(bytes) => restored += bytes,
            // The recovery of its log decides what becomes of it.
            Err(error) if matches!(error.kind(), InvalidData | NotFound | UnexpectedEof) => {
                is_complete = false;
                *flags
                    .entry(flag_of_segment(data_dir, &path))
                    .or_insert(true) &= is_read_error(&error);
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
        true => remove_in_order(fs, &paths, RemovedFile::free_at_once),
        false => {
            for (flag, retries) in &flags {
                let journal = if *retries { &ids[..] } else { &[] };
                set_flag(fs, flag, journal).map_err(storage("create", flag))?;
            }
            fs.sync_dir(&dir).map_err(storage("sync", &dir))?;
            Registration::record_loss(fs, data_dir)?;
            set_aside_in_order(fs, &paths, &damaged)
        }
    };
    emptied.map_err(storage("empty", &dir))
}

/// Retries an earlier replay for the logs that it has flagged, since a read error may be gone after a reboot. Those logs
/// haven't been opened meanwhile, so the copies are still valid.
fn replay_again(
    fs: &dyn FileSystem,
    data_dir: &Path,
    ids: &[FileId],
    mut flags: BTreeSet<PathBuf>,
) -> Result<(), DataDirError> {
    let dir = data_dir.join(JOURNAL_DIR);
    let find = |id: &FileId| {
        let path = dir.join(id.to_string());
        let places = [
            path.with_extension(UNRESTORED),
            path.with_extension(DAMAGED),
            path,
        ];
        places
            .into_iter()
            .find_map(|path| JournalFile::read(fs, *id, path).ok())
    };
    let Some(journal) = ids.iter().map(find).collect::<Option<Vec<_>>>() else {
        return Ok(());
    };
    let (files, damaged) = decode(&journal);
    if !damaged.is_empty() {
        return Ok(());
    }
    for (name, copies) in &files {
        let file = data_dir.join(name);
        let flag = flag_of_segment(data_dir, &file);
        match flags.contains(&flag).then(|| restore(fs, &file, copies)) {
            Some(Err(source)) if is_failed_sync(&source) => {
                return Err(DataDirError::Replay { file, source });
            }
            Some(Err(_)) => drop(flags.remove(&flag)),
            _ => {}
        }
    }
    let mut readable_again = Vec::from_iter(journal.iter().map(|file| file.path.clone()));
    readable_again.retain(|path| path.extension().is_some_and(|it| it == DAMAGED));
    set_aside_in_order(fs, &readable_again, &[]).map_err(storage("empty", &dir))?;
    for flag in &flags {
        fs.remove(flag).map_err(storage("remove", flag))?;
        log::info!(
            "removed {}: the journal has now restored that log",
            flag.display()
        );
    }
    fs.sync_dir(&dir).map_err(storage("sync", &dir))
}

/// The copies of each segment, and the journal's damaged files.
fn decode(journal: &[JournalFile]) -> (BTreeMap<&str, Copies<'_>>, Vec<&PathBuf>) {
    let (mut files, mut damaged) = (BTreeMap::<&str, Copies<'_>>::new(), Vec::new());
    for file in journal {
        let (entries, damage) = file.id.decode(&file.content);
        if let Some(position) = damage.or(file.unreadable_at) {
            let cause = file.unreadable_at.map_or("", |_| " (Input/output error)");
            log::error!(
                "{} is damaged at byte {position}{cause}: after a power loss, logs may lack their last records",
                file.path.display()
            );
            damaged.push(&file.path);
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
    (files, damaged)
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
