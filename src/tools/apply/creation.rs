//! Creates many topics with one request, since each request waits for the disks of the metadata quorum.

use klamm_client::raw::Raw;
use klamm_client::{Client, NewTopic};
use klamm_command::error::CliError;
use klamm_model::ErrorCode;
use klamm_protocol::create_topics::{self, CreatableTopic, CreatableTopicConfig};

pub const TIMEOUT_MS: i32 = 30_000;
/// Few enough to be created within a request's usual timeout.
const TOPICS_PER_REQUEST: usize = 50;

pub async fn create_topics(client: &Client, topics: &[&NewTopic]) -> Result<(), CliError> {
    for topics in topics.chunks(TOPICS_PER_REQUEST) {
        let request = request(topics.iter().copied(), false);
        let response = Raw(client)
            .call_controller::<create_topics::Api>(&request)
            .await?;
        for topic in topics {
            let mut created = response
                .topics
                .iter()
                .filter(|result| result.error_code == ErrorCode::None);
            // Alone, it waits for its quota or fails with the reason.
            if !created.any(|result| result.name == topic.name) {
                client.admin().create_topic(topic).await?;
            }
        }
    }
    Ok(())
}

pub fn request<'a>(
    topics: impl Iterator<Item = &'a NewTopic>,
    validate_only: bool,
) -> create_topics::Request {
    create_topics::Request {
        topics: topics.map(creatable).collect(),
        timeout_ms: TIMEOUT_MS,
        validate_only,
    }
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let configs = topic
        .configs
        .iter()
        .map(|(name, value)| CreatableTopicConfig {
            name: name.clone(),
            value: Some(value.clone()),
        });
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        assignments: Vec::new(),
        configs: configs.collect(),
    }
}
