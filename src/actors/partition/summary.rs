//! What the summary of a sleeping leader answers, exactly as the leader would. `None` means that it has to wake up.

use super::leader::{NOTHING_FOUND, found_at};
use super::messages::{EpochEnd, FindEpochEnd, FindOffset, ReadReply};
use klamm_engine::replica::check_epoch;
use klamm_model::{LeaderEpoch, LogSummary, Refusal, Timestamp};
use klamm_protocol::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
    LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, MAX_TIMESTAMP,
};
use klamm_storage::log::TimestampedOffset;

pub(super) struct SleepingLeader {
    pub epoch: LeaderEpoch,
    pub log: LogSummary,
}

impl SleepingLeader {
    /// Refuses a reader that has another leader epoch, as all have for a moment after an election.
    pub fn refuse_read(&self, believed: LeaderEpoch) -> Option<ReadReply> {
        let code = check_epoch(believed, self.epoch).err()?;
        Some(ReadReply {
            high_watermark: self.log.end,
            last_stable_offset: self.log.end,
            log_start_offset: self.log.start,
            aborted: None,
            found: Err(code.into()),
        })
    }

    pub fn find_offset(&self, ask: &FindOffset) -> Option<Result<TimestampedOffset, Refusal>> {
        if let Err(code) = check_epoch(ask.current_leader_epoch, self.epoch) {
            return Some(Err(code.into()));
        }
        let log = &self.log;
        Some(Ok(match ask.timestamp {
            LATEST_TIMESTAMP => found_at(log.end, self.epoch),
            EARLIEST_TIMESTAMP | EARLIEST_LOCAL_TIMESTAMP => {
                found_at(log.start, log.first_epoch.unwrap_or(self.epoch))
            }
            LATEST_TIERED_TIMESTAMP | EARLIEST_PENDING_UPLOAD_TIMESTAMP => NOTHING_FOUND,
            MAX_TIMESTAMP | Timestamp(0..) if log.is_empty() => NOTHING_FOUND,
            _ => return None,
        }))
    }

    pub fn find_epoch_end(&self, ask: &FindEpochEnd) -> Option<Result<Option<EpochEnd>, Refusal>> {
        if let Err(code) = check_epoch(ask.current_leader_epoch, self.epoch) {
            return Some(Err(code.into()));
        }
        let leader_epoch = match (ask.leader_epoch, self.log.last_epoch) {
            (asked, _) if asked < LeaderEpoch(0) || asked > self.epoch => return Some(Ok(None)),
            (asked, _) if asked == self.epoch => asked,
            (asked, Some(last)) if asked < last => return None,
            (asked, last) => last.unwrap_or(asked),
        };
        Some(Ok(Some(EpochEnd {
            leader_epoch,
            end_offset: self.log.end,
        })))
    }
}
