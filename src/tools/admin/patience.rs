//! Lets a long task outlast the restart of a broker, or the election of another controller.

use std::future::Future;
use std::time::{Duration, Instant};

use klamm_client::{Admin, ClientError};
use klamm_model::ErrorCode;

use crate::AdminError;

/// Longer than the election of a controller and the restart of a node.
const PATIENCE: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// An error that may only mean that the cluster was busy with a change of its own.
pub trait Interruption {
    /// Whether a broker or the controller couldn't be reached. A change may have been made nevertheless.
    fn is_interruption(&self) -> bool;
}

impl Interruption for ClientError {
    fn is_interruption(&self) -> bool {
        match self.code() {
            Some(code) => [ErrorCode::NotController, ErrorCode::RequestTimedOut].contains(&code),
            None => self.is_retriable(),
        }
    }
}

impl Interruption for AdminError {
    fn is_interruption(&self) -> bool {
        matches!(self, AdminError::Client(error) if error.is_interruption())
    }
}

/// Repeats an attempt while it is interrupted, for up to 30 seconds from its first failure. Repeating it must be harmless.
pub async fn patiently<T, E: Interruption, F: Future<Output = Result<T, E>>>(
    mut attempt: impl FnMut() -> F,
) -> Result<T, E> {
    let mut failing_since = None;
    loop {
        let mut has_time = || failing_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE;
        match attempt().await {
            Err(error) if error.is_interruption() && has_time() => {}
            outcome => return outcome,
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// [`patiently`] for a change that is refused with `done` once it has been made. That refusal counts as a success if an
/// earlier attempt may have made the change.
pub async fn change_patiently<F: Future<Output = Result<(), ClientError>>>(
    done: ErrorCode,
    mut change: impl FnMut() -> F,
) -> Result<(), ClientError> {
    let mut attempts = 0;
    let attempt = || {
        attempts += 1;
        change()
    };
    match patiently(attempt).await {
        Err(error) if attempts > 1 && error.code() == Some(done) => Ok(()),
        outcome => outcome,
    }
}

/// Fails if there is no controller for 30 seconds. Brokers then still answer, but with metadata that never change.
pub(crate) async fn await_controller(admin: &Admin) -> Result<(), ClientError> {
    match patiently(|| admin.describe_quorum()).await {
        Err(error) if error.is_interruption() => Err(error),
        // The caller may lack the right to ask.
        _ => Ok(()),
    }
}
