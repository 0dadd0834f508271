//! The client: its connections to the brokers, and the choice of a broker for each request.

mod bootstrap;
mod config;
mod topics;

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

pub use config::ClientConfig;
pub(super) use topics::{TOPIC_PROPAGATION, is_stale_metadata, leader_in};

use super::admin::check_code;
use super::connection::{Connection, Purpose};
use super::metadata::{BrokerAddress, Cache};
use super::node::{self, NodeDialer};
use super::{
    Admin, Appender, ClientError, Consumer, ConsumerConfig, Producer, ProducerConfig, Security,
    TransactionConfig,
};
use klamm_model::{BrokerId, Caller, Isolation, lock};
use klamm_protocol::{Api, Encoding, act_as, metadata};

/// The code of an `async fn` is compiled again in each crate that awaits it, and that of a boxed future only here. So large
/// functions that are off the paths of records return this.
pub(super) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// How long the first broker has to answer before the next one is asked.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The factor by which that timeout grows when no broker has answered.
const ATTEMPT_TIMEOUT_GROWTH: u32 = 4;

/// After this time a response is late, and the client checks whether another broker leads the partition: a leader
/// that hangs keeps its connections and never answers.
pub(super) const LATE_AFTER: Duration = Duration::from_millis(500);
/// How often that check is repeated.
pub(super) const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The upper limit for all durations in configs. Adding it to an `Instant` doesn't overflow.
pub(super) const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 60 * 60);

/// A client of one cluster. Clones share connections and metadata.
#[derive(Clone, Debug)]
pub struct Client {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    config: ClientConfig,
    access: Access,
    bootstrap: Vec<String>,
    cluster_id: Mutex<Option<String>>,
    cache: Mutex<Cache>,
    /// By address and purpose.
    slots: Mutex<HashMap<(String, Purpose), Arc<Slot>>>,
    /// The broker that answered the last request to any broker. It is asked first the next time, so that a broker
    /// that hangs delays only one request.
    last_responsive: Mutex<Option<String>>,
    /// Held during a metadata request, so that concurrent callers share one request.
    refresh_lock: tokio::sync::Mutex<()>,
    /// The number of cross-checks so far, by which they alternate between the brokers.
    cross_checks: AtomicUsize,
    /// See [`Client::unacknowledged_loss`].
    unacknowledged_loss: OnceLock<ClientError>,
}

/// How a client reaches brokers.
#[derive(Clone, Debug)]
enum Access {
    /// At the addresses that they advertise.
    Listeners(Security),
    /// Likewise, in Kafka's encoding.
    Kafka(Security),
    /// By their ids, as one of them.
    Nodes(Arc<dyn NodeDialer>),
    /// Likewise, but with the rights of one of its users.
    NodesFor(Arc<dyn NodeDialer>, Caller),
}

/// The place of one connection, which is opened again when it is lost.
#[derive(Debug, Default)]
struct Slot {
    state: tokio::sync::Mutex<SlotState>,
    /// The last error, and the end of its backoff. Not in the state, which is locked during a backoff.
    backoff: Mutex<Option<(ClientError, Instant)>>,
}

impl Slot {
    fn recent_failure(&self) -> Option<ClientError> {
        let backoff = lock(&self.backoff);
        let (error, until) = backoff.as_ref()?;
        (Instant::now() < *until).then(|| error.clone())
    }
}

#[derive(Debug, Default)]
struct SlotState {
    connection: Option<Arc<Connection>>,
    /// Failed attempts since the last successful one.
    failures: u32,
    /// The last failed attempt. Callers that waited for it share its error.
    last_failure: Option<(Instant, ClientError)>,
}

impl Client {
    /// Connects to a cluster, trying each bootstrap address. A bootstrap string is enough as the config.
    pub async fn connect(config: impl Into<ClientConfig>) -> Result<Client, ClientError> {
        Client::connect_with(config, Security::default()).await
    }

    /// Like [`Client::connect`], with TLS or credentials.
    pub async fn connect_with(
        config: impl Into<ClientConfig>,
        security: Security,
    ) -> Result<Client, ClientError> {
        let config = config.into().bounded();
        let bootstrap = config.bootstrap_addresses()?;
        let client = Client::new(config, bootstrap, Access::Listeners(security));
        client
            .refresh_cluster()
            .await
            .map_err(bootstrap::with_hint)?;
        Ok(client)
    }

    /// For the source of a mirror. Only the requests that Apache Kafka has work, and each address needs its port.
    #[doc(hidden)]
    pub async fn connect_to_kafka(
        config: ClientConfig,
        security: Security,
    ) -> Result<Client, ClientError> {
        let config = config.bounded();
        let bootstrap = config.bootstrap_addresses()?;
        let client = Client::new(config, bootstrap, Access::Kafka(security));
        client.refresh_cluster().await?;
        Ok(client)
    }

    /// For a node that is a client of its own cluster. It connects at its first use, and asks this node first.
    #[doc(hidden)]
    pub fn of_node(node: BrokerId, dialer: Arc<dyn NodeDialer>) -> Client {
        let config = ClientConfig {
            bootstrap: node::address_of(node),
            client_id: format!("klamm-node-{node}"),
            ..ClientConfig::default()
        };
        let bootstrap = vec![config.bootstrap.clone()];
        Client::new(config, bootstrap, Access::Nodes(dialer))
    }

    /// Like [`Client::of_node`], for a user whom the node has authenticated. Brokers apply that user's ACLs and quotas.
    #[doc(hidden)]
    pub fn of_node_for(
        caller: Caller,
        node: BrokerId,
        dialer: Arc<dyn NodeDialer>,
        config: ClientConfig,
    ) -> Client {
        let bootstrap = vec![node::address_of(node)];
        Client::new(config, bootstrap, Access::NodesFor(dialer, caller))
    }

    /// Another client of the same cluster, which connects at its first use. A connection lives on the runtime that opens
    /// it, so a runtime that may end needs a client of its own. `config.bootstrap` is ignored.
    #[doc(hidden)]
    pub fn with_own_connections(&self, config: ClientConfig) -> Client {
        let Inner {
            bootstrap, access, ..
        } = &*self.inner;
        Client::new(config.bounded(), bootstrap.clone(), access.clone())
    }

    fn new(config: ClientConfig, bootstrap: Vec<String>, access: Access) -> Client {
        Client {
            inner: Arc::new(Inner {
                config,
                access,
                bootstrap,
                cluster_id: Mutex::default(),
                cache: Mutex::default(),
                slots: Mutex::default(),
                last_responsive: Mutex::default(),
                refresh_lock: tokio::sync::Mutex::default(),
                cross_checks: AtomicUsize::new(0),
                unacknowledged_loss: OnceLock::new(),
            }),
        }
    }

    /// Creates a producer on this client's connections.
    pub fn producer(&self, config: ProducerConfig) -> Producer {
        self.transactional_producer(config, TransactionConfig::default())
    }

    /// Appends to a partition only at an expected offset.
    pub fn appender(&self, topic: &str, partition: i32) -> Appender {
        Appender::new(self.clone(), topic, partition)
    }

    /// Creates a consumer of committed records, which reads nothing until it has partitions or a group.
    pub fn consumer(&self, config: ConsumerConfig) -> Consumer {
        self.consumer_with_isolation(config, Isolation::ReadCommitted)
    }

    /// The administration API.
    pub fn admin(&self) -> Admin {
        Admin::new(self.clone())
    }

    /// The cluster's id, from the first broker that answered.
    pub fn cluster_id(&self) -> String {
        lock(&self.inner.cluster_id).clone().unwrap_or_default()
    }

    /// The error of a connection that ended soon after it had sent records with [`Acks::None`](crate::Acks::None), which
    /// may be lost. A broker that refuses such records can only say so by closing the connection.
    pub async fn unacknowledged_loss(&self) -> Option<ClientError> {
        let slots = Vec::from_iter(lock(&self.inner.slots).values().cloned());
        for slot in slots {
            if let Some(connection) = &slot.state.lock().await.connection {
                self.note_loss(connection);
            }
        }
        self.inner.unacknowledged_loss.get().cloned()
    }

    fn note_loss(&self, connection: &Connection) {
        if let Some(error) = connection.one_way_loss() {
            self.inner.unacknowledged_loss.get_or_init(|| error);
        }
    }

    pub(super) fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// A connection to a broker by its id.
    pub(super) async fn broker(
        &self,
        id: BrokerId,
        purpose: Purpose,
    ) -> Result<Arc<Connection>, ClientError> {
        self.connection(&self.address_of(id)?, purpose).await
    }

    /// Like [`Client::broker`], but during the backoff after a failed attempt it returns that error at once. For callers
    /// that retry soon, and may be told another broker by then.
    pub(super) async fn broker_without_backoff(
        &self,
        id: BrokerId,
        purpose: Purpose,
    ) -> Result<Arc<Connection>, ClientError> {
        let key = (self.address_of(id)?, purpose);
        let slot = lock(&self.inner.slots).get(&key).cloned();
        match slot.and_then(|slot| slot.recent_failure()) {
            Some(error) => Err(error),
            None => self.connection(&key.0, purpose).await,
        }
    }

    /// A new connection to a broker, which is closed when the caller drops it.
    pub(super) async fn unshared_connection(
        &self,
        id: BrokerId,
    ) -> Result<Arc<Connection>, ClientError> {
        self.open(&self.address_of(id)?).await
    }

    fn open<'a>(&'a self, address: &'a str) -> Boxed<'a, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move {
            let config = &self.inner.config;
            let connection = match &self.inner.access {
                Access::Listeners(security) => Connection::open(address, config, security).await?,
                Access::Kafka(security) => {
                    Connection::open_in(Encoding::Kafka, address, config, security).await?
                }
                Access::Nodes(dialer) => {
                    Connection::open_from_node(address, config, &**dialer).await?
                }
                Access::NodesFor(dialer, caller) => {
                    let connection = Connection::open_from_node(address, config, &**dialer).await?;
                    let request = node::act_as(caller);
                    let response = connection.call::<act_as::Api>(&request, Duration::ZERO);
                    let response = response.await?;
                    check_code(
                        address,
                        "ActAs",
                        response.error_code,
                        response.error_message,
                    )?;
                    connection
                }
            };
            self.check_cluster(address, connection)
        })
    }

    /// The address under which this client knows a broker.
    fn address(&self, broker: &BrokerAddress) -> String {
        match self.inner.access {
            Access::Listeners(_) | Access::Kafka(_) => broker.to_string(),
            Access::Nodes(_) | Access::NodesFor(..) => node::address_of(broker.id),
        }
    }

    /// Refreshes the list of brokers if it lacks this one.
    pub(super) async fn learn_of(&self, id: BrokerId) -> Result<(), ClientError> {
        match self.address_of(id) {
            Ok(_) => Ok(()),
            Err(_) => self.refresh_cluster().await,
        }
    }

    fn address_of(&self, id: BrokerId) -> Result<String, ClientError> {
        let cache = lock(&self.inner.cache);
        let address = cache.brokers.get(&id).map(|it| self.address(it));
        address.ok_or_else(|| ClientError::NoBroker {
            addresses: format!("id {id}"),
            reason: "the cluster has no running broker with this id".into(),
        })
    }

    /// Returns the open connection, or opens one. After a failure it waits for the backoff; all callers that wait
    /// meanwhile share the outcome.
    async fn connection(
        &self,
        address: &str,
        purpose: Purpose,
    ) -> Result<Arc<Connection>, ClientError> {
        let key = (address.to_string(), purpose);
        let slot = lock(&self.inner.slots).entry(key).or_default().clone();
        let since = Instant::now();
        let (backoff, mut slot) = (&slot.backoff, slot.state.lock().await);
        if let Some(connection) = &slot.connection {
            if !connection.is_lost() {
                return Ok(connection.clone());
            }
            self.note_loss(connection);
        }
        slot.connection = None;
        match &slot.last_failure {
            Some((at, error)) if *at > since => return Err(error.clone()),
            _ => {}
        }
        let retry_at = lock(backoff).as_ref().map(|(_, until)| *until);
        if let Some(retry_at) = retry_at {
            sleep_until(retry_at).await;
        }
        match self.open(address).await {
            Ok(connection) => {
                slot.failures = 0;
                *lock(backoff) = None;
                slot.last_failure = None;
                slot.connection = Some(connection.clone());
                Ok(connection)
            }
            Err(error) => {
                let now = Instant::now();
                slot.failures = slot.failures.saturating_add(1);
                let retry_at = now + self.inner.config.backoff(slot.failures);
                *lock(backoff) = Some((error.clone(), retry_at));
                slot.last_failure = Some((now, error.clone()));
                Err(error)
            }
        }
    }

    /// Refuses a broker of another cluster, which may have taken over the address.
    fn check_cluster(
        &self,
        address: &str,
        connection: Arc<Connection>,
    ) -> Result<Arc<Connection>, ClientError> {
        let is = connection.cluster_id();
        let mut known = lock(&self.inner.cluster_id);
        match known.get_or_insert_with(|| is.to_string()) {
            expected if expected == is => Ok(connection),
            expected => Err(ClientError::ForeignCluster {
                address: address.to_string(),
                is: is.to_string(),
                expected: expected.clone(),
            }),
        }
    }

    /// Asks any broker: first the one that answered last, then the known ones, then the bootstrap addresses. A
    /// broker that doesn't answer soon is skipped, and asked again with a longer timeout if no other one answers.
    pub(super) async fn call_any<A: Api>(
        &self,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        self.call_first_of::<A>(self.addresses(), request).await
    }

    fn addresses(&self) -> Vec<String> {
        let last_responsive = lock(&self.inner.last_responsive).clone();
        let cache = lock(&self.inner.cache);
        let known = cache.brokers.values().map(|it| self.address(it));
        order_addresses(last_responsive, known, &self.inner.bootstrap)
    }

    async fn call_first_of<A: Api>(
        &self,
        addresses: Vec<String>,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        let mut failure = None;
        let mut attempt_timeout = match addresses.len() {
            1 => FOREVER,
            _ => FIRST_ATTEMPT_TIMEOUT,
        };
        loop {
            let mut any_late = false;
            for address in &addresses {
                let call = self.call_address::<A>(address, request);
                match timeout(attempt_timeout, call).await {
                    Ok(Err(error)) if error.is_retriable() => failure = Some(error),
                    Ok(answer) => {
                        *lock(&self.inner.last_responsive) = Some(address.clone());
                        return answer;
                    }
                    Err(_) => any_late = true,
                }
            }
            if !any_late {
                break;
            }
            // Never longer than the request timeout of a single broker, which ends the call with its own error.
            attempt_timeout = (attempt_timeout * ATTEMPT_TIMEOUT_GROWTH).min(FOREVER);
        }
        Err(no_broker(&addresses, failure))
    }

    async fn call_address<A: Api>(
        &self,
        address: &str,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        let connection = self.connection(address, Purpose::Control).await?;
        connection.call::<A>(request, Duration::ZERO).await
    }

    /// Asks the controller. If it can't be reached, asks another broker, which forwards the request. The request
    /// may be a change, so it is sent to one broker only, however long that takes: a second one would see the
    /// effect of the first and refuse it.
    pub(super) async fn call_controller<A: Api>(
        &self,
        request: &A::Request,
        extra: Duration,
    ) -> Result<A::Response, ClientError> {
        let connection = self.controller_or_any().await?;
        connection.call::<A>(request, extra).await
    }

    pub(super) fn controller_or_any(&self) -> Boxed<'_, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move {
            match self.controller().await {
                Some(connection) => Ok(connection),
                None => self.any_connection().await,
            }
        })
    }

    /// A connection to the controller. If the known one can't be reached, to its successor.
    async fn controller(&self) -> Option<Arc<Connection>> {
        let known = lock(&self.inner.cache).controller;
        if let Some(id) = known
            && let Ok(connection) = self.broker(id, Purpose::Control).await
        {
            return Some(connection);
        }
        self.refresh_cluster().await.ok()?;
        let successor = lock(&self.inner.cache).controller;
        let successor = successor.filter(|id| Some(*id) != known)?;
        self.broker(successor, Purpose::Control).await.ok()
    }

    async fn any_connection(&self) -> Result<Arc<Connection>, ClientError> {
        let addresses = self.addresses();
        let mut failure = None;
        for address in &addresses {
            match self.connection(address, Purpose::Control).await {
                Err(error) if error.is_retriable() => failure = Some(error),
                answer => return answer,
            }
        }
        Err(no_broker(&addresses, failure))
    }

    /// Refreshes the list of brokers and the controller.
    fn refresh_cluster(&self) -> Boxed<'_, Result<(), ClientError>> {
        Box::pin(async move {
            let request = metadata::Request {
                topics: Some(Vec::new()),
                allow_auto_topic_creation: false,
                ..Default::default()
            };
            let response = self.call_any::<metadata::Api>(&request).await?;
            lock(&self.inner.cache).update(&response);
            Ok(())
        })
    }
}

/// The error when none of these brokers can be reached.
fn no_broker(addresses: &[String], failure: Option<ClientError>) -> ClientError {
    match (addresses.len(), failure) {
        (1, Some(failure)) => failure,
        (_, failure) => ClientError::NoBroker {
            addresses: addresses.join(", "),
            reason: failure.map_or_else(|| "no broker is known".into(), |error| error.to_string()),
        },
    }
}

/// The brokers to try in order, each once.
fn order_addresses(
    last_responsive: Option<String>,
    known: impl Iterator<Item = String>,
    bootstrap: &[String],
) -> Vec<String> {
    let mut seen = HashSet::new();
    let all = last_responsive.into_iter().chain(known);
    let all = all.chain(bootstrap.iter().cloned());
    all.filter(|it| seen.insert(it.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_responsive_broker_comes_first_and_each_broker_once() {
        let bootstrap = ["a:1".to_owned(), "d:4".to_owned()];
        let known = || ["a:1", "b:2", "c:3"].map(str::to_owned).into_iter();
        let without_last = order_addresses(None, known(), &bootstrap);
        assert_eq!(without_last, ["a:1", "b:2", "c:3", "d:4"]);
        let last_responsive = order_addresses(Some("c:3".into()), known(), &bootstrap);
        assert_eq!(last_responsive, ["c:3", "a:1", "b:2", "d:4"]);
    }
}
