//! `klamm topic elect`: elects the preferred leaders of partitions, or with --unclean any replica.

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{counted, print, warn};
use klamm_client::Election;
use klamm_model::ErrorCode;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only these topics [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only this partition of the topics
    #[arg(long, value_name = "N", requires = "topics")]
    partition: Option<i32>,
    /// For partitions without a leader, elect a replica that may lack committed records. Those records are lost
    #[arg(long)]
    unclean: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let election = match args.unclean {
        true => Election::Unclean,
        false => Election::Preferred,
    };
    let mut named = Vec::new();
    for topic in &args.topics {
        let described = admin.describe_topic(topic).await?;
        let numbers = described.partitions.iter().map(|p| p.index);
        let wanted = numbers.filter(|number| args.partition.is_none_or(|only| only == *number));
        named.extend(wanted.map(|number| (topic.clone(), number)));
    }
    let named = (!args.topics.is_empty()).then_some(named);
    let outcomes = admin.elect_leaders(election, named.as_deref()).await?;
    let mut failed = 0;
    for outcome in &outcomes {
        let (topic, partition) = (&outcome.topic, outcome.partition);
        match &outcome.result {
            Ok(()) => print(&format!("{topic}-{partition}: elected a new leader"))?,
            Err(error) if error.code() == Some(ErrorCode::ElectionNotNeeded) => {
                print(&format!("{topic}-{partition}: no election needed"))?;
            }
            Err(error) => {
                failed += 1;
                warn(&error.to_string());
            }
        }
    }
    if args.unclean && outcomes.iter().any(|it| it.result.is_ok()) {
        warn(
            "records that the new leaders lack are lost: `klamm topic describe` shows where their logs end",
        );
    }
    if outcomes.is_empty() {
        print("no partition needs an election")?;
    }
    match failed {
        0 => Ok(()),
        _ => Err(CliError::failed(counted(failed, "election") + " failed")),
    }
}
