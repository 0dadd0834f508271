//! `klamm topic replicate`: gives the topics of a cluster that has grown more replicas.

use klamm_admin::{brokers, placement, reassignment};

use crate::cluster::cordon::without_cordoned;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::print;
use crate::reassign::move_and_wait;

const USUAL_FACTOR: usize = 3;

/// Add replicas to all partitions that have too few, and wait until they are in sync
///
/// No partition loses a replica. The copying continues if the command is interrupted. For new topics, use
/// `klamm config set default.replication.factor=3`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only these topics [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// The least number of replicas of each partition [default: 3, or 2 with two brokers]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(2..))]
    replication_factor: Option<u16>,
    /// Only print the plan, for `klamm topic reassign execute`, which can throttle it
    #[arg(long)]
    plan: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let mut placed = reassignment::current_of(&admin, &args.topics).await?;
    let factor = match args.replication_factor {
        Some(factor) => factor.into(),
        // Brokers that are down count, so that an outage doesn't lower it.
        None => (admin.describe_cluster().await?.brokers.len()).clamp(2, USUAL_FACTOR),
    };
    placed.retain(|partition| partition.replicas.len() <= factor);
    let brokers = without_cordoned(&args.bootstrap, &admin, brokers::active(&admin).await?).await;
    let planned = placement::resize(&placed, factor, &brokers)?;
    if args.plan {
        return print(&reassignment::to_json(&placement::changed(
            &placed, planned,
        )));
    }
    move_and_wait(&admin, &placed, &planned).await?;
    print(&format!("each partition has at least {factor} replicas"))
}
