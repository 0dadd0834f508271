//! Threads that decompress and check batches, which would block an arbiter for too long.
//!
//! There are at most as many as cores, so that the arbiters keep their share of the CPU. Nothing is read from a
//! connection while its batches wait for a thread, so the number of connections limits the queue. Disk I/O has other
//! threads, so neither delays the other.

use tokio::runtime::{Builder, Runtime};

/// The pool. Threads start when they are needed, and end when they are idle.
pub struct Checkers {
    /// `None` only while the pool is dropped.
    runtime: Option<Runtime>,
}

impl Checkers {
    /// `threads` is the maximum number of threads.
    pub fn start(threads: usize) -> std::io::Result<Checkers> {
        let runtime = Builder::new_current_thread()
            .max_blocking_threads(threads)
            .thread_name("checker")
            .build()?;
        Ok(Checkers {
            runtime: Some(runtime),
        })
    }

    /// Runs `job` on a thread of the pool. Returns `None` if it has panicked.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let done = self.runtime.as_ref()?.spawn_blocking(job).await;
        done.inspect_err(|panic| log::error!("checking a client's batches failed: {panic}"))
            .ok()
    }
}

impl Drop for Checkers {
    fn drop(&mut self) {
        // Dropping a runtime waits for its threads, which isn't allowed on an arbiter.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
