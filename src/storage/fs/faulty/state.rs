//! The state of a [`FaultyFs`](super::FaultyFs), and the faults that its operations meet.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use super::super::{Random, sync_failed};
use super::inode::Inode;
use super::names::{NameChange, Names};
use klamm_model::Timestamp;

pub(super) const EIO: i32 = 5;
pub(super) const ENOSPC: i32 = 28;
const EMFILE: i32 = 24;

/// The faults to simulate.
#[derive(Clone, Debug, Default)]
pub(super) struct Faults {
    /// Counts the operations that change the disk.
    pub operations: u64,
    /// The power fails during this operation.
    pub power_lost_at: Option<u64>,
    pub power_lost: bool,
    /// This operation fails once.
    pub error_at: Option<u64>,
    /// The most that all files may have together.
    pub capacity_bytes: Option<u64>,
    pub syncs_fail: bool,
    /// The numbers of the opens that fail, and how many there have been.
    pub failing_opens: Range<u64>,
    pub opens: Cell<u64>,
    pub reads_fail: bool,
}

#[derive(Clone, Debug)]
pub(super) struct State {
    pub inodes: Vec<Inode>,
    pub names: Names,
    pub durable_names: Names,
    pub pending: Vec<NameChange>,
    pub locks: BTreeSet<PathBuf>,
    pub faults: Faults,
    pub random: Random,
    pub syncs: u64,
    /// The modification time that a write sets.
    pub time: Timestamp,
}

impl State {
    /// Counts an operation that changes the disk. Fails if the test asked for it.
    pub fn count_operation(&mut self) -> io::Result<()> {
        self.check_power()?;
        let faults = &mut self.faults;
        faults.operations += 1;
        if faults.power_lost_at == Some(faults.operations) {
            faults.power_lost = true;
        }
        if faults.error_at == Some(faults.operations) {
            faults.error_at = None;
            return Err(io::Error::from_raw_os_error(EIO));
        }
        Ok(())
    }

    /// The same for a sync.
    pub fn sync_operation(&mut self) -> io::Result<()> {
        let counted = self.count_operation();
        match self.faults.power_lost {
            true => counted,
            false => counted.map_err(sync_failed),
        }
    }

    /// Also called at the end of an operation: one that completes while the power fails doesn't report its success.
    pub fn check_power(&self) -> io::Result<()> {
        match self.faults.power_lost {
            true => Err(io::Error::other("the power is lost")),
            false => Ok(()),
        }
    }

    pub fn check_can_open(&self) -> io::Result<()> {
        let number = self.faults.opens.replace(self.faults.opens.get() + 1);
        match self.faults.failing_opens.contains(&number) {
            true => Err(io::Error::from_raw_os_error(EMFILE)),
            false => self.check_power(),
        }
    }

    pub fn change_name(&mut self, change: NameChange) {
        change.apply(&mut self.names);
        self.pending.push(change);
    }

    pub fn sync_names(&mut self, covered: impl Fn(&NameChange) -> bool) {
        let pending = std::mem::take(&mut self.pending);
        for change in pending {
            if covered(&change) {
                change.apply(&mut self.durable_names);
            } else {
                self.pending.push(change);
            }
        }
    }

    pub fn used_bytes(&self) -> u64 {
        let live = self.names.files();
        live.iter()
            .map(|i| self.inodes[*i].written.len() as u64)
            .sum()
    }
}
