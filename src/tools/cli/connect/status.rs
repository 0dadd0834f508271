//! `klamm connect list` and `status`, and waiting for a state.

use std::time::{Duration, Instant};

use klamm_model::{Timestamp, plural};
use klamm_rest::RestError;

use super::client::{ConnectClient, State, Status};
use super::{Listing, Named};
use crate::error::CliError;
use crate::output::{Output, Table, Text, or_dash, print};

/// The states in which a connector stays by itself, unless it fails.
pub const SETTLED: &[&str] = &["RUNNING", "PAUSED", "STOPPED"];
const FAILED: &str = "FAILED";
/// How long a connector may take to reach a state.
const TIMEOUT: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    connector: Named,
    #[command(flatten)]
    output: Output,
}

pub async fn list(args: &Listing) -> Result<(), CliError> {
    let all = args.target.client()?.statuses().await?;
    let count = |status: &Status, state| status.tasks.iter().filter(|it| it.state == state).count();
    args.output.print(&all, || {
        Table::new(&all)
            .left("CONNECTOR", |it| &it.name)
            .left("TYPE", |it| &it.kind)
            .left("STATE", |it| &it.connector.state)
            .right("TASKS", |it| it.tasks.len())
            .right("RUNNING", |it| count(it, "RUNNING"))
            .right("FAILED", |it| count(it, FAILED))
            .right("DEGRADED", |status| {
                status.tasks.iter().filter(|task| task.degraded).count()
            })
            .text()
    })
}

pub async fn run(args: &Args) -> Result<(), CliError> {
    let status = args
        .connector
        .target
        .client()?
        .status(&args.connector.name)
        .await?;
    args.output.print(&status, || status.text())?;
    let failed = status.parts().find(|it| it.state == FAILED);
    failed.map_or(Ok(()), |part| {
        Err(CliError::failed(format!(
            "{} has failed",
            status.title(part)
        )))
    })
}

/// Waits until the connector and its tasks are in one of these states, and says so. Fails as soon as one has failed.
pub async fn wait_for(client: &ConnectClient, name: &str, states: &[&str]) -> Result<(), CliError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let is_late = Instant::now() > deadline;
        match client.status(name).await {
            // Java's workers have no status for a new connector.
            Err(RestError::Refused(404, _)) if !is_late => {}
            Err(error) => return Err(error.into()),
            Ok(status) => match status.unsettled(states) {
                None => return print(&status.summary()),
                Some(part) if is_late || status.has_given_up(part) => {
                    return Err(CliError::failed(status.problem(part)));
                }
                Some(_) => {}
            },
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

impl Status {
    fn parts(&self) -> impl Iterator<Item = &State> {
        [&self.connector].into_iter().chain(&self.tasks)
    }

    /// The connector or a task that isn't in one of these states yet. One that has failed comes first.
    fn unsettled(&self, states: &[&str]) -> Option<&State> {
        let others = self
            .parts()
            .filter(|it| !states.contains(&it.state.as_str()));
        let lacks_tasks = self.tasks.is_empty() && self.connector.state == "RUNNING";
        others
            .min_by_key(|it| it.state != FAILED)
            .or(lacks_tasks.then_some(&self.connector))
    }

    /// Whether it has failed for good. The failed tasks of a stopped connector don't count, since they are about to go.
    fn has_given_up(&self, part: &State) -> bool {
        part.state == FAILED && self.connector.state != "STOPPED"
    }

    fn title(&self, part: &State) -> String {
        match part.id {
            Some(task) => format!("task {task} of connector {}", self.name),
            None => format!("connector {}", self.name),
        }
    }

    fn summary(&self) -> String {
        let summary = format!(
            "connector {} is {}",
            self.name,
            self.connector.state.to_lowercase()
        );
        let failed = self.tasks.iter().filter(|it| it.state == FAILED).count();
        match (self.tasks.len(), failed) {
            (0, _) => summary,
            (_, 0) if self.tasks.iter().any(|it| it.state == "RESTARTING") => {
                format!("{summary}, but a task is restarting")
            }
            (tasks, 0) => format!("{summary}, with {}", plural(tasks, "task")),
            (1, _) => format!("{summary}, but its task has failed"),
            (tasks, 1) => format!("{summary}, but 1 of its {tasks} tasks has failed"),
            (tasks, _) => format!("{summary}, but {failed} of its {tasks} tasks have failed"),
        }
    }

    fn problem(&self, part: &State) -> String {
        let cause = part.trace.as_deref().and_then(|trace| trace.lines().next());
        let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
        match part.state.as_str() {
            FAILED => format!("{} has failed{cause}", self.title(part)),
            state => format!(
                "{} is still {} after {TIMEOUT:?}{cause}",
                self.title(part),
                state.to_lowercase()
            ),
        }
    }

    fn text(&self) -> Text {
        let mut text = Text::from(self.summary());
        let tasks = Table::new(&self.tasks)
            .right("TASK", |it| or_dash(it.id))
            .left("STATE", |it| &it.state)
            .left("WORKER", |it| or_dash(it.worker_id.as_ref()));
        text.push_paragraph(tasks.text_unless_empty());
        for (part, trace) in self.parts().filter_map(|it| Some((it, it.trace.as_ref()?))) {
            text.push_paragraph(format!("{}:", self.title(part)));
            text.push(Text::from_iter(
                trace.lines().map(|line| format!("  {}", line.trim())),
            ));
        }
        for (part, warning) in self
            .parts()
            .filter_map(|it| Some((it, it.warning.as_ref()?)))
        {
            let seconds = (Timestamp::now() - warning.timestamp).max(0) / 1000;
            text.push_paragraph(format!("{} warned {seconds} s ago:", self.title(part)));
            text.push(format!("  {}", warning.message));
        }
        text
    }
}
