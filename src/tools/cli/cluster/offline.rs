//! Finds the partitions whose leader can't open its log. Without a successor it remains the leader in the metadata.

use std::collections::HashSet;

use tokio::task::JoinSet;
use tokio::time::timeout;

use klamm_admin::brokers::BROKER_TIMEOUT;
use klamm_client::{Admin, TopicMetadata};
use klamm_model::BrokerId;

/// Removes such leaders from the topics, as far as these brokers report them.
pub async fn remove_offline_leaders(
    admin: &Admin,
    brokers: &[BrokerId],
    topics: &mut [TopicMetadata],
) {
    let answers = JoinSet::from_iter(
        brokers
            .iter()
            .map(|id| offline_replicas(admin.clone(), *id)),
    );
    let offline: HashSet<_> = answers.join_all().await.into_iter().flatten().collect();
    for topic in topics {
        for partition in &mut topic.partitions {
            let name = format!("{}-{}", topic.name, partition.index);
            partition
                .leader
                .take_if(|leader| offline.contains(&(*leader, name)));
        }
    }
}

async fn offline_replicas(admin: Admin, broker: BrokerId) -> Vec<(BrokerId, String)> {
    let Ok(Ok(actors)) = timeout(BROKER_TIMEOUT, admin.describe_actors(Some(broker), None)).await
    else {
        return Vec::new();
    };
    actors
        .into_iter()
        .filter(|actor| actor.kind.starts_with("partition_") && actor.state == "offline")
        .map(|actor| (broker, actor.name))
        .collect()
}
