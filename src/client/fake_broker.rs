//! An in-memory broker for the client's tests, which breaks connections and responses on demand.
//!
//! It speaks the real protocol over TCP and checks batches and sequence numbers like a real broker. So its logs show
//! at the end whether the client delivered every record once and in order.

mod connection;
mod fetch;
mod log;
mod metadata;
mod transactions;

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, TopicId};
use klamm_protocol::produce;

pub use log::FakeLog;
use transactions::FakeCoordinator;

/// The only topic that it has.
pub const TOPIC: &str = "t";

/// The fault to inject into a Produce or EndTxn request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    /// The connection is closed before the append.
    DropBefore,
    /// The connection is closed after the append.
    DropAfter,
    /// This error, without an append.
    Error(ErrorCode),
    /// This error, after the append.
    ErrorAfter(ErrorCode),
    /// No answer.
    Silence,
    /// Bytes that aren't a response.
    Garbage,
}

type Script = Box<dyn FnMut(&produce::PartitionProduceData) -> Fault + Send>;

pub struct State {
    pub logs: Vec<FakeLog>,
    pub script: Script,
    pub coordinator: FakeCoordinator,
    pub fetch_error: Option<ErrorCode>,
    /// If not, new connections get no answer.
    pub completes_handshake: bool,
    /// The number of connections so far.
    pub connections: usize,
    /// All fetch requests so far.
    pub fetches: Vec<klamm_protocol::fetch::Request>,
    /// The offset that ListOffsets returns instead of the real one.
    pub listed_offset: Option<i64>,
    /// How many more ListOffsets requests get NOT_LEADER_OR_FOLLOWER, although Metadata names this broker as the
    /// leader.
    pub refused_list_offsets: usize,
    /// Whether a fetch response has each partition twice.
    pub answers_twice: bool,
    /// Whether the topic is missing.
    pub deleted: bool,
    /// If set, Metadata requests for topics get no answer.
    pub metadata_held: bool,
    /// If set, Produce requests wait.
    pub held: bool,
    /// The number of Produce requests that have waited.
    pub held_requests: usize,
    /// If set, Metadata names broker 2 as the leader of everything, at this port.
    pub led_at: Option<u16>,
    /// The cluster as Metadata reports it. `None`: this broker is the only one.
    pub view: Option<View>,
    /// Changes when the topic is recreated.
    pub topic_id: TopicId,
    /// The topics from CreateTopics requests, and the delay of their responses.
    pub created: Vec<String>,
    pub create_delay: Duration,
    pub produce_requests: usize,
    pub metadata_requests: usize,
    /// Further names under which Metadata describes the topic.
    pub aliases: Vec<String>,
    pub cluster_id: &'static str,
    next_producer_id: i64,
    port: u16,
}

/// A cluster, as one of its brokers sees it.
#[derive(Clone)]
pub struct View {
    /// The ports of its brokers, from broker 1 on.
    pub ports: Vec<u16>,
    /// The leader of all partitions, and its epoch.
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
    pub controller: BrokerId,
}

pub struct FakeBroker {
    state: Arc<Mutex<State>>,
    released: Arc<Notify>,
    pub address: String,
    task: tokio::task::JoinHandle<()>,
}

impl Drop for FakeBroker {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl FakeBroker {
    pub async fn start(partitions: usize) -> FakeBroker {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Arc::new(Mutex::new(State {
            logs: (0..partitions).map(|_| FakeLog::default()).collect(),
            script: Box::new(|_| Fault::None),
            coordinator: FakeCoordinator::default(),
            fetch_error: None,
            completes_handshake: true,
            connections: 0,
            fetches: Vec::new(),
            listed_offset: None,
            refused_list_offsets: 0,
            answers_twice: false,
            deleted: false,
            metadata_held: false,
            held: false,
            held_requests: 0,
            led_at: None,
            view: None,
            topic_id: TopicId::NONE,
            created: Vec::new(),
            create_delay: Duration::ZERO,
            produce_requests: 0,
            metadata_requests: 0,
            aliases: Vec::new(),
            cluster_id: "fake",
            next_producer_id: 1000,
            port,
        }));
        let released = Arc::new(Notify::new());
        FakeBroker {
            task: tokio::spawn(listen(listener, state.clone(), released.clone())),
            state,
            released,
            address: format!("127.0.0.1:{port}"),
        }
    }

    /// Brokers 1 and 2 of a cluster. Broker 1 is cut off and still considers itself the leader; broker 2 is its
    /// successor.
    pub async fn start_split(partitions: usize) -> [FakeBroker; 2] {
        let brokers = [Self::start(partitions).await, Self::start(partitions).await];
        let ports: Vec<u16> = brokers.iter().map(|broker| broker.state().port).collect();
        for (broker, number) in brokers.iter().zip(1..) {
            broker.state().view = Some(View {
                ports: ports.clone(),
                leader: BrokerId(number),
                epoch: LeaderEpoch(number),
                controller: BrokerId(number),
            });
        }
        brokers
    }

    /// Deletes the topic and creates it again.
    pub fn recreate_topic(&self, partitions: usize) {
        let mut state = self.state();
        state.topic_id = TopicId::random();
        state.logs = (0..partitions).map(|_| FakeLog::default()).collect();
    }

    /// Closes all connections, and accepts no new ones.
    pub async fn stop(&mut self) {
        self.task.abort();
        let _ = (&mut self.task).await;
    }

    /// Accepts connections again, with the same state and address.
    pub async fn restart(&mut self) {
        let listener = TcpListener::bind(&self.address).await.unwrap();
        self.task = tokio::spawn(listen(listener, self.state.clone(), self.released.clone()));
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn script(
        &self,
        script: impl FnMut(&produce::PartitionProduceData) -> Fault + Send + 'static,
    ) {
        self.state().script = Box::new(script);
    }

    /// Applies these faults to the next Produce requests in order, and `then` to all later ones.
    pub fn fail(
        &self,
        next: impl IntoIterator<Item = Fault, IntoIter: Send + 'static>,
        then: Fault,
    ) {
        let mut next = next.into_iter();
        self.script(move |_| next.next().unwrap_or(then));
    }

    /// Continues the Produce requests that wait.
    pub fn release(&self) {
        self.state().held = false;
        self.released.notify_waiters();
    }

    /// The values of a partition's records, in order.
    pub fn values(&self, partition: usize) -> Vec<String> {
        let state = self.state();
        let mut values = Vec::new();
        for batch in &state.logs[partition].batches {
            let records = batch.records(1 << 26).unwrap();
            for record in &records {
                let value = record.unwrap().value.unwrap();
                values.push(String::from_utf8(value.to_vec()).unwrap());
            }
        }
        values
    }
}

async fn listen(listener: TcpListener, state: Arc<Mutex<State>>, released: Arc<Notify>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        state.lock().unwrap().connections += 1;
        connections.spawn(connection::serve(stream, state.clone(), released.clone()));
    }
}
