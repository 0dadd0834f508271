//! An in-memory file system that simulates power loss and disk errors.
//!
//! Each file has its written and its synced content, and each directory has its current names and
//! those on disk. [`FaultyFs::crash`] returns what a disk could hold after a power failure: any
//! part of what wasn't synced may be there or not.
//!
//! In two points it is harsher than ext4, since POSIX allows it: syncing a file or directory
//! doesn't sync its own name, and changes to names that weren't synced survive independently of
//! each other.

mod file;
mod file_system;
mod inode;
mod lock;
mod names;
mod state;

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use self::inode::{Inode, PAGE};
use self::names::Names;
use self::state::{Faults, State};
use super::Random;
use klamm_model::{Timestamp, lock};

/// The file system. Clones share it.
#[derive(Clone)]
pub struct FaultyFs {
    state: Arc<Mutex<State>>,
    io_hook: Arc<Mutex<Option<IoHook>>>,
}

/// An operation that waits for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Io {
    /// A read of a file.
    Read,
    /// A sync of a file.
    Sync,
}

/// Called before each operation that waits for the disk.
type IoHook = Arc<dyn Fn(Io) + Send + Sync>;

impl fmt::Debug for FaultyFs {
    /// Shows only the names, since the content would be too long.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.state().names.paths()).finish()
    }
}

/// The time in a new file system.
const FIRST_TIME: Timestamp = Timestamp(1_700_000_000_000);

impl FaultyFs {
    /// An empty file system. The seed determines what a crash leaves.
    pub fn new(seed: u64) -> FaultyFs {
        FaultyFs::of(State {
            inodes: Vec::new(),
            names: Names::default(),
            durable_names: Names::default(),
            pending: Vec::new(),
            locks: BTreeSet::new(),
            faults: Faults::default(),
            random: Random::new(seed),
            syncs: 0,
            time: FIRST_TIME,
        })
    }

    fn of(state: State) -> FaultyFs {
        FaultyFs {
            state: Arc::new(Mutex::new(state)),
            io_hook: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Simulates a power loss, and returns the file system that survives it. Files that are open on the old file system
    /// stay there.
    pub fn crash(&self) -> FaultyFs {
        let mut old = self.state();
        old.faults.power_lost = true;
        let State {
            inodes,
            durable_names,
            pending,
            random,
            ..
        } = &mut *old;
        let mut names = durable_names.clone();
        let in_order_up_to = random.below(pending.len() as u64 + 1) as usize;
        let journaled = random.one_in(2);
        for (at, change) in pending.iter().enumerate() {
            let happened = match journaled {
                true => at < in_order_up_to,
                false => random.one_in(2),
            };
            if happened {
                change.apply(&mut names);
            }
        }
        names.drop_orphans();
        let kept = names.files();
        let disk = inodes.iter().enumerate().map(|(number, inode)| {
            let content = match kept.contains(&number) {
                true => inode.after_crash(random),
                false => Vec::new(),
            };
            Inode {
                dirty_from: content.len(),
                written: content.clone(),
                synced: content,
                modified: inode.modified,
                has_unreported_error: false,
                bad_pages: inode.bad_pages.clone(),
            }
        });
        let disk: Vec<Inode> = disk.collect();
        let state = State {
            inodes: disk,
            durable_names: names.clone(),
            names,
            pending: Vec::new(),
            locks: BTreeSet::new(),
            faults: Faults::default(),
            random: Random::new(old.random.draw()),
            syncs: 0,
            time: old.time,
        };
        FaultyFs::of(state)
    }

    /// The files after the process was killed: everything is there.
    pub fn restart(&self) -> FaultyFs {
        let mut state = self.state().clone();
        state.faults = Faults::default();
        state.locks.clear();
        FaultyFs::of(state)
    }

    /// How many operations have changed the disk so far.
    pub fn operations(&self) -> u64 {
        self.state().faults.operations
    }

    /// How many files were synced so far.
    pub fn syncs(&self) -> u64 {
        self.state().syncs
    }

    /// Makes the power fail during this operation, counted from the file system's creation.
    pub fn lose_power_at(&self, operation: u64) {
        self.state().faults.power_lost_at = Some(operation);
    }

    /// Sets the current time.
    pub fn set_time(&self, time: Timestamp) {
        self.state().time = time;
    }

    /// Whether the power hasn't failed yet.
    pub fn has_power(&self) -> bool {
        !self.state().faults.power_lost
    }

    /// Makes all reads fail (EIO), as if nothing were cached.
    pub fn fail_reads(&self) {
        self.state().faults.reads_fail = true;
    }

    /// Makes reads of the page with this position fail (EIO), until all of it is written again.
    pub fn fail_reads_at(&self, path: &Path, position: u64) {
        let mut state = self.state();
        if let Some(inode) = state.names.file(path) {
            state.inodes[inode]
                .bad_pages
                .push(position as usize / PAGE * PAGE);
        }
    }

    /// Undoes [`FaultyFs::fail_reads_at`] for a file.
    pub fn mend_reads(&self, path: &Path) {
        let mut state = self.state();
        if let Some(inode) = state.names.file(path) {
            state.inodes[inode].bad_pages.clear();
        }
    }

    /// Makes this operation fail once (EIO), counted from the file system's creation.
    pub fn fail_at(&self, operation: u64) {
        self.state().faults.error_at = Some(operation);
    }

    /// Limits the size of all files together (ENOSPC). `None` removes the limit.
    pub fn limit_capacity(&self, bytes: Option<u64>) {
        self.state().faults.capacity_bytes = bytes;
    }

    /// The size of all files together.
    pub fn used_bytes(&self) -> u64 {
        self.state().used_bytes()
    }

    /// Makes all syncs fail. The unsynced data is lost, but stays readable until a restart, since
    /// the kernel marks such pages clean.
    pub fn fail_syncs(&self) {
        self.state().faults.syncs_fail = true;
    }

    /// Whether the process has no file descriptors left: then no file can be opened or created, and
    /// no directory synced.
    pub fn fail_opens(&self, fail: bool) {
        self.fail_some_opens(0..if fail { u64::MAX } else { 0 });
    }

    /// The same for the opens with these numbers, counted from now on. Returns the number of opens since the previous call.
    pub fn fail_some_opens(&self, numbers: std::ops::Range<u64>) -> u64 {
        let faults = &mut self.state().faults;
        faults.failing_opens = numbers;
        faults.opens.take()
    }

    /// Calls `call` before each read and sync of a file. It may block.
    pub fn before_each_io(&self, call: impl Fn(Io) + Send + Sync + 'static) {
        let mut io_hook = lock(&self.io_hook);
        *io_hook = Some(Arc::new(call));
    }

    fn run_io_hook(&self, io: Io) {
        let io_hook = lock(&self.io_hook).clone();
        if let Some(call) = io_hook {
            call(io);
        }
    }

    /// Flips one bit of a file, on disk and in memory.
    pub fn flip_bit(&self, path: &Path, position: u64, bit: u8) {
        let mut state = self.state();
        if let Some(inode) = state.names.file(path) {
            let inode = &mut state.inodes[inode];
            for content in [&mut inode.written, &mut inode.synced] {
                if let Some(byte) = content.get_mut(position as usize) {
                    *byte ^= 1 << (bit % 8);
                }
            }
        }
    }
}
