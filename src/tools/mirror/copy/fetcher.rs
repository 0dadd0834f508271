//! Combines the reads of all partitions that one broker of the source leads into one Fetch at a time.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use klamm_client::ClientError;
use klamm_model::{BrokerId, ErrorCode, Offset, lock};
use klamm_protocol::fetch::{self, FetchPartition, FetchTopic, PartitionData};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::Error;
use crate::chunk::{Chunk, entries};
use crate::cluster::Cluster;
use crate::log::{Log, fetch_request};

const RESPONSE_BYTES_MAX: i32 = 16 * 1024 * 1024;
const PARTITION_BYTES_MAX: i32 = 4 * 1024 * 1024;
/// How many responses of one broker may be in memory.
const RESPONSES_MAX: usize = 4;
/// How long a Fetch waits for records at the source. A partition that asks meanwhile waits too.
const POLL: Duration = Duration::from_millis(250);
/// While partitions are busy with an earlier response, a Fetch doesn't wait. This is the pause between two, unless one of
/// these partitions asks again.
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// Keeps the memory of a response counted. It is dropped when the response's batches are written.
pub type Lease = Arc<OwnedSemaphorePermit>;

/// The fetchers of all brokers. Each starts at its first use, and ends with this.
#[derive(Default)]
pub struct Fetchers(Mutex<HashMap<BrokerId, mpsc::UnboundedSender<Ask>>>);

/// A partition's read. Each partition has at most one at a time.
struct Ask {
    topic: Arc<str>,
    partition: FetchPartition,
    known_start: Offset,
    reply: oneshot::Sender<Result<(PartitionData, Lease), ClientError>>,
}

impl Fetchers {
    /// Waits until the log has something from this offset on, or its start is beyond `known_start`.
    pub async fn read(
        &self,
        log: &Log,
        from: Offset,
        known_start: Offset,
    ) -> Result<(Chunk, Lease), Error> {
        let (reply, answer) = oneshot::channel();
        let ask = Ask {
            topic: log.partition.0.clone(),
            partition: log.fetch_from(from, PARTITION_BYTES_MAX),
            known_start,
            reply,
        };
        // If it fails, so does the answer.
        _ = self.of_leader(log).send(ask);
        let answer = (answer.await).map_err(|_| Error::Failed("the fetcher has ended".into()))?;
        let (data, lease) = answer.map_err(|error| log.cluster.failed(error))?;
        let chunk = log.chunk_of(&data, from)?;
        if chunk.next > from || chunk.stable_end <= from {
            return Ok((chunk, lease));
        }
        sleep(BUSY_PAUSE).await;
        Ok((log.read(from).await?, lease))
    }

    fn of_leader(&self, log: &Log) -> mpsc::UnboundedSender<Ask> {
        let start = || {
            let (sender, asks) = mpsc::unbounded_channel();
            tokio::spawn(run(log.cluster.clone(), log.leader, asks));
            sender
        };
        let mut all = lock(&self.0);
        all.entry(log.leader).or_insert_with(start).clone()
    }
}

async fn run(source: Cluster, broker: BrokerId, mut asks: mpsc::UnboundedReceiver<Ask>) {
    let responses = Arc::new(Semaphore::new(RESPONSES_MAX));
    let is_busy = || responses.available_permits() < RESPONSES_MAX - 1;
    // Those that have waited longest come first, since the source fills its response in this order.
    let mut waiting: Vec<Ask> = Vec::new();
    while let Ok(lease) = responses.clone().acquire_owned().await {
        if waiting.is_empty() {
            let Some(ask) = asks.recv().await else { return };
            waiting.push(ask);
        } else if is_busy() {
            waiting.extend(timeout(BUSY_PAUSE, asks.recv()).await.unwrap_or_default());
        }
        waiting.extend(std::iter::from_fn(|| asks.try_recv().ok()));
        waiting.retain(|ask| !ask.reply.is_closed());
        if waiting.is_empty() {
            continue;
        }
        let wait = if is_busy() { Duration::ZERO } else { POLL };
        let request = fetch_request(topics(&waiting), RESPONSE_BYTES_MAX, wait);
        match source.raw().poll(broker, &request).await {
            Ok(response) => {
                answer(&mut waiting, &response, Arc::new(lease));
                let pause_ms = u64::try_from(response.throttle_time_ms).unwrap_or(0);
                if pause_ms > 0 {
                    sleep(Duration::from_millis(pause_ms)).await;
                }
            }
            Err(error) => {
                (waiting.drain(..)).for_each(|ask| _ = ask.reply.send(Err(error.clone())))
            }
        }
    }
}

/// Keeps the order, so a topic may appear several times.
fn topics(asks: &[Ask]) -> Vec<FetchTopic> {
    let runs = asks.chunk_by(|a, b| a.topic == b.topic);
    let topics = runs.map(|asks| FetchTopic {
        topic: asks[0].topic.to_string(),
        partitions: asks.iter().map(|ask| ask.partition.clone()).collect(),
        ..Default::default()
    });
    topics.collect()
}

/// Answers and removes the asks for which the response has news.
fn answer(waiting: &mut Vec<Ask>, response: &fetch::Response, lease: Lease) {
    let found = response.responses.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        partitions.map(|data| ((&*topic.topic, data.partition_index), data))
    });
    let found = HashMap::<_, _>::from_iter(found);
    let bytes: usize = found.values().map(|data| data.records.0.len()).sum();
    let has_room = bytes < RESPONSE_BYTES_MAX as usize / 2;
    let failed = PartitionData {
        error_code: response.error_code,
        ..Default::default()
    };
    for ask in std::mem::take(waiting) {
        let data = match response.error_code {
            ErrorCode::None => found.get(&(&*ask.topic, ask.partition.partition)).copied(),
            _ => Some(&failed),
        };
        let has_news = |data: &&PartitionData| {
            // Its next batch is too large, in remote storage, or removed. It will read alone.
            let is_stuck = has_room && data.last_stable_offset > ask.partition.fetch_offset;
            !data.error_code.is_ok()
                || entries(&data.records.0).next().is_some()
                || data.log_start_offset > ask.known_start
                || is_stuck
        };
        match data.filter(has_news) {
            Some(data) => _ = ask.reply.send(Ok((data.clone(), lease.clone()))),
            None => waiting.push(ask),
        }
    }
}
