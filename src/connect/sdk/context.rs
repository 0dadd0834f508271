//! [`TaskContext`]: what the runtime offers a task.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;

use crate::{Error, Record, Result, Sandbox, SetPage, SetPosition};

/// Says which task this is, and is its only way to files, the network and the runtime. Clones are cheap.
#[derive(Clone)]
#[non_exhaustive]
pub struct TaskContext {
    /// The connector's name, which may be any text.
    pub connector: Arc<str>,
    /// The task's number, from 0.
    pub task: usize,
    /// How many tasks the connector has.
    pub tasks: usize,
    /// The files and addresses that the node allows.
    pub sandbox: Sandbox,
    reporter: Arc<dyn Reporter>,
}

impl TaskContext {
    /// The context of a connector's only task. Without [`TaskContext::with_reporter`] it tolerates no errors.
    pub fn new(connector: &str, sandbox: Sandbox) -> TaskContext {
        TaskContext {
            connector: connector.into(),
            task: 0,
            tasks: 1,
            sandbox,
            reporter: Arc::new(Intolerant),
        }
    }

    /// Sets who receives the task's rejected records, gauges and warnings.
    pub fn with_reporter(self, reporter: Arc<dyn Reporter>) -> TaskContext {
        TaskContext { reporter, ..self }
    }

    /// Reports a record that can't be handled. Returns the error unless `errors.tolerance` is `all`. Otherwise the record
    /// is logged or in the dead letter topic when this returns, and the task skips it. A sink can only reject records of
    /// its current call of [`put`](crate::Sink::put).
    pub async fn reject(&self, record: &Record, error: Error) -> Result<()> {
        self.reporter.reject(record, error).await
    }

    /// Writes the outcome of a record to a sink's `reporter.result.topic.name` or `reporter.error.topic.name`, if its
    /// connector declares that key and it is set. The report is durable before the group's offset passes the record.
    pub async fn publish(&self, record: &Record, report: Report) -> Result<()> {
        self.reporter.publish(record, report).await
    }

    /// Lets a source take commands from a topic of this cluster, with the rights of its user. Returns some of the committed records
    /// after the positions, with bytes as keys and values, and advances the positions. A missing topic has none.
    pub async fn read_topic(
        &self,
        topic: &str,
        positions: &mut TopicPositions,
    ) -> Result<Vec<Record>> {
        self.reporter.read_topic(topic, positions).await
    }

    /// Lets a source read the log of one of its sets, about 1 MiB at a time. It has only the changes of committed batches.
    pub async fn read_set(&self, set: u32, from: SetPosition) -> Result<SetPage> {
        self.reporter.read_set(set, from).await
    }

    /// Sets a number that `klamm actors` and the metrics show, such as `lag_bytes`.
    pub fn gauge(&self, name: &'static str, value: i64) {
        self.reporter.gauge(name, value);
    }

    /// Logs something that the connector's user should know, although the task continues. It then counts as degraded.
    pub fn warn(&self, message: &str) {
        self.reporter.warn(message);
    }

    /// Like [`TaskContext::warn`], for a delay that loses nothing. The task counts as degraded only for a short while.
    pub fn warn_of_delay(&self, message: &str) {
        self.reporter.warn_of_delay(message);
    }
}

/// How far [`TaskContext::read_topic`] has come. It starts empty, and belongs in the source's offset.
pub type TopicPositions = BTreeMap<String, i64>;

/// What [`TaskContext::publish`] writes. The runtime adds headers with the place of the record.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// Chooses the topic. The runtime removes the config's secrets from the value and the headers of an error.
    pub is_error: bool,
    /// The key, as it is stored.
    pub key: Option<Vec<u8>>,
    /// The value, as it is stored.
    pub value: Vec<u8>,
    /// Names and values.
    pub headers: Vec<(&'static str, Option<String>)>,
}

/// The runtime's side of a [`TaskContext`], whose methods of the same names describe it.
#[async_trait]
#[expect(missing_docs, reason = "TaskContext has them")]
pub trait Reporter: Send + Sync {
    async fn reject(&self, _record: &Record, error: Error) -> Result<()> {
        Err(error)
    }

    async fn publish(&self, _record: &Record, _report: Report) -> Result<()> {
        Ok(())
    }

    async fn read_topic(
        &self,
        _topic: &str,
        _positions: &mut TopicPositions,
    ) -> Result<Vec<Record>> {
        Err(Error::fatal("this task can't read topics"))
    }

    async fn read_set(&self, _set: u32, _from: SetPosition) -> Result<SetPage> {
        Err(Error::fatal("this task has no sets"))
    }

    fn gauge(&self, _name: &'static str, _value: i64) {}

    fn warn(&self, message: &str) {
        log::warn!("{message}");
    }

    fn warn_of_delay(&self, message: &str) {
        self.warn(message);
    }
}

struct Intolerant;

impl Reporter for Intolerant {}
