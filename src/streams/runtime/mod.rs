//! Runs a topology against a cluster.
//!
//! An [`Instance`] is the handle of a [`Worker`], an actor on a thread of its own. The connections stay on the application's runtime.

mod assigned;
mod disk;
mod input;
mod instance;
mod restore;
mod topics;
mod worker;
mod writer;

use std::future::Future;

pub use instance::{Instance, Local, Status};
use worker::Worker;

/// Waits on a thread that has entered the application's runtime.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(future)
}

/// Starts such a thread.
fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> std::thread::JoinHandle<()> {
    let runtime = tokio::runtime::Handle::current();
    let spawned = std::thread::Builder::new()
        .name(name.into())
        .spawn(move || {
            let _entered = runtime.enter();
            run();
        });
    spawned.expect("can't start a thread")
}
