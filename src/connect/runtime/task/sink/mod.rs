//! A sink task: a static member of its connector's group, which hands the records of its partitions to the sink.
//!
//! An offset is committed when the sink has flushed the records before it, and their dead letters and reports are written.

mod member;
mod rejects;
mod session;
mod side_topic;
mod subscription;

use std::sync::Arc;

use klamm_connect::{Result, Sink};
use klamm_model::{Operation, Resource};
use klamm_transforms::Chain;

pub use member::task_of_member;

use super::{Attempt, Converters};
use crate::config::SinkConfig;
use rejects::Rejects;
use session::Session;
use subscription::Subscription;

/// The parts of a task that are kept when its subscription changes.
struct Pipeline {
    converters: Converters,
    chain: Chain,
    sink: Box<dyn Sink>,
    rejects: Arc<Rejects>,
}

pub(super) async fn run(attempt: &Attempt<'_>, config: &SinkConfig) -> Result<()> {
    let task = attempt.task;
    attempt
        .rights
        .require(Operation::Read, Resource::group(&config.group))?;
    let mut subscription = Subscription::current(attempt, config)?;
    let Some(started) = task.stop.run_until_cancelled(start(attempt, config)).await else {
        return Ok(());
    };
    let mut pipeline = started?;
    task.observer.started();
    loop {
        Session::new(attempt, config, &mut pipeline, subscription)?
            .run()
            .await?;
        if task.stop.is_cancelled() {
            return Ok(());
        }
        subscription = Subscription::current(attempt, config)?;
    }
}

async fn start(attempt: &Attempt<'_>, config: &SinkConfig) -> Result<Pipeline> {
    let rejects = Arc::new(Rejects::open(attempt, config).await?);
    let (converters, chain) = (attempt.converters()?, attempt.transforms()?);
    let sink = config.factory.start(
        &attempt.task.config.settings,
        attempt.context(rejects.clone()),
    );
    Ok(Pipeline {
        converters,
        chain,
        sink: sink.await?,
        rejects,
    })
}
