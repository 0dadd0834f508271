//! The cluster itself: its brokers, their actors, and the voters of the metadata.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{Admin, check_cluster, check_code, only_result};
use crate::ClientError;
use klamm_model::BrokerId;
use klamm_protocol::describe_cluster::DescribeClusterBroker;
use klamm_protocol::{
    add_raft_voter, describe_actors, describe_balance, describe_cluster, describe_quorum,
    readmit_voter, remove_raft_voter, unregister_broker,
};
use klamm_transport::Resolver;

fn describe_cluster_request() -> describe_cluster::Request {
    describe_cluster::Request {
        include_fenced_brokers: true,
        ..Default::default()
    }
}

impl Admin {
    /// The cluster's id, controller and brokers.
    pub async fn describe_cluster(&self) -> Result<describe_cluster::Response, ClientError> {
        let request = describe_cluster_request();
        self.call_broker::<describe_cluster::Api>(None, &request)
            .await
    }

    /// Like [`Admin::describe_cluster`], with each broker's process id, version and uptime, which only the broker
    /// itself knows. They stay empty for a broker that doesn't answer within `time_limit`.
    pub async fn describe_brokers(
        &self,
        time_limit: Duration,
    ) -> Result<describe_cluster::Response, ClientError> {
        let mut cluster = self.describe_cluster().await?;
        let mut descriptions = JoinSet::new();
        for broker in cluster.brokers.iter().filter(|it| it.process_id == 0) {
            let (admin, id) = (self.clone(), broker.broker_id);
            let address = format!("{}:{}", broker.host, broker.port);
            descriptions.spawn(async move {
                // DNS has its own time limit. If it fails, so does the call.
                let _ = Resolver::system().resolve(&address).await;
                timeout(time_limit, admin.describe_broker(id)).await
            });
        }
        while let Some(description) = descriptions.join_next().await {
            let Ok(Ok(Ok(Some(described)))) = description else {
                continue;
            };
            let mut brokers = cluster.brokers.iter_mut();
            if let Some(broker) = brokers.find(|it| it.broker_id == described.broker_id) {
                broker.process_id = described.process_id;
                broker.uptime_ms = described.uptime_ms;
                broker.software_version = described.software_version;
            }
        }
        Ok(cluster)
    }

    /// A broker's description of itself.
    async fn describe_broker(
        &self,
        id: BrokerId,
    ) -> Result<Option<DescribeClusterBroker>, ClientError> {
        let request = describe_cluster_request();
        let response = self.call_broker::<describe_cluster::Api>(Some(id), &request);
        let brokers = response.await?.brokers;
        Ok(brokers.into_iter().find(|it| it.broker_id == id))
    }

    /// The actors of a broker, or of any broker if none is named.
    pub async fn describe_actors(
        &self,
        broker: Option<BrokerId>,
        kind: Option<&str>,
    ) -> Result<Vec<describe_actors::ActorDescription>, ClientError> {
        let request = describe_actors::Request {
            kind: kind.map(str::to_string),
        };
        let response = self.call_broker::<describe_actors::Api>(broker, &request);
        Ok(response.await?.actors)
    }

    /// The loads of the brokers, and the moves that the active controller would make now.
    pub async fn describe_balance(&self) -> Result<describe_balance::Response, ClientError> {
        let request = describe_balance::Request {};
        let response = self
            .call_broker::<describe_balance::Api>(None, &request)
            .await?;
        check_code(
            "the controller",
            "DescribeBalance",
            response.error_code,
            response.error_message.clone(),
        )?;
        Ok(response)
    }

    /// The voters of the metadata, as their leader sees them. Fails while they have no leader.
    pub async fn describe_quorum(
        &self,
    ) -> Result<describe_quorum::DescribedPartition, ClientError> {
        const API: &str = "DescribeQuorum";
        let request = describe_quorum::Request {
            topics: vec![describe_quorum::TopicData {
                topic_name: describe_quorum::METADATA_TOPIC.to_string(),
                partitions: vec![describe_quorum::PartitionData { partition_index: 0 }],
            }],
        };
        let response = self.call_broker::<describe_quorum::Api>(None, &request);
        let response = response.await?;
        let check = |code, message| check_code("the metadata quorum", API, code, message);
        check(response.error_code, response.error_message)?;
        let topic = only_result(response.topics, API)?;
        let quorum = only_result(topic.partitions, API)?;
        check(quorum.error_code, quorum.error_message.clone())?;
        Ok(quorum)
    }

    /// Readmits a voter that has lost its copy of the metadata for good. `directory` is the id of its new copy, which
    /// the voter logs. Fails while the voter's broker is connected.
    pub async fn readmit_voter(&self, voter: BrokerId, directory: &str) -> Result<(), ClientError> {
        let request = readmit_voter::Request {
            voter,
            directory: directory.to_string(),
        };
        let response = self.call_broker::<readmit_voter::Api>(None, &request);
        let response = response.await?;
        let (code, message) = (response.error_code, response.error_message);
        check_code(format!("voter {voter}"), "ReadmitVoter", code, message)
    }

    /// Makes a running node a voter of the metadata. Returns when the change is committed, which takes an election.
    pub async fn add_voter(&self, node: BrokerId) -> Result<(), ClientError> {
        let request = add_raft_voter::Request {
            voter_id: node,
            timeout_ms: i32::MAX,
            ..Default::default()
        };
        let response = self.change::<add_raft_voter::Api>(&request).await?;
        check_code(
            "the controller",
            "AddRaftVoter",
            response.error_code,
            response.error_message,
        )
    }

    /// Takes a node's vote. Fails if no majority of the other voters is running.
    pub async fn remove_voter(&self, node: BrokerId) -> Result<(), ClientError> {
        let request = remove_raft_voter::Request {
            voter_id: node,
            ..Default::default()
        };
        let response = self.change::<remove_raft_voter::Api>(&request).await?;
        check_code(
            "the controller",
            "RemoveRaftVoter",
            response.error_code,
            response.error_message,
        )
    }

    /// Removes a broker that is gone for good from the cluster. Fails while it is connected.
    pub async fn unregister_broker(&self, broker: BrokerId) -> Result<(), ClientError> {
        let request = unregister_broker::Request { broker_id: broker };
        let response = self.change::<unregister_broker::Api>(&request).await?;
        let (code, message) = (response.error_code, response.error_message);
        check_cluster("UnregisterBroker", code, message)
    }
}
