//! `klamm cluster voter`: changes which nodes vote on the metadata.

use klamm_admin::patience::{change_patiently, patiently};
use klamm_client::Admin;
use klamm_model::{BrokerId, ErrorCode};

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{print, warn};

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
    change_patiently(ErrorCode::DuplicateVoter, || admin.add_voter(node)).await?;
    print(&format!("node {node} is now a voter"))
}

pub async fn remove(admin: &Admin, node: BrokerId) -> Result<(), CliError> {
    change_patiently(ErrorCode::VoterNotFound, || admin.remove_voter(node)).await?;
    print(&format!("node {node} is no longer a voter"))
}

/// The present voters.
pub async fn ids(admin: &Admin) -> Result<Vec<BrokerId>, CliError> {
    let voters = patiently(|| admin.describe_quorum()).await?.current_voters;
    Ok(voters.iter().map(|voter| voter.replica_id).collect())
}
