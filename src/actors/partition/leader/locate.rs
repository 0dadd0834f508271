//! Finds offsets: for a timestamp, for the start or the end of the log, and for the end of a leader epoch.

use actix::prelude::*;

use super::PartitionLeader;
use crate::partition::isolation::readable_to;
use crate::partition::log_keeper::refusal;
use crate::partition::messages::{EpochEnd, FindEpochEnd, FindOffset};
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Refusal, Timestamp};
use klamm_protocol::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
    LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, MAX_TIMESTAMP,
};
use klamm_storage::log::{TimeLookup, TimestampQuery, TimestampedOffset};

/// The answer to a [`FindOffset`] if no record fits.
pub const NOTHING_FOUND: TimestampedOffset = found_at(Offset::NONE, LeaderEpoch::NONE);

/// The answer to a [`FindOffset`] for the start or the end of the log.
pub const fn found_at(offset: Offset, leader_epoch: LeaderEpoch) -> TimestampedOffset {
    TimestampedOffset {
        offset,
        timestamp: Timestamp::NONE,
        leader_epoch,
    }
}

/// The answer to a [`FindOffset`], or how to find it.
enum Located {
    At(TimestampedOffset),
    /// The answer needs a look at the records. The second value is the answer if none of them fits.
    By(Box<TimeLookup>, Result<TimestampedOffset, Refusal>),
}

impl PartitionLeader {
    /// Answers at once where no records have to be read, and else plans a lookup.
    fn find_offset(&self, ask: &FindOffset) -> Result<Located, Refusal> {
        self.check_serving(ask.current_leader_epoch)?;
        let upper = readable_to(&self.keeper.log, ask.isolation);
        let at = |offset, leader_epoch| Located::At(found_at(offset, leader_epoch));
        let look_for = match ask.timestamp {
            LATEST_TIMESTAMP => {
                self.check_end_is_known(ErrorCode::OffsetNotAvailable)?;
                return Ok(at(upper, self.replica.epoch()));
            }
            EARLIEST_TIMESTAMP | EARLIEST_LOCAL_TIMESTAMP => {
                let start = self.keeper.log.start_offset();
                let epoch = self
                    .keeper
                    .log
                    .epoch_of(start)
                    .unwrap_or(self.replica.epoch());
                return Ok(at(start, epoch));
            }
            LATEST_TIERED_TIMESTAMP | EARLIEST_PENDING_UPLOAD_TIMESTAMP => {
                return Ok(Located::At(NOTHING_FOUND));
            }
            MAX_TIMESTAMP => {
                self.check_end_is_known(ErrorCode::OffsetNotAvailable)?;
                TimestampQuery::Largest
            }
            timestamp if timestamp < Timestamp(0) => {
                return Err(Refusal::new(
                    ErrorCode::UnsupportedVersion,
                    format!("timestamp {timestamp} is neither a time nor a known special value"),
                ));
            }
            timestamp => TimestampQuery::AtOrAfter(timestamp),
        };
        let lookup = self.keeper.log.plan_lookup(look_for, upper);
        let otherwise = self
            .check_end_is_known(ErrorCode::OffsetNotAvailable)
            .map(|()| NOTHING_FOUND);
        Ok(Located::By(Box::new(lookup), otherwise))
    }

    /// Fails while the high watermark may still be below what the previous leader has committed. A consumer that began
    /// there would get records that are older than it asked for. `code` is the one with which the API's clients retry.
    pub(super) fn check_end_is_known(&self, code: ErrorCode) -> Result<(), Refusal> {
        match self.replica.knows_what_is_committed() {
            true => Ok(()),
            false => Err(Refusal::new(
                code,
                "the leader is new, and doesn't know the high watermark yet",
            )),
        }
    }

    /// An epoch without records isn't in the log: it ends where the next one begins. A log that was opened without
    /// any record knows no epochs. Then every earlier epoch has ended at the log's end at the latest, and a client
    /// that has read up to there has missed nothing.
    fn find_epoch_end(&self, ask: &FindEpochEnd) -> Result<Option<EpochEnd>, Refusal> {
        self.check_serving(ask.current_leader_epoch)?;
        let (asked, current) = (ask.leader_epoch, self.replica.epoch());
        if asked < LeaderEpoch(0) || asked > current {
            return Ok(None);
        }
        let log_end = self.keeper.log.end_offset();
        let found = match self.keeper.log.latest_epoch() {
            _ if asked == current => Some((current, log_end)),
            Some(latest) if asked >= latest => Some((latest, log_end)),
            Some(_) => self.keeper.log.end_offset_of_epoch(asked),
            None => Some((asked, log_end)),
        };
        Ok(found.map(|(leader_epoch, end_offset)| EpochEnd {
            leader_epoch,
            end_offset,
        }))
    }
}

impl Handler<FindOffset> for PartitionLeader {
    type Result = ResponseFuture<Result<TimestampedOffset, Refusal>>;

    /// Reads the log on another thread.
    fn handle(&mut self, ask: FindOffset, _: &mut Self::Context) -> Self::Result {
        let located = self.find_offset(&ask);
        let name = self.status.name().to_owned();
        Box::pin(async move {
            let (lookup, otherwise) = match located? {
                Located::At(found) => return Ok(found),
                Located::By(lookup, otherwise) => (lookup, otherwise),
            };
            match actix_rt::task::spawn_blocking(move || lookup.run()).await {
                Ok(Ok(found)) => found.map_or(otherwise, Ok),
                Ok(Err(error)) => Err(refusal(&name, "look up an offset", &error)),
                Err(panic) => {
                    log::error!("partition {name}: can't look up an offset: {panic}");
                    Err(ErrorCode::UnknownServerError.into())
                }
            }
        })
    }
}

impl Handler<FindEpochEnd> for PartitionLeader {
    type Result = Result<Option<EpochEnd>, Refusal>;

    fn handle(&mut self, ask: FindEpochEnd, _: &mut Self::Context) -> Self::Result {
        self.find_epoch_end(&ask)
    }
}
