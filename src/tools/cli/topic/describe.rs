//! `klamm topic describe`: shows a topic's partitions and settings.

use serde::Serialize;

use klamm_admin::transactions::{Unstable, find_unstable};
use klamm_client::{Admin, ClientError, PartitionMetadata, Resource};
use klamm_inspect::records::readable_ranges;
use klamm_inspect::remote::{RemoteStatus, RemoteTopic};
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::describe_configs::DescribeConfigsResourceResult;
use klamm_protocol::describe_remote::RemotePartition;

use crate::backup::behind;
use crate::config::source_name;
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{Output, Table, Text, joined, or_dash, size, warn};
use crate::suggest;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic's name
    name: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Serialize)]
struct Described {
    name: String,
    id: String,
    is_internal: bool,
    partitions: Vec<DescribedPartition>,
    configs: Vec<DescribedConfig>,
    /// Only if the topic is tiered or backed up.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    remote: Vec<RemotePartition>,
}

#[derive(Debug, Serialize)]
struct DescribedPartition {
    partition: i32,
    leader: Option<BrokerId>,
    leader_epoch: i32,
    replicas: Vec<BrokerId>,
    in_sync: Vec<BrokerId>,
    offline: Vec<BrokerId>,
    /// Unknown while the partition has no leader.
    start_offset: Option<i64>,
    /// The high watermark.
    end_offset: Option<i64>,
    /// Only while a transaction keeps the last stable offset below the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    open_transaction: Option<Unstable>,
    error: Option<String>,
}

#[derive(Debug, Serialize)]
struct DescribedConfig {
    name: String,
    value: Option<String>,
    source: &'static str,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let topic = suggest::topic(&admin, admin.describe_topic(&args.name)).await?;
    let keys = topic
        .partitions
        .iter()
        .map(|it| (topic.name.clone(), it.index));
    let (ranges, unavailable) = readable_ranges(&admin, keys.clone()).await;
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (partition, key) in topic.partitions.iter().zip(keys) {
        let mut described = DescribedPartition::from(partition);
        described.start_offset = ranges.get(&key).map(|it| it.start.0);
        described.end_offset = ranges.get(&key).map(|it| it.end.0);
        // An offline partition reports its error in its row, and doesn't hide the others.
        if let Some(error) = unavailable.get(&key) {
            let reason = error.code().map_or(error.to_string(), |c| c.to_string());
            described.error.get_or_insert(reason);
        }
        partitions.push(described);
    }
    let ends = partitions.iter();
    let ends = ends.filter_map(|it| Some((it.partition, it.end_offset?)));
    let mut unstable = find_unstable(&admin, &topic.name, &ends.collect()).await;
    for described in &mut partitions {
        described.open_transaction = unstable.remove(&described.partition);
    }
    let remote = RemoteStatus::gather(&admin, Some(&args.name))
        .await
        .map_or(Vec::new(), |it| it.partitions);
    let configs = visible_configs(&admin, args.name).await?;
    let described = Described {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        is_internal: topic.is_internal,
        remote,
        partitions,
        configs: configs
            .into_iter()
            .map(|config| DescribedConfig {
                name: config.name,
                value: config.value,
                source: source_name(config.config_source),
            })
            .collect(),
    };
    args.output.print(&described, || describe_text(&described))
}

/// None for a user who may describe the topic, but not its configs.
async fn visible_configs(
    admin: &Admin,
    topic: String,
) -> Result<Vec<DescribeConfigsResourceResult>, ClientError> {
    match admin.describe_configs(&Resource::Topic(topic)).await {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            warn("the settings aren't shown, because this user may not describe them");
            Ok(Vec::new())
        }
        configs => configs,
    }
}

impl From<&PartitionMetadata> for DescribedPartition {
    fn from(partition: &PartitionMetadata) -> DescribedPartition {
        let code = partition.error_code;
        DescribedPartition {
            partition: partition.index,
            leader: partition.leader,
            leader_epoch: partition.leader_epoch.0,
            replicas: partition.replicas.clone(),
            in_sync: partition.in_sync.clone(),
            offline: partition.offline.clone(),
            start_offset: None,
            end_offset: None,
            open_transaction: None,
            error: (!code.is_ok()).then(|| code.to_string()),
        }
    }
}

fn remote_text(partitions: &[RemotePartition]) -> Text {
    Table::new(partitions)
        .right("PARTITION", |it| it.partition)
        .right("LOCAL START", |it| it.local_start)
        .right("UPLOADED TO", |it| it.uploaded_to)
        .right("LOCAL", |it| size(it.local_bytes))
        .right("REMOTE", |it| size(it.remote_bytes))
        .right("BACKLOG", |it| size(it.backlog_bytes))
        .right("BEHIND", |it| behind(&RemoteTopic::of(&it.topic, &[it])))
        .left("PROBLEMS", |it| it.problems.join("; "))
        .text_unless_empty()
}

fn describe_text(topic: &Described) -> Text {
    let partitions = Table::new(&topic.partitions)
        .right("PARTITION", |it| it.partition)
        .right("LEADER", |it| or_dash(it.leader))
        .right("EPOCH", |it| it.leader_epoch)
        .left("REPLICAS", |it| joined(&it.replicas))
        .left("IN SYNC", |it| joined(&it.in_sync))
        .right("START", |it| or_dash(it.start_offset))
        .right("END", |it| or_dash(it.end_offset))
        .left("ERROR", |it| it.error.as_deref().unwrap_or_default());
    let configs = Table::new(&topic.configs)
        .left("SETTING", |it| &it.name)
        .left("VALUE", |it| or_dash(it.value.as_ref()))
        .left("FROM", |it| it.source);
    let unstable = topic.partitions.iter();
    let unstable = unstable.filter_map(|it| Some((it.partition, it.open_transaction.as_ref()?)));
    let unstable = Table::new(unstable)
        .right("PARTITION", |(partition, _)| partition)
        .right("LAST STABLE", |(_, it)| it.last_stable_offset)
        .right("BEHIND END", |(_, it)| it.behind)
        .right("PRODUCER", |(_, it)| or_dash(it.producer_id))
        .left("OPEN TRANSACTION", |(_, it)| {
            or_dash(it.transactional_id.as_ref())
        });
    let mut text = Text::from(format!("{}  {}", topic.name, topic.id));
    text.push_paragraph(partitions.text());
    text.push_paragraph(unstable.text_unless_empty());
    text.push_paragraph(remote_text(&topic.remote));
    text.push_paragraph(configs.text());
    text
}
