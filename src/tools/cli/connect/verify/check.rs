//! [`Checks`]: compares tables with their copies.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use klamm_rest::Request;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use super::super::client::ConnectClient;
use super::Report;
use crate::error::CliError;

/// So many tables wait together for their copies to catch up.
const WAITING_TABLES_MAX: usize = 8;
/// So many suspects wait together for the copy to catch up.
const SUSPECTS_MAX: usize = 100_000;
/// The keys of one request.
const REQUEST_KEYS_MAX: usize = 1_000;
const REQUEST_BYTES_MAX: usize = 100_000;
/// How often a row may change on only one side before it counts as different.
const ROUNDS_MAX: usize = 5;
const EXAMPLES_MAX: usize = 20;
const DRAIN_INTERVAL: Duration = Duration::from_millis(200);

type Key = Vec<String>;

#[derive(Deserialize)]
pub struct Pair {
    source: String,
    sink: String,
    table: (String, String),
    copy: String,
    obstacle: Option<String>,
}

#[derive(Deserialize)]
struct Compared {
    rows: u64,
    estimate: u64,
    suspects: Vec<Key>,
    after: Option<Key>,
}

#[derive(Serialize, Deserialize)]
pub struct Difference {
    key: Key,
    row: String,
    /// Of the row in the original and in the copy. `None` if there is no such row.
    versions: [Option<String>; 2],
    columns: Vec<(String, [Option<String>; 2])>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    Compare,
    Repair,
}

pub struct Checks<'a> {
    client: &'a ConnectClient,
    ignored_columns: &'a [String],
    /// The databases scan only one table at a time.
    scan: Mutex<()>,
    progress: MultiProgress,
}

/// The comparison of one table.
struct Check<'a> {
    checks: &'a Checks<'a>,
    pair: &'a Pair,
    report: Report,
    progress: ProgressBar,
}

impl Pair {
    /// With or without its schema.
    pub fn has_name(&self, name: &str) -> bool {
        self.table.1.eq_ignore_ascii_case(name) || self.full_name().eq_ignore_ascii_case(name)
    }

    fn full_name(&self) -> String {
        format!("{}.{}", self.table.0, self.table.1)
    }
}

impl Difference {
    /// The row, a column, and its two values.
    pub fn lines(&self) -> Vec<[String; 4]> {
        let line = |column: &str, [own, copied]: [&str; 2]| {
            [&self.row, column, own, copied].map(String::from)
        };
        match self.columns.is_empty() {
            true => vec![line(
                "-",
                self.versions
                    .each_ref()
                    .map(|version| version.as_ref().map_or("(no row)", |_| "(a row)")),
            )],
            false => (self.columns.iter())
                .map(|(column, values)| {
                    line(
                        column,
                        values
                            .each_ref()
                            .map(|value| value.as_deref().unwrap_or("NULL")),
                    )
                })
                .collect(),
        }
    }
}

impl<'a> Checks<'a> {
    pub fn new(client: &'a ConnectClient, ignored_columns: &'a [String]) -> Checks<'a> {
        Checks {
            client,
            ignored_columns,
            scan: Mutex::default(),
            progress: MultiProgress::new(),
        }
    }

    /// The reports are in the order of the pairs.
    pub async fn run(&self, pairs: impl IntoIterator<Item = &Pair>, mode: Mode) -> Vec<Report> {
        let checks = stream::iter(pairs).map(|pair| Check::new(self, pair).run(mode));
        checks.buffered(WAITING_TABLES_MAX).collect().await
    }
}

impl<'a> Check<'a> {
    fn new(checks: &'a Checks<'a>, pair: &'a Pair) -> Check<'a> {
        let progress = checks
            .progress
            .add(ProgressBar::no_length().with_prefix(pair.full_name().escape_debug().to_string()));
        if let Ok(style) = ProgressStyle::with_template(
            "{prefix} {bar:30} {human_pos} of about {human_len} rows {msg}",
        ) {
            progress.set_style(style);
        }
        let report = Report {
            table: pair.full_name(),
            sink: pair.sink.clone(),
            copy: pair.copy.clone(),
            error: pair.obstacle.clone(),
            ..Report::default()
        };
        Check {
            checks,
            pair,
            report,
            progress,
        }
    }

    async fn run(mut self, mode: Mode) -> Report {
        if self.report.error.is_none() {
            self.report.error = self
                .compare(mode)
                .await
                .err()
                .map(|error| error.to_string());
        }
        self.progress.finish_and_clear();
        self.report
    }

    async fn compare(&mut self, mode: Mode) -> Result<(), CliError> {
        let (mut after, mut suspects) = (None, Vec::new());
        loop {
            let turn = self.checks.scan.lock().await;
            let compared: Compared = self.step(json!({ "compare": after })).await?;
            drop(turn);
            self.report.rows += compared.rows;
            self.progress
                .set_length(compared.estimate.max(self.report.rows));
            self.progress.set_position(self.report.rows);
            suspects.extend(compared.suspects);
            after = compared.after;
            if after.is_none() || suspects.len() >= SUSPECTS_MAX {
                self.settle(std::mem::take(&mut suspects), mode).await?;
            }
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn settle(&mut self, suspects: Vec<Key>, mode: Mode) -> Result<(), CliError> {
        let confirmed = self.confirm(&suspects).await?;
        let keys = Vec::from_iter(confirmed.iter().map(|difference| difference.key.clone()));
        let room = EXAMPLES_MAX - self.report.examples.len();
        self.report
            .examples
            .extend(confirmed.into_iter().take(room));
        self.report.differing += keys.len() as u64;
        if mode == Mode::Repair {
            self.progress.set_message("repairing");
            for part in requests(&keys) {
                self.step::<()>(json!({ "repair": part })).await?;
            }
            let repaired = (keys.len() - self.confirm(&keys).await?.len()) as u64;
            self.report.differing -= repaired;
            self.report.repaired += repaired;
        }
        self.progress.set_message("");
        Ok(())
    }

    /// A row differs if neither side has changed it while the copy caught up.
    async fn confirm(&mut self, suspects: &[Key]) -> Result<Vec<Difference>, CliError> {
        let (mut open, mut confirmed) = (self.differences(suspects).await?, Vec::new());
        for _ in 0..ROUNDS_MAX {
            if open.is_empty() {
                break;
            }
            self.drain().await?;
            let keys = Vec::from_iter(open.iter().map(|difference| difference.key.clone()));
            let earlier: HashMap<_, _> = open
                .drain(..)
                .map(|difference| (difference.key, difference.versions))
                .collect();
            for difference in self.differences(&keys).await? {
                match [0, 1].map(|side| earlier[&difference.key][side] != difference.versions[side])
                {
                    [false, false] => confirmed.push(difference),
                    [true, true] => self.report.in_use += 1,
                    _ => open.push(difference),
                }
            }
        }
        confirmed.extend(open);
        Ok(confirmed)
    }

    async fn differences(&self, keys: &[Key]) -> Result<Vec<Difference>, CliError> {
        let mut differences = Vec::new();
        for part in requests(keys) {
            differences.extend(
                self.step::<Vec<Difference>>(json!({ "differences": part }))
                    .await?,
            );
        }
        Ok(differences)
    }

    /// Waits until the copy has all that has happened to the original so far.
    async fn drain(&self) -> Result<(), CliError> {
        let mut state: Value = self.step(json!({ "drain": null })).await?;
        while !state.is_null() {
            let name = if state.get("source").is_some() {
                &self.pair.source
            } else {
                &self.pair.sink
            };
            self.progress
                .set_message(format!("waiting for {}", name.escape_debug()));
            let status = self.checks.client.status(name).await?;
            let mut parts = [&status.connector].into_iter().chain(&status.tasks);
            if let Some(part) =
                parts.find(|part| matches!(&*part.state, "FAILED" | "PAUSED" | "STOPPED"))
            {
                return Err(CliError::failed(format!(
                    "some rows differ, but connector {name} is {}, so they may just be on their way",
                    part.state.to_lowercase()
                )));
            }
            tokio::time::sleep(DRAIN_INTERVAL).await;
            state = self.step(json!({ "drain": state })).await?;
        }
        Ok(())
    }

    async fn step<T: DeserializeOwned>(&self, step: Value) -> Result<T, CliError> {
        let Pair {
            source,
            sink,
            table,
            ..
        } = self.pair;
        let body = json!({ "source": source, "table": table, "ignored_columns": self.checks.ignored_columns, "step": step });
        let request = Request::post(&["connectors", sink, "verify"], "", body.to_string());
        Ok(self.checks.client.0.send(request).await?.json()?)
    }
}

/// Divides keys among requests.
fn requests(keys: &[Key]) -> impl Iterator<Item = &[Key]> {
    let longest = keys
        .iter()
        .map(|key| key.iter().map(String::len).sum())
        .max()
        .unwrap_or(0);
    keys.chunks((REQUEST_BYTES_MAX / (longest + 1)).clamp(1, REQUEST_KEYS_MAX))
}
