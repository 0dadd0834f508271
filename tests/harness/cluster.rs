//! Three nodes or more, each a process.

mod metadata;
mod records;

use std::net::SocketAddr;
use std::time::Duration;

use klamm_client::{Client, ClientConfig, ClientError};
use klamm_model::{BrokerId, PartitionId};
use rustix::process::Signal;

use crate::network::Network;
use crate::node::{Node, free_address};
use crate::{binary, eventually, log_files};

/// The setting with which consumers read from the replica in their [`rack`].
pub const RACK_AWARE: (&str, &str) = ("KLAMM__CLUSTER__REPLICA_SELECTOR", "rack-aware");

/// The voters, and all nodes of most clusters.
pub const NODES: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];

/// The settings of all nodes, unless a test changes them.
const COMMON: [(&str, &str); 2] = [
    // So that all groups have the same coordinator.
    ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
    ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
];
/// Off, unless a test turns it on: most of them place replicas themselves.
const BALANCES: &str = "KLAMM__CLUSTER__BALANCE_BY_DEFAULT";
/// Turns it on, and makes it quick. The machine's disk may be full of other things.
pub const EAGER_BALANCER: [(&str, &str); 4] = [
    (BALANCES, "true"),
    ("KLAMM__CLUSTER__BALANCE_INTERVAL_MS", "300"),
    ("KLAMM__CLUSTER__BALANCE_DEAD_AFTER_MS", "8000"),
    ("KLAMM__CLUSTER__BALANCE_DISK_PERCENT_MAX", "100"),
];
/// High, unless a test sets it: tests run side by side, so any node may be starved for a while.
const SLOW_NODE_MS: &str = "KLAMM__CLUSTER__SLOW_NODE_MS";
/// Its default.
pub const FINDS_SLOW_NODES: (&str, &str) = (SLOW_NODE_MS, "100");
const SECRET: &str = "KLAMM__CLUSTER__SECRET";
const PEER_BIND: &str = "KLAMM__LISTENERS__PEER__BIND";

fn with_common<'a>(settings: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    // Earlier releases don't know these keys, and the clusters that they found don't balance themselves.
    let is_earlier = settings.iter().any(|(key, _)| *key == binary::OVERRIDE);
    let mut newer = vec![(BALANCES, "false"), (SLOW_NODE_MS, "3000")];
    newer.retain(|_| !is_earlier);
    [&COMMON, &newer[..], settings].concat()
}

/// Nodes 1, 2 and so on, of which the first three are voters. Each has its own rack.
pub struct Cluster {
    nodes: Vec<Node>,
    /// Where each of them listens for the others.
    peer_addresses: Vec<String>,
    /// The environment of nodes that join.
    for_later_nodes: Vec<(String, String)>,
}

impl Cluster {
    pub fn start() -> Cluster {
        Cluster::start_nodes(NODES.len())
    }

    /// The same with [`RACK_AWARE`].
    pub fn start_rack_aware() -> Cluster {
        Cluster::start_with(NODES.len(), |_, _, address| address.into(), &[RACK_AWARE])
    }

    pub fn start_nodes(count: usize) -> Cluster {
        Cluster::start_with(count, |_, _, address| address.into(), &[])
    }

    /// `route` returns the address at which the first node reaches the second one, which listens at the given
    /// address. The settings are environment variables of all nodes.
    pub fn start_with(
        count: usize,
        mut route: impl FnMut(BrokerId, BrokerId, &str) -> String,
        settings: &[(&str, &str)],
    ) -> Cluster {
        let addresses: Vec<String> = (0..count).map(|_| free_address()).collect();
        let ids = (1..).map(BrokerId);
        let replicated = [
            (SECRET, "a secret that only tests use, no cluster"),
            ("KLAMM__TOPICS__DEFAULT_REPLICATION_FACTOR", "3"),
            ("KLAMM__TOPICS__MIN_INSYNC_REPLICAS", "2"),
        ];
        let shared = with_common(&[&replicated, settings].concat());
        let launch = |(id, address): (BrokerId, &String)| {
            let reach = |(to, address): (BrokerId, &String)| match to == id {
                true => format!("{to}@{address}"),
                false => format!("{to}@{}", route(id, to, address)),
            };
            let nodes: Vec<String> = ids.clone().zip(&addresses).map(reach).collect();
            let (number, nodes, rack) = (id.to_string(), nodes.join(","), rack(id));
            let own: &[(&str, &str)] = &[
                ("KLAMM__NODE__ID", &*number),
                ("KLAMM__CLUSTER__NODES", &nodes),
                ("KLAMM__CLUSTER__VOTERS", "1,2,3"),
                (PEER_BIND, address),
                ("KLAMM__NODE__RACK", &rack),
            ];
            Node::launch_with(&[own, &shared].concat())
        };
        let mut nodes: Vec<Node> = ids.clone().zip(&addresses).map(launch).collect();
        nodes.iter_mut().for_each(Node::await_listening);
        Cluster::of(nodes, addresses, &shared)
    }

    /// One node without any setting for a cluster, which others can [join](Cluster::join).
    pub fn start_single(settings: &[(&str, &str)]) -> Cluster {
        let (address, shared) = (free_address(), with_common(settings));
        let node = Node::start_with(&[&shared[..], &[(PEER_BIND, &address)]].concat());
        Cluster::of(vec![node], vec![address], &shared)
    }

    fn of(nodes: Vec<Node>, peer_addresses: Vec<String>, shared: &[(&str, &str)]) -> Cluster {
        let shared = shared
            .iter()
            .filter(|(key, _)| *key != binary::OVERRIDE)
            .map(|(key, value)| (key.to_string(), value.to_string()));
        Cluster {
            nodes,
            peer_addresses,
            for_later_nodes: shared.collect(),
        }
    }

    /// Starts a further node of this build that knows only the first one, and returns when it is a broker of the cluster.
    pub fn join(&mut self) -> BrokerId {
        let id = self.begin_join();
        let node = self.node(id);
        node.await_listening();
        // It binds its ports before it registers.
        let registration = node.data_dir().join("registration");
        eventually("the new node has registered", || registration.exists());
        id
    }

    /// The same, but returns at once.
    pub fn begin_join(&mut self) -> BrokerId {
        let (address, seed) = (free_address(), format!("1@{}", self.peer_addresses[0]));
        self.launch_next(&seed, &address, &address)
    }

    /// The same with proxies on all its links.
    pub fn begin_join_through(&mut self, network: &mut Network) -> BrokerId {
        let (id, address, earlier) = (self.next_id(), free_address(), self.ids());
        let seeds = earlier.iter().zip(&self.peer_addresses);
        let seeds = seeds.map(|(to, at)| format!("{to}@{}", network.add_link(id, *to, at)));
        let seeds = Vec::from_iter(seeds).join(",");
        let advertised = network.add_shared_link(&earlier, id, &address);
        self.launch_next(&seeds, &address, &advertised)
    }

    pub fn peer_address(&self, id: BrokerId) -> &str {
        &self.peer_addresses[id.0 as usize - 1]
    }

    fn launch_next(&mut self, seeds: &str, address: &str, advertised: &str) -> BrokerId {
        if !self.for_later_nodes.iter().any(|(key, _)| key == SECRET) {
            let generated = self.nodes[0].data_dir().join("cluster.secret");
            let secret = std::fs::read_to_string(generated).unwrap();
            self.for_later_nodes
                .push((SECRET.into(), secret.trim().into()));
        }
        let id = self.next_id();
        let (number, rack) = (id.to_string(), rack(id));
        let own = [
            ("KLAMM__NODE__ID", &*number),
            ("KLAMM__NODE__RACK", &rack),
            ("KLAMM__CLUSTER__NODES", seeds),
            (PEER_BIND, address),
            ("KLAMM__LISTENERS__PEER__ADVERTISED", advertised),
        ];
        let shared = self
            .for_later_nodes
            .iter()
            .map(|(key, value)| (&**key, &**value));
        self.nodes
            .push(Node::launch_with(&Vec::from_iter(shared.chain(own))));
        self.peer_addresses.push(address.into());
        id
    }

    /// Ends the node that has joined last, and removes its data. The next one to join gets its id.
    pub fn discard_last(&mut self) {
        self.nodes.pop();
        self.peer_addresses.pop();
    }

    pub fn ids(&self) -> Vec<BrokerId> {
        (1..self.next_id().0).map(BrokerId).collect()
    }

    fn next_id(&self) -> BrokerId {
        BrokerId(self.nodes.len() as i32 + 1)
    }

    /// Restarts the nodes with HTTP listeners on fixed ports, and returns their addresses.
    pub fn serve_http(&mut self) -> Vec<SocketAddr> {
        let addresses: Vec<String> = NODES.iter().map(|_| free_address()).collect();
        for (id, address) in NODES.iter().zip(&addresses) {
            self.node(*id).stop();
            self.node(*id)
                .configure(&[("KLAMM__LISTENERS__HTTP__BIND", address)]);
        }
        self.restart(&NODES);
        addresses.iter().map(|it| it.parse().unwrap()).collect()
    }

    /// Blocks until no node is fenced. A node listens a moment before that.
    pub fn when_active(self) -> Cluster {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime
            .unwrap()
            .block_on(async { self.await_all_active(&self.client().await).await });
        self
    }

    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    pub fn node(&mut self, id: BrokerId) -> &mut Node {
        &mut self.nodes[index(id)]
    }

    /// No node has ended by itself.
    pub fn assert_running(&mut self) {
        for (id, node) in (1..).zip(&mut self.nodes) {
            assert!(node.is_running(), "node {id} has ended by itself");
        }
    }

    /// Starts nodes that have ended, and returns when all of them listen.
    pub fn restart(&mut self, nodes: &[BrokerId]) {
        for id in nodes {
            self.node(*id).launch();
        }
        for id in nodes {
            self.node(*id).await_listening();
        }
    }

    /// Kills all running nodes, so that none of them notices the end of another.
    pub fn kill_all(&mut self) {
        let mut running = Vec::from_iter(&mut self.nodes);
        running.retain_mut(|node| node.is_running());
        running.iter().for_each(|node| node.signal(Signal::STOP));
        running.into_iter().for_each(|node| node.kill());
    }

    /// Stops all nodes in good order, at the same time.
    pub fn stop(&mut self) {
        self.nodes.iter().for_each(|node| node.signal(Signal::TERM));
        for node in &mut self.nodes {
            node.wait();
        }
    }

    /// The addresses for Klamm's own clients.
    pub fn bootstrap(&self) -> String {
        let addresses: Vec<&str> = self.nodes.iter().map(|node| &node.address[..]).collect();
        addresses.join(",")
    }

    /// The addresses for Kafka's clients.
    pub fn kafka_bootstrap(&self) -> String {
        let addresses: Vec<&str> = self.nodes.iter().map(|node| &node.kafka[..]).collect();
        addresses.join(",")
    }

    pub async fn client(&self) -> Client {
        connect(&self.bootstrap()).await.unwrap()
    }

    /// A client that asks this node first.
    pub async fn client_of(&self, id: BrokerId) -> Client {
        connect(&self.nodes[index(id)].address).await.unwrap()
    }

    /// The replicas of the only partition, on the voters, have the same bytes.
    pub fn assert_replicas_equal(&self) {
        assert_equal("the only partition", &NODES.map(|id| self.log(id)));
    }

    /// All replicas of a partition have the same bytes. The nodes must have ended.
    pub fn assert_replicas_of_equal(&self, partition: PartitionId) {
        let log = |node: &Node| log_files::batches(&node.log_dir(partition));
        let logs: Vec<Vec<u8>> = self.nodes.iter().map(log).collect();
        assert!(!logs[0].is_empty(), "{partition} is empty");
        assert_equal(&partition.to_string(), &logs);
    }

    /// The batches of the only partition's log on a node.
    pub fn log(&self, id: BrokerId) -> Vec<u8> {
        let dirs = self.nodes[index(id)].logs_of_partition(0);
        let [dir] = &dirs[..] else {
            panic!("{dirs:?}");
        };
        log_files::batches(dir)
    }

    /// The number of corrupt logs that a node has put into quarantine.
    pub fn quarantined(&self, id: BrokerId) -> usize {
        let quarantine = self.nodes[index(id)].data_dir().join("quarantine");
        let entries = std::fs::read_dir(quarantine).into_iter().flatten();
        entries
            .flatten()
            .filter(|it| it.file_name() != "cuts")
            .count()
    }
}

impl Drop for Cluster {
    /// A failed test leaves the data on disk, since its failure may be hard to repeat.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let kept = Vec::from_iter(self.nodes.iter_mut().map(Node::keep_data));
            eprintln!("the nodes' data are in {kept:?}");
        }
    }
}

/// The rack of a node.
pub fn rack(node: BrokerId) -> String {
    format!("rack-{node}")
}

async fn connect(bootstrap: &str) -> Result<Client, ClientError> {
    let config = ClientConfig {
        retry_backoff: Duration::from_millis(10),
        retry_backoff_max: Duration::from_millis(100),
        ..ClientConfig::from(bootstrap)
    };
    Client::connect(config).await
}

fn index(node: BrokerId) -> usize {
    node.0 as usize - 1
}

fn assert_equal(name: &str, logs: &[Vec<u8>]) {
    for (log, id) in logs.iter().zip(1..) {
        let same = log.iter().zip(&logs[0]).take_while(|(a, b)| a == b).count();
        assert!(
            *log == logs[0],
            "the replicas of {name} on nodes 1 and {id} have {} and {} bytes, of which the first {same} are the same",
            logs[0].len(),
            log.len()
        );
    }
}
