//! What ends a query early: a request to cancel it, its timeout, or its client's departure.

use std::collections::HashMap;
use std::future::Future;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Result, bail};
use klamm_model::lock;
use pgwire::messages::cancel::CancelRequest;
use pgwire::messages::startup::{BackendKeyData, SecretKey};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

use super::errors::{Code, catch_panic};
use super::wire::Reader;

/// A client cancels a query by sending its two random numbers on another connection.
#[derive(Default)]
pub struct CancelKeys(Mutex<HashMap<(i32, i32), watch::Sender<()>>>);

impl CancelKeys {
    pub fn register(&self) -> (BackendKeyData, watch::Receiver<()>) {
        let random = || Uuid::new_v4().as_fields().0 as i32;
        let (process, secret, mut keys) = (random() & i32::MAX, random(), lock(&self.0));
        keys.retain(|_, it| !it.is_closed());
        (
            BackendKeyData::new(process, SecretKey::I32(secret)),
            keys.entry((process, secret)).or_default().subscribe(),
        )
    }

    pub fn cancel(&self, request: &CancelRequest) {
        let keys = lock(&self.0);
        if let Some(connection) = request
            .secret_key
            .as_i32()
            .and_then(|it| keys.get(&(request.pid, it)))
        {
            connection.send_replace(());
        }
    }
}

pub struct Interrupts {
    pub reader: Reader,
    cancellations: watch::Receiver<()>,
    deadline: Option<Instant>,
}

impl Interrupts {
    pub fn new(reader: Reader, cancellations: watch::Receiver<()>) -> Interrupts {
        Interrupts {
            reader,
            cancellations,
            deadline: None,
        }
    }

    /// One that arrived while the connection was idle was meant for an earlier statement.
    pub fn forget_cancellations(&mut self) {
        self.cancellations.mark_unchanged();
    }

    pub fn set_timeout(&mut self, timeout: Option<Duration>) {
        self.deadline = timeout.map(|it| Instant::now() + it);
    }

    /// Drops the work if it is interrupted.
    pub async fn guard<T>(&mut self, work: impl Future<Output = Result<T>>) -> Result<T> {
        let reason = tokio::select! {
            biased;
            _ = self.cancellations.changed() => "the statement was cancelled",
            () = sleep_until(self.deadline.unwrap_or_else(Instant::now)), if self.deadline.is_some() => "the statement has exceeded statement_timeout",
            () = self.reader.closed() => "the client has left",
            outcome = catch_panic(work) => return outcome,
        };
        bail!(Code::Cancelled.with(reason))
    }
}
