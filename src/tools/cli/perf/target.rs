//! The topic that a load uses, and the leaders of its partitions.

use std::time::{Duration, Instant};

use super::wire::Wire;
use crate::connection::{Bootstrap, block_on};
use crate::error::CliError;
use crate::output::{partitions, warn};
use klamm_client::{Admin, ClientConfig, NewTopic, PartitionMetadata, Security};
use klamm_model::ErrorCode;

/// Time for all partitions to have a leader.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(10);
const LEADERS_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The options that choose broker and topic.
#[derive(Clone, Debug, clap::Args)]
pub struct Target {
    #[command(flatten)]
    pub bootstrap: Bootstrap,
    /// Topic to use; loads that write create it if necessary, and leave random records in it
    #[arg(long, default_value = "klamm-perf", value_name = "NAME")]
    pub topic: String,
    /// Number of partitions to use, and to create the topic with
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: i32,
}

/// A topic, and the address of each partition's leader.
pub struct Topic {
    pub name: String,
    pub leaders: Vec<String>,
    /// How to connect to them.
    pub security: Security,
}

impl Target {
    pub fn connect(&self) -> Result<Wire, CliError> {
        let addresses = ClientConfig::from(self.bootstrap.addresses()?).bootstrap_addresses()?;
        let wire = Wire::connect(&addresses.join(","), self.bootstrap.security.client()?);
        // The ordinary connection explains its failures better, such as a wrong port.
        wire.map_err(|error| block_on(self.bootstrap.connect()).err().unwrap_or(error))
    }

    /// Creates the topic unless it exists, and waits until its partitions have leaders.
    pub fn create(&self) -> Result<Topic, CliError> {
        let topic = NewTopic {
            name: self.topic.clone(),
            partitions: Some(self.partitions),
            ..NewTopic::default()
        };
        block_on(async {
            let admin = self.bootstrap.admin().await?;
            match admin.create_topic(&topic).await {
                Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => {
                    Err(error.into())
                }
                _ => self.with_leaders(&admin).await,
            }
        })
    }

    /// Waits until the requested partitions of an existing topic have leaders.
    pub fn find(&self) -> Result<Topic, CliError> {
        block_on(async {
            let admin = self.bootstrap.admin().await?;
            // Unlike a topic that was just created, a missing topic isn't worth waiting for.
            let missing = [
                ErrorCode::UnknownTopicOrPartition,
                ErrorCode::InvalidTopicException,
            ];
            match admin.describe_topic(&self.topic).await {
                Err(error) if error.code().is_some_and(|code| missing.contains(&code)) => {
                    let advice = "check --topic, or fill the topic with `klamm perf produce`";
                    Err(CliError::failed(format!("{error}: {advice}")))
                }
                _ => self.with_leaders(&admin).await,
            }
        })
    }

    async fn with_leaders(&self, admin: &Admin) -> Result<Topic, CliError> {
        let deadline = Instant::now() + LEADERS_TIMEOUT;
        let (leaders, count) = loop {
            let name = &self.topic;
            let error = match admin.describe_topic(name).await {
                Ok(topic) => match self.leaders(admin, &topic.partitions).await? {
                    Some(leaders) => break (leaders, topic.partitions.len()),
                    None => {
                        CliError::failed(format!("topic {name}: some partitions have no leader"))
                    }
                },
                Err(error) => error.into(),
            };
            if Instant::now() > deadline {
                return Err(error);
            }
            tokio::time::sleep(LEADERS_POLL_INTERVAL).await;
        };
        if leaders.len() < count {
            let (name, used) = (&self.topic, leaders.len());
            warn(&format!(
                "using only {used} of the {count} partitions of topic {name}: see --partitions"
            ));
        }
        Ok(Topic {
            name: self.topic.clone(),
            leaders,
            security: self.bootstrap.security.client()?.clone(),
        })
    }

    /// The addresses of the requested partitions' leaders, if they all have one.
    async fn leaders(
        &self,
        admin: &Admin,
        all: &[PartitionMetadata],
    ) -> Result<Option<Vec<String>>, CliError> {
        let Some(used) = all.get(..self.partitions as usize) else {
            let (name, have, wanted) = (&self.topic, partitions(all.len()), self.partitions);
            return Err(CliError::failed(format!(
                "topic {name} has only {have}: choose another topic, or lower --partitions from {wanted}"
            )));
        };
        let brokers = admin.describe_cluster().await?.brokers;
        let leader = |of: &PartitionMetadata| {
            let broker = brokers.iter().find(|it| Some(it.broker_id) == of.leader)?;
            Some(format!("{}:{}", broker.host, broker.port))
        };
        Ok(used.iter().map(leader).collect())
    }
}
