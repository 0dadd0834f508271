//! `klamm cluster`: shows the state of brokers, partitions and metadata voters, and manages brokers.

mod balance;
mod certificates;
pub mod cordon;
mod drain;
pub mod findings;
mod join;
mod offline;
mod ok_to_stop;
pub mod quorum;
mod recover;
mod relocate;
mod remove;
mod status;
mod unregister;
mod verify;
mod voter;

use super::backup::restore;
use super::connection::{Bootstrap, block_on};
use super::error::CliError;
use super::output::print;
use drain::Drain;
use klamm_model::BrokerId;
use status::Status;
use unregister::Unregister;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the brokers, the metadata voters, and the number of partitions without a leader or with
    /// replicas out of sync
    Status(Status),
    /// Add a node to a running cluster: get an ID and the cluster's settings, write a config, and run the node
    Join(join::Args),
    /// Move a node's replicas to other nodes, take its vote, and unregister it once it has stopped
    Remove(remove::Remove),
    /// Give a node's replicas and its vote to another node, and remove it
    Replace(remove::Replace),
    /// Add or remove voters of the metadata
    #[command(subcommand)]
    Voter(voter::Command),
    /// Exit with 0 if these nodes can stop now without making a partition unwritable or costing the
    /// voters their majority. Only the partitions that this user may describe count
    OkToStop(ok_to_stop::Args),
    /// Show how evenly the brokers are loaded and what the controller would move, or turn self-balancing on or off
    Balance(balance::Args),
    /// Read all replicas from their disks and compare them; fails if any is damaged, differs or can't be checked
    Verify(verify::Args),
    /// Cordon a broker and move all its replicas to others; fails if some can't be moved
    Drain(Drain),
    /// Keep new partitions off a broker
    Cordon(cordon::Args),
    /// Let a cordoned or drained broker get new partitions again
    Uncordon(cordon::Args),
    /// Permanently remove a drained broker from the cluster's metadata
    Unregister(Unregister),
    /// On each stopped node: set new addresses for the whole cluster, or separate a copy from its original
    Relocate(relocate::Args),
    /// On a stopped node: continue with its metadata after a majority of the voters is lost for good
    Recover(recover::Args),
    Restore(restore::ClusterArgs),
    /// Let a voter of a release before 0.4.0 rejoin the quorum after it has lost its metadata
    Readmit(Readmit),
}

#[derive(Debug, clap::Args)]
pub struct Readmit {
    /// The voter's node ID
    voter: i32,
    /// The ID of the new copy, as shown in the voter's log
    directory: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Status(args) => block_on(status::status(args)),
        Command::Join(args) => join::join(args),
        Command::Remove(args) => block_on(remove::remove(args)),
        Command::Replace(args) => block_on(remove::replace(args)),
        Command::Voter(command) => block_on(voter::run(command)),
        Command::OkToStop(args) => block_on(ok_to_stop::ok_to_stop(args)),
        Command::Balance(args) => block_on(balance::balance(args)),
        Command::Verify(args) => block_on(verify::verify(args)),
        Command::Drain(args) => block_on(drain::drain(args)),
        Command::Cordon(args) => block_on(cordon::cordon(args)),
        Command::Uncordon(args) => block_on(cordon::uncordon(args)),
        Command::Unregister(args) => block_on(unregister::unregister(args)),
        Command::Relocate(args) => relocate::relocate(&args),
        Command::Recover(args) => recover::recover(&args),
        Command::Restore(args) => block_on(restore::cluster(args)),
        Command::Readmit(args) => block_on(readmit(args)),
    }
}

async fn readmit(args: Readmit) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let voter = BrokerId(args.voter);
    admin.readmit_voter(voter, &args.directory).await?;
    let directory = args.directory;
    print(&format!("readmitted voter {voter} with copy {directory}"))
}
