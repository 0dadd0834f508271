//! `klamm topic`: manages topics, the placement of their partitions, and leader elections.

use serde::Serialize;

use klamm_admin::transactions::{find_unstable, Unstable};
use klamm_client::{
    Admin, ClientError, ConfigChange, NewTopic, PartitionMetadata, Resource, TopicMetadata,
};
use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::describe_configs::ConfigSource;
use klamm_protocol::describe_configs::DescribeConfigsResourceResult;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};

use super::choices::{name_and_value, BrokerList};
use super::connection::{Bootstrap, Listing};
use super::error::CliError;
use super::output::{joined, or_dash, print, warn, Output, Table, Text};
use super::{elect, reassign};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a topic
    Create(Create),
    /// List all topics
    List(Listing),
    /// Show a topic's partitions and settings
    Describe(Describe),
    /// Change a topic's settings or its replication factor, or add partitions
    Alter(Alter),
    /// Delete topics and all their records
    Delete(Delete),
    /// Move partitions to other brokers
    #[command(subcommand)]
    Reassign(reassign::Command),
    /// Elect the preferred leaders of partitions, or an out-of-sync leader with --unclean
    Elect(elect::Args),
}

#[derive(Debug, clap::Args)]
pub struct Create {
    /// The topic's name
    name: String,
    /// Number of partitions [default: the broker's topics.num_partitions]
    #[arg(long, value_name = "N")]
    partitions: Option<i32>,
    /// Number of replicas of each partition [default: the broker's topics.default_replication_factor]
    #[arg(long, value_name = "N")]
    replication_factor: Option<i16>,
    /// The brokers of a partition, the preferred leader first, such as 1,2; repeat the option for
    /// partitions 0, 1, …
    #[arg(long = "replicas", value_name = "ID,…", conflicts_with_all = ["partitions", "replication_factor"])]
    replicas: Vec<BrokerList>,
    /// Override a broker default, as in retention.ms=3600000; may be repeated
    #[arg(long = "config", value_name = "NAME=VALUE", value_parser = name_and_value)]
    configs: Vec<(String, String)>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Describe {
    /// The topic's name
    name: String,
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
#[group(id = "change", required = true, multiple = true, args = ["partitions", "replication_factor", "configs", "defaults"])]
pub struct Alter {
    /// The topic's name
    name: String,
    /// New total number of partitions; it can only grow
    #[arg(long, value_name = "N")]
    partitions: Option<i32>,
    /// New number of replicas of each partition. Returns when they are in sync
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Change a setting; may be repeated
    #[arg(long = "config", value_name = "NAME=VALUE", value_parser = name_and_value)]
    configs: Vec<(String, String)>,
    /// Reset a setting to the broker's default; may be repeated
    #[arg(long = "default", value_name = "NAME")]
    defaults: Vec<String>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Delete {
    /// The topics to delete
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Also delete internal topics, such as _schemas. Without it, the error says what would be lost
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Create(args) => create(args).await,
        Command::List(args) => list(args).await,
        Command::Describe(args) => describe(args).await,
        Command::Alter(args) => alter(args).await,
        Command::Delete(args) => delete(args).await,
        Command::Reassign(command) => reassign::run(command).await,
        Command::Elect(args) => elect::run(args).await,
    }
}

async fn create(args: Create) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    // With --replicas, both numbers follow from the assignments.
    let topic = NewTopic {
        name: args.name,
        partitions: args.partitions,
        replication_factor: args.replication_factor,
        configs: args.configs,
        assignments: args.replicas.into_iter().map(|list| list.0).collect(),
    };
    admin.create_topic(&topic).await?;
    print(&format!("created {}", topic.name))
}

async fn alter(args: Alter) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let set = args.configs.into_iter();
    let reset = args.defaults.into_iter();
    let changes: Vec<ConfigChange> = set
        .map(|(name, value)| (name, AlterConfigOp::Set, Some(value)))
        .chain(reset.map(|name| (name, AlterConfigOp::Delete, None)))
        .collect();
    if !changes.is_empty() {
        let resource = Resource::Topic(args.name.clone());
        admin.alter_configs(&resource, &changes).await?;
    }
    if let Some(factor) = args.replication_factor {
        reassign::resize(&args.bootstrap, &admin, &args.name, factor.into()).await?;
    }
    if let Some(count) = args.partitions {
        admin.create_partitions(&args.name, count).await?;
    }
    print(&format!("altered {}", args.name))
}

async fn delete(args: Delete) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    for name in args.names {
        match admin.delete_topic(&name).await {
            Err(ClientError::Topic {
                code: ErrorCode::InvalidTopicException,
                message: loss,
                ..
            }) if args.force => {
                let id = admin.describe_topic(&name).await?.id;
                admin.delete_internal_topic(&name, id).await?;
                // Its last sentence names this command.
                warn(loss.split(" To delete it anyway").next().unwrap_or(&loss));
            }
            deleted => deleted?,
        }
        print(&format!("deleted {name}"))?;
    }
    Ok(())
}

/// A row of `klamm topic list`.
#[derive(Debug, Serialize)]
struct Listed {
    name: String,
    id: String,
    partitions: usize,
    replication_factor: usize,
    /// Number of partitions without a leader.
    leaderless: usize,
    is_internal: bool,
}

impl From<&TopicMetadata> for Listed {
    fn from(topic: &TopicMetadata) -> Listed {
        let of_first = topic.partitions.first();
        Listed {
            name: topic.name.to_string(),
            id: topic.id.to_string(),
            partitions: topic.partitions.len(),
            replication_factor: of_first.map_or(0, |partition| partition.replicas.len()),
            leaderless: topic
                .partitions
                .iter()
                .filter(|p| p.leader.is_none())
                .count(),
            is_internal: topic.is_internal,
        }
    }
}

async fn list(args: Listing) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let topics = Vec::from_iter(admin.list_topics().await?.iter().map(Listed::from));
    args.output.print(&topics, || {
        Table::new(&topics)
            .left("NAME", |it| &it.name)
            .right("PARTITIONS", |it| it.partitions)
            .right("REPLICAS", |it| it.replication_factor)
            .right("LEADERLESS", |it| it.leaderless)
            .left("ID", |it| &it.id)
            .text()
    })
}

#[derive(Debug, Serialize)]
struct Described {
    name: String,
    id: String,
    is_internal: bool,
    partitions: Vec<DescribedPartition>,
    configs: Vec<DescribedConfig>,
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

async fn describe(args: Describe) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let topic = admin.describe_topic(&args.name).await?;
    let keys = topic
        .partitions
        .iter()
        .map(|it| (topic.name.clone(), it.index));
    let wanted = keys.clone().map(|key| (key, EARLIEST_TIMESTAMP));
    let starts = admin.find_offsets(wanted.collect()).await;
    // After the starts, so that no end lies before its start. An offline partition isn't waited for twice.
    let online = keys.clone().filter(|key| starts[key].is_ok());
    let wanted = online.map(|key| (key, LATEST_TIMESTAMP));
    let ends = admin.find_offsets(wanted.collect()).await;
    let mut partitions = Vec::with_capacity(topic.partitions.len());
    for (partition, key) in topic.partitions.iter().zip(keys) {
        let mut described = DescribedPartition::from(partition);
        // An offline partition reports its error in its row, and doesn't hide the others.
        let start = starts[&key].as_ref();
        match start.and_then(|start| Ok((start, ends[&key].as_ref()?))) {
            Ok((start, end)) => {
                described.start_offset = Some(start.0);
                described.end_offset = Some(end.0);
            }
            Err(error) => {
                let reason = error.code().map_or(error.to_string(), |c| c.to_string());
                described.error.get_or_insert(reason);
            }
        }
        partitions.push(described);
    }
    let ends = partitions.iter();
    let ends = ends.filter_map(|it| Some((it.partition, it.end_offset?)));
    let mut unstable = find_unstable(&admin, &topic.name, &ends.collect()).await;
    for described in &mut partitions {
        described.open_transaction = unstable.remove(&described.partition);
    }
    let configs = visible_configs(&admin, args.name).await?;
    let described = Described {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        is_internal: topic.is_internal,
        partitions,
        configs: configs
            .into_iter()
            .map(|config| DescribedConfig {
                name: config.name,
                value: config.value,
                source: source(config.config_source),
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

fn source(number: i8) -> &'static str {
    let is = |source: ConfigSource| number == source as i8;
    match () {
        () if is(ConfigSource::DynamicTopicConfig) => "topic",
        () if is(ConfigSource::DynamicBrokerConfig) => "broker",
        () if is(ConfigSource::StaticBrokerConfig) => "config file",
        () if is(ConfigSource::DefaultConfig) => "default",
        () => "unknown",
    }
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
    text.push_paragraph(configs.text());
    text
}
