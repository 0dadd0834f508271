//! Loads and writes a share-partition's state at its share coordinator.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::WRITE_TIMEOUT;
use super::actor::Place;
use super::delivery::Core;
use crate::partition::{EpochEnd, FindEpochEnd, FindOffset};
use klamm_engine::metadata::{OffsetReset, ShareConfig};
use klamm_engine::share::{
    Answer, EpochHistory, Fence, Lease, Operation, SharePartition, Spans, Writer,
};
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Refusal, Timestamp, Uptime, lock};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

const HISTORY_EPOCHS_MAX: usize = 8;
const LOAD_RETRY_DELAY: Duration = Duration::from_millis(20);

impl Place {
    /// Fences earlier leaders, and continues from what they have stored.
    pub async fn load(&self) -> Result<Core, Refusal> {
        use ErrorCode::*;
        let deadline = Instant::now() + WRITE_TIMEOUT;
        loop {
            match self.try_to_load().await {
                // A new leader takes a moment to start, and to learn its high watermark.
                Err(Refusal {
                    code:
                        NotLeaderOrFollower | UnknownLeaderEpoch | OffsetNotAvailable | FencedStateEpoch,
                    ..
                }) if Instant::now() < deadline => sleep(LOAD_RETRY_DELAY).await,
                loaded => return loaded,
            }
        }
    }

    async fn try_to_load(&self) -> Result<Core, Refusal> {
        let partition = self.replica.id();
        let summary = match self
            .ask(Operation::Describe(vec![(partition, Offset::ZERO)]))
            .await?
        {
            Answer::Described(found) if !found.is_empty() => found[0],
            _ => {
                return Err(Refusal::new(
                    ErrorCode::UnknownServerError,
                    "the group hasn't assigned this partition",
                ));
            }
        };
        // With outdated configs, the group could skip the records that exist.
        let image = match summary.start {
            Offset::NONE => self
                .shares
                .resources
                .controller
                .current_image()
                .await
                .or(Err(ErrorCode::NotLeaderOrFollower))?,
            _ => self.shares.image(),
        };
        let (config, rules) = self.configs(&image);
        let claim = Operation::Claim {
            partition,
            seen: summary.fence,
            leader_epoch: self.epoch,
            start: match summary.start {
                Offset::NONE => self.first_offset(&config).await?,
                start => start,
            },
            history: self.history().await?,
            valid_to: self.common_end(summary.fence).await?,
        };
        let began = Uptime::now();
        let (fence, start) = self.change(claim).await?;
        lock(self.shares.resources.partitions.holds()).begin(&self.group, partition.topic_id);
        let lease = match self.shares.resources.peers {
            Some(_) => Lease::after_claim(began, Uptime::now()),
            None => Lease::UNCONTESTED,
        };
        let (mut spans, mut next) = (Spans::default(), start);
        while let Answer::Spans(more) = self.ask(Operation::Read(partition, fence, next)).await? {
            let Some(last) = more.last() else { break };
            next = last.offsets.end;
            spans.extend(more);
        }
        let writer = Writer::new(Uptime::now(), partition, fence, lease);
        Ok(Core::new(
            SharePartition::new(config, start, spans),
            rules,
            writer,
        ))
    }

    async fn first_offset(&self, config: &ShareConfig) -> Result<Offset, Refusal> {
        let log = self.log();
        let find = |timestamp| {
            log.find_offset(
                FindOffset {
                    current_leader_epoch: self.epoch,
                    timestamp,
                    isolation: config.isolation,
                },
                Instant::now() + WRITE_TIMEOUT,
            )
        };
        // Before the search, so that records which arrive during it aren't skipped.
        let end = find(LATEST_TIMESTAMP).await?.offset;
        Ok(match config.offset_reset {
            OffsetReset::Earliest => log.start(),
            OffsetReset::Latest => end,
            OffsetReset::ByDuration(ms) => match find(Timestamp((Timestamp::now().0 - ms).max(0)))
                .await?
                .offset
            {
                Offset::NONE => end,
                found => found,
            },
        })
    }

    /// The current epoch, and the latest ones that have records in the local log.
    async fn history(&self) -> Result<EpochHistory, Refusal> {
        let (mut history, mut epoch) = (EpochHistory::new(), self.epoch);
        let log_start = self.replica.gauges().log_start();
        while history.len() < HISTORY_EPOCHS_MAX {
            let previous = self.end_of(LeaderEpoch(epoch.0 - 1)).await?;
            let start = previous.map_or(log_start, |it| it.end_offset);
            if history.last().is_none_or(|(_, next)| start < *next) {
                history.push((epoch, start));
            }
            match previous {
                Some(previous) if start > log_start => epoch = previous.leader_epoch,
                _ => break,
            }
        }
        Ok(history)
    }

    /// How far this log has the same records as that of the leader who wrote the state. After an unclean election, it has others
    /// at offsets that the group has finished.
    async fn common_end(&self, fence: Fence) -> Result<Offset, Refusal> {
        let Answer::History(history) = self
            .ask(Operation::History(self.replica.id(), fence))
            .await?
        else {
            return Err(ErrorCode::UnknownServerError.into());
        };
        let mut end = self
            .end_of(self.epoch)
            .await?
            .ok_or(ErrorCode::UnknownLeaderEpoch)?
            .end_offset;
        for &(epoch, start) in &history {
            match self.end_of(epoch).await? {
                Some(own) if own.leader_epoch == epoch => return Ok(end.min(own.end_offset)),
                Some(own) => end = end.min(start).min(own.end_offset),
                None => end = end.min(start),
            }
        }
        Ok(match history.len() {
            HISTORY_EPOCHS_MAX => self.log().start(),
            _ => end,
        })
    }

    async fn end_of(&self, leader_epoch: LeaderEpoch) -> Result<Option<EpochEnd>, Refusal> {
        self.log()
            .find_epoch_end(FindEpochEnd {
                current_leader_epoch: self.epoch,
                leader_epoch,
            })
            .await
    }

    /// Returns the fence and the start offset once the operation is committed.
    pub async fn change(&self, operation: Operation) -> Result<(Fence, Offset), ErrorCode> {
        match self.ask(operation).await? {
            Answer::Stored(fence, start) => Ok((fence, start)),
            _ => Err(ErrorCode::UnknownServerError),
        }
    }

    async fn ask(&self, operation: Operation) -> Result<Answer, ErrorCode> {
        self.shares.insist(&self.group, operation).await
    }
}
