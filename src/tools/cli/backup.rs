//! `klamm backup`: takes, lists, describes, verifies and erases backups.

mod erase;
mod list;
mod now;
pub mod restore;
mod status;
mod verify;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::error::CliError;
use crate::output::{inform, warn};
use klamm_client::{Admin, ClientError};
use klamm_inspect::brokers;
use klamm_model::{BrokerId, ErrorCode};

pub use status::behind;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Now(now::Args),
    List(list::Args),
    Status(status::Args),
    Verify(verify::Args),
    Erase(erase::Args),
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Now(args) => now::run(args).await,
        Command::List(args) => list::run(args).await,
        Command::Erase(args) => erase::run(args).await,
        Command::Status(args) => status::run(args).await,
        Command::Verify(args) => verify::run(args).await,
    }
}

/// For the requests that any broker answers for the whole cluster.
async fn any_broker(admin: &Admin) -> Result<BrokerId, CliError> {
    let broker = brokers::active(admin).await?.pop();
    broker.ok_or_else(|| CliError::failed("no broker is active"))
}

/// Has the brokers list their objects, and returns the problems. `None` if they can't be asked for that.
async fn check_objects(admin: &Admin) -> Result<Option<Vec<String>>, CliError> {
    let broker = any_broker(admin).await?;
    let is_supported = match admin.describe_backup(broker, false).await {
        Err(ClientError::UnsupportedApi { .. }) => false,
        Err(error) => error.code() != Some(ErrorCode::ClusterAuthorizationFailed),
        Ok(state) => state.checks_objects,
    };
    if !is_supported {
        return Ok(None);
    }
    let checked = admin.check_backup(broker).await;
    Ok(Some(checked.unwrap_or_else(|error| {
        vec![format!("the objects can't be checked: {error}")]
    })))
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
