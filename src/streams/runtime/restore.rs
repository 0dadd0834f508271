//! [`Restorer`]: brings the stores of new tasks up to date from their changelogs, while the other tasks keep running.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::thread::JoinHandle;
use std::time::Duration;

use klamm_client::replay::{Replay, Until};
use klamm_client::{
    Client, ConsumerConfig, FetchedBatch, OffsetReset, ProducerConfig, ProducerRecord, StartAt,
};
use klamm_model::{Offset, Timestamp};
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::assigned::{Running, TaskId};
use super::backing::Backing;
use super::disk::{Checkpoint, Disk};
use super::topics::Topics;
use super::worker::Message;
use super::{block_on, spawn};
use crate::state::{Key, Section};
use crate::task::StoreId;
use crate::{Error, Result};

/// What a save takes for each record, apart from its bytes.
const RECORD_OVERHEAD_BYTES: usize = 64;
const FETCH_BYTES: usize = 4 << 20;
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// It works on one task at a time, so no two restorations share a store, and their memory doesn't add up.
pub struct Restorer {
    thread: Option<(mpsc::Sender<Job>, JoinHandle<()>)>,
}

pub struct Job {
    pub task: TaskId,
    pub wanted: CancellationToken,
    topics: Topics,
}

impl Restorer {
    pub fn start(client: Client, disk: Disk, worker: UnboundedSender<Message>) -> Restorer {
        let (jobs, queue) = mpsc::channel::<Job>();
        let thread = spawn("klamm-restore", move || {
            for job in queue {
                let run = || block_on(job.wanted.run_until_cancelled(job.run(&client, &disk)))?;
                if let Some(outcome) =
                    catch_unwind(AssertUnwindSafe(run)).unwrap_or(Some(Err(Error::Panicked)))
                {
                    _ = worker.send(Message::Restored(job, outcome));
                }
            }
        });
        Restorer {
            thread: Some((jobs, thread)),
        }
    }

    /// Dropping the guard cancels the job.
    pub fn restore(&self, task: TaskId, topics: &Topics) -> DropGuard {
        let wanted = CancellationToken::new();
        if let Some((jobs, _)) = &self.thread {
            _ = jobs.send(Job {
                task,
                wanted: wanted.clone(),
                topics: topics.clone(),
            });
        }
        wanted.drop_guard()
    }
}

impl Drop for Restorer {
    /// Waits for the thread, which holds the lock of the state directory.
    fn drop(&mut self) {
        if let Some((jobs, thread)) = self.thread.take() {
            drop(jobs);
            _ = thread.join();
        }
    }
}

impl Job {
    async fn run(&self, client: &Client, disk: &Disk) -> Result<Box<Running>> {
        let mut stores = Vec::new();
        for id in self.topics.layout.plan.stores_of(self.task.0) {
            stores.push(self.restore(id, client, disk).await?);
        }
        // Opening the stores can take longer than the worker's transaction may.
        Running::new(&self.topics.layout, self.task, stores).map(Box::new)
    }

    async fn restore(&self, id: StoreId, client: &Client, disk: &Disk) -> Result<Backing> {
        let (layout, changelog, partition) =
            (&self.topics.layout, self.topics.changelogs[id], self.task.1);
        let now = Timestamp::now().0;
        let end = mark_end(client, &layout.changelogs[id], partition).await?;
        let is_usable = |found: &Checkpoint| {
            // Compaction may have removed the tombstones that older state needs.
            let is_recent = now - found.complete_at < changelog.delete_retention_ms / 2;
            (found.changelog, found.partition) == (changelog.id, partition)
                && found.offset <= end
                && is_recent
        };
        let (disk, found) = disk.store(&layout.plan.stores[id].name, partition, is_usable)?;
        let empty = Checkpoint {
            changelog: changelog.id,
            partition,
            offset: Offset::ZERO,
            complete_at: now,
        };
        let mut backing = Backing {
            id,
            disk,
            checkpoint: found.unwrap_or(empty),
            saved: found.unwrap_or(empty),
        };
        if backing.checkpoint.offset < end {
            log::info!(
                "restoring {}-{partition} from offset {} to {end}",
                layout.changelogs[id],
                backing.checkpoint.offset
            );
            self.replay(&mut backing, end, client).await?;
        }
        backing.checkpoint.complete_at = now;
        Ok(backing)
    }

    async fn replay(&self, backing: &mut Backing, end: Offset, client: &Client) -> Result {
        let (layout, partition) = (&self.topics.layout, self.task.1);
        let topic = &layout.changelogs[backing.id];
        let consumer = client.consumer(ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            partition_bytes_max: FETCH_BYTES as i32,
            poll_bytes_max: FETCH_BYTES,
            buffer_bytes: 2 * FETCH_BYTES,
            ..ConsumerConfig::default()
        });
        let from = StartAt::Offset(backing.checkpoint.offset);
        let mut replay = Replay::new(consumer, topic);
        replay.start(partition, from, Until::Offset(end)).await?;
        let (mut batches, mut bytes) = (Vec::new(), 0);
        while backing.checkpoint.offset < end {
            for batch in replay.poll(POLL_TIMEOUT).await? {
                bytes += batch.size() + batch.len() * RECORD_OVERHEAD_BYTES;
                batches.push(batch);
            }
            let position = replay.position();
            if position >= end || bytes > layout.config.cache_bytes {
                backing.checkpoint.offset = position;
                let records = batches.iter().flat_map(FetchedBatch::records);
                let changes =
                    records.filter_map(|it| Some((it.key.filter(|key| is_entry(key))?, it.value)));
                backing.save(changes)?;
                (batches, bytes) = (Vec::new(), 0);
            }
        }
        Ok(())
    }
}

fn is_entry(key: &[u8]) -> bool {
    key.first()
        .is_some_and(|section| *section != Section::Checkpoint as u8)
}

/// Returns an offset after all that earlier owners have committed. A broker that was deposed without noticing would report an
/// outdated end, but can't acknowledge a record.
async fn mark_end(client: &Client, topic: &str, partition: i32) -> Result<Offset> {
    let (producer, key) = (
        client.producer(ProducerConfig::default()),
        Key::new(Section::Checkpoint),
    );
    loop {
        let delivery = producer
            .send(ProducerRecord::to(topic).partition(partition).key(&key))
            .await?
            .await?;
        if delivery.offset != Offset::NONE {
            return Ok(delivery.offset);
        }
    }
}
