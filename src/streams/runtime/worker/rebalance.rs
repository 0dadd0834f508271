//! A worker's membership in its group, and how its tasks follow the assignment.

use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

use klamm_client::{
    Client, Commits, Consumer, ConsumerConfig, GroupConfig, GroupOffsets, RebalanceListener,
    StartAt, TopicPartition,
};
use klamm_model::Offset;
use tokio::time::Instant;

use super::Worker;
use crate::runtime::assigned::{Phase, Running, TaskId};
use crate::runtime::input::{InputQueue, QUEUE_BYTES};
use crate::task::Layout;
use crate::{Error, Result};

const FETCH_BUFFER_BYTES: usize = 4 << 20;
/// Each empty fetch confirms that partitions are quiet, and lets resumed ones join the next.
pub const FETCH_WAIT: Duration = Duration::from_millis(100);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// The partitions that the consumer has given up. One that it has got back since may have had another owner meanwhile.
pub type Losses = mpsc::Receiver<Vec<TopicPartition>>;

struct Listener(mpsc::Sender<Vec<TopicPartition>>);

impl RebalanceListener for Listener {
    fn on_revoked(&mut self, partitions: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        self.on_lost(partitions);
        BTreeMap::new()
    }

    fn on_lost(&mut self, partitions: &[TopicPartition]) {
        _ = self.0.send(partitions.into());
    }
}

pub fn join_group(client: &Client, layout: &Layout) -> Result<(Consumer, Losses)> {
    let Layout {
        plan,
        config,
        topics,
        ..
    } = layout;
    let mut consumer = client.consumer(ConsumerConfig {
        max_wait: FETCH_WAIT,
        partition_bytes_max: QUEUE_BYTES as i32,
        buffer_bytes: FETCH_BUFFER_BYTES,
        poll_bytes_max: FETCH_BUFFER_BYTES,
        ..ConsumerConfig::default()
    });
    let group = GroupConfig {
        instance_id: config.instance_id.clone(),
        session_timeout: config.session_timeout,
        heartbeat_interval: HEARTBEAT_INTERVAL.min(config.session_timeout / 3),
        commits: Commits::Explicit,
        ..GroupConfig::from(&*config.application)
    };
    let stages = plan.stages().map(|stage| {
        plan.sources_of(stage)
            .map(|id| topics[id].as_str().into())
            .collect()
    });
    let (listener, losses) = mpsc::channel();
    consumer.subscribe_copartitioned(stages.collect(), group, Listener(listener))?;
    Ok((consumer, losses))
}

impl Worker {
    pub(super) async fn rebalance(&mut self) -> Result {
        self.commit().await?;
        self.consumer.rebalance()?;
        self.consumer.forget_lost_records();
        for (topic, partition) in Vec::from_iter(self.losses.try_iter().flatten()) {
            self.remove_queue(&topic, partition)?;
        }
        let positions = self.positions_of_new_partitions().await?;
        // So the group has offsets before any changelog has records, on which the next start relies.
        if !positions.is_empty() {
            self.writer.send_offsets(&self.consumer, &positions).await?;
            self.writer.commit().await?;
        }
        for ((topic, partition), position) in positions {
            self.add_queue((topic.into(), partition), position)?;
        }
        self.upkeep.assignment_changed();
        self.rest.active_at = Instant::now();
        Ok(())
    }

    fn task_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        let layout = &self.topics.layout;
        Some((layout.plan.sources[layout.source(topic)?].stage, partition))
    }

    pub(super) fn queue(&mut self, topic: &str, partition: i32) -> Option<&mut InputQueue> {
        let assigned = self.tasks.get_mut(&self.task_of(topic, partition)?)?;
        assigned.queues.iter_mut().find(|it| *it.topic == *topic)
    }

    fn remove_queue(&mut self, topic: &str, partition: i32) -> Result {
        if let Some(assigned) = self
            .task_of(topic, partition)
            .and_then(|id| self.tasks.get_mut(&id))
        {
            assigned.running().map_or(Ok(()), Running::save)?;
            assigned.phase = Phase::Incomplete;
            assigned.queues.retain(|it| *it.topic != *topic);
        }
        self.malformed.remove(&(topic.into(), partition));
        self.tasks.retain(|_, it| !it.queues.is_empty());
        Ok(())
    }

    /// A partition without a committed offset is read from its beginning.
    async fn positions_of_new_partitions(&mut self) -> Result<GroupOffsets> {
        let mut positions = GroupOffsets::new();
        for (topic, partition) in self.consumer.assignment() {
            if self.queue(&topic, partition).is_some() {
                continue;
            }
            if self.consumer.position(&topic, partition).is_none() {
                self.consumer
                    .seek(&topic, partition, StartAt::Beginning)
                    .await?;
            }
            let position = self.consumer.position(&topic, partition);
            positions.extend(position.map(|it| ((topic.to_string(), partition), it)));
        }
        Ok(positions)
    }

    fn add_queue(&mut self, (topic, partition): TopicPartition, position: Offset) -> Result {
        let layout = &self.topics.layout;
        let known = layout
            .source(&topic)
            .filter(|id| partition < layout.partitions[*id]);
        let Some(source) = known else {
            return Err(Error::Unavailable(format!(
                "the partitions of {topic} have changed"
            )));
        };
        let stage = layout.plan.sources[source].stage;
        let assigned = self.tasks.entry((stage, partition)).or_default();
        let mut queue = InputQueue::new(source, topic.clone(), partition, position);
        queue.malformed = self
            .malformed
            .get(&(topic.to_string(), partition))
            .map(|(offset, _)| *offset);
        assigned.queues.push(queue);
        assigned
            .queues
            .sort_by_key(|it| (!layout.plan.sources[it.source].is_table, it.source));
        if assigned.queues.len() == layout.inputs_of(stage, partition).count() {
            assigned.phase = Phase::Restoring {
                _cancels: self.restorer.restore((stage, partition), &self.topics),
            };
        }
        Ok(())
    }
}
