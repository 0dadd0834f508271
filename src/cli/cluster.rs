//! `klamm cluster`: shows the state of brokers, partitions and metadata voters, and manages brokers.

mod certificates;
mod drain;

use std::collections::HashMap;
use std::time::Duration;

use serde::Serialize;

use super::connect::{block_on, Bootstrap};
use super::error::CliError;
use super::output::{age, or_dash, print, table, warn, Column, Output, Text};
use drain::Drain;
use klamm_client::PartitionMetadata;
use klamm_model::{BrokerId, Timestamp};
use klamm_protocol::describe_quorum::{DescribedPartition, ReplicaState};

/// Time for each broker to answer. One that doesn't is shown without process, uptime and version.
const BROKER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the brokers, the metadata voters, and the number of partitions without a leader or with
    /// replicas out of sync
    Status(Status),
    /// Move all replicas from a broker to others; fails if some can't be moved
    Drain(Drain),
    /// Remove a broker that won't come back from the cluster's metadata
    Unregister(Unregister),
    /// Let a voter that lost its metadata take part again, with a new and empty copy
    Readmit(Readmit),
}

#[derive(Debug, clap::Args)]
pub struct Readmit {
    /// The voter's node ID
    voter: i32,
    /// The ID of the new copy, which the voter's log shows
    directory: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Unregister {
    /// The broker's ID
    broker: i32,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Status {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Serialize)]
struct Shown {
    cluster_id: String,
    controller: i32,
    brokers: Vec<ShownBroker>,
    topics: usize,
    partitions: usize,
    /// Partitions without a leader.
    leaderless_partitions: usize,
    /// Partitions with a replica that isn't in sync.
    under_replicated_partitions: usize,
    /// The nodes that replicate the metadata; null while the quorum has no leader.
    quorum: Option<ShownQuorum>,
}

/// The quorum as its leader sees it. Offsets are those of the metadata log.
#[derive(Debug, Serialize)]
struct ShownQuorum {
    leader: i32,
    term: i32,
    high_watermark: i64,
    voters: Vec<ShownReplica>,
    observers: Vec<ShownReplica>,
}

#[derive(Debug, Serialize)]
struct ShownReplica {
    id: i32,
    directory: String,
    /// Null if unknown, as are the fields below.
    log_end: Option<i64>,
    /// Number of entries that the replica lacks.
    lag: Option<i64>,
    /// Time since its last fetch.
    heard_ms_ago: Option<i64>,
    /// Time since the last fetch at which it had all entries.
    caught_up_ms_ago: Option<i64>,
}

impl ShownQuorum {
    fn new(quorum: DescribedPartition, now: Timestamp) -> ShownQuorum {
        let leader = quorum.leader_id;
        let ends = quorum.current_voters.iter();
        let end = ends.map(|voter| voter.log_end_offset).max().unwrap_or(0);
        let shown = |replica: &ReplicaState| {
            let log_end = Some(replica.log_end_offset).filter(|end| *end >= 0);
            let ago = |at: Timestamp| (at.0 >= 0).then(|| (now - at).max(0));
            ShownReplica {
                id: replica.replica_id.0,
                directory: replica.replica_directory_id.to_string(),
                log_end,
                lag: log_end.map(|known| (end - known).max(0)),
                heard_ms_ago: ago(replica.last_fetch_timestamp),
                caught_up_ms_ago: ago(replica.last_caught_up_timestamp),
            }
        };
        ShownQuorum {
            leader: leader.0,
            term: quorum.leader_epoch,
            high_watermark: quorum.high_watermark,
            voters: quorum.current_voters.iter().map(shown).collect(),
            observers: quorum.observers.iter().map(shown).collect(),
        }
    }
}

#[derive(Debug, Serialize)]
struct ShownBroker {
    id: i32,
    host: String,
    port: i32,
    rack: Option<String>,
    /// Registered, but unreachable for the controller.
    fenced: bool,
    /// Number of partitions with a replica here; of these, how many are in sync and led here.
    replicas: usize,
    in_sync: usize,
    leads: usize,
    /// Null if the broker doesn't answer, as are the two fields below.
    process_id: Option<u32>,
    uptime_ms: Option<i64>,
    version: Option<String>,
    /// Time until its certificate expires. Null without TLS.
    certificate_expires_in_ms: Option<i64>,
}

pub fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Status(args) => block_on(status(args)),
        Command::Drain(args) => block_on(drain::drain(args)),
        Command::Unregister(args) => block_on(unregister(args)),
        Command::Readmit(args) => block_on(readmit(args)),
    }
}

async fn readmit(args: Readmit) -> Result<(), CliError> {
    let admin = args.bootstrap.connect().await?.admin();
    let voter = BrokerId(args.voter);
    admin.readmit_voter(voter, &args.directory).await?;
    let directory = args.directory;
    print(&format!("readmitted voter {voter} with copy {directory}"))
}

async fn unregister(args: Unregister) -> Result<(), CliError> {
    let admin = args.bootstrap.connect().await?.admin();
    admin.unregister_broker(BrokerId(args.broker)).await?;
    print(&format!("unregistered broker {}", args.broker))
}

async fn status(args: Status) -> Result<(), CliError> {
    let admin = args.bootstrap.connect().await?.admin();
    let cluster = admin.describe_brokers(BROKER_TIMEOUT).await?;
    let topics = admin.list_topics().await?;
    let quorum = admin.describe_quorum().await;
    if let Err(error) = &quorum {
        warn(&format!(
            "can't get the state of the metadata voters: {error}"
        ));
    }
    let partitions: Vec<_> = topics.iter().flat_map(|topic| &topic.partitions).collect();
    let times_left = match args.bootstrap.security.client()?.tls() {
        Some(tls) => certificates::times_left(tls, &cluster.brokers).await,
        None => HashMap::new(),
    };
    let shown = Shown {
        cluster_id: cluster.cluster_id,
        controller: cluster.controller_id.0,
        brokers: cluster
            .brokers
            .into_iter()
            .map(|broker| {
                let id = broker.broker_id;
                let answers = broker.process_id != 0;
                let count = |is: &dyn Fn(&PartitionMetadata) -> bool| {
                    partitions.iter().filter(|partition| is(partition)).count()
                };
                ShownBroker {
                    id: id.0,
                    host: broker.host,
                    port: broker.port,
                    rack: broker.rack,
                    fenced: broker.is_fenced,
                    replicas: count(&|partition| partition.replicas.contains(&id)),
                    in_sync: count(&|partition| partition.in_sync.contains(&id)),
                    leads: count(&|partition| partition.leader == Some(id)),
                    process_id: answers.then_some(broker.process_id),
                    uptime_ms: answers.then_some(broker.uptime_ms),
                    version: answers.then_some(broker.software_version),
                    certificate_expires_in_ms: times_left.get(&id).copied(),
                }
            })
            .collect(),
        topics: topics.len(),
        partitions: partitions.len(),
        leaderless_partitions: partitions.iter().filter(|p| p.leader.is_none()).count(),
        under_replicated_partitions: partitions
            .iter()
            .filter(|partition| partition.in_sync.len() < partition.replicas.len())
            .count(),
        quorum: quorum
            .ok()
            .map(|quorum| ShownQuorum::new(quorum, Timestamp::now())),
    };
    args.output.print(&shown, text)
}

fn text(shown: &Shown) -> Text {
    let brokers = table(
        &[
            Column::Right("BROKER"),
            Column::Left("ADDRESS"),
            Column::Left("RACK"),
            Column::Left("STATE"),
            Column::Right("REPLICAS"),
            Column::Right("IN SYNC"),
            Column::Right("LEADS"),
            Column::Right("PROCESS"),
            Column::Right("UP FOR"),
            Column::Left("VERSION"),
            Column::Left("ROLE"),
        ],
        shown.brokers.iter().map(|broker| {
            let is_controller = broker.id == shown.controller;
            vec![
                broker.id.to_string(),
                format!("{}:{}", broker.host, broker.port),
                or_dash(broker.rack.as_ref()),
                if broker.fenced { "fenced" } else { "active" }.to_owned(),
                broker.replicas.to_string(),
                broker.in_sync.to_string(),
                broker.leads.to_string(),
                or_dash(broker.process_id),
                or_dash(broker.uptime_ms.map(age)),
                or_dash(broker.version.as_ref()),
                if is_controller { "controller" } else { "" }.to_owned(),
            ]
        }),
    );
    let quorum = shown
        .quorum
        .as_ref()
        .map_or_else(|| "metadata: no leader".into(), quorum_text);
    let warning = |it: &ShownBroker| certificates::warning(it.id, it.certificate_expires_in_ms?);
    let mut text = Text::from(format!("cluster {}", shown.cluster_id));
    text.push_paragraph(brokers);
    text.push(Text::from_iter(shown.brokers.iter().filter_map(warning)));
    text.push_paragraph(quorum);
    text.push_paragraph(format!(
        "{} topics, {} partitions: {} without a leader, {} under-replicated",
        shown.topics,
        shown.partitions,
        shown.leaderless_partitions,
        shown.under_replicated_partitions
    ));
    text
}

fn quorum_text(quorum: &ShownQuorum) -> Text {
    let voters = quorum.voters.iter().map(|voter| (voter, "voter"));
    let observers = quorum.observers.iter();
    let observers = observers.map(|observer| (observer, "observer"));
    let replicas = table(
        &[
            Column::Right("NODE"),
            Column::Left("ROLE"),
            Column::Right("LOG END"),
            Column::Right("LAG"),
            Column::Right("HEARD AGO"),
            Column::Right("CAUGHT UP AGO"),
            Column::Left("COPY"),
        ],
        voters.chain(observers).map(|(replica, role)| {
            let leads = replica.id == quorum.leader;
            let ago = |ago: Option<i64>| match leads {
                true => "-".to_owned(),
                false => or_dash(ago.map(age)),
            };
            vec![
                replica.id.to_string(),
                if leads { "leader" } else { role }.to_owned(),
                or_dash(replica.log_end),
                or_dash(replica.lag),
                ago(replica.heard_ms_ago),
                ago(replica.caught_up_ms_ago),
                replica.directory.clone(),
            ]
        }),
    );
    let mut text = Text::from(format!(
        "metadata: voter {} leads in term {}, committed up to {}",
        quorum.leader, quorum.term, quorum.high_watermark
    ));
    text.push_paragraph(replicas);
    text
}
