//! Topics and brokers as a cluster's metadata have them, and waiting for their changes.

use klamm_client::{Client, NewTopic, PartitionMetadata};
use klamm_model::BrokerId;
use klamm_protocol::describe_cluster::DescribeClusterBroker;
use klamm_protocol::describe_quorum::DescribedPartition;

use super::{Cluster, connect, index};
use crate::{Wait, eventually_async};

impl Cluster {
    /// Creates a topic with one partition, which has a replica on every node.
    pub async fn create(&self, client: &Client, name: &str) {
        self.create_partitions(client, name, 1).await;
    }

    /// The same with more partitions.
    pub async fn create_partitions(&self, client: &Client, name: &str, partitions: i32) {
        self.await_all_active(client).await;
        let topic = NewTopic {
            name: name.into(),
            partitions: Some(partitions),
            ..NewTopic::default()
        };
        client.admin().create_topic(&topic).await.unwrap();
    }

    /// Creates a topic with one partition, with replicas on these nodes.
    pub async fn create_on(&self, client: &Client, name: &str, replicas: &[i32]) {
        self.await_all_active(client).await;
        self.create_on_now(client, name, replicas).await;
    }

    /// The same without waiting for nodes that are down.
    pub async fn create_on_now(&self, client: &Client, name: &str, replicas: &[i32]) {
        let topic = NewTopic {
            name: name.into(),
            assignments: vec![broker_ids(replicas)],
            ..NewTopic::default()
        };
        client.admin().create_topic(&topic).await.unwrap();
    }

    /// [`Self::create`], with small segments.
    pub async fn create_in_segments(&self, client: &Client, name: &str, segment_bytes: usize) {
        self.await_all_active(client).await;
        let topic = NewTopic {
            name: name.into(),
            partitions: Some(1),
            configs: vec![("segment.bytes".into(), segment_bytes.to_string())],
            ..NewTopic::default()
        };
        client.admin().create_topic(&topic).await.unwrap();
    }

    /// The leader of a topic's first partition, once it has one.
    pub async fn leader(&self, client: &Client, topic: &str) -> BrokerId {
        let wait = Wait::begin();
        loop {
            if let Some(leader) = self.leader_of(client, topic, 0).await {
                return leader;
            }
            wait.pause_async(format!("{topic}-0 has no leader")).await;
        }
    }

    /// `None` if the partition has none, or no node answers now.
    pub async fn leader_of(
        &self,
        client: &Client,
        topic: &str,
        partition: i32,
    ) -> Option<BrokerId> {
        let partitions = partitions(client, topic).await?;
        partitions.get(usize::try_from(partition).ok()?)?.leader
    }

    /// The active controller, once there is one.
    pub async fn controller(&self, client: &Client) -> BrokerId {
        let wait = Wait::begin();
        loop {
            let cluster = client.admin().describe_cluster().await.unwrap();
            if cluster.controller_id != BrokerId::NONE {
                return cluster.controller_id;
            }
            wait.pause_async("no controller is active").await;
        }
    }

    /// The metadata's quorum, as this node knows it.
    pub async fn quorum_at(&self, id: BrokerId) -> DescribedPartition {
        let client = self.client_of(id).await;
        client.admin().describe_quorum().await.unwrap()
    }

    /// Waits until every node has an in-sync replica of each partition, and all nodes know that. One that was away
    /// reports old metadata for a moment.
    pub async fn await_in_sync(&self, topic: &str) {
        let all = |partition: &PartitionMetadata| partition.in_sync.len() == self.nodes.len();
        self.await_partitions(topic, all).await;
    }

    /// Like [`Self::await_in_sync`] for a topic with three replicas, which may be moving among more nodes.
    pub async fn await_three_in_sync(&self, topic: &str) {
        let three = |partition: &PartitionMetadata| partition.in_sync.len() >= 3;
        self.await_partitions(topic, three).await;
    }

    /// Waits until the only partition has these replicas in this order, all in sync, and all nodes know that.
    pub async fn await_replicas(&self, topic: &str, replicas: &[i32]) {
        let wanted = broker_ids(replicas);
        let are_these = |partition: &PartitionMetadata| {
            partition.replicas == wanted && partition.in_sync.len() == wanted.len()
        };
        self.await_partitions(topic, are_these).await;
    }

    /// Waits until all nodes know that this one leads the only partition.
    pub async fn await_leader(&self, topic: &str, leader: BrokerId) {
        let leads = |partition: &PartitionMetadata| partition.leader == Some(leader);
        self.await_partitions(topic, leads).await;
    }

    /// Waits until all nodes report the same partitions, and the condition holds for each.
    async fn await_partitions(&self, topic: &str, holds: impl Fn(&PartitionMetadata) -> bool) {
        let wait = Wait::begin();
        loop {
            let mut reports = Vec::new();
            for node in &self.nodes {
                reports.push(match connect(&node.address).await {
                    Ok(client) => partitions(&client, topic).await,
                    Err(_) => None,
                });
            }
            let agree = reports.iter().all(|report| *report == reports[0]);
            let all_hold = |partitions: &Vec<PartitionMetadata>| partitions.iter().all(&holds);
            if agree && reports[0].as_ref().is_some_and(all_hold) {
                return;
            }
            wait.pause_async(format!("the nodes report {reports:?}"))
                .await;
        }
    }

    /// Waits until no node is fenced.
    pub async fn await_all_active(&self, client: &Client) {
        let count = self.nodes.len();
        let are_active = |known: &[DescribeClusterBroker]| {
            known.iter().filter(|broker| !broker.is_fenced).count() == count
        };
        await_brokers(client, are_active).await;
    }

    /// Waits until the client is told just these brokers.
    pub async fn await_brokers(&self, client: &Client, ids: &[i32]) {
        let are_these = |known: &[DescribeClusterBroker]| {
            known.iter().map(|broker| &broker.broker_id.0).eq(ids)
        };
        await_brokers(client, are_these).await;
    }

    /// Waits until a broker is fenced. A partition of it may be reported without a leader earlier, by a node that
    /// has lost the connection to it.
    pub async fn await_fenced(&self, client: &Client, id: BrokerId) {
        let is_fenced = |known: &[DescribeClusterBroker]| {
            let mut fenced = known.iter().filter(|broker| broker.is_fenced);
            fenced.any(|broker| broker.broker_id == id)
        };
        await_brokers(client, is_fenced).await;
    }

    /// Waits until a node has no log of the only partition.
    pub async fn await_log_removed(&self, id: BrokerId) {
        let node = &self.nodes[index(id)];
        let is_removed = || node.logs_of_partition(0).is_empty();
        eventually_async("the node has removed its log", is_removed).await;
    }

    /// Waits until a node has put a log into quarantine.
    pub async fn await_quarantined(&self, id: BrokerId) {
        let has_one = || self.quarantined(id) > 0;
        eventually_async("the node has a log in quarantine", has_one).await;
    }
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// A topic's partitions; `None` if no node answers now.
async fn partitions(client: &Client, topic: &str) -> Option<Vec<PartitionMetadata>> {
    let topics = client.admin().list_topics().await.ok()?;
    let found = topics.into_iter().find(|known| &*known.name == topic)?;
    Some(found.partitions)
}

/// Waits until the condition holds for the brokers that the client is told.
async fn await_brokers(client: &Client, holds: impl Fn(&[DescribeClusterBroker]) -> bool) {
    let wait = Wait::begin();
    loop {
        let known = client.admin().describe_cluster().await.unwrap().brokers;
        if holds(&known) {
            return;
        }
        wait.pause_async(format!("{known:?}")).await;
    }
}
