//! [`Sink`]: a task that writes the records of topics to another system.

use std::collections::BTreeMap;
use std::time::Instant;

use async_trait::async_trait;

use crate::{ConfigError, Record, Result, Sandbox, Settings, TaskContext, TopicPartition};

/// For each partition, the offset of the next record.
pub type Positions = BTreeMap<TopicPartition, i64>;

/// A task that writes to another system. The tasks of a connector share its partitions, as a consumer group.
///
/// Each record arrives at least once. For exactly once, store the offsets together with the records, and return them from
/// [`Sink::open`].
///
/// Each task has a thread of its own. It may block on files for a moment, but not on the network. A task isn't used
/// after an error, and one that is paused or moved is dropped, possibly during a call.
#[async_trait]
pub trait Sink: Send + 'static {
    /// Starts a task, which has no partitions yet.
    async fn start(settings: &Settings, context: TaskContext) -> Result<Self>
    where
        Self: Sized;

    /// The task has been given these partitions. Returns where to start, for those whose position the other system
    /// stores. The rest start at the group's committed offsets.
    async fn open(&mut self, _partitions: &[TopicPartition]) -> Result<Positions> {
        Ok(Positions::new())
    }

    /// Writes or buffers records. Those of a partition are in order. A record that the other system will never accept
    /// goes to [`TaskContext::reject`].
    async fn put(&mut self, records: Vec<Record>) -> Result<()>;

    /// Called before the group's offsets are committed. `positions` says how far the task has read, including records
    /// that were filtered out. Lower a position to its partition's first record that isn't durable yet.
    async fn flush(&mut self, _positions: &mut Positions) -> Result<()> {
        Ok(())
    }

    /// When [`Sink::flush`] has to be called at the latest, even if no records arrive.
    fn flush_deadline(&self) -> Option<Instant> {
        None
    }

    /// The task has lost these partitions, and discards what it has buffered of them.
    async fn close(&mut self, _partitions: &[TopicPartition]) -> Result<()> {
        Ok(())
    }

    /// Checks what the keys can't declare, before a config is stored. It may contact the other system.
    async fn validate(_settings: &Settings, _sandbox: &Sandbox) -> Vec<ConfigError>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// A user changes the offsets of the stopped connector, so the other system has to forget those that it stores:
    /// of these partitions, or of all if `None`.
    async fn forget_offsets(
        _settings: &Settings,
        _partitions: Option<&[TopicPartition]>,
        _context: TaskContext,
    ) -> Result<()>
    where
        Self: Sized,
    {
        Ok(())
    }
}
