//! [`Source`]: a task that brings records into topics.

use std::collections::BTreeMap;

use async_trait::async_trait;

use crate::{ConfigError, Error, Record, Result, Sandbox, SetChange, Settings, TaskContext};

/// A partition of the other system, such as `{"filename": "app.log"}`, or an offset in one, such as `{"position": 81}`.
pub type Properties = BTreeMap<String, serde_json::Value>;

/// The partitions of the other system with their committed offsets.
pub type SourceOffsets = Vec<(Properties, Properties)>;

/// A task that reads another system.
///
/// The records of a [`Batch`] are committed in one transaction with its offsets. So each record arrives exactly once if
/// the task continues at the offsets with which it is started.
///
/// Each task has a thread of its own. It may block on files for a moment, but not on the network. A task isn't used
/// after an error, and one that is paused or moved is dropped.
#[async_trait]
pub trait Source: Send + 'static {
    /// Starts a task at the connector's committed offsets.
    async fn start(
        settings: &Settings,
        offsets: SourceOffsets,
        context: TaskContext,
    ) -> Result<Self>
    where
        Self: Sized;

    /// Waits for records or new offsets. A batch should hold at most a few MiB. The future is dropped only when the task
    /// stops.
    async fn poll(&mut self) -> Result<Batch>;

    /// Called when the task stops, until it returns `None`, for records that the other system won't deliver again.
    async fn drain(&mut self) -> Result<Option<Batch>> {
        Ok(None)
    }

    /// Checks what the keys can't declare, before a config is stored. It may contact the other system.
    async fn validate(_settings: &Settings, _sandbox: &Sandbox) -> Vec<ConfigError>
    where
        Self: Sized,
    {
        Vec::new()
    }

    /// How many tasks the connector can use. `tasks.max` limits it.
    fn tasks(_settings: &Settings) -> usize
    where
        Self: Sized,
    {
        1
    }

    /// Checks an offset that a user wants to set.
    fn check_offset(_partition: &Properties, _offset: &Properties) -> Result<()>
    where
        Self: Sized,
    {
        Ok(())
    }
}

/// Records and offsets that are committed together.
#[derive(Default)]
#[non_exhaustive]
pub struct Batch {
    /// The records, in order.
    pub records: Vec<Record>,
    /// Where to continue after them, for each partition that has advanced. `None` forgets the partition.
    pub offsets: Vec<(Properties, Option<Properties>)>,
    /// Changes of the source's sets, in order.
    pub set_changes: Vec<SetChange>,
    /// Called when this batch and all earlier ones are committed. Dropped if the commit fails or its outcome is unknown.
    pub on_commit: Option<Box<dyn FnOnce() + Send>>,
    /// Called before the commit for each record that can't be transformed, converted or written. It replaces
    /// `errors.tolerance`: the record is left out, and the task continues.
    pub on_refusal: Option<OnRefusal>,
}

/// Takes a record's position in its batch, and the cause.
type OnRefusal = Box<dyn FnMut(usize, Error) + Send>;

impl Batch {
    /// A batch of these records.
    pub fn of(records: Vec<Record>) -> Batch {
        Batch {
            records,
            ..Batch::default()
        }
    }

    /// Adds the offset at which a partition continues.
    pub fn with_offset(mut self, partition: Properties, offset: Properties) -> Batch {
        self.offsets.push((partition, Some(offset)));
        self
    }

    /// Sets what is called after the commit, for example to acknowledge the records to their sender.
    pub fn on_commit(self, callback: impl FnOnce() + Send + 'static) -> Batch {
        Batch {
            on_commit: Some(Box::new(callback)),
            ..self
        }
    }

    /// Sets what is called for a faulty record, in a source that can hand it back to its sender.
    pub fn on_refusal(self, callback: impl FnMut(usize, Error) + Send + 'static) -> Batch {
        Batch {
            on_refusal: Some(Box::new(callback)),
            ..self
        }
    }
}
