//! The partitions of a topic, and the choice of a record's partition.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use tokio::time::Instant;

use super::ProducerRecord;
use super::buffer::{BatchState, Partition};
use crate::partitioner::partition_of_key;
use klamm_model::{lock, read_lock, write_lock};

#[derive(Debug)]
pub(super) struct Topic {
    pub name: Arc<str>,
    /// Every partition that the topic has ever had, each with its sender.
    partitions: RwLock<Vec<Arc<Partition>>>,
    /// The current number of partitions. It falls if the topic is deleted and recreated with fewer.
    pub count: Arc<AtomicUsize>,
    /// The partition for records without key and partition, and how many bytes it has got since the last change.
    sticky: AtomicUsize,
    sticky_bytes: AtomicUsize,
    refreshed_at: Mutex<Instant>,
}

impl Topic {
    /// A topic without partitions yet.
    pub fn new(name: Arc<str>) -> Topic {
        Topic {
            name,
            partitions: RwLock::default(),
            count: Arc::default(),
            // Random, so that producers which start together spread their records.
            sticky: AtomicUsize::new(uuid::Uuid::new_v4().as_u128() as u16 as usize),
            sticky_bytes: AtomicUsize::new(0),
            refreshed_at: Mutex::new(Instant::now()),
        }
    }

    /// Every partition that the topic has ever had.
    pub fn partitions(&self) -> Vec<Arc<Partition>> {
        read_lock(&self.partitions).clone()
    }

    /// Updates the number of partitions. Calls `start_sender` for each new one.
    pub fn set_partition_count(
        &self,
        count: usize,
        start_sender: impl Fn(&Arc<Partition>, &Arc<AtomicUsize>),
    ) {
        let mut partitions = write_lock(&self.partitions);
        for index in partitions.len()..count {
            let partition = Partition::new(self.name.clone(), index as i32);
            start_sender(&partition, &self.count);
            partitions.push(partition);
        }
        self.count.store(count, Ordering::Relaxed);
    }

    /// Picks the record's partition. `None` if it isn't known.
    pub fn choose(&self, record: &ProducerRecord<'_>) -> Option<Arc<Partition>> {
        let partitions = read_lock(&self.partitions);
        let count = self.count.load(Ordering::Relaxed);
        let partitions = partitions.get(..count)?;
        if partitions.is_empty() {
            return None;
        }
        let index = fixed_partition(record, count)
            .unwrap_or_else(|| self.sticky.load(Ordering::Relaxed) % count);
        partitions.get(index).cloned()
    }

    /// Whether the metadata is due for a refresh. Only one caller gets `true`.
    pub fn claim_refresh(&self, age_max: Duration) -> bool {
        let mut refreshed_at = lock(&self.refreshed_at);
        let is_due = refreshed_at.elapsed() >= age_max;
        if is_due {
            *refreshed_at = Instant::now();
        }
        is_due
    }

    /// Moves to the next partition when this one has got a batch's worth of bytes. As in KIP-794 bytes count, so
    /// that small batches of a slow producer don't cause a move.
    pub fn advance_sticky(&self, bytes: usize, batch: BatchState, batch_bytes: usize) {
        let there = self.sticky_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if batch == BatchState::Full || there >= batch_bytes {
            self.sticky_bytes.store(0, Ordering::Relaxed);
            self.sticky.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// The partition that the record or its key asks for, which may not exist. `count` is at least 1.
#[inline]
pub(super) fn fixed_partition(record: &ProducerRecord<'_>, count: usize) -> Option<usize> {
    let by_key = || Some(partition_of_key(record.key?, count as i32));
    let partition = record.partition.or_else(by_key)?;
    Some(usize::try_from(partition).unwrap_or(usize::MAX))
}
