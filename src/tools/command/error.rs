//! Errors of commands, and their exit codes.

use std::io;
use std::process::ExitCode;

use thiserror::Error;

use klamm_admin::AdminError;
use klamm_client::{ClientError, TlsError};
use klamm_config::ConfigError;
use klamm_rest::RestError;
use klamm_serdes::SerdesError;

use crate::output::warn;

/// Exit code of a command ended by SIGINT, by the shells' convention: 128 plus the signal number.
const EXIT_INTERRUPTED: u8 = 130;

/// An error that ends a command.
#[derive(Debug, Error)]
pub enum CliError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Mirror(#[from] klamm_mirror::Error),
    /// `context` is the file, the address or the failed operation.
    #[error("{context}: {error}")]
    Io { context: String, error: io::Error },
    #[error("{0}")]
    Failed(String),
    /// The arguments parse, but contradict each other or the command.
    #[error("{0}")]
    Usage(String),
    /// A check was carried out, and its answer is no.
    #[error("{0}")]
    Negative(String),
    /// Ctrl-C before the command was done.
    #[error("interrupted")]
    Interrupted,
    /// The reader of stdout closed the pipe, as `head` does. That isn't a failure.
    #[error("stdout is closed")]
    StdoutClosed,
}

impl From<AdminError> for CliError {
    fn from(error: AdminError) -> CliError {
        match error {
            AdminError::Client(error) => CliError::Client(error),
            AdminError::NoCommittedOffsets => {
                CliError::Usage(format!("{error}: name the topics with --topic"))
            }
            error => CliError::failed(error.to_string()),
        }
    }
}

impl From<SerdesError> for CliError {
    fn from(error: SerdesError) -> CliError {
        CliError::failed(match error {
            SerdesError::Unreachable(..) => {
                format!("{error}. Set --registry or KLAMM_REGISTRY to a running registry")
            }
            error => error.to_string(),
        })
    }
}

impl From<RestError> for CliError {
    fn from(error: RestError) -> CliError {
        CliError::failed(match error {
            RestError::Unreachable(address, reason) => {
                format!("can't reach Connect's REST API at {address}: {reason}")
            }
            // The code is only the HTTP status.
            RestError::Refused(_, message) => message,
            error => error.to_string(),
        })
    }
}

impl CliError {
    pub fn io(context: impl Into<String>, error: io::Error) -> CliError {
        CliError::Io {
            context: context.into(),
            error,
        }
    }

    pub fn failed(reason: impl Into<String>) -> CliError {
        CliError::Failed(reason.into())
    }

    /// The error of a failed write to stdout.
    pub fn stdout(error: io::Error) -> CliError {
        match error.kind() {
            io::ErrorKind::BrokenPipe => CliError::StdoutClosed,
            _ => CliError::io("stdout", error),
        }
    }

    /// Prints the error on stderr as one line, and returns the exit code.
    pub fn report(self) -> ExitCode {
        let code = match self {
            CliError::StdoutClosed => return ExitCode::SUCCESS,
            CliError::Usage(_) => 2,
            CliError::Negative(_) => 3,
            CliError::Interrupted => EXIT_INTERRUPTED,
            _ => 1,
        };
        let message = self.to_string();
        match self {
            // TOML's errors quote the file in several lines.
            CliError::Config(_) => warn(&Vec::from_iter(message.lines().map(str::trim)).join(" ")),
            _ => warn(&message),
        }
        ExitCode::from(code)
    }
}
