//! `klamm cluster voter`: changes which nodes vote on the metadata.

use std::time::{Duration, Instant};

use tokio::time::sleep;

use klamm_client::Admin;
use klamm_model::BrokerId;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{print, warn};

/// How long the voters may be without a leader. Each change of them takes an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Make running nodes voters, one after the other
    Add(Args),
    /// Let voters continue without a vote. The controller may promote other nodes in their place
    Remove(Args),
}

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The nodes' IDs
    #[arg(required = true, value_delimiter = ',')]
    nodes: Vec<i32>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    let (Command::Add(args) | Command::Remove(args)) = &command;
    let admin = args.bootstrap.admin().await?;
    for node in args.nodes.iter().copied().map(BrokerId) {
        match command {
            Command::Add(_) => add(&admin, node).await?,
            Command::Remove(_) => remove(&admin, node).await?,
        }
    }
    warn_if_even(&admin).await
}

pub async fn warn_if_even(admin: &Admin) -> Result<(), CliError> {
    let count = ids(admin).await?.len();
    if count.is_multiple_of(2) {
        warn(&format!(
            "{count} voters tolerate no more failures than {}",
            count - 1
        ));
    }
    Ok(())
}

pub async fn add(admin: &Admin, node: BrokerId) -> Result<(), CliError> {
    admin.add_voter(node).await?;
    print(&format!("node {node} is now a voter"))
}

pub async fn remove(admin: &Admin, node: BrokerId) -> Result<(), CliError> {
    admin.remove_voter(node).await?;
    print(&format!("node {node} is no longer a voter"))
}

/// The present voters.
pub async fn ids(admin: &Admin) -> Result<Vec<BrokerId>, CliError> {
    let began = Instant::now();
    loop {
        match admin.describe_quorum().await {
            Err(error) if error.is_retriable() && began.elapsed() < ELECTION_TIMEOUT => {
                sleep(POLL_INTERVAL).await
            }
            quorum => {
                return Ok(quorum?
                    .current_voters
                    .iter()
                    .map(|it| it.replica_id)
                    .collect());
            }
        }
    }
}
