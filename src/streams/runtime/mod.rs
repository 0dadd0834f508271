//! Runs a topology against a cluster.
//!
//! An [`Instance`] is the handle of a [`Worker`], an actor on a thread of its own. The connections stay on the application's runtime.

mod assigned;
mod backing;
mod cursor;
mod disk;
mod input;
mod instance;
mod restore;
mod threads;
mod topics;
mod worker;
mod writer;

use std::time::Duration;

pub use instance::{Instance, Local, Status};
use klamm_model::Backoff;
use threads::{block_on, spawn};
use worker::Worker;

/// The pause after a failure.
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));
