//! DeleteRecords: moves the start of the log, here and on the followers.
//!
//! The next leader must not have the deleted records. So followers get the new start at once, even when there are no
//! records to push, and the request is answered when all in-sync replicas have it.

use actix::prelude::*;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::PartitionLeader;
use crate::partition::log_keeper::refusal;
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Refusal};
use klamm_storage::log::RemovalJob;

/// Deletes the records below an offset. Answered when the leader has the new start on disk.
#[derive(Message)]
#[rtype(result = "Result<Deleted, Refusal>")]
pub struct DeleteRecords {
    /// The new start; -1 for the high watermark.
    pub before: Offset,
}

/// A deletion that the leader has carried out, and perhaps not all other replicas.
pub struct Deleted {
    log_start: Offset,
    everywhere: oneshot::Receiver<()>,
}

impl Deleted {
    /// Waits for the in-sync replicas. Returns the log start offset.
    pub async fn everywhere(self, deadline: Instant) -> Result<Offset, Refusal> {
        match timeout_at(deadline, self.everywhere).await {
            Ok(Ok(())) => Ok(self.log_start),
            Ok(Err(_)) => Err(Refusal::new(
                ErrorCode::NotLeaderOrFollower,
                "the partition's leader stopped before all in-sync replicas had deleted the records",
            )),
            Err(_) => Err(Refusal::new(
                ErrorCode::RequestTimedOut,
                "the leader has deleted the records, but some in-sync replicas haven't yet",
            )),
        }
    }
}

/// A request that waits until all in-sync replicas begin at `log_start` or later.
pub(super) struct Deletion {
    log_start: Offset,
    everywhere: oneshot::Sender<()>,
}

impl PartitionLeader {
    /// Moves the log's start. The returned files are still to be removed.
    fn delete_records(&mut self, before: Offset) -> Result<RemovalJob, Refusal> {
        self.check_serving(LeaderEpoch::NONE)?;
        let high_watermark = self.replica.high_watermark();
        if before == Offset::NONE || before > high_watermark {
            self.check_end_is_known(ErrorCode::LeaderNotAvailable)?;
        }
        let before = match before {
            Offset::NONE => high_watermark,
            offset => offset,
        };
        if before < Offset::ZERO || before > high_watermark {
            return Err(Refusal::new(
                ErrorCode::OffsetOutOfRange,
                format!("offset {before} isn't between 0 and the high watermark {high_watermark}"),
            ));
        }
        let removed = self
            .keeper
            .log
            .delete_records_before(before)
            .map_err(|error| self.refusal("delete records", &error))?;
        self.update_high_watermark();
        Ok(removed)
    }

    fn await_deletion(&mut self, log_start: Offset) -> Deleted {
        let (done, everywhere) = oneshot::channel();
        self.deletions.push(Deletion {
            log_start,
            everywhere: done,
        });
        self.answer_deletions();
        Deleted {
            log_start,
            everywhere,
        }
    }

    /// Answers the deletions that all in-sync replicas have carried out.
    pub(super) fn answer_deletions(&mut self) {
        let is_done = |deletion: &Deletion| self.replica.is_deleted_everywhere(deletion.log_start);
        let (done, mut waiting): (Vec<_>, Vec<_>) = std::mem::take(&mut self.deletions)
            .into_iter()
            .partition(is_done);
        waiting.retain(|deletion| !deletion.everywhere.is_closed());
        self.deletions = waiting;
        for deletion in done {
            // An error means that the request has timed out.
            let _ = deletion.everywhere.send(());
        }
    }
}

impl Handler<DeleteRecords> for PartitionLeader {
    type Result = ResponseFuture<Result<Deleted, Refusal>>;

    /// Removes the files on another thread. The deletion is durable when that is done.
    fn handle(&mut self, ask: DeleteRecords, context: &mut Self::Context) -> Self::Result {
        let deleted = self.delete_records(ask.before).map(|removed| {
            let deleted = self.await_deletion(removed.start_offset());
            (removed, deleted)
        });
        self.push_all(context);
        let name = self.status.name().to_owned();
        Box::pin(async move {
            let (removed, deleted) = deleted?;
            match actix_rt::task::spawn_blocking(move || removed.run()).await {
                Ok(Ok(())) => Ok(deleted),
                Ok(Err(error)) => Err(refusal(&name, "delete records", &error)),
                Err(panic) => {
                    log::error!("partition {name}: can't delete records: {panic}");
                    Err(ErrorCode::UnknownServerError.into())
                }
            }
        })
    }
}
