//! Counts changes of in-sync replicas and unclean elections, by comparing each image of the metadata with the one before.

use std::sync::{Arc, Mutex};

use super::series::Series;
use crate::Setup;
use klamm_actors::service::OnFailure;
use klamm_api::Cluster;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{BrokerId, lock};

/// What has happened since the node started.
#[derive(Clone, Copy, Default)]
pub struct Changes {
    /// How often a partition that this broker leads has lost an in-sync replica, and gained a replica.
    shrinks: u64,
    expansions: u64,
    /// The unclean elections while this node was the active controller.
    unclean_elections: u64,
}

impl Changes {
    /// Starts the service that counts.
    pub fn install(setup: &Setup<'_>) -> Arc<Mutex<Changes>> {
        let changes = Arc::<Mutex<Changes>>::default();
        let (node, shared) = (setup.node.clone(), changes.clone());
        let count = async move || follow(&node.joined().await.context.cluster, &shared).await;
        (setup.services).start("change_counter", OnFailure::Restart, count);
        changes
    }

    fn add(&mut self, images: [&MetadataImage; 2], node: BrokerId, is_controller: bool) {
        let [earlier, later] = images;
        for topic in later.topics_changed_since(earlier) {
            for (number, after) in topic.changed_partitions() {
                let Some(before) = topic.before.and_then(|topic| topic.partition(number)) else {
                    continue;
                };
                let was_unclean = after.outage.unclean_in > before.leader_epoch;
                self.unclean_elections += u64::from(was_unclean && is_controller);
                if after.leader == node {
                    let lacks = |isr: &[BrokerId], others: &[BrokerId]| {
                        u64::from(others.iter().any(|replica| !isr.contains(replica)))
                    };
                    self.shrinks += lacks(&after.isr, &before.isr);
                    self.expansions += lacks(&before.isr, &after.isr);
                }
            }
        }
    }

    pub fn series(self) -> [Series; 3] {
        [
            Series::total(
                "kafka_server_replicamanager_isrshrinks_total",
                "How often a partition led here has lost an in-sync replica",
                self.shrinks,
            ),
            Series::total(
                "kafka_server_replicamanager_isrexpands_total",
                "How often a partition led here has gained an in-sync replica",
                self.expansions,
            ),
            Series::total(
                "kafka_controller_controllerstats_uncleanleaderelections_total",
                "Elections that may have lost records, while this node was the active controller",
                self.unclean_elections,
            ),
        ]
    }
}

async fn follow(cluster: &Cluster, changes: &Mutex<Changes>) {
    let mut images = cluster.images.clone();
    let mut earlier = images.borrow_and_update().clone();
    while images.changed().await.is_ok() {
        let later = images.borrow_and_update().clone();
        let is_controller = cluster.controller.active_broker() == cluster.node;
        lock(changes).add([&earlier, &later], cluster.node, is_controller);
        earlier = later;
    }
    // The node is stopping. A service that returns would count as failed.
    std::future::pending().await
}
