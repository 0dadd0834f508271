//! Gathers the checkpoints that many logs ask for at the same time, and writes them together (ADR 0058).

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SendError, Sender, channel};
use std::time::{Duration, Instant};
use std::{io, iter, thread};

use super::{Continuation, SyncFailureHandler, WHOLE_FROM_JOBS};
use crate::checkpoint::{CheckpointJob, write_together};
use crate::fs::is_failed_sync;

/// A batch ends at a pause of this length, after this time, or at this size.
const PAUSE_MAX: Duration = Duration::from_millis(10);
const GATHERING_MAX: Duration = Duration::from_millis(100);
const JOBS_MAX: usize = 512;

type Offer = (CheckpointJob, Continuation);

/// Its thread ends after it is dropped.
pub(super) struct CheckpointBatcher(Sender<Offer>);

impl CheckpointBatcher {
    pub fn start(on_failure: Arc<dyn SyncFailureHandler>) -> io::Result<CheckpointBatcher> {
        let (sender, offers) = channel();
        thread::Builder::new()
            .name("checkpoints".into())
            .spawn(move || {
                while let Ok(first) = offers.recv() {
                    write(gather(first, &offers), &*on_failure);
                }
            })?;
        Ok(CheckpointBatcher(sender))
    }

    /// See [`Syncer::offer_checkpoint`](super::Syncer::offer_checkpoint).
    pub fn offer(&self, job: CheckpointJob, then: Continuation) {
        if let Err(SendError((_, then))) = self.0.send((job, then)) {
            then();
        }
    }
}

fn gather(first: Offer, offers: &Receiver<Offer>) -> Vec<Offer> {
    let began = Instant::now();
    let patience = || PAUSE_MAX.min(GATHERING_MAX.saturating_sub(began.elapsed()));
    let later = iter::from_fn(|| offers.recv_timeout(patience()).ok());
    iter::once(first).chain(later).take(JOBS_MAX).collect()
}

fn write(offers: Vec<Offer>, on_failure: &dyn SyncFailureHandler) {
    let (jobs, continuations): (Vec<_>, Vec<_>) = offers.into_iter().unzip();
    if jobs.len() >= WHOLE_FROM_JOBS {
        let written = catch_unwind(AssertUnwindSafe(|| write_together(&jobs)));
        match written.unwrap_or_else(|_| Err(io::Error::other("the thread panicked"))) {
            Ok(()) => log::debug!(
                "wrote {} checkpoints together",
                jobs.iter().filter(|it| it.is_done()).count()
            ),
            Err(error) if is_failed_sync(&error) => {
                return on_failure.sync_failed(&jobs[0].dir, &error);
            }
            Err(error) => log::debug!(
                "can't write checkpoints together, so each is written separately: {error}"
            ),
        }
    }
    continuations.into_iter().for_each(|then| then());
}
