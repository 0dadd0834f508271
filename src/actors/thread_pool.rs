//! Threads for computations that would block an arbiter for too long.
//!
//! A pool has at most as many threads as there are cores, so that the arbiters keep their share of the CPU. A request waits
//! for its few jobs, which limits the queue. Disk I/O has other threads, so neither delays the other.

use tokio::runtime::{Builder, Runtime};

/// The pool. Threads start when they are needed, and end when they are idle.
pub struct ThreadPool {
    /// `None` only while the pool is dropped.
    runtime: Option<Runtime>,
}

impl ThreadPool {
    /// `threads` is the maximum number of threads.
    pub fn start(name: &str, threads: usize) -> std::io::Result<ThreadPool> {
        let runtime = Builder::new_current_thread()
            .max_blocking_threads(threads)
            .thread_name(name)
            .build()?;
        Ok(ThreadPool {
            runtime: Some(runtime),
        })
    }

    /// Runs `job` on a thread of the pool. Returns `None` if it has panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let done = self.runtime.as_ref()?.spawn_blocking(job).await;
        done.inspect_err(|panic| {
            log::error!("a job for a request panicked, which is a bug: {panic}")
        })
        .ok()
    }
}

impl Drop for ThreadPool {
    fn drop(&mut self) {
        // Dropping a runtime waits for its threads, which isn't allowed on an arbiter.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
