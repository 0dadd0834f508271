//! The client of a connection, and the limits for its responses.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::client_metrics::push_telemetry::NextPush;
use crate::produce::UnconfirmedBatches;
use crate::queues::sessions::ConnectionShareSessions;
use crate::transactions::temporary_ids::TemporaryIds;
use crate::{ApiContext, ConnectionFetchSession};
use klamm_engine::transaction::ConnectionId;
use klamm_model::{Caller, Operation, Principal, Refusal, Resource, TransactionVersion, Uptime};
use klamm_protocol::{ApiKey, Encoding};
use klamm_security::Guard;
use klamm_security::authentication::{Identity, ListenerSettings};
use klamm_security::quotas::{OverQuota, Throttle};

/// The maximum number of responses to a client that are being prepared or sent, except those to Produce and Fetch. One
/// response, such as the metadata of all topics, can have a megabyte.
const RESPONSES_MAX: usize = 16;

/// The number of connections that this process has had.
static CONNECTIONS: AtomicU64 = AtomicU64::new(0);

/// A client's connection, as requests see it. Clones share the state, except for the request's API, version and arrival.
#[derive(Clone)]
pub struct Session {
    /// The listener that has accepted the connection.
    pub listener: Arc<ListenerSettings>,
    pub(crate) limits: ResponseLimits,
    pub(crate) fetch_bytes_max: usize,
    pub(crate) fetch_session: Rc<ConnectionFetchSession>,
    pub(crate) unconfirmed: Rc<UnconfirmedBatches>,
    pub(crate) temporary_ids: Rc<TemporaryIds>,
    pub(crate) share_sessions: Rc<ConnectionShareSessions>,
    pub(crate) next_push: Rc<Cell<NextPush>>,
    pub(crate) connection: ConnectionId,
    client: Rc<Client>,
    stopping: Rc<CancellationToken>,
    /// Checks and audits the caller. Its action is the request's API; only Produce is handled without a clone.
    pub(crate) guard: Guard,
    /// Whether the connection is encrypted.
    pub is_tls: bool,
    /// The version of the request that is being handled.
    version: i16,
    /// When that request was read.
    pub(crate) arrived: Instant,
}

/// What the client says about itself, and what depends on that.
struct Client {
    /// From the last request.
    id: RefCell<Arc<str>>,
    /// The name of its library, from ApiVersions. Empty if it hasn't sent one.
    software: RefCell<Arc<str>>,
    software_version: RefCell<Arc<str>>,
    throttle: Rc<Throttle>,
}

impl Session {
    /// The caller is anonymous at first. `record_bytes_max` limits the records in all responses that aren't sent yet,
    /// and `fetch_bytes_max` those in one.
    pub fn new(
        context: &ApiContext,
        listener: Arc<ListenerSettings>,
        address: IpAddr,
        is_tls: bool,
        record_bytes_max: usize,
        fetch_bytes_max: usize,
    ) -> Session {
        let (security, anonymous) = (&context.security, Principal::anonymous().into());
        Session {
            listener,
            limits: ResponseLimits::new(record_bytes_max),
            fetch_bytes_max,
            fetch_session: Rc::new(ConnectionFetchSession::new(&context.replicas)),
            unconfirmed: Rc::default(),
            next_push: Rc::default(),
            share_sessions: Rc::new(ConnectionShareSessions::new(&context.coordinators)),
            temporary_ids: Rc::new(TemporaryIds::new(&context.coordinators)),
            connection: ConnectionId(CONNECTIONS.fetch_add(1, Relaxed)),
            client: Rc::new(Client {
                id: RefCell::default(),
                software: RefCell::default(),
                software_version: RefCell::default(),
                throttle: Rc::new(Throttle::new(security)),
            }),
            stopping: Rc::new(context.stopping.child_token()),
            guard: Guard::new(security.clone(), anonymous, address, ApiKey::Produce.name()),
            is_tls,
            version: i16::MAX,
            arrived: Instant::now(),
        }
    }

    /// A clone for the task of a request.
    pub fn for_request(&self, api: ApiKey, version: i16, arrived: Instant) -> Session {
        let mut session = self.clone();
        (session.guard.action, session.version) = (api.name(), version);
        session.arrived = arrived;
        session
    }

    /// Cancelled when the broker stops. Each connection has its own, because every poll of a token takes its lock.
    pub fn stopping(&self) -> &CancellationToken {
        &self.stopping
    }

    /// Who sends the requests.
    pub fn caller(&self) -> &Caller {
        self.guard.caller()
    }

    /// Short for [`Guard::require`].
    pub(crate) fn require(&self, operation: Operation, on: Resource<'_>) -> Result<(), Refusal> {
        self.guard.require(operation, on)
    }

    /// Short for [`Guard::allows`].
    pub(crate) fn allows(&self, operation: Operation, on: Resource<'_>) -> bool {
        self.guard.allows(operation, on)
    }

    /// The client has authenticated. Requests that have started keep their caller.
    pub fn set_principal(&mut self, identity: Identity) {
        self.set_caller(identity, self.caller().address);
    }

    pub(crate) fn set_caller(&mut self, identity: Identity, address: IpAddr) {
        let security = self.guard.security().clone();
        self.guard = Guard::new(security, identity, address, self.guard.action);
    }

    /// Sets the version without a clone, for Produce. It is valid until the connection handles another request.
    pub fn set_version(&mut self, version: i16) {
        self.version = version;
    }

    /// The version of the request, in its listener's encoding.
    pub(crate) fn version(&self) -> i16 {
        self.version
    }

    /// Whether the request comes from a Kafka client, in a version below this one. The native listener always has the
    /// newest behaviour.
    pub(crate) fn predates(&self, kafka_version: i16) -> bool {
        self.listener.encoding == Encoding::Kafka && self.version < kafka_version
    }

    /// The request's protocol of transactions. `v2_from` is the API's first version with that of KIP-890.
    pub(crate) fn transaction_version(&self, v2_from: i16) -> TransactionVersion {
        match self.predates(v2_from) {
            true => TransactionVersion::V1,
            false => TransactionVersion::V2,
        }
    }

    /// What happens to a change over the quota. `refused_from` is the API's first version with THROTTLING_QUOTA_EXCEEDED.
    pub(crate) fn over_quota(&self, refused_from: i16) -> OverQuota {
        match self.predates(refused_from) {
            true => OverQuota::Pause,
            false => OverQuota::Refuse,
        }
    }

    pub(crate) fn client_software(&self) -> Arc<str> {
        self.client.software.borrow().clone()
    }

    pub(crate) fn client_software_version(&self) -> Arc<str> {
        self.client.software_version.borrow().clone()
    }

    pub(crate) fn set_client_software(&self, name: &str, version: &str) {
        self.client.software_version.replace(version.into());
        self.client.software.replace(name.into());
    }

    /// Stores the `client_id` of a request. It rarely changes.
    pub fn set_client_id(&self, client_id: Option<String>) {
        let client_id = client_id.unwrap_or_default();
        if **self.client.id.borrow() != *client_id {
            *self.client.id.borrow_mut() = client_id.into();
        }
    }

    pub(crate) fn client_id(&self) -> Arc<str> {
        self.client.id.borrow().clone()
    }

    /// Until when the client may hold records of a queue. The end of the connection would release them.
    pub fn locks_end(&self) -> Rc<Cell<Uptime>> {
        self.share_sessions.locks_end.clone()
    }

    /// Enforces the client's quotas.
    pub fn throttle(&self) -> &Rc<Throttle> {
        &self.client.throttle
    }

    /// From now on the quotas of the current caller and client ID apply.
    pub fn find_quotas(&self) {
        let client_id = self.client.id.borrow();
        (self.throttle()).set_client(&self.caller().principal, &client_id);
    }

    /// The connection has ended, and with it all waiting for the limits, its share sessions and its temporary transactional ids.
    pub fn close(&self) {
        self.limits.close();
        self.temporary_ids.release();
        self.share_sessions.close(self.connection);
    }

    /// The client's address in the format of Kafka's tools.
    pub(crate) fn host(&self) -> Arc<str> {
        format!("/{}", self.caller().address).into()
    }
}

/// Limits for the responses that aren't sent yet, so that a client which doesn't read can't use much memory.
#[derive(Clone)]
pub struct ResponseLimits {
    record_bytes: Arc<Semaphore>,
    record_bytes_max: usize,
    responses: Arc<Semaphore>,
}

impl ResponseLimits {
    pub(crate) fn new(record_bytes_max: usize) -> ResponseLimits {
        ResponseLimits {
            record_bytes: Arc::new(Semaphore::new(record_bytes_max)),
            record_bytes_max,
            responses: Arc::new(Semaphore::new(RESPONSES_MAX)),
        }
    }

    /// Waits until records of this size may be sent. A larger size than the limit takes the whole limit. `None` if the
    /// connection has ended.
    pub(crate) async fn acquire_records(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let bytes = u32::try_from(bytes.min(self.record_bytes_max)).ok()?;
        let permit = self.record_bytes.clone().acquire_many_owned(bytes);
        permit.await.ok()
    }

    /// The size of the records in all responses that aren't sent yet.
    pub(crate) fn unsent_record_bytes(&self) -> usize {
        self.record_bytes_max - self.record_bytes.available_permits()
    }

    /// Waits until another response without records may be sent. `None` if the connection has ended.
    pub(crate) async fn acquire_response(&self) -> Option<OwnedSemaphorePermit> {
        self.responses.clone().acquire_owned().await.ok()
    }

    fn close(&self) {
        self.record_bytes.close();
        self.responses.close();
    }
}
