//! Threads that use the application's runtime.

use std::future::{Future, pending, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::thread::{Builder, JoinHandle};

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Starts one.
pub fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> JoinHandle<()> {
    let runtime = Handle::current();
    let spawned = Builder::new().name(name.into()).spawn(move || {
        let _entered = runtime.enter();
        run();
    });
    spawned.expect("can't start a thread")
}

/// Waits on such a thread. Returns `None` if the runtime shuts down, after which the future's timers would panic.
pub fn block_on<T>(future: impl Future<Output = T>) -> Option<T> {
    let (sentinel, mut tasks) = (Sentinel::default(), JoinSet::<()>::new());
    let (shutdown, polling) = (sentinel.shutdown.clone(), sentinel.polling.clone());
    tasks.spawn(async move {
        let _sentinel = sentinel;
        pending().await
    });
    let mut future = pin!(async {
        tokio::select! {
            biased;
            () = shutdown.cancelled() => None,
            output = future => Some(output),
        }
    });
    Handle::current().block_on(poll_fn(|context| {
        let _polling = polling.lock();
        future.as_mut().poll(context)
    }))
}

/// A runtime drops its tasks before its timers. In a task, this reports that, and waits for the end of the current poll.
#[derive(Default)]
struct Sentinel {
    shutdown: CancellationToken,
    polling: Arc<Mutex<()>>,
}

impl Drop for Sentinel {
    fn drop(&mut self) {
        self.shutdown.cancel();
        drop(self.polling.lock());
    }
}
