//! `klamm cluster`: shows the state of brokers, partitions and metadata voters, and manages brokers.

mod certificates;
pub mod cordon;
mod drain;
mod offline;
mod ok_to_stop;
pub mod quorum;
mod status;
mod unregister;

use super::connection::Bootstrap;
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
    /// Exit with 0 if these nodes can stop now without making a partition unwritable or costing the
    /// voters their majority. Only the partitions that this user may describe count
    OkToStop(ok_to_stop::Args),
    /// Cordon a broker and move all its replicas to others; fails if some can't be moved
    Drain(Drain),
    /// Keep new partitions off a broker
    Cordon(cordon::Args),
    /// Let a cordoned or drained broker get new partitions again
    Uncordon(cordon::Args),
    /// Permanently remove a drained broker from the cluster's metadata
    Unregister(Unregister),
    /// Let a voter that lost its metadata rejoin the quorum with a new, empty copy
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

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Status(args) => status::status(args).await,
        Command::OkToStop(args) => ok_to_stop::ok_to_stop(args).await,
        Command::Drain(args) => drain::drain(args).await,
        Command::Cordon(args) => cordon::cordon(args).await,
        Command::Uncordon(args) => cordon::uncordon(args).await,
        Command::Unregister(args) => unregister::unregister(args).await,
        Command::Readmit(args) => readmit(args).await,
    }
}

async fn readmit(args: Readmit) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let voter = BrokerId(args.voter);
    admin.readmit_voter(voter, &args.directory).await?;
    let directory = args.directory;
    print(&format!("readmitted voter {voter} with copy {directory}"))
}
