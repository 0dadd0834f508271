//! What a run of the broker tells the next one, which has to find out whether it has all acknowledged records.

use std::path::Path;

use super::{DataDir, DataDirError, checked, read_text, storage, value_of};
use crate::fs::{FileSystem, remove_if_there, replace_file};
use crate::replica_table::TABLE_FILE;
use klamm_model::Incarnation;

const REGISTRATION_FILE: &str = "registration";
const RUNS_FILE: &str = "runs";
const RUNS_MAX: usize = 32;

impl DataDir {
    /// Stores that this run is about to register, and returns the last runs that did. If the controller knows another
    /// one, the disk is an earlier copy.
    pub fn record_run(&self, run: Incarnation) -> Result<Vec<Incarnation>, DataDirError> {
        let file = self.path.join(RUNS_FILE);
        let text = checked::read(&*self.fs, &file)?.unwrap_or_default();
        let earlier = text.lines().filter_map(|line| line.parse().ok());
        let mut runs = Vec::from_iter(earlier.map(Incarnation).chain([run]));
        runs.drain(..runs.len().saturating_sub(RUNS_MAX));
        let lines = Vec::from_iter(runs.iter().map(|run| run.0.to_string()));
        checked::write(&*self.fs, &file, &lines.join("\n"))?;
        Ok(runs)
    }
}

/// The node's last registration with the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The epoch that the controller has given it.
    pub broker_epoch: i64,
    /// Whether the records that this run has acknowledged survive a power loss. Earlier releases don't say.
    pub is_durable: Option<bool>,
}

impl Registration {
    pub(crate) fn read(fs: &dyn FileSystem, data_dir: &Path) -> Result<Option<Self>, DataDirError> {
        let text = read_text(fs, &data_dir.join(REGISTRATION_FILE))?.unwrap_or_default();
        let broker_epoch = value_of(&text, "broker_epoch").and_then(|it| it.parse().ok());
        Ok(broker_epoch.map(|broker_epoch| Registration {
            broker_epoch,
            is_durable: value_of(&text, "durable").map(|it| it == "true"),
        }))
    }

    pub(super) fn save(
        fs: &dyn FileSystem,
        data_dir: &Path,
        broker_epoch: i64,
        is_durable: bool,
    ) -> Result<(), DataDirError> {
        let file = data_dir.join(REGISTRATION_FILE);
        let text = format!("version=1\nbroker_epoch={broker_epoch}\ndurable={is_durable}\n");
        replace_file(fs, &file, text.as_bytes()).map_err(storage("write", &file))
    }

    /// Records that acknowledged records may be lost, so that the broker doesn't claim to have all of them, nor trusts
    /// the summaries of its logs.
    pub(crate) fn record_loss(fs: &dyn FileSystem, data_dir: &Path) -> Result<(), DataDirError> {
        let table = data_dir.join(TABLE_FILE);
        remove_if_there(fs, &table).map_err(storage("remove", &table))?;
        match Self::read(fs, data_dir)? {
            Some(last) => Self::save(fs, data_dir, last.broker_epoch, false),
            None => Ok(()),
        }
    }
}
