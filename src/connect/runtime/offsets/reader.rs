//! [`Reader`]: reads the offsets topic into a [`Ledger`].

use std::time::Duration;

use tokio::time::Instant;

use klamm_client::replay::{Replay, Until};
use klamm_client::{Client, ConsumerConfig, FetchedBatch, OffsetReset, StartAt};
use klamm_connect::{Error, Result};
use klamm_model::{CONNECT_OFFSETS_TOPIC as TOPIC, Offset, Outcome};

use super::ledger::Ledger;
use crate::task::client_error;

/// How long reading may take. It is below the topic's `delete.retention.ms`, since a slower reader could miss the
/// tombstone or the marker of a record that it has read.
const READ_TIME_MAX: Duration = Duration::from_secs(300);
/// How long an empty topic takes to read.
const FETCH_WAIT: Duration = Duration::from_millis(50);
/// The keys of markers: a version and the outcome.
const ABORT: [u8; 2] = [0, 0];
const COMMIT: [u8; 2] = [0, 1];

pub struct Reader {
    pub ledger: Ledger,
    replay: Replay,
    deadline: Instant,
}

impl Reader {
    pub async fn open(client: &Client, connector: &str) -> Result<Reader> {
        let consumer = client.consumer_with_markers(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            max_wait: FETCH_WAIT,
            buffer_bytes: 4 * 1024 * 1024,
            poll_bytes_max: 256 * 1024,
            ..ConsumerConfig::default()
        });
        let mut replay = Replay::new(consumer, TOPIC);
        let started = replay.start(0, StartAt::Offset(Offset::ZERO), Until::HighWatermark);
        started.await.map_err(client_error)?;
        Ok(Reader {
            ledger: Ledger::new(connector),
            replay,
            deadline: Instant::now() + READ_TIME_MAX,
        })
    }

    /// Reads up to the high watermark of the latest fetch. The one at the start isn't enough, since compaction may have
    /// removed a record in favour of one that was written meanwhile.
    pub async fn read_to_end(&mut self) -> Result<()> {
        while self.replay.reached_end().is_none() {
            self.poll().await?;
        }
        Ok(())
    }

    /// Reads up to the commit of this record, and to the end. Then the ledger has all that was committed before it, even if a
    /// replaced leader has answered a fetch.
    pub async fn read_past(&mut self, key: &[u8], offset: Offset) -> Result<()> {
        while !self.ledger.has_committed(key, offset) {
            self.poll().await?;
        }
        self.read_to_end().await
    }

    async fn poll(&mut self) -> Result<()> {
        let batches = self.replay.poll(FETCH_WAIT).await.map_err(client_error)?;
        batches.iter().for_each(|batch| self.add(batch));
        // A poll that finds records at once doesn't let the thread do anything else.
        tokio::task::yield_now().await;
        match Instant::now() < self.deadline {
            true => Ok(()),
            false => Err(Error::retriable(format!("timed out reading {TOPIC}"))),
        }
    }

    fn add(&mut self, batch: &FetchedBatch) {
        let (attributes, producer) = (batch.header().attributes, batch.header().producer_id);
        for record in batch.records() {
            let key = record.key.unwrap_or_default();
            match key.get(2..4) {
                _ if !attributes.is_control() => {
                    let producer = attributes.is_transactional().then_some(producer);
                    self.ledger.add(producer, record.offset, key, record.value);
                }
                Some(kind) if kind == COMMIT => self.ledger.end(producer, Outcome::Commit),
                Some(kind) if kind == ABORT => self.ledger.end(producer, Outcome::Abort),
                _ => {}
            }
        }
    }
}
