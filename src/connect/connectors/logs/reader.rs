//! [`Reader`]: runs a [`Tail`] on the real clock, and makes records of its entries.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use klamm_connect::{Data, Record, Result, Schema, Settings, TaskContext, Text, Type};
use tokio::time::{Instant, sleep_until};

use super::config::{SCAN_INTERVAL, TOPIC};
use super::tail::{Output, Tail};

/// With many files, the pause after a scan is this many times as long as the scan, up to a limit.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(5);

pub struct Reader {
    tail: Tail,
    context: TaskContext,
    topic: Text,
    schema: Schema,
    scan_interval: Duration,
    started_at: Instant,
    next_scan_at: Instant,
}

impl Reader {
    /// Scans for the first time, so that lines that are written from now on come after a start at the end.
    pub fn start(tail: Tail, settings: &Settings, context: TaskContext) -> Result<Reader> {
        let mut reader = Reader {
            tail,
            context,
            topic: settings.text(TOPIC.name).into(),
            schema: Schema::of(Type::String),
            scan_interval: settings.duration_ms(SCAN_INTERVAL.name),
            started_at: Instant::now(),
            next_scan_at: Instant::now(),
        };
        reader.scan()?;
        Ok(reader)
    }

    pub fn tail(&self) -> &Tail {
        &self.tail
    }

    /// Waits until there is something to read or the next scan is due, and reads. The output may be empty.
    pub async fn read(&mut self) -> Result<Output> {
        tokio::task::yield_now().await;
        if self.tail.is_idle() {
            sleep_until(self.next_scan_at).await;
        }
        if Instant::now() >= self.next_scan_at {
            self.scan()?;
        }
        let output = self.tail.read(self.started_at.elapsed());
        self.report_warnings();
        output
    }

    /// One record for each entry. `add_path` is given the path to which the entry was written.
    pub fn records(
        &self,
        entries: Vec<(Text, Vec<Text>)>,
        add_path: impl Fn(&mut Record, &Data),
    ) -> Vec<Record> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).ok();
        let mut records =
            Vec::with_capacity(entries.iter().map(|(_, entries)| entries.len()).sum());
        for (path, entries) in entries {
            let path = Data::new(&self.schema, path);
            records.extend(entries.into_iter().map(|entry| {
                let mut record = Record::new(self.topic.clone(), Data::new(&self.schema, entry));
                record.timestamp = now.map(|now| now.as_millis() as i64);
                add_path(&mut record, &path);
                record
            }));
        }
        records
    }

    fn scan(&mut self) -> Result<()> {
        let began = Instant::now();
        let scanned = self.tail.scan(began - self.started_at);
        let pause = (began.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX);
        self.next_scan_at = Instant::now() + pause.max(self.scan_interval);
        self.report_warnings();
        for (name, value) in self.tail.gauges() {
            self.context.gauge(name, value as i64);
        }
        scanned
    }

    fn report_warnings(&mut self) {
        for warning in self.tail.take_warnings() {
            self.context.warn(&warning);
        }
    }
}
