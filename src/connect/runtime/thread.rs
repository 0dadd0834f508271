//! [`Job`]: a future on a thread of its own.
//!
//! The code of connectors may block on a file or compute for long. So it never runs on the threads of partitions.

use std::io;

use futures_util::future::LocalBoxFuture;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::task::LocalSet;
use tokio_util::sync::CancellationToken;

use klamm_connect::{Error, Result};
use klamm_platform::platform;

/// Converters and transforms recurse into nested values. Only the part that is used takes memory.
const STACK_BYTES: usize = 8 << 20;
const BLOCKING_THREADS_MAX: usize = 2;

/// Creates the future, on its thread.
pub type Work<T> = Box<dyn FnOnce() -> LocalBoxFuture<'static, T> + Send>;

/// Dropping it aborts the job.
pub struct Job<T> {
    abort: CancellationToken,
    ended: oneshot::Receiver<io::Result<()>>,
    output: oneshot::Receiver<T>,
}

impl<T: Send + 'static> Job<T> {
    pub fn start(thread_name: &str, work: Work<T>) -> Result<Job<T>> {
        let (sender, output) = oneshot::channel();
        let work = async move || drop(sender.send(work().await));
        let abort = CancellationToken::new();
        let ended = spawn(thread_name, Box::new(|| Box::pin(work())), abort.clone())?;
        Ok(Job {
            abort,
            ended,
            output,
        })
    }

    /// Drops the future when it next yields. A thread that blocks can't be ended.
    pub fn abort(&self) {
        self.abort.cancel();
    }

    /// Waits until the future and all tasks that it has spawned are dropped. It must not be called again after that.
    pub async fn outcome(&mut self) -> Result<T> {
        match (&mut self.ended).await {
            Ok(Ok(())) => self
                .output
                .try_recv()
                .map_err(|_| Error::retriable("it was aborted")),
            Ok(Err(error)) => Err(not_started(error)),
            Err(_) => Err(Error::retriable("its thread panicked")),
        }
    }
}

impl<T> Drop for Job<T> {
    fn drop(&mut self) {
        self.abort.cancel();
    }
}

/// It isn't generic, so that the runtime is compiled only once.
fn spawn(
    thread_name: &str,
    work: Work<()>,
    aborted: CancellationToken,
) -> Result<oneshot::Receiver<io::Result<()>>> {
    let (sender, ended) = oneshot::channel();
    let thread = std::thread::Builder::new().name(thread_name.into());
    let started = thread
        .stack_size(STACK_BYTES)
        .spawn(move || drop(sender.send(run(work, &aborted))));
    started.map(|_| ended).map_err(not_started)
}

fn run(work: Work<()>, aborted: &CancellationToken) -> io::Result<()> {
    let mut runtime = Builder::new_current_thread();
    let runtime = runtime
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build()?;
    LocalSet::new().block_on(&runtime, async {
        tokio::select! {
            biased;
            () = aborted.cancelled() => {}
            () = work() => {}
        }
    });
    runtime.shutdown_background();
    Ok(())
}

/// Makes the calling job yield the CPU to the partitions. That can't be undone.
pub fn lower_priority() {
    if let Err(error) = platform().lower_thread_priority() {
        log::debug!("can't lower the priority of a connector's thread: {error}");
    }
}

fn not_started(error: io::Error) -> Error {
    Error::retriable(format!("can't start a thread: {error}"))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_job_that_blocked_does_not_continue_after_it_was_dropped() {
        let ((release, blocked), (step, steps)) = (mpsc::channel(), mpsc::channel());
        let work = async move {
            step.send("blocking").unwrap();
            let () = blocked.recv().unwrap();
            tokio::task::yield_now().await;
            step.send("continued").unwrap();
        };
        let job = Job::start("test", Box::new(|| Box::pin(work))).unwrap();
        assert_eq!(steps.recv(), Ok("blocking"));
        drop(job);
        release.send(()).unwrap();
        assert_eq!(steps.recv(), Err(mpsc::RecvError));
    }
}
