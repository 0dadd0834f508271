//! The data directory: everything that a broker keeps on disk.
//!
//! ```text
//! <data>/lock              held while a broker runs
//! <data>/meta.properties   the node and the cluster that the data belongs to
//! <data>/meta.backup       the same with a checksum
//! <data>/peers             the addresses of the other nodes
//! <data>/clean-shutdown    exists between a clean shutdown and the next start
//! <data>/registration      the last run's broker epoch, see [`Registration`]
//! <data>/runs              the last runs that have tried to register
//! <data>/replica-table     the summaries of closed logs, see [`super::replica_table`]
//! <data>/audit-backlog     audit events of changes that their topic may not have yet
//! <data>/disk-probe        written to time the disk, see [`DiskProbe`]
//! <data>/journal/          copies of the latest appends, see [`super::journal`]
//! <data>/logs/<topic id>-<partition>/
//! <data>/witnesses/<topic id>-<partition>        marker files, see [`super::log_marker`]
//! <data>/quarantine/<topic id>-<partition>.<n>   corrupt logs that were replaced from other replicas
//! <data>/quarantine/metadata.<n>                 damaged metadata that was copied again from other nodes
//! <data>/metadata/
//! <data>/metadata-mark     shows whether `metadata` was replaced by an earlier copy
//! ```
//!
//! At start the clean-shutdown file is read and removed, and the removal is synced, before anything
//! else is written. So a broker that is killed at any later moment counts as uncleanly stopped, and
//! so does one whose clean-shutdown file can't be read.

mod checked;
mod error;
mod foreign;
mod identity;
mod layout;
mod probe;
mod registration;

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use uuid::Uuid;

use super::fs::{
    FileSystem, Lock, TEMPORARY_SUFFIX, create_dir_durably, read_if_there, replace_file,
};
use super::journal::{Journal, JournaledFs};
use super::log::Shutdown;
use super::log_marker::{LogLocation, LogMarker};
use super::meta::{MetaError, MetaStore};
use klamm_model::{Collect, Incarnation, PartitionId};

pub use checked::CheckedFile;
pub use error::DataDirError;
pub(crate) use error::storage;
pub use identity::Identity;
pub(crate) use layout::Layout;
pub use probe::DiskProbe;
pub use registration::Registration;

const LOCK_FILE: &str = "lock";
const IDENTITY_FILE: &str = "meta.properties";
const CLEAN_FILE: &str = "clean-shutdown";
pub(crate) const LOGS_DIR: &str = "logs";
const MARKERS_DIR: &str = "witnesses";
/// Looking into each log's directory mostly waits for the disk, so threads share the logs if there are many.
const SCAN_THREADS: usize = 16;
const SCAN_SHARE_MIN: usize = 500;
const QUARANTINE_DIR: &str = "quarantine";
/// How many corrupt logs are kept for each partition. More of them mean that the disk is failing.
const QUARANTINED_LOGS_MAX: usize = 3;
const METADATA_DIR: &str = "metadata";
const METADATA_MARK_FILE: &str = "metadata-mark";
const PEERS_FILE: &str = "peers";
/// The suffix of a log's directory while it is being removed.
const DELETED_SUFFIX: &str = ".deleted";

/// An open data directory, locked until it is dropped.
#[derive(Debug)]
pub struct DataDir {
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
    journal: Arc<Journal>,
    identity: Option<Identity>,
    branch: Option<String>,
    /// The incarnation that wrote the clean-shutdown file.
    closed_by: Option<Incarnation>,
    registration: Option<Registration>,
    _lock: Box<dyn Lock>,
}

impl DataDir {
    /// Opens the directory, or creates one, locks it, replays its journal, and takes the clean-shutdown file.
    pub fn open(fs: Arc<dyn FileSystem>, path: &Path) -> Result<DataDir, DataDirError> {
        for dir in [LOGS_DIR, MARKERS_DIR] {
            let dir = path.join(dir);
            create_dir_durably(&*fs, &dir).map_err(storage("create", &dir))?;
        }
        let lock_path = path.join(LOCK_FILE);
        let lock = fs.lock(&lock_path).map_err(storage("lock", &lock_path))?;
        let lock = lock.ok_or_else(|| DataDirError::InUse(path.to_owned()))?;
        let (identity, branch) = identity::read(&*fs, path)?.unzip();
        let journal = Journal::open(fs, path)?;
        let mut dir = DataDir {
            fs: Arc::new(JournaledFs(journal.clone())),
            path: path.to_owned(),
            journal,
            identity,
            branch: branch.flatten(),
            closed_by: None,
            registration: None,
            _lock: lock,
        };
        dir.closed_by = dir.take_clean_shutdown()?;
        dir.registration = Registration::read(&*dir.fs, path)?;
        dir.clean_up()?;
        Ok(dir)
    }

    /// The directory's path, as given to [`Self::open`].
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The file that is locked while the directory is open.
    pub fn lock_file(&self) -> PathBuf {
        self.path.join(LOCK_FILE)
    }

    /// The file system through which the logs must be opened.
    pub fn file_system(&self) -> Arc<dyn FileSystem> {
        self.fs.clone()
    }

    /// The journal that the logs share.
    pub fn journal(&self) -> Arc<Journal> {
        self.journal.clone()
    }

    /// How the last run ended. A new directory counts as unclean.
    pub fn shutdown_of_last_run(&self) -> Shutdown {
        match self.closed_by {
            Some(_) => Shutdown::Clean,
            None => Shutdown::Unclean,
        }
    }

    /// The incarnation that shut down cleanly last, unless a later one was killed.
    pub fn closed_by(&self) -> Option<Incarnation> {
        self.closed_by
    }

    /// The registration of the last run.
    pub fn registration(&self) -> Option<Registration> {
        self.registration
    }

    /// Saves this run's broker epoch, and whether it syncs records before it acknowledges them.
    pub fn save_registration(&self, broker_epoch: i64, syncs: bool) -> Result<(), DataDirError> {
        Registration::save(&*self.fs, &self.path, broker_epoch, syncs)
    }

    /// The directory of a partition's log.
    pub fn log_dir(&self, id: &PartitionId) -> PathBuf {
        self.path.join(LOGS_DIR).join(id.to_string())
    }

    /// The directory of a partition's log, and its marker.
    pub fn log_location(&self, id: &PartitionId) -> LogLocation {
        let marker = self.path.join(MARKERS_DIR).join(id.to_string());
        LogLocation {
            dir: self.log_dir(id),
            marker: LogMarker::at(marker),
        }
    }

    /// The partitions whose log's directory exists, ascending.
    pub fn logs(&self) -> Result<BTreeSet<PartitionId>, DataDirError> {
        self.partitions_in(LOGS_DIR)
    }

    /// The partitions whose log or marker exists, ascending.
    pub fn known_logs(&self) -> Result<BTreeSet<PartitionId>, DataDirError> {
        let marked = self.partitions_in(MARKERS_DIR)?;
        Ok(self.logs()?.union(&marked).copied().collect_set())
    }

    /// The partitions whose marker exists but whose log is missing or empty, ascending.
    pub fn lost_logs(&self) -> Result<BTreeSet<PartitionId>, DataDirError> {
        let lost_among = |ids: &[PartitionId]| {
            let mut lost = Vec::new();
            for id in ids {
                let location = self.log_location(id);
                let is_there = location.has_log(&*self.fs);
                if !is_there.map_err(storage("look for", &location.dir))? {
                    lost.push(*id);
                }
            }
            Ok(lost)
        };
        let marked = Vec::from_iter(self.partitions_in(MARKERS_DIR)?);
        let share = marked.len().div_ceil(SCAN_THREADS).max(SCAN_SHARE_MIN);
        let mut shares = marked.chunks(share);
        let own = shares.next().unwrap_or_default();
        std::thread::scope(|scope| {
            let threads = Vec::from_iter(shares.map(|ids| scope.spawn(|| lost_among(ids))));
            let mut lost = lost_among(own)?.into_iter().collect_set();
            for thread in threads {
                lost.extend(thread.join().unwrap_or_else(|panic| resume_unwind(panic))?);
            }
            Ok(lost)
        })
    }

    fn partitions_in(&self, dir: &str) -> Result<BTreeSet<PartitionId>, DataDirError> {
        let names = self.list(&self.path.join(dir))?;
        Ok(names.iter().filter_map(|n| n.parse().ok()).collect_set())
    }

    /// The directory of the metadata store.
    pub fn metadata_dir(&self) -> PathBuf {
        self.path.join(METADATA_DIR)
    }

    /// Opens the metadata store. Fails if it is older than the rest of the directory.
    pub fn open_metadata(&self) -> Result<MetaStore, MetaError> {
        MetaStore::open(&self.metadata_dir())?.with_outer_mark(&self.path.join(METADATA_MARK_FILE))
    }

    /// Moves the metadata store to the quarantine, and returns its new path. If there are too many, it replaces the
    /// last one.
    pub fn quarantine_metadata(&self) -> Result<PathBuf, DataDirError> {
        let quarantine = self.path.join(QUARANTINE_DIR);
        create_dir_durably(&*self.fs, &quarantine).map_err(storage("create", &quarantine))?;
        let (names, name) = (self.list(&quarantine)?, |n| format!("{METADATA_DIR}.{n}"));
        let free = (0..QUARANTINED_LOGS_MAX).find(|n| !names.contains(&name(*n)));
        let aside = quarantine.join(name(free.unwrap_or(QUARANTINED_LOGS_MAX - 1)));
        if free.is_none() {
            self.remove_all(&aside)?;
        }
        let dir = self.metadata_dir();
        self.fs
            .rename(&dir, &aside)
            .map_err(storage("rename", &dir))?;
        self.sync(&quarantine)?;
        self.sync(&self.path)?;
        Ok(aside)
    }

    /// The file with the addresses of the other nodes.
    pub fn peers_file(&self) -> CheckedFile {
        CheckedFile {
            fs: self.fs.clone(),
            path: self.path.join(PEERS_FILE),
        }
    }

    /// Removes a partition's log, if there is one. The directory is renamed first, so a crash
    /// leaves a whole log or none.
    pub fn remove_log(&self, id: &PartitionId) -> Result<(), DataDirError> {
        let logs = self.path.join(LOGS_DIR);
        let dir = self.log_dir(id);
        let deleted = logs.join(format!("{id}{DELETED_SUFFIX}"));
        // The marker goes first: a marker without a log would mean that the log was lost.
        let marker = self.log_location(id).marker;
        marker
            .remove(&*self.fs)
            .map_err(storage("remove the marker of", &dir))?;
        // An earlier attempt may have failed halfway.
        let exists = |dir: &Path| self.fs.is_dir(dir).map_err(storage("look for", dir));
        if exists(&deleted)? {
            self.remove_all(&deleted)?;
        }
        if !exists(&dir)? {
            return Ok(());
        }
        self.fs
            .rename(&dir, &deleted)
            .map_err(storage("rename", &dir))?;
        self.sync(&logs)?;
        self.remove_all(&deleted)
    }

    /// Moves a partition's corrupt log to the quarantine, and returns its new path. A crash in
    /// between can leave the log in place without its marker.
    pub fn quarantine(&self, id: &PartitionId) -> Result<PathBuf, DataDirError> {
        let quarantine = self.path.join(QUARANTINE_DIR);
        create_dir_durably(&*self.fs, &quarantine).map_err(storage("create", &quarantine))?;
        let names = self.list(&quarantine)?;
        let mut free = (0..QUARANTINED_LOGS_MAX).map(|n| format!("{id}.{n}"));
        let Some(name) = free.find(|name| !names.contains(name)) else {
            return Err(DataDirError::QuarantineFull {
                id: *id,
                dir: quarantine,
            });
        };
        let LogLocation { dir, marker } = self.log_location(id);
        marker
            .remove(&*self.fs)
            .map_err(storage("remove the marker of", &dir))?;
        let aside = quarantine.join(name);
        self.fs
            .rename(&dir, &aside)
            .map_err(storage("rename", &dir))?;
        for dir in [quarantine, self.path.join(LOGS_DIR)] {
            self.sync(&dir)?;
        }
        Ok(aside)
    }

    /// Empties the journal and writes the clean-shutdown file. Call it last, after all logs were closed.
    pub fn mark_clean(&self, incarnation: Incarnation) -> Result<(), DataDirError> {
        self.journal
            .close()
            .map_err(storage("empty", &self.journal.dir()))?;
        let recorded = Layout::Plain.record(&*self.fs, &self.path);
        recorded.map_err(storage("write", &self.path.join(IDENTITY_FILE)))?;
        let file = self.path.join(CLEAN_FILE);
        let text = format!("version=1\nincarnation={incarnation}\n");
        replace_file(&*self.fs, &file, text.as_bytes()).map_err(storage("write", &file))
    }

    fn take_clean_shutdown(&self) -> Result<Option<Incarnation>, DataDirError> {
        let file = self.path.join(CLEAN_FILE);
        let Some(text) = read_text(&*self.fs, &file)? else {
            // An interrupted start may have removed the file without a sync: it must not come
            // back.
            self.sync(&self.path)?;
            return Ok(None);
        };
        self.fs.remove(&file).map_err(storage("remove", &file))?;
        self.sync(&self.path)?;
        let incarnation = value_of(&text, "incarnation").and_then(|v| Uuid::parse_str(v).ok());
        if incarnation.is_none() {
            log::warn!(
                "{} is damaged: treating the last shutdown as unclean",
                file.display()
            );
        }
        Ok(incarnation.map(Incarnation))
    }

    /// Removes the temporary files and half-removed logs that the last run left.
    fn clean_up(&self) -> Result<(), DataDirError> {
        let logs = self.path.join(LOGS_DIR);
        let names = self.list(&logs)?;
        for name in names.iter().filter(|name| name.ends_with(DELETED_SUFFIX)) {
            self.remove_all(&logs.join(name))?;
        }
        let names = self.list(&self.path)?;
        let temporary = format!(".{TEMPORARY_SUFFIX}");
        for name in names.iter().filter(|name| name.ends_with(&temporary)) {
            let file = self.path.join(name);
            self.fs.remove(&file).map_err(storage("remove", &file))?;
        }
        Ok(())
    }

    fn list(&self, dir: &Path) -> Result<Vec<String>, DataDirError> {
        self.fs.list(dir).map_err(storage("list", dir))
    }

    fn sync(&self, dir: &Path) -> Result<(), DataDirError> {
        self.fs.sync_dir(dir).map_err(storage("sync", dir))
    }

    fn remove_all(&self, dir: &Path) -> Result<(), DataDirError> {
        self.fs.remove_dir_all(dir).map_err(storage("remove", dir))
    }
}

/// The text of a file, which is empty if it isn't UTF-8. `None` if the file doesn't exist.
fn read_text(fs: &dyn FileSystem, file: &Path) -> Result<Option<String>, DataDirError> {
    let bytes = read_if_there(fs, file).map_err(storage("read", file))?;
    Ok(bytes.map(|bytes| String::from_utf8(bytes).unwrap_or_default()))
}

/// The value of a `key=value` line.
fn value_of<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    let mut values = text.lines().filter_map(|line| line.split_once('='));
    values.find(|(k, _)| *k == key).map(|(_, value)| value)
}

#[cfg(test)]
mod tests;
