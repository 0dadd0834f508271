//! `klamm topic`: manages topics, the placement of their partitions, and leader elections.

mod delete_records;
mod describe;
mod list;
mod replicate;

use klamm_client::{Admin, ClientError, ConfigChange, NewTopic, Resource};
use klamm_inspect::remote::{RemoteStatus, RemoteTopic};
use klamm_model::ErrorCode;
use klamm_protocol::incremental_alter_configs::AlterConfigOp;

use super::backup::restore;
use super::choices::{BrokerList, setting};
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{counted, print, warn};
use super::{elect, reassign, suggest};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a topic
    Create(Create),
    /// List all topics, with their sizes
    ///
    /// RECORDS counts offsets, so it includes records that compaction has removed, and the markers of transactions. SIZE is
    /// that of one replica. In a file or a pipe, both need --details.
    #[command(visible_alias = "ls")]
    List(list::Args),
    /// Show a topic's partitions and settings
    Describe(describe::Args),
    /// Change a topic's settings or its replication factor, or add partitions
    Alter(Alter),
    /// Delete topics and all their records
    #[command(visible_alias = "rm")]
    Delete(Delete),
    DeleteRecords(delete_records::Args),
    Replicate(replicate::Args),
    Restore(restore::TopicArgs),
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
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// Number of replicas of each partition [default: the cluster's default.replication.factor]
    #[arg(short, long, value_name = "N")]
    replication_factor: Option<i16>,
    /// The brokers of a partition, the preferred leader first, such as 1,2; repeat the option for
    /// partitions 0, 1, …
    #[arg(long = "replicas", value_name = "ID,…", conflicts_with_all = ["partitions", "replication_factor"])]
    replicas: Vec<BrokerList>,
    /// Override a broker default, as in retention.ms=7d or segment.bytes=64MiB; may be repeated
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = setting)]
    configs: Vec<(String, String)>,
    /// Succeed if the topic exists, and leave it as it is
    #[arg(long)]
    if_not_exists: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
#[group(id = "change", required = true, multiple = true, args = ["partitions", "replication_factor", "configs", "defaults"])]
pub struct Alter {
    /// The topic's name
    name: String,
    /// New total number of partitions; it can only grow
    #[arg(short, long, value_name = "N")]
    partitions: Option<i32>,
    /// New number of replicas of each partition. Returns when they are in sync
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// Change a setting, as in retention.ms=7d; may be repeated
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = setting)]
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
    /// Succeed if a topic doesn't exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Create(args) => create(args).await,
        Command::List(args) => list::run(args).await,
        Command::Describe(args) => describe::run(args).await,
        Command::Alter(args) => alter(args).await,
        Command::Delete(args) => delete(args).await,
        Command::DeleteRecords(args) => delete_records::run(args).await,
        Command::Replicate(args) => replicate::run(args).await,
        Command::Reassign(command) => reassign::run(command).await,
        Command::Restore(args) => restore::topic(args).await,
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
    match admin.create_topic(&topic).await {
        Ok(()) => print(&format!("created {}", topic.name)),
        Err(error) if args.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
            print(&format!("{} already exists", topic.name))
        }
        Err(error) => Err(error.into()),
    }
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
        suggest::topic(&admin, admin.alter_configs(&resource, &changes)).await?;
    }
    if let Some(factor) = args.replication_factor {
        reassign::resize(&args.bootstrap, &admin, &args.name, factor.into()).await?;
    }
    if let Some(count) = args.partitions {
        suggest::topic(&admin, admin.create_partitions(&args.name, count)).await?;
    }
    print(&format!("altered {}", args.name))
}

async fn delete(args: Delete) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    for name in args.names {
        let unsaved = unsaved_offsets(&admin, &name).await;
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
            Err(error)
                if args.if_exists && error.code() == Some(ErrorCode::UnknownTopicOrPartition) =>
            {
                print(&format!("{name} doesn't exist"))?;
                continue;
            }
            Err(error) => return Err(suggest::explain(&admin, error).await),
            Ok(()) if unsaved > 0 => warn(&format!(
                "uploads were failing, so up to {} of {name} can't be restored",
                counted(unsaved, "record")
            )),
            Ok(()) => {}
        }
        print(&format!("deleted {name}"))?;
    }
    Ok(())
}

/// The topic's backlog, if the brokers have problems with their bucket.
async fn unsaved_offsets(admin: &Admin, topic: &str) -> u64 {
    match RemoteStatus::gather(admin, Some(topic)).await {
        Ok(status) if !status.problems.is_empty() => {
            RemoteTopic::of(topic, &Vec::from_iter(&status.partitions)).backlog_offsets
        }
        _ => 0,
    }
}
