//! The metadata store: a small key-value store for this node's metadata and Raft log.
//!
//! It is based on sled 0.34.7, whose limits this module works around:
//!
//! - sled writes whenever it likes, so data only counts as written after [`MetaStore::flush`]. That
//!   also calls `sync_data`, since sled's own flush doesn't reach through the disk's cache.
//! - After a failed flush the content of the disk is unknown. The store then refuses everything,
//!   and the node must restart and read the disk. The page cache may still hold what could not be
//!   written, so the store's files are dropped from it before sled opens them.
//! - When sled opens a damaged log, it silently drops everything after the damage. `flush_counter`
//!   detects that.
//! - sled doesn't survive a full disk. So callers reserve space before they write
//!   ([`MetaTree::reserve`]). It is allocated behind the end of sled's file, where nothing else can
//!   take it.
//! - sled stores large tree nodes in files of their own, which can't use the reserved space. So
//!   values are limited to [`VALUE_BYTES_MAX`], which keeps a node below a quarter of sled's
//!   segments of 512 KiB. Callers split larger values.
//!
//! Records of partitions are never stored here.

use std::fs::{self, File};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klamm_model::lock;
use klamm_platform::platform;

use super::fs::drop_cache;
use error::open_error;
use flush_counter::{FILE_NAME, FlushCounter, LoadedCounter};

pub use error::MetaError;

mod error;
mod flush_counter;
#[cfg(test)]
mod tests;

/// The size of sled's cache.
const CACHE_BYTES: u64 = 4 << 20;
/// For how long, and how often, a locked store is tried again: a closed handle may be about to
/// release it.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
const RELEASE_POLL: Duration = Duration::from_millis(10);
/// The tree and the key of the last flush's number.
const TREE_FLUSHES: &str = "flushes";
const KEY_FLUSHES: &[u8] = b"n";
/// The largest value that is accepted, in bytes. A node of sled's tree has up to 17 of them, so it
/// stays below 128 KiB.
pub const VALUE_BYTES_MAX: usize = 6 << 10;
/// Space that is reserved beyond the requested bytes: sled also rewrites the live data of segments
/// that it frees.
const RESERVE_BYTES: u64 = 1 << 20;
/// How much sled writes for each byte that is put: a value is written two or three times while tree
/// nodes are split.
const WRITTEN_PER_BYTE: u64 = 4;
/// The suffix of sled's unfinished snapshots.
const UNFINISHED: &str = ".generating";

/// An open store. Clones share it, and it is closed when the last clone and the last tree are
/// dropped.
#[derive(Clone, Debug)]
pub struct MetaStore {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    db: sled::Db,
    /// The file that sled writes. It is synced here.
    file: File,
    dir: PathBuf,
    failed: AtomicBool,
    flushes: Mutex<Flushes>,
}

/// See [`flush_counter`].
#[derive(Debug)]
struct Flushes {
    tree: sled::Tree,
    begun: u64,
    counters: Vec<FlushCounter>,
}

/// A named set of keys in a store.
#[derive(Clone, Debug)]
pub struct MetaTree {
    tree: sled::Tree,
    shared: Arc<Shared>,
}

/// Changes to one tree that are applied atomically, even in a crash.
#[derive(Debug, Default)]
pub struct MetaBatch {
    batch: sled::Batch,
    largest: usize,
}

impl MetaStore {
    /// Opens the store in the directory, or creates one.
    pub fn open(dir: &Path) -> Result<MetaStore, MetaError> {
        let io_error = |source| MetaError::Io {
            dir: dir.into(),
            source,
        };
        prepare_files(dir).map_err(io_error)?;
        let db = open_released(dir)?;
        let flushes = open_flushes(dir, &db)?;
        let file = File::options().read(true).write(true).open(dir.join("db"));
        let shared = Shared {
            db,
            file: file.map_err(io_error)?,
            dir: dir.into(),
            failed: AtomicBool::new(false),
            flushes: Mutex::new(flushes),
        };
        // The names in the directory (`db`, `conf`, `mark`) must survive a power failure too.
        let synced = File::open(dir).and_then(|d| d.sync_all());
        synced.map_err(io_error)?;
        Ok(MetaStore {
            shared: Arc::new(shared),
        })
    }

    /// Also counts the flushes in a file outside the store's directory. Fails if that shows that the whole directory was
    /// replaced by an earlier copy.
    pub(crate) fn with_outer_mark(self, path: &Path) -> Result<MetaStore, MetaError> {
        let (dir, held) = (&self.shared.dir, lock(&self.shared.flushes).begun);
        let io_error = |error: io::Error| open_error(dir, error.into());
        let counter = match FlushCounter::open(path).map_err(io_error)? {
            LoadedCounter::Valid(counter) if counter.flushes() <= held => counter,
            LoadedCounter::Valid(counter) if held > 0 => {
                let reason = format!(
                    "it is an earlier copy, which ends at flush {held} of {}; to accept the loss of all later changes, \
                     delete {}",
                    counter.flushes(),
                    path.display()
                );
                let dir = dir.clone();
                return Err(MetaError::Corrupt { dir, reason });
            }
            _ => FlushCounter::create(path).map_err(io_error)?,
        };
        lock(&self.shared.flushes).counters.push(counter);
        Ok(self)
    }

    /// Opens the tree with this name, or creates one.
    pub fn tree(&self, name: &str) -> Result<MetaTree, MetaError> {
        self.shared.check()?;
        let tree = self.shared.db.open_tree(name);
        Ok(MetaTree {
            tree: tree.map_err(|error| self.shared.fail(error))?,
            shared: self.shared.clone(),
        })
    }

    /// Returns when everything that was applied before is on disk. Blocks.
    pub fn flush(&self) -> Result<(), MetaError> {
        self.shared.flush()
    }

    /// The store's size on disk, in bytes.
    pub fn size_on_disk(&self) -> Result<u64, MetaError> {
        let size = self.shared.db.size_on_disk();
        size.map_err(|error| self.shared.fail(error))
    }

    /// Makes every further operation fail, as after a disk error.
    #[cfg(any(test, feature = "chaos"))]
    pub fn break_for_test(&self) {
        self.shared.failed.store(true, Ordering::SeqCst);
    }
}

impl Shared {
    fn check(&self) -> Result<(), MetaError> {
        if self.failed.load(Ordering::SeqCst) {
            return Err(MetaError::Failed);
        }
        Ok(())
    }

    fn fail(&self, error: sled::Error) -> MetaError {
        self.failed.store(true, Ordering::SeqCst);
        open_error(&self.dir, error)
    }

    fn reserve(&self, bytes: u64) -> Result<(), MetaError> {
        self.check()?;
        let io_error = |source| MetaError::Io {
            dir: self.dir.clone(),
            source,
        };
        let end = self.file.metadata().map_err(io_error)?.len();
        // The range starts at 0, since sled also writes to holes in the file. It rewrites a new
        // value's neighbours too.
        let len = end + WRITTEN_PER_BYTE * bytes + RESERVE_BYTES;
        let allocated = platform().preallocate(&self.file, 0, len);
        allocated.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => MetaError::NoRoom {
                dir: self.dir.clone(),
            },
            _ => io_error(error),
        })
    }

    fn flush(&self) -> Result<(), MetaError> {
        self.check()?;
        let number = {
            let mut flushes = lock(&self.flushes);
            flushes.begun += 1;
            let number = flushes.begun;
            let numbered = flushes.tree.insert(KEY_FLUSHES, &number.to_be_bytes());
            numbered.map_err(|error| self.fail(error))?;
            number
        };
        #[cfg(feature = "chaos")]
        crate::fs::slow_disk::delay_sync();
        self.db.flush().map_err(|error| self.fail(error))?;
        self.file
            .sync_data()
            .map_err(|error| self.fail(error.into()))?;
        for counter in &mut lock(&self.flushes).counters {
            counter
                .raise(number)
                .map_err(|error| self.fail(error.into()))?;
        }
        self.check()
    }
}

/// Drops the store's files from the page cache, so that sled reads what is on disk. Removes
/// unfinished snapshots, which a start on a full disk leaves and which sled would take for complete
/// ones. Fails if a file can't be read.
fn prepare_files(dir: &Path) -> io::Result<()> {
    let files = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        files => files?,
    };
    for file in files {
        let file = file?;
        if file.file_name().to_string_lossy().ends_with(UNFINISHED) {
            fs::remove_file(file.path())?;
        } else if file.file_type()?.is_file() {
            let mut file = File::options().read(true).write(true).open(file.path())?;
            drop_cache(&file, 0)?;
            // sled would take a read error for the end of its log, and remove what follows.
            io::copy(&mut file, &mut io::sink())?;
        }
    }
    Ok(())
}

/// Compares the flushes that sled has with those that were acknowledged.
fn open_flushes(dir: &Path, db: &sled::Db) -> Result<Flushes, MetaError> {
    let corrupt = |reason| MetaError::Corrupt {
        dir: dir.into(),
        reason,
    };
    let io_error = |error: io::Error| open_error(dir, error.into());
    let sled_error = |error| open_error(dir, error);
    let tree = db.open_tree(TREE_FLUSHES).map_err(sled_error)?;
    let held = tree.get(KEY_FLUSHES).map_err(sled_error)?;
    let held = match held.as_deref().map(<[u8; 8]>::try_from) {
        None => 0,
        Some(Ok(bytes)) => u64::from_be_bytes(bytes),
        Some(Err(_)) => return Err(corrupt("the number of its last flush is invalid".into())),
    };
    let path = dir.join(FILE_NAME);
    let counter = match FlushCounter::open(&path).map_err(io_error)? {
        LoadedCounter::Valid(counter) if counter.flushes() <= held => counter,
        LoadedCounter::Valid(counter) => {
            let flushes = counter.flushes();
            let reason =
                format!("the last acknowledged flush is {flushes}, but it ends at flush {held}");
            return Err(corrupt(reason));
        }
        LoadedCounter::Missing if held == 0 => FlushCounter::create(&path).map_err(io_error)?,
        LoadedCounter::Missing => {
            return Err(corrupt(format!("its file {FILE_NAME:?} is missing")));
        }
        LoadedCounter::Damaged => {
            return Err(corrupt(format!("its file {FILE_NAME:?} is damaged")));
        }
    };
    Ok(Flushes {
        tree,
        begun: held,
        counters: vec![counter],
    })
}

/// Opens sled. After the last handle of a store was dropped, sled's threads hold its lock for a
/// moment longer, so a locked store is tried again for a while.
fn open_released(dir: &Path) -> Result<sled::Db, MetaError> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match open_sled(dir) {
            Err(MetaError::InUse { .. }) if Instant::now() < deadline => {
                std::thread::sleep(RELEASE_POLL);
            }
            opened => return opened,
        }
    }
}

fn open_sled(dir: &Path) -> Result<sled::Db, MetaError> {
    let config = sled::Config::new()
        .path(dir)
        .cache_capacity(CACHE_BYTES)
        .flush_every_ms(None)
        .mode(sled::Mode::LowSpace);
    // Some damage makes sled panic instead of returning an error.
    match catch_unwind(AssertUnwindSafe(|| config.open())) {
        Ok(opened) => opened.map_err(|error| open_error(dir, error)),
        Err(_) => Err(MetaError::Corrupt {
            dir: dir.into(),
            reason: "sled can't read it".into(),
        }),
    }
}

impl MetaBatch {
    /// Sets the key to the value.
    pub fn put(&mut self, key: &[u8], value: Vec<u8>) {
        self.largest = self.largest.max(value.len());
        self.batch.insert(key, value);
    }

    /// Removes the key, if it exists.
    pub fn remove(&mut self, key: &[u8]) {
        self.batch.remove(key);
    }
}

impl MetaTree {
    /// The key's value, if it has one.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, MetaError> {
        self.shared.check()?;
        let value = self
            .tree
            .get(key)
            .map_err(|error| self.shared.fail(error))?;
        Ok(value.map(|value| value.to_vec()))
    }

    /// The keys with this prefix and their values, in order.
    pub fn scan_prefix(
        &self,
        prefix: &[u8],
    ) -> impl DoubleEndedIterator<Item = Result<(Vec<u8>, Vec<u8>), MetaError>> + use<'_> {
        self.tree.scan_prefix(prefix).map(|entry| {
            self.shared.check()?;
            let (key, value) = entry.map_err(|error| self.shared.fail(error))?;
            Ok((key.to_vec(), value.to_vec()))
        })
    }

    /// Reserves disk space for changes of this many bytes. Blocks.
    pub fn reserve(&self, bytes: u64) -> Result<(), MetaError> {
        self.shared.reserve(bytes)
    }

    /// Applies the changes atomically. They are durable only after [`MetaTree::flush`].
    pub fn apply(&self, batch: MetaBatch) -> Result<(), MetaError> {
        self.shared.check()?;
        if batch.largest > VALUE_BYTES_MAX {
            return Err(MetaError::ValueTooLarge {
                bytes: batch.largest,
            });
        }
        let applied = self.tree.apply_batch(batch.batch);
        applied.map_err(|error| self.shared.fail(error))
    }

    /// Blocks every flush until the returned guard is dropped, like a disk that hangs.
    #[cfg(any(test, feature = "chaos"))]
    pub fn hang_for_test(&self) -> impl Sized + '_ {
        lock(&self.shared.flushes)
    }

    /// The same as [`MetaStore::flush`].
    pub fn flush(&self) -> Result<(), MetaError> {
        self.shared.flush()
    }
}
