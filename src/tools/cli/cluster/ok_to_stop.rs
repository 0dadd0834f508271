//! `klamm cluster ok-to-stop`: whether clients could continue if some nodes stopped now.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::quorum::{self, NoQuorum};
use crate::choices::duration;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{inform, named, partitions, print};
use klamm_admin::AdminError;
use klamm_admin::brokers::BROKER_TIMEOUT;
use klamm_client::{Admin, PartitionMetadata, Resource, TopicMetadata};
use klamm_model::{BrokerId, Collect, ErrorCode};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How many partitions a message names.
const EXAMPLES_MAX: usize = 3;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The IDs of the nodes that would stop together
    #[arg(required = true, value_delimiter = ',')]
    nodes: Vec<i32>,
    /// Wait this long for the answer to become yes, such as 90s or 10m
    #[arg(long, value_name = "DURATION", value_parser = seconds_or_duration)]
    wait: Option<Duration>,
    /// Ignore partitions that could never do without a node, since they have no more replicas than their
    /// min.insync.replicas. They become unavailable, or refuse writes
    #[arg(long)]
    ignore_unreplicated: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

fn seconds_or_duration(text: &str) -> Result<Duration, String> {
    (text.parse().map(Duration::from_secs)).or_else(|_| duration(text))
}

pub async fn ok_to_stop(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let (began, nodes) = (Instant::now(), named("node", &args.nodes));
    let mut reported = String::new();
    loop {
        let obstacles = obstacles(&args, &admin).await?.join("; ");
        if obstacles.is_empty() {
            return print(&format!("{nodes} can stop"));
        }
        if began.elapsed() >= args.wait.unwrap_or_default() {
            return Err(CliError::failed(format!("{nodes} can't stop: {obstacles}")));
        }
        if obstacles != reported {
            inform(&format!("waiting: {obstacles}"));
            reported = obstacles;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn obstacles(args: &Args, admin: &Admin) -> Result<Vec<String>, CliError> {
    let quorum = match quorum::confirmed(admin).await {
        Ok(quorum) => quorum,
        Err(error @ NoQuorum::Denied) => return Err(CliError::failed(error.to_string())),
        Err(error) => return Ok(vec![error.to_string()]),
    };
    let brokers = admin.describe_brokers(BROKER_TIMEOUT).await?.brokers;
    let stopping = args.nodes.iter().copied().map(BrokerId).collect_set();
    let known = Vec::from_iter(brokers.iter().map(|it| it.broker_id));
    if let Some(unknown) = stopping.iter().find(|id| !known.contains(id)) {
        return Err(AdminError::UnknownBroker(*unknown, known).into());
    }
    // A broker that has just died is still in sync according to the metadata.
    let running = brokers
        .iter()
        .filter(|it| it.process_id != 0 && !it.is_fenced);
    let running = running.map(|it| it.broker_id).collect_set();
    let stop = Stop {
        remaining: &running - &stopping,
        stopping,
        ignores_unreplicated: args.ignore_unreplicated,
    };
    let mut minimums = HashMap::new();
    for topic in admin
        .newest_topics()
        .await?
        .iter()
        .filter(|it| stop.affects(it))
    {
        minimums.insert(topic.id, min_in_sync(admin, topic).await?);
    }
    // With many topics that takes long, and replicas may have fallen behind meanwhile.
    let topics = admin.newest_topics().await?;
    let (mut unwritable, mut has_unreplicated) = (Vec::new(), false);
    for topic in topics.iter().filter(|topic| stop.affects(topic)) {
        let min_in_sync = match minimums.get(&topic.id) {
            Some(known) => *known,
            None => min_in_sync(admin, topic).await?,
        };
        let Some(min_in_sync) = min_in_sync else {
            return Ok(vec![format!(
                "the topic {} is being created or deleted",
                topic.name
            )]);
        };
        let partitions = topic.partitions.iter();
        let partitions = partitions.filter(|it| stop.blocks_writes(it, min_in_sync));
        has_unreplicated |= partitions
            .clone()
            .any(|it| it.replicas.len() <= min_in_sync);
        unwritable.extend(partitions.map(|it| format!("{}-{}", topic.name, it.index)));
    }
    let voters = Vec::from_iter(quorum.voters().map(BrokerId));
    let advice = "some can never do without a node: raise their replication factor, or use --ignore-unreplicated";
    let advice = has_unreplicated.then(|| advice.to_owned());
    let obstacles = [stop.lost_majority(&voters), describe(&unwritable), advice];
    Ok(obstacles.into_iter().flatten().collect())
}

/// `None` if the broker doesn't know the topic.
async fn min_in_sync(admin: &Admin, topic: &TopicMetadata) -> Result<Option<usize>, CliError> {
    let resource = Resource::Topic(topic.name.to_string());
    let mut configs = match admin.describe_configs(&resource).await {
        Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => return Ok(None),
        configs => configs?.into_iter(),
    };
    let config = configs.find(|config| config.name == "min.insync.replicas");
    Ok(config.and_then(|it| it.value?.parse().ok()).or(Some(1)))
}

fn describe(unwritable: &[String]) -> Option<String> {
    let examples = unwritable[..unwritable.len().min(EXAMPLES_MAX)].join(", ");
    let more = if unwritable.len() > EXAMPLES_MAX {
        ", …"
    } else {
        ""
    };
    let count = partitions(unwritable.len());
    let text = format!("{count} would have too few replicas in sync ({examples}{more})");
    (!unwritable.is_empty()).then_some(text)
}

/// The stop of some nodes.
struct Stop {
    stopping: BTreeSet<BrokerId>,
    /// The other nodes, as far as they work.
    remaining: BTreeSet<BrokerId>,
    ignores_unreplicated: bool,
}

impl Stop {
    fn affects(&self, topic: &TopicMetadata) -> bool {
        (topic.partitions.iter()).any(|partition| self.includes_any(&partition.in_sync))
    }

    /// Whether the partition would lose an in-sync replica that acks=all needs.
    fn blocks_writes(&self, partition: &PartitionMetadata, min_in_sync: usize) -> bool {
        let replicas = partition.replicas.len();
        let is_ignored = self.ignores_unreplicated && replicas <= min_in_sync;
        let is_enough = self.remaining_of(&partition.in_sync) >= min_in_sync.min(replicas);
        self.includes_any(&partition.in_sync) && !is_enough && !is_ignored
    }

    fn lost_majority(&self, voters: &[BrokerId]) -> Option<String> {
        let (remaining, all) = (self.remaining_of(voters), voters.len());
        let text =
            format!("the voters would lose their majority ({remaining} of {all} would be left)");
        (self.includes_any(voters) && remaining <= all / 2).then_some(text)
    }

    fn includes_any(&self, nodes: &[BrokerId]) -> bool {
        nodes.iter().any(|id| self.stopping.contains(id))
    }

    fn remaining_of(&self, nodes: &[BrokerId]) -> usize {
        nodes
            .iter()
            .filter(|id| self.remaining.contains(id))
            .count()
    }
}
