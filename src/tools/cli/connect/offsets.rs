//! `klamm connect offsets`: shows, changes and resets where a connector continues.

use std::path::PathBuf;

use klamm_rest::{Method, RestError};

use super::Named;
use super::client::Offsets;
use super::definition::read_input;
use crate::error::CliError;
use crate::output::{Output, Table};

/// Show where a connector continues, or change that for a stopped one
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    connector: Named,
    /// Change the offsets of the partitions in this file, which has the form of --output json; - is stdin. A null offset
    /// is removed
    #[arg(long, value_name = "FILE")]
    alter: Option<PathBuf>,
    /// Remove all offsets, so that the connector starts from the beginning
    #[arg(long, conflicts_with = "alter")]
    reset: bool,
    #[command(flatten)]
    output: Output,
}

pub async fn run(args: &Args) -> Result<(), CliError> {
    let (client, name) = (args.connector.target.client()?, &args.connector.name);
    let advise = |error| match error {
        RestError::Refused(400, reason) if reason.contains("must be in the STOPPED state") => {
            CliError::failed(format!(
                "only the offsets of a stopped connector can be changed: run `klamm connect stop {name}` first"
            ))
        }
        error => error.into(),
    };
    if let Some(file) = &args.alter {
        let offsets: Result<Offsets, _> = serde_json::from_str(&read_input(file)?);
        let offsets =
            offsets.map_err(|error| CliError::failed(format!("{}: {error}", file.display())))?;
        client.alter_offsets(name, &offsets).await.map_err(advise)?;
    } else if args.reset {
        client
            .act(Method::DELETE, name, &["offsets"], "")
            .await
            .map_err(advise)?;
    }
    let current = client.offsets(name).await?;
    args.output.print(&current, || {
        Table::new(&current.offsets)
            .left("PARTITION", |it| &it.partition)
            .left("OFFSET", |it| &it.offset)
            .text()
    })
}
