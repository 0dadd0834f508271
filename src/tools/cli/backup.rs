//! `klamm backup`: starts, describes and verifies backups.

mod now;
pub mod restore;
mod status;
mod verify;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::error::CliError;
use crate::output::{inform, warn};

pub use status::behind;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Now(now::Args),
    Status(status::Args),
    Verify(verify::Args),
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Now(args) => now::run(args).await,
        Command::Status(args) => status::run(args).await,
        Command::Verify(args) => verify::run(args).await,
    }
}

/// For the commands that wait for the brokers.
#[derive(Clone, Copy, Debug, clap::Args)]
struct Patience {
    /// Fail after this long without progress. The brokers keep trying
    #[arg(long, value_name = "DURATION", default_value = "2min", value_parser = klamm_inspect::units::duration)]
    stall_timeout: Duration,
}

/// Shows what is left of the brokers' work, and gives up if that stays the same.
struct Progress {
    patience: Patience,
    left: String,
    changed_at: Instant,
    shown_at: Instant,
    /// The brokers and partitions whose problems were shown.
    warned_of: BTreeSet<String>,
}

impl Progress {
    fn new(patience: Patience) -> Progress {
        Progress {
            patience,
            left: String::new(),
            changed_at: Instant::now(),
            shown_at: Instant::now(),
            warned_of: BTreeSet::new(),
        }
    }

    /// Returns when it is time to ask again.
    async fn wait(&mut self, left: String, problems: &[String]) -> Result<(), CliError> {
        let subject = |problem: &str| problem.split(':').next().unwrap_or_default().to_owned();
        problems
            .iter()
            .filter(|it| self.warned_of.insert(subject(it)))
            .for_each(|it| warn(it));
        if left != self.left {
            (self.left, self.changed_at) = (left, Instant::now());
        } else if self.changed_at.elapsed() > self.patience.stall_timeout {
            return Err(CliError::failed(format!("there is no progress: {left}")));
        }
        if self.shown_at.elapsed() > PROGRESS_INTERVAL {
            self.shown_at = Instant::now();
            inform(&self.left);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    }
}
