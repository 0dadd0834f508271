//! Creates the topics of `topics.create`. That happens before the node serves clients, which would create them with other settings.

use tokio::time::timeout;

use super::NodeError;
use super::membership::JOIN_TIMEOUT;
use klamm_actors::controller::ControllerHandle;
use klamm_config::{Config, InitialTopic};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_model::{ErrorCode, TopicId};
use klamm_raft::Raft;

pub async fn create_missing(
    config: &Config,
    controller: &ControllerHandle,
    raft: &Raft,
) -> Result<(), NodeError> {
    let mut missing = config.topics.create.0.clone();
    missing.retain(|topic| {
        raft.image()
            .borrow()
            .topic_by_name(topic.name.as_str())
            .is_none()
    });
    let replicas = missing.iter().map(|topic| topic.replication_factor).max();
    if let Some(replicas) = replicas.filter(|_| config.cluster.is_configured()) {
        await_brokers(raft, config.cluster.nodes.0.len().max(replicas as usize)).await;
    }
    for topic in missing {
        let created = controller.change_one(Change::CreateTopics(vec![new_topic(&topic)]));
        match created.await {
            Err(refusal) if refusal.code != ErrorCode::TopicAlreadyExists => {
                return Err(NodeError::Refused(format!(
                    "can't create {topic} (topics.create): {refusal}"
                )));
            }
            _ => {}
        }
    }
    Ok(())
}

/// The nodes of a new cluster start together, and all should get their share of the partitions.
async fn await_brokers(raft: &Raft, count: usize) {
    let mut images = raft.image();
    let registered = images.wait_for(|image| {
        let active = image.brokers().filter(|broker| image.is_active(broker.id));
        active.count() >= count
    });
    if timeout(JOIN_TIMEOUT, registered).await.is_err() {
        log::warn!("creating the topics of topics.create although fewer than {count} brokers run");
    }
}

fn new_topic(topic: &InitialTopic) -> NewTopic {
    let policy =
        (topic.cleanup_policy.clone()).map(|policy| ("cleanup.policy".to_owned(), Some(policy)));
    NewTopic {
        name: topic.name.to_string(),
        id: TopicId::random(),
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        assignments: Vec::new(),
        configs: Vec::from_iter(policy),
    }
}
