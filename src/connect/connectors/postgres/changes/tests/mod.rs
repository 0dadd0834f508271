//! Runs the source against a real server, without a broker.

mod exactly_once;
mod formats;
mod incremental;
mod java;
mod migrations;
mod publications;
mod row_keys;
mod setup;
mod slots;
mod values;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use klamm_connect::{Config, ErrorKind, Record, Reporter, SetChange, SetPage, SetPosition, Value};

use super::*;
use crate::postgres::connection::Connection;
use crate::postgres::connection::tests::{endpoint, sandbox};
use crate::postgres::server::PostgreSql;

const WAIT_MAX: Duration = Duration::from_secs(60);

/// Does for a connector what the runtime does, with a list instead of topics.
struct Task {
    config: Config,
    sandbox: Sandbox,
    source: Option<PostgresSource>,
    offsets: SourceOffsets,
    records: Vec<Record>,
    reports: Arc<Reports>,
}

#[derive(Default)]
struct Reports {
    warnings: Mutex<Vec<String>>,
    gauges: Mutex<BTreeMap<&'static str, i64>>,
    sets: Mutex<Vec<SetChange>>,
}

#[async_trait]
impl Reporter for Reports {
    /// In small pages.
    async fn read_set(&self, set: u32, (_, from): SetPosition) -> Result<SetPage> {
        let entries = self.sets.lock().unwrap().clone().into_iter().zip(1..);
        let page = Vec::from_iter(entries.skip(from as usize).take(5));
        let end = (0, from + page.len() as i64);
        let own = page.into_iter().filter(|(change, _)| change.set == set);
        let changes = own.map(|(change, next)| (change, (0, next))).collect();
        Ok(SetPage { changes, end })
    }

    fn gauge(&self, name: &'static str, value: i64) {
        self.gauges.lock().unwrap().insert(name, value);
    }

    fn warn(&self, message: &str) {
        self.warnings.lock().unwrap().push(message.into());
    }
}

impl Task {
    fn new(server: &PostgreSql, keys: &[(&str, &str)]) -> Task {
        let port = server.port().to_string();
        let common = [
            ("database.hostname", "127.0.0.1"),
            ("database.port", &port),
            ("database.user", PostgreSql::USER),
            ("database.password", PostgreSql::PASSWORD),
            ("database.dbname", "postgres"),
            ("plugin.name", "pgoutput"),
            ("topic.prefix", "db"),
            ("klamm.exact", "false"),
        ];
        Task {
            config: common
                .iter()
                .chain(keys)
                .map(|&(key, value)| (key.into(), value.into()))
                .collect(),
            sandbox: sandbox(server),
            source: None,
            offsets: Vec::new(),
            records: Vec::new(),
            reports: Arc::default(),
        }
    }

    fn set(&mut self, key: &str, value: &str) {
        self.config.insert(key.into(), value.into());
        self.stop();
    }

    fn settings(&self) -> Settings {
        SOURCE.plugin.settings(&self.config).unwrap()
    }

    /// The next poll starts the task again at its committed offsets.
    fn stop(&mut self) {
        self.source = None;
    }

    /// A batch that isn't committed yet. The claim to the slot is committed at once.
    async fn poll(&mut self) -> Result<Batch> {
        if self.source.is_none() {
            let context =
                TaskContext::new("test", self.sandbox.clone()).with_reporter(self.reports.clone());
            self.source =
                Some(PostgresSource::start(&self.settings(), self.offsets.clone(), context).await?);
        }
        loop {
            let source = self.source.as_mut().unwrap();
            let polled = tokio::time::timeout(WAIT_MAX, source.poll()).await;
            let is_claim = source.needs_slot;
            let batch = polled
                .unwrap_or_else(|_| panic!("no batch after {} records", self.records.len()))
                .inspect_err(|_| self.stop())?;
            match is_claim {
                true => self.commit(batch),
                false => return Ok(batch),
            }
        }
    }

    fn commit(&mut self, batch: Batch) {
        self.records.extend(batch.records);
        for (partition, offset) in batch.offsets {
            self.offsets.retain(|(other, _)| *other != partition);
            self.offsets
                .extend(offset.map(|offset| (partition, offset)));
        }
        self.offsets
            .sort_by_key(|(partition, _)| !partition.contains_key("server"));
        self.reports.sets.lock().unwrap().extend(batch.set_changes);
        batch.on_commit.unwrap()();
    }

    async fn step(&mut self) {
        let batch = self.poll().await.unwrap();
        self.commit(batch);
    }

    /// Runs until there are this many records.
    async fn read(&mut self, count: usize) {
        let began = std::time::Instant::now();
        while self.records.len() < count {
            assert!(
                began.elapsed() < WAIT_MAX,
                "only {} of {count} records",
                self.records.len()
            );
            self.step().await;
        }
    }

    async fn assert_fails(&mut self, cause: &str) {
        let failure = async {
            loop {
                match self.poll().await {
                    Ok(batch) => assert!(batch.records.is_empty(), "{:?}", batch.records),
                    Err(error) => break error,
                }
            }
        };
        let error = tokio::time::timeout(WAIT_MAX, failure).await.expect(cause);
        assert!(
            error.kind() == ErrorKind::Fatal && error.to_string().contains(cause),
            "{error:?}"
        );
    }

    fn is_in_snapshot(&self) -> bool {
        self.offsets.first().is_none_or(|(_, offset)| {
            offset.contains_key("snapshot") || offset.contains_key(offset::CLAIMED_SLOT)
        })
    }

    fn has_warned(&self, part: &str) -> bool {
        self.reports
            .warnings
            .lock()
            .unwrap()
            .iter()
            .any(|it| it.contains(part))
    }

    /// Such as `c 1` for the insert of the row with id 1. Tombstones are left out.
    fn summary(&self) -> Vec<String> {
        let summary = |record: &Record| {
            Some(format!(
                "{} {}",
                operation(record)?,
                record.key.value.get("id")?.as_i64()?
            ))
        };
        self.records.iter().filter_map(summary).collect()
    }
}

fn operation(record: &Record) -> Option<&str> {
    record.value.value.get("op").and_then(Value::as_str)
}

/// Quicker than psql.
async fn connect(server: &PostgreSql) -> Connection {
    Connection::open(&endpoint(server), &sandbox(server))
        .await
        .unwrap()
}
