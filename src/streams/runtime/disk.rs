//! Local state, in fjall: one keyspace for each partition of a store.
//!
//! A store's changes arrive seldom and in bulk, so they are sorted and ingested as tables, past fjall's journal and memtable. An
//! ingestion is atomic, and includes the [`Checkpoint`].

use std::fmt::Display;
use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fjall::config::{CompressionPolicy, PartitioningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use klamm_model::{Offset, TopicId};
use serde::{Deserialize, Serialize};

use crate::state::{Bytes, Cache, Entries, Key, Saved, Section, codec};
use crate::{Config, Error, Result};

/// The share of [`Config::cache_bytes`] that is added for blocks of the disk.
const BLOCK_CACHE_DIVISOR: usize = 2;
/// With more keyspaces than this, fjall 3.1 may hang while it opens a database.
const REOPENED_KEYSPACES_MAX: usize = 1000;
/// With more tables than this in the first level, a save waits for their compaction.
const NEW_TABLES_MAX: usize = 48;
const COMPACTION_POLL_INTERVAL: Duration = Duration::from_millis(10);

const SECTIONS: [Section; 3] = [Section::ByKey, Section::ByEventTime, Section::ByWallTime];

/// The state directory of one instance.
#[derive(Clone)]
pub struct Disk {
    database: Database,
    path: Arc<Path>,
    _lock: Arc<File>,
}

/// How much of a changelog's partition a store has.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Checkpoint {
    pub changelog: TopicId,
    pub partition: i32,
    /// It has all before this offset. Applying some of the later records again does no harm.
    pub offset: Offset,
    /// By the wall clock. The deletions that it lacks are newer.
    pub complete_at: i64,
}

/// One partition of a store.
#[derive(Clone)]
pub struct DiskStore {
    keyspace: Keyspace,
    disk: Disk,
    is_empty: bool,
    /// No key of a section is greater. New keys often are, since ids and times grow.
    last_keys: [Key; 3],
}

impl Disk {
    /// Takes the application's first directory that no other instance uses.
    pub fn open(config: &Config) -> Result<Disk> {
        let parent = config.state_dir.join(&config.application);
        let unusable = |error| {
            Error::Disk(format!(
                "can't use the state directory {}: {error}",
                parent.display()
            ))
        };
        let (name, lock) =
            lock_free_name(&parent, config.instance_id.as_deref()).map_err(unusable)?;
        let path = parent.join(name);
        if fs::read_dir(path.join("keyspaces")).map_or(0, Iterator::count) > REOPENED_KEYSPACES_MAX
        {
            log::warn!(
                "{} has too many stores to be reopened, so they are rebuilt",
                path.display()
            );
            fs::remove_dir_all(&path).map_err(unusable)?;
        }
        let open = || {
            Database::builder(&path)
                .cache_size((config.cache_bytes / BLOCK_CACHE_DIVISOR) as u64)
                .worker_threads(1)
                .open()
        };
        let database = open().or_else(|error| {
            log::warn!(
                "can't open {}, so its state is rebuilt: {error}",
                path.display()
            );
            fs::remove_dir_all(&path)?;
            open()
        });
        Ok(Disk {
            database: database.map_err(|error| explain(&path, error))?,
            path: path.into(),
            _lock: Arc::new(lock),
        })
    }

    /// Opens a store, and empties it unless its checkpoint `is_usable`.
    pub fn store(
        &self,
        name: &str,
        partition: i32,
        is_usable: impl Fn(&Checkpoint) -> bool,
    ) -> Result<(DiskStore, Option<Checkpoint>)> {
        let open = || {
            self.database
                .keyspace(&keyspace_name(name, partition), options)
                .map_err(|error| self.explain(error))
        };
        let mut store = DiskStore {
            keyspace: open()?,
            disk: self.clone(),
            is_empty: true,
            last_keys: SECTIONS.map(Key::new),
        };
        let Some(checkpoint) = store.get(&Key::new(Section::Checkpoint))? else {
            return Ok((store, None));
        };
        let checkpoint = rmp_serde::from_slice(&checkpoint).ok().filter(is_usable);
        store.is_empty = checkpoint.is_none();
        if store.is_empty {
            self.database
                .delete_keyspace(store.keyspace)
                .map_err(|error| self.explain(error))?;
            store.keyspace = open()?;
        }
        for (index, section) in SECTIONS.into_iter().enumerate() {
            if let Some(last) = store
                .range(&Key::new(section), &Key::after(section))
                .next_back()
            {
                store.last_keys[index] = last?.0;
            }
        }
        Ok((store, checkpoint))
    }

    /// Deletes all but these partitions of stores.
    pub fn retain<'a>(&self, stores: impl Iterator<Item = (&'a str, i32)>) -> Result {
        let kept: Vec<_> = stores
            .map(|(name, partition)| keyspace_name(name, partition))
            .collect();
        let mut others = self
            .database
            .list_keyspace_names()
            .into_iter()
            .filter(|name| !kept.iter().any(|it| **it == **name));
        let deleted = others.try_for_each(|name| {
            self.database
                .delete_keyspace(self.database.keyspace(&name, options)?)
        });
        deleted.map_err(|error| self.explain(error))
    }

    fn explain(&self, error: impl Display) -> Error {
        explain(&self.path, error)
    }
}

fn lock_free_name(parent: &Path, instance_id: Option<&str>) -> std::io::Result<(String, File)> {
    fs::create_dir_all(parent)?;
    let prefix = instance_id
        .unwrap_or("instance")
        .replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    let mut number = 0;
    loop {
        let lock = File::create(parent.join(format!("{prefix}-{number}.lock")))?;
        match lock.try_lock() {
            Ok(()) => return Ok((format!("{prefix}-{number}"), lock)),
            Err(TryLockError::WouldBlock) => number += 1,
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
}

fn explain(path: &Path, error: impl Display) -> Error {
    Error::Disk(format!(
        "can't use the state in {}, which is rebuilt if you delete it: {error}",
        path.display()
    ))
}

fn keyspace_name(store: &str, partition: i32) -> String {
    format!("{store}#{partition}")
}

fn options() -> KeyspaceCreateOptions {
    // In small blocks, filters and indexes needn't fit into memory.
    KeyspaceCreateOptions::default()
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .data_block_compression_policy(CompressionPolicy::disabled())
}

impl DiskStore {
    /// An empty cache in front of it.
    pub fn cache(&self) -> Cache {
        Cache::over((!self.is_empty).then(|| Box::new(self.clone()) as _))
    }

    /// If a key changes more than once, the last change wins.
    pub fn save<'a>(
        &mut self,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
        checkpoint: Checkpoint,
    ) -> Result {
        let changes: Vec<_> = changes.collect();
        for last in &mut self.last_keys {
            let keys = changes
                .iter()
                .map(|it| it.0)
                .filter(|it| it.first() == last.first());
            *last = Key::from_bytes(keys.fold(&**last, Ord::max));
        }
        let mut encoded = Vec::new();
        codec::encode(&checkpoint, &mut encoded)?;
        while self.keyspace.l0_table_count() > NEW_TABLES_MAX
            && self.disk.database.active_compactions() > 0
        {
            std::thread::sleep(COMPACTION_POLL_INTERVAL);
        }
        let ingested = self.keyspace.start_ingestion().and_then(|mut ingestion| {
            // This fails after an error has ended the compactions, which an ingestion doesn't notice.
            self.disk.database.persist(PersistMode::Buffer)?;
            for index in latest_in_order(&changes) {
                match changes[index] {
                    (key, Some(value)) => ingestion.write(key, value)?,
                    (_, None) if self.is_empty => {}
                    (key, None) => ingestion.write_tombstone(key)?,
                }
            }
            ingestion.write(&*Key::new(Section::Checkpoint), encoded)?;
            ingestion.finish()
        });
        self.is_empty = false;
        ingested.map_err(|error| self.disk.explain(error))
    }
}

/// The index of each key's last change, in the order of the keys.
fn latest_in_order<V>(changes: &[(&[u8], V)]) -> impl Iterator<Item = usize> + use<V> {
    // Most comparisons are decided by these bytes, without following a pointer.
    let prefix = |key: &[u8]| {
        u128::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)))
    };
    let mut order: Vec<_> = changes
        .iter()
        .map(|(key, _)| prefix(key))
        .zip(0..)
        .collect();
    let by_key = |a: &(u128, usize), b: &(u128, usize)| {
        a.0.cmp(&b.0)
            .then_with(|| changes[a.1].0.cmp(changes[b.1].0))
    };
    order.sort_unstable_by(|a, b| by_key(a, b).then(b.1.cmp(&a.1)));
    order.dedup_by(|a, b| by_key(a, b).is_eq());
    order.into_iter().map(|(_, index)| index)
}

impl Saved for DiskStore {
    fn ends_before(&self, key: &[u8]) -> bool {
        self.last_keys
            .iter()
            .any(|last| last.first() == key.first() && **last < *key)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        let value = self
            .keyspace
            .get(key)
            .map_err(|error| self.disk.explain(error))?;
        Ok(value.as_deref().map(Bytes::from_slice))
    }

    fn range(&self, from: &[u8], to: &[u8]) -> Entries {
        let path = self.disk.path.clone();
        Box::new(self.keyspace.range(from..to).map(move |entry| {
            let (key, value) = entry.into_inner().map_err(|error| explain(&path, error))?;
            Ok((Key::from_bytes(&key), Bytes::from_slice(&value)))
        }))
    }
}

#[cfg(test)]
mod tests;
