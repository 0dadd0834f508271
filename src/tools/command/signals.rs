//! The signals that end a command which runs until it is stopped.

use tokio::signal::unix::{SignalKind, signal};

use crate::error::CliError;

/// Waits for SIGINT or SIGTERM.
pub async fn stop_signal() -> Result<(), CliError> {
    let failed = |error| CliError::io("can't handle signals", error);
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    tokio::select! {
        _ = terminate.recv() => Ok(()),
        stopped = tokio::signal::ctrl_c() => stopped.map_err(failed),
    }
}
