//! Starts and restarts the nodes, and waits until they are ready.

use std::net::SocketAddr;
use std::time::Duration;
use std::{env, io};

use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout};

use klamm_client::{Admin, Client, ClientError};
use klamm_dev::{Addresses, Node};
use klamm_rest::Endpoint;

use super::directory::Directory;
use super::fixed::FixedListener;
use super::node::NodeProcess;
use super::port::{self, Port};
use super::settings::{Settings, voter_count};
use crate::error::CliError;
use crate::health;

/// How long a start or an election may take on an overloaded machine.
pub const WAIT_MAX: Duration = Duration::from_secs(60);
/// A request may go to a paused node, and is repeated after this time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Dropping it kills the nodes, and then removes their directory.
pub struct Cluster {
    nodes: Vec<NodeProcess>,
    directory: Directory,
    _ports: Vec<Port>,
}

impl Cluster {
    /// Returns when each node is ready, and knows that the others are.
    pub async fn start(
        count: i32,
        overrides: &[(String, String)],
        fixed: &[FixedListener],
    ) -> Result<Cluster, CliError> {
        // Once an upgrade has replaced the file, the system no longer tells its path.
        let program =
            env::current_exe().map_err(|error| CliError::io("can't find this program", error))?;
        let directory = Directory::create()
            .map_err(|error| CliError::io("can't create a temporary directory", error))?;
        let ports: io::Result<Vec<_>> = (0..4 * count).map(|_| Port::reserve()).collect();
        let ports = ports.map_err(port::unavailable)?;
        let addresses = Vec::from_iter(ports.iter().map(|it| it.address));
        let (peers, listeners) = addresses.split_at(count as usize);
        let settings = Settings::of_cluster(peers, overrides);
        let nodes = (1..)
            .zip(peers)
            .zip(listeners.as_chunks().0)
            .map(|((id, peer), listeners)| {
                let node = Node::new(id, *listeners, directory.path());
                let settings = settings.of_node(&node, *peer, fixed.get(id as usize - 1));
                NodeProcess::new(node, program.clone(), settings)
            });
        let mut cluster = Cluster {
            nodes: nodes.collect(),
            directory,
            _ports: ports,
        };
        cluster.nodes.iter_mut().try_for_each(NodeProcess::start)?;
        cluster.await_readiness().await?;
        for node in cluster.running() {
            cluster
                .wait_for("the nodes to know each other", || {
                    check_brokers(&node, peers.len())
                })
                .await?;
        }
        Ok(cluster)
    }

    pub fn addresses(&self, control: SocketAddr) -> Addresses {
        let nodes = self.nodes.iter().map(|it| it.node.clone());
        Addresses::new(nodes.collect(), control, self.directory.path())
    }

    pub fn node(&mut self, id: i32) -> Result<&mut NodeProcess, CliError> {
        let count = self.nodes.len();
        let found = self.nodes.iter_mut().find(|it| it.node.id == id);
        found.ok_or_else(|| {
            CliError::failed(format!("there is no node {id}: the highest ID is {count}"))
        })
    }

    /// Describes the end of a node that wasn't asked to end, once.
    pub fn take_exit(&mut self) -> Option<String> {
        self.nodes.iter_mut().find_map(NodeProcess::take_exit)
    }

    pub async fn restart(&mut self, id: i32) -> Result<(), CliError> {
        let node = self.node(id)?;
        if node.is_running() {
            node.signal(Signal::TERM)?;
            let deadline = Instant::now() + WAIT_MAX;
            while node.take_exit().is_none() && Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
            }
        }
        node.start()?;
        match self.has_majority() {
            true => self.await_readiness().await,
            // The restart that completes the majority waits for this node too.
            false => Ok(()),
        }
    }

    /// `None` unless a running node is known to lead the partition now.
    pub async fn leader(&self, topic: &str, partition: i32) -> Result<Option<i32>, CliError> {
        if !self.has_majority() {
            return Err(CliError::failed(
                "too many nodes are down to elect a leader",
            ));
        }
        let running = self.running();
        let describe = async { connect(&running[0]).await?.describe_topic(topic).await };
        let described = match timeout(ATTEMPT_TIMEOUT, describe).await {
            Ok(Ok(described)) => described,
            Ok(Err(error)) if error.is_unknown_topic() || !error.is_retriable() => {
                return Err(error.into());
            }
            _ => return Ok(None),
        };
        let Some(found) = described.partitions.iter().find(|it| it.index == partition) else {
            return Err(CliError::failed(format!(
                "{topic} has no partition {partition}"
            )));
        };
        Ok(found
            .leader
            .map(|it| it.0)
            .filter(|id| running.iter().any(|it| it.id == *id)))
    }

    fn running(&self) -> Vec<Node> {
        let running = self.nodes.iter().filter(|it| it.is_running());
        running.map(|it| it.node.clone()).collect()
    }

    fn has_majority(&self) -> bool {
        let voters = &self.nodes[..voter_count(self.nodes.len())];
        2 * voters.iter().filter(|it| it.is_running()).count() > voters.len()
    }

    async fn await_readiness(&mut self) -> Result<(), CliError> {
        for node in self.running() {
            let endpoint = Endpoint {
                addresses: node.http.to_string(),
                ..Endpoint::default()
            };
            self.wait_for(&format!("node {}", node.id), || health::check(&endpoint))
                .await?;
        }
        Ok(())
    }

    /// Repeats the attempt until it succeeds, a node fails, or the time is up.
    async fn wait_for(
        &mut self,
        subject: &str,
        attempt: impl AsyncFn() -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let began = Instant::now();
        loop {
            let reason = match timeout(ATTEMPT_TIMEOUT, attempt()).await {
                Ok(Ok(())) => return Ok(()),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer".to_owned(),
            };
            if let Some(exit) = self.take_exit() {
                return Err(CliError::failed(exit));
            }
            if began.elapsed() > WAIT_MAX {
                return Err(CliError::failed(format!(
                    "timed out waiting for {subject}: {reason}"
                )));
            }
            sleep(POLL_INTERVAL.max(began.elapsed() / 30)).await;
        }
    }
}

/// Fails unless the node knows of this many active brokers.
async fn check_brokers(node: &Node, expected: usize) -> Result<(), CliError> {
    let brokers = connect(node).await?.describe_cluster().await?.brokers;
    match brokers.iter().filter(|it| !it.is_fenced).count() {
        active if active == expected => Ok(()),
        active => Err(CliError::failed(format!(
            "node {} knows only {active}",
            node.id
        ))),
    }
}

async fn connect(node: &Node) -> Result<Admin, ClientError> {
    Ok(Client::connect(node.native.to_string().as_str())
        .await?
        .admin())
}
