//! Runs long jobs outside the arbiters, a few at a time.
//!
//! Partitions read from the disk on the same blocking threads, so HTTP clients must not be able to occupy all of them.

use std::sync::Arc;

use actix_rt::task::{JoinError, spawn_blocking};
use tokio::sync::Semaphore;

/// A share of the blocking threads.
pub struct BlockingJobs(Arc<Semaphore>);

impl BlockingJobs {
    pub fn new(threads_max: usize) -> BlockingJobs {
        BlockingJobs(Arc::new(Semaphore::new(threads_max)))
    }

    /// Fails if the job panics. A job that has started keeps its place until it ends, also if the caller gives up.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let place = self.0.clone().acquire_owned().await;
        let job = move || {
            let _place = place;
            job()
        };
        spawn_blocking(job).await
    }
}
