//! `klamm group`: manages consumer groups.

mod describe;
pub mod reset;

use serde::Serialize;

use klamm_inspect::{brokers, groups};

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{DetailedOutput, Table, or_dash, print};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List all groups, with the number of records that each has yet to read
    ///
    /// In a file or a pipe, LAG needs --details.
    #[command(visible_alias = "ls")]
    List(List),
    Describe(describe::Args),
    /// Reset the committed offsets of a group that has no members. Without --execute, only show the changes
    Reset(reset::Args),
    /// Delete groups that have no members, with their committed offsets
    #[command(visible_alias = "rm")]
    Delete(Delete),
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: DetailedOutput,
}

#[derive(Debug, clap::Args)]
pub struct Delete {
    /// The groups to delete
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::List(args) => list(args).await,
        Command::Describe(args) => describe::run(args).await,
        Command::Reset(args) => reset::consumer_group(args).await,
        Command::Delete(args) => delete(args).await,
    }
}

/// A row of `klamm group list`.
#[derive(Serialize)]
struct Listed {
    group: String,
    state: String,
    protocol: String,
    protocol_type: String,
    /// Unknown without committed offsets, and while a partition has no leader.
    lag: Option<u64>,
}

async fn list(args: List) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let (mut groups, mut missing) = groups::list(&admin, &brokers::active(&admin).await?).await;
    if let Some((broker, reason)) = missing.pop_first() {
        let message = format!("can't list the groups of broker {broker}: {reason}");
        return Err(CliError::failed(message));
    }
    groups::add_lags(&admin, &mut groups).await;
    let groups = groups.into_iter().map(|group| Listed {
        group: group.listed.group_id,
        state: group.listed.group_state,
        protocol: group.listed.group_type,
        protocol_type: group.listed.protocol_type,
        lag: group.lag,
    });
    let groups = Vec::from_iter(groups);
    args.output.format.print(&groups, || {
        let mut table = Table::new(&groups)
            .left("GROUP", |it| &it.group)
            .left("STATE", |it| &it.state)
            .left("PROTOCOL", |it| &it.protocol)
            .left("TYPE", |it| &it.protocol_type);
        if args.output.has_details() {
            table = table.right("LAG", |it| or_dash(it.lag));
        }
        table.text()
    })
}

async fn delete(args: Delete) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    for group in &args.groups {
        admin.delete_group(group).await?;
        print(&format!("deleted {group}"))?;
    }
    Ok(())
}
