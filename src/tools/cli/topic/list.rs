//! `klamm topic list`: shows all topics with their sizes.

use serde::Serialize;

use klamm_client::TopicMetadata;
use klamm_inspect::brokers;
use klamm_inspect::usage::Usage;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{DetailedOutput, Table, or_dash, size};

#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: DetailedOutput,
}

#[derive(Debug, Serialize)]
struct Listed {
    name: String,
    id: String,
    partitions: usize,
    replication_factor: usize,
    /// Number of partitions without a leader.
    leaderless: usize,
    is_internal: bool,
    /// Like the size, it is unknown unless all leaders have answered.
    records: Option<u64>,
    size_bytes: Option<u64>,
}

impl Listed {
    fn new(topic: &TopicMetadata, usage: &Usage) -> Listed {
        let of_first = topic.partitions.first();
        let leaderless = topic.partitions.iter().filter(|it| it.leader.is_none());
        let stored = usage.stored(&topic.name, topic.partitions.len());
        Listed {
            name: topic.name.to_string(),
            id: topic.id.to_string(),
            partitions: topic.partitions.len(),
            replication_factor: of_first.map_or(0, |partition| partition.replicas.len()),
            leaderless: leaderless.count(),
            is_internal: topic.is_internal,
            records: stored.map(|it| it.offsets),
            size_bytes: stored.map(|it| it.size_bytes),
        }
    }
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let topics = admin.list_topics().await?;
    let usage = Usage::of(&admin, &brokers::active(&admin).await?, None).await;
    let topics = Vec::from_iter(topics.iter().map(|topic| Listed::new(topic, &usage)));
    args.output.format.print(&topics, || {
        let mut table = Table::new(&topics)
            .left("NAME", |it| &it.name)
            .right("PARTITIONS", |it| it.partitions)
            .right("REPLICAS", |it| it.replication_factor)
            .right("LEADERLESS", |it| it.leaderless)
            .left("ID", |it| &it.id);
        if args.output.has_details() {
            table = table
                .right("RECORDS", |it| or_dash(it.records))
                .right("SIZE", |it| or_dash(it.size_bytes.map(size)));
        }
        table.text()
    })
}
