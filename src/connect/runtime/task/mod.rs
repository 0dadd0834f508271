//! Runs one task of a connector: moves records between its [`Source`](klamm_connect::Source) or
//! [`Sink`](klamm_connect::Sink) and the topics, through its transforms and converters.
//!
//! A task is a client of its own cluster with all rights, so it checks those of its connector's user itself (`rights`).
//! [`run`] is one attempt. Threads, restarts and the task's status are left to its caller.

mod converters;
mod errors;
mod host;
mod pacer;
mod quota;
mod rights;
mod sink;
mod source;
mod target;

use std::cell::{OnceCell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use klamm_client::{Client, Producer};
use klamm_connect::{Reporter, Result, TaskContext, Warnings};
use klamm_model::TopicId;
use klamm_transforms::Chain;

pub use host::Host;
pub use rights::Owner;

pub use converters::Converters;
pub use errors::{client_error, transaction_error};
pub use rights::Rights;
pub use sink::task_of_member;
pub use target::check_writable;

use crate::config::{ConnectorConfig, Role};
use errors::ErrorHandler;
use pacer::Pacer;
use quota::Quota;

/// How long a source that has failed waits for the abort of its transaction, which holds up consumers.
const ABORT_WAIT: Duration = Duration::from_secs(1);

/// One of the tasks of a connector.
pub struct Task {
    /// The node that runs it.
    pub host: Host,
    /// Its connector's config.
    pub config: ConnectorConfig,
    /// Whose rights it has.
    pub owner: Owner,
    /// The task's number, from 0.
    pub number: usize,
    /// Distinguishes this config from the connector's earlier and later ones. It is the same on all nodes.
    pub revision: u64,
    /// Receives what the task reports.
    pub observer: Arc<dyn Observer>,
    /// Makes the task commit what it has, and end.
    pub stop: CancellationToken,
}

impl Task {
    /// `None` unless the task writes to the node's disks and may be slowed down.
    fn pacer(&self) -> Option<Pacer> {
        let Task { host, config, .. } = self;
        let uses_disks = matches!(config.role, Role::Source(_)) || config.connector.is_local;
        let rate = host
            .paced_bytes_per_second
            .filter(|_| uses_disks && config.can_catch_up())?;
        Some(Pacer::new(rate, Instant::now(), host.progress_of_topics()))
    }
}

/// Receives what a task reports.
pub trait Observer: Send + Sync {
    /// The connector has started the task.
    fn started(&self);

    /// Sets one of the task's numbers. Counters begin at 0 with each attempt.
    fn gauge(&self, name: &'static str, value: i64);

    /// The task writes or reads this topic. It is repeated as long as that lasts, since a user can reset the list.
    fn topic_used(&self, topic: &str);

    /// Logs a message, and shows it in the task's status. The `contents` of a record are only logged. Both may contain
    /// control characters and the config's secrets.
    fn warn(&self, message: &str, contents: Option<&str>);

    /// The same for a delay that loses nothing.
    fn warn_of_delay(&self, message: &str);

    /// The message without the config's secrets.
    fn redact(&self, message: &str) -> String;
}

/// Runs a task until it is stopped or fails. After a retriable error, another attempt may succeed.
pub async fn run(task: Task) -> Result<()> {
    let rights = Rights::new(&task.host, &task.owner);
    rights.check_user().await?;
    let attempt = Attempt::new(&task, &rights);
    if let Some(warning) = &task.config.warning {
        attempt.errors.warn(warning);
    }
    let work = async {
        match &task.config.role {
            Role::Source(config) => source::run(&attempt, config).await,
            Role::Sink(config) => sink::run(&attempt, config).await,
        }
    };
    let result = tokio::select! {
        biased;
        error = rights.revoked() => Err(error),
        result = work => result,
    };
    if let Some(producer) = attempt.transactional.get() {
        let _ = timeout(ABORT_WAIT, producer.close()).await;
    }
    result
}

/// What sources and sinks both need while they run.
struct Attempt<'a> {
    task: &'a Task,
    rights: &'a Rights,
    /// Its connections live on the task's thread.
    client: Client,
    /// A source's producer.
    transactional: OnceCell<Producer>,
    quota: Quota,
    pacer: Option<RefCell<Pacer>>,
    errors: Arc<ErrorHandler>,
}

impl<'a> Attempt<'a> {
    fn new(task: &'a Task, rights: &'a Rights) -> Attempt<'a> {
        let config = &task.config;
        let (name, number) = (&config.name, task.number);
        // As in Kafka Connect.
        let client_id = config
            .client_id
            .clone()
            .unwrap_or_else(|| match config.role {
                Role::Source(_) => format!("connector-producer-{name}-{number}"),
                Role::Sink(_) => format!("connector-consumer-{name}-{number}"),
            });
        Attempt {
            task,
            rights,
            client: task.host.new_client(&client_id),
            transactional: OnceCell::new(),
            quota: Quota::new(&task.host, &task.owner, &client_id),
            pacer: task.pacer().map(RefCell::new),
            errors: Arc::new(ErrorHandler::new(config.errors, task.observer.clone())),
        }
    }

    fn context(&self, reporter: Arc<dyn Reporter>) -> TaskContext {
        let Task {
            host,
            config,
            number,
            ..
        } = self.task;
        let mut context =
            TaskContext::new(&config.name, host.sandbox.clone()).with_reporter(reporter);
        (context.task, context.tasks) = (*number, config.tasks);
        context
    }

    /// The task writes or reads this topic, so it doesn't give way to the topic's producers.
    fn add_own_topic(&self, topic: TopicId) {
        if let Some(pacer) = &self.pacer {
            pacer.borrow_mut().add_own_topic(topic);
        }
    }

    /// Counts a record, and returns until when it has to wait, if at all.
    fn pace(&self, bytes: usize) -> Option<Instant> {
        let mut pacer = self.pacer.as_ref()?.borrow_mut();
        pacer.add_record(bytes, Instant::now, || self.task.host.progress_of_topics())
    }

    /// A task that is stopping doesn't wait.
    async fn give_way(&self, until: Instant) {
        self.errors.count("pacing_waits", 1);
        self.task.stop.run_until_cancelled(sleep_until(until)).await;
    }

    fn transforms(&self) -> Result<Chain> {
        let mut chain = Chain::new(&self.task.config.transforms)?;
        chain.set_warnings(self.warnings());
        Ok(chain)
    }

    fn converters(&self) -> Result<Converters> {
        let Task {
            host,
            config,
            owner,
            ..
        } = self.task;
        let mut all = config.converters.create(&host.environment(owner))?;
        for converter in [&mut all.key, &mut all.value, &mut all.header] {
            converter.set_warnings(self.warnings());
        }
        Ok(all)
    }

    fn warnings(&self) -> Warnings {
        let (errors, is_exact) = (self.errors.clone(), self.task.config.is_exact);
        Warnings::new(move |message| match is_exact {
            true => errors.note_loss(message),
            false => errors.warn(message),
        })
    }
}
