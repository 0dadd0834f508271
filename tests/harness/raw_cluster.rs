//! Sends single requests in Kafka's encoding to the node that is in charge of them, each on a new connection.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use klamm_model::{BrokerId, ErrorCode};
use klamm_protocol::metadata::MetadataRequestTopic;
use klamm_protocol::{Api, find_coordinator, metadata};

use crate::Cluster;
use crate::wait::retry;
use crate::wire::Wire;

/// The node that is in charge of a request.
#[derive(Clone, Copy, Debug)]
pub enum Role<'a> {
    /// Of this topic's partition.
    Leader(&'a str, i32),
    /// Of this transactional id.
    TransactionCoordinator(&'a str),
    /// Of this group.
    GroupCoordinator(&'a str),
}

/// The Kafka listeners of the nodes. Nodes may be down, but not paused.
#[derive(Clone)]
pub struct RawCluster(BTreeMap<BrokerId, SocketAddr>);

impl RawCluster {
    pub fn of(cluster: &Cluster) -> RawCluster {
        let addresses = cluster.kafka_bootstrap();
        let addresses = addresses.split(',').map(|it| it.parse().unwrap());
        RawCluster((1..).map(BrokerId).zip(addresses).collect())
    }

    /// For a client that can't reach this node.
    pub fn without(&self, node: BrokerId) -> RawCluster {
        let mut others = self.clone();
        others.0.remove(&node);
        others
    }

    pub fn address(&self, node: BrokerId) -> SocketAddr {
        self.0[&node]
    }

    /// Waits until a node has the role.
    pub fn find(&self, role: Role) -> BrokerId {
        retry(&format!("{role:?}"), || self.try_find(role))
    }

    /// Asks the nodes in turn, until one names a node for the role.
    pub fn try_find(&self, role: Role) -> io::Result<BrokerId> {
        let mut refusals = Vec::new();
        for address in self.0.values() {
            match Wire::kafka(*address).and_then(|mut wire| find(&mut wire, role)) {
                Ok(node) if self.0.contains_key(&node) => return Ok(node),
                Ok(node) => refusals.push(format!("node {node} can't be reached")),
                Err(error) => refusals.push(error.to_string()),
            }
        }
        Err(io::Error::other(refusals.join("; ")))
    }

    /// Sends a request until the error code of its answer isn't one after which clients retry.
    pub fn call<A: Api>(
        &self,
        role: Role,
        version: i16,
        request: &A::Request,
        error_code: impl Fn(&A::Response) -> ErrorCode,
    ) -> A::Response {
        retry(&format!("{role:?}"), || {
            let mut wire = Wire::kafka(self.address(self.try_find(role)?))?;
            wire.send_in::<A>(version, request)?;
            let response = wire.receive_in::<A>(version)?;
            match error_code(&response) {
                code if code.is_retriable() || code == ErrorCode::ConcurrentTransactions => {
                    Err(io::Error::other(format!("{}: {code:?}", A::KEY.name())))
                }
                _ => Ok(response),
            }
        })
    }
}

fn find(wire: &mut Wire, role: Role) -> io::Result<BrokerId> {
    let (key_type, key) = match role {
        Role::Leader(topic, partition) => return find_leader(wire, topic, partition),
        Role::TransactionCoordinator(id) => (find_coordinator::KEY_TRANSACTION, id),
        Role::GroupCoordinator(group) => (find_coordinator::KEY_GROUP, group),
    };
    let request = find_coordinator::Request {
        key_type,
        coordinator_keys: vec![key.into()],
        ..Default::default()
    };
    let found = &wire.ask::<find_coordinator::Api>(&request)?.coordinators[0];
    match found.error_code {
        ErrorCode::None => Ok(found.node_id),
        code => Err(io::Error::other(format!(
            "{code:?}: {:?}",
            found.error_message
        ))),
    }
}

fn find_leader(wire: &mut Wire, topic: &str, partition: i32) -> io::Result<BrokerId> {
    let request = metadata::Request {
        topics: Some(vec![MetadataRequestTopic {
            name: Some(topic.into()),
            ..Default::default()
        }]),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    let topic = &wire.ask::<metadata::Api>(&request)?.topics[0];
    match topic.partitions.get(partition as usize) {
        Some(found) if found.leader_id != BrokerId::NONE => Ok(found.leader_id),
        _ => Err(io::Error::other("the partition has no leader")),
    }
}
