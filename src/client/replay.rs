//! [`Replay`]: reads a partition up to an end, to rebuild a state from it. Only for Klamm's own crates.

use std::time::Duration;

use crate::{Batches, ClientError, Consumer, StartAt};
use klamm_model::Offset;

/// Where a replay ends. Compaction may remove an unread record in favour of one that is written during the replay.
#[derive(Clone, Copy)]
pub enum Until {
    /// A fixed offset. Such a key is missed, unless the reader continues afterwards.
    Offset(Offset),
    /// This offset at least. Each gap, which may have held a replaced record, moves it to the partition's current end.
    CaughtUp(Offset),
    /// The high watermark of the latest fetch.
    HighWatermark,
}

/// Its consumer decides the isolation, and what happens if an offset is out of range.
pub struct Replay {
    consumer: Consumer,
    topic: String,
    partition: i32,
    until: Until,
}

impl Replay {
    pub fn new(consumer: Consumer, topic: &str) -> Replay {
        Replay {
            consumer,
            topic: topic.into(),
            partition: 0,
            until: Until::HighWatermark,
        }
    }

    /// An earlier partition must be [stopped](Replay::stop) first.
    pub async fn start(
        &mut self,
        partition: i32,
        from: StartAt,
        until: Until,
    ) -> Result<(), ClientError> {
        (self.partition, self.until) = (partition, until);
        self.consumer.assign(&self.topic, partition, from).await
    }

    pub fn stop(&mut self) {
        self.consumer.unassign(&self.topic, self.partition);
    }

    /// The first unread offset.
    pub fn position(&self) -> Offset {
        let position = self.consumer.position(&self.topic, self.partition);
        position.unwrap_or(Offset::ZERO)
    }

    /// The end, once everything before it is read. The last poll may have returned later records too.
    pub fn reached_end(&self) -> Option<Offset> {
        let end = match self.until {
            Until::Offset(end) | Until::CaughtUp(end) => end,
            Until::HighWatermark => self.consumer.high_watermark(&self.topic, self.partition)?,
        };
        (self.position() >= end).then_some(end)
    }

    /// Like [`Consumer::poll`]. It also reads past the end.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Batches, ClientError> {
        let start = self.position();
        let batches = self.consumer.poll(timeout).await?;
        if let Until::CaughtUp(end) = self.until
            && (batches.records_len() as i64) < self.position().0 - start.0
        {
            let current = self.consumer.end_offset(&self.topic, self.partition);
            self.until = Until::CaughtUp(end.max(current.unwrap_or(end)));
        }
        Ok(batches)
    }
}
