//! A TCP connection to one broker. Requests are sent in the order of their calls, and responses are matched by
//! correlation id, in any order.
//!
//! A connection that fails is never repaired: all its pending calls get the error, and the client opens a new
//! connection. A request that isn't answered in time fails its whole connection, even if its caller has gone, since
//! a broker that hangs answers no other request either. The time counts from the end of the last pause that the broker
//! has announced because of a quota, since it reads no requests until then.

mod dial;
mod encoding;
mod login;
mod progress;
mod task;

use std::collections::HashMap;
use std::io;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::node::{self, NodeDialer, NodeRoute};
use super::{ClientConfig, ClientError, Security};
use klamm_model::lock;
use klamm_protocol::fetch::QUOTA_WAIT_MAX;
use klamm_protocol::kafka::Field;
use klamm_protocol::{Api, ApiKey, EncodeError, Encoding, RequestHeader, Segments, api_versions};

use dial::dial;
use encoding::{common_versions, decode_response, encode_request, handshake_version};
use login::Renewal;
use task::Socket;

/// How often the connection looks for overdue requests without a caller. Also how much later than a caller it gives
/// up.
const OVERDUE_CHECK: Duration = Duration::from_secs(1);

/// The use of a connection. Produce requests and long polls don't wait for each other, nor for anything else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    Control,
    Produce,
    Fetch,
}

/// An open connection, after the handshake.
#[derive(Debug)]
pub(super) struct Connection {
    address: Arc<str>,
    encoding: Encoding,
    client_id: String,
    cluster_id: String,
    request_timeout: Duration,
    /// The highest version of each API that both sides support.
    versions: HashMap<ApiKey, i16>,
    outgoing: mpsc::UnboundedSender<Outgoing>,
    in_flight: Arc<Semaphore>,
    shared: Arc<Shared>,
    /// The channel binding of the TLS session.
    binding: Option<[u8; 32]>,
    renewal: OnceLock<Renewal>,
}

/// The state that a connection shares with its task.
#[derive(Debug, Default)]
struct Shared {
    pending: Mutex<Pending>,
    /// Ends the task, and wakes whoever waits for the loss.
    failed: Notify,
    /// The number of writes to the socket.
    writes: AtomicU64,
}

/// A request to be written.
#[derive(Debug)]
struct Outgoing {
    segments: Segments,
    /// Notified when the request is completely written.
    written: Option<oneshot::Sender<()>>,
}

/// The calls that wait for a response, by correlation id.
#[derive(Debug, Default)]
struct Pending {
    calls: HashMap<i32, PendingCall>,
    last_correlation_id: i32,
    /// Why the connection was lost.
    lost: Option<String>,
    /// Until when the end of the connection may be the broker's reaction to a request without a response.
    one_way_deadline: Option<Instant>,
    /// Whether the connection was lost before that deadline.
    is_one_way_in_doubt: bool,
    /// The end of the last pause plus the request timeout. No call is overdue before.
    throttled_deadline: Option<Instant>,
}

#[derive(Debug)]
struct PendingCall {
    reply: oneshot::Sender<Result<Bytes, ClientError>>,
    api: ApiKey,
    deadline: Instant,
    _in_flight: OwnedSemaphorePermit,
}

/// A request that was sent, and its future response.
#[derive(Debug)]
pub(super) struct Call<A: Api> {
    untyped: UntypedCall,
    api: PhantomData<fn() -> A>,
}

/// The part of a [`Call`] that needn't be compiled for each API.
#[derive(Debug)]
struct UntypedCall {
    connection: Arc<Connection>,
    reply: oneshot::Receiver<Result<Bytes, ClientError>>,
    deadline: Instant,
    after: Duration,
}

impl Connection {
    /// Connects and does the handshakes, each within the connect timeout. Then it logs in.
    pub(super) async fn open(
        address: &str,
        config: &ClientConfig,
        security: &Security,
    ) -> Result<Arc<Connection>, ClientError> {
        Connection::open_in(Encoding::MessagePack, address, config, security).await
    }

    /// The same for a listener with this encoding.
    pub(super) async fn open_in(
        encoding: Encoding,
        address: &str,
        config: &ClientConfig,
        security: &Security,
    ) -> Result<Arc<Connection>, ClientError> {
        let dialed = dial(address, security, config.connect_timeout).await;
        let stream = dialed.map_err(|reason| ClientError::Connect {
            address: address.to_string(),
            reason,
        })?;
        Connection::start(Socket::Dialed(stream), encoding, address, config, security).await
    }

    /// The same for a node that is a client of its own cluster. `address` is from [`node::address_of`].
    pub(super) async fn open_from_node(
        address: &str,
        config: &ClientConfig,
        dialer: &dyn NodeDialer,
    ) -> Result<Arc<Connection>, ClientError> {
        let failed = |reason| ClientError::Connect {
            address: address.to_string(),
            reason,
        };
        let broker = node::broker_at(address).ok_or_else(|| failed("it is not a node".into()))?;
        match dialer.dial(broker).await.map_err(failed)? {
            NodeRoute::Open(socket) => {
                let no_login = Security::default();
                Connection::start(
                    Socket::OfNode(socket),
                    Encoding::MessagePack,
                    address,
                    config,
                    &no_login,
                )
                .await
            }
            NodeRoute::Listener { address, security } => {
                Connection::open(&address, config, &security).await
            }
        }
    }

    async fn start(
        socket: Socket,
        encoding: Encoding,
        address: &str,
        config: &ClientConfig,
        security: &Security,
    ) -> Result<Arc<Connection>, ClientError> {
        let binding = match &socket {
            Socket::Dialed(stream) => stream.channel_binding(),
            Socket::OfNode(_) => None,
        };
        let (outgoing, requests) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared::default());
        tokio::spawn(task::run(
            socket,
            encoding,
            requests,
            shared.clone(),
            address.to_string(),
        ));
        let in_flight_max = config.in_flight_max.clamp(1, Semaphore::MAX_PERMITS);
        let mut connection = Connection {
            address: address.into(),
            encoding,
            client_id: config.client_id.clone(),
            cluster_id: String::new(),
            request_timeout: config.connect_timeout,
            versions: HashMap::from([(ApiKey::ApiVersions, handshake_version(encoding))]),
            outgoing,
            in_flight: Arc::new(Semaphore::new(in_flight_max)),
            shared,
            binding,
            renewal: OnceLock::new(),
        };
        let response = connection.handshake().await?;
        connection.request_timeout = config.request_timeout;
        connection.versions = common_versions(encoding, &response);
        connection.cluster_id = response.cluster_id;
        let connection = Arc::new(connection);
        connection.log_in(security).await?;
        Ok(connection)
    }

    /// Asks for the broker's API versions.
    async fn handshake(&self) -> Result<api_versions::Response, ClientError> {
        let request = api_versions::Request {
            client_software_name: "klamm-rust".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            ..Default::default()
        };
        let permit = self.permit().await?;
        let deadline = Instant::now() + self.request_timeout;
        let reply = self.enqueue_call::<api_versions::Api>(&request, permit, deadline)?;
        let frame = match timeout_at(deadline, reply).await {
            Ok(Ok(frame)) => frame?,
            Ok(Err(_)) => return Err(self.lost()),
            Err(_) => return Err(self.timed_out("ApiVersions", self.request_timeout)),
        };
        self.decode::<api_versions::Api>(&frame)
    }

    pub(super) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Fails if broker and client don't both support this version of the API.
    pub(super) fn require<A: Api>(&self, version: i16) -> Result<(), ClientError> {
        match self.versions.get(&A::KEY) {
            Some(common) if *common >= version => Ok(()),
            _ => Err(self.unsupported(A::KEY)),
        }
    }

    fn unsupported(&self, api: ApiKey) -> ClientError {
        ClientError::UnsupportedApi {
            address: self.address.to_string(),
            api: api.name(),
        }
    }

    pub(super) fn is_lost(&self) -> bool {
        self.pending().lost.is_some()
    }

    /// Waits until the connection is lost.
    pub(super) async fn loss(&self) -> ClientError {
        let failed = self.shared.failed.notified();
        if !self.is_lost() {
            failed.await;
        }
        self.lost()
    }

    /// Why the connection was lost, if that was soon after a request without a response.
    pub(super) fn one_way_loss(&self) -> Option<ClientError> {
        let is_in_doubt = self.pending().is_one_way_in_doubt;
        is_in_doubt.then(|| self.lost())
    }

    /// Sends a request and returns its call. Waits only while too many requests are in flight. `extra` is how long
    /// the request itself lets the broker wait.
    pub(super) async fn begin<A: Api>(
        self: &Arc<Self>,
        request: &A::Request,
        extra: Duration,
    ) -> Result<Call<A>, ClientError> {
        let permit = self.permit().await?;
        let after = self.request_timeout + extra;
        let deadline = Instant::now() + after;
        let untyped = UntypedCall {
            reply: self.enqueue_call::<A>(request, permit, deadline)?,
            connection: self.clone(),
            deadline,
            after,
        };
        Ok(Call {
            untyped,
            api: PhantomData,
        })
    }

    /// Sends a request that has no response, and waits until it is written. It times out only if the socket takes
    /// nothing: a broker may read slowly because of a quota.
    pub(super) async fn send_one_way<A: Api>(
        &self,
        request: &A::Request,
    ) -> Result<(), ClientError> {
        let _in_flight = self.permit().await?;
        let (written, mut is_written) = oneshot::channel();
        self.pending().one_way_deadline = Some(Instant::now() + self.request_timeout);
        self.enqueue::<A>(request, None, Some(written))?;
        loop {
            let writes = self.shared.writes.load(Relaxed);
            match timeout(self.request_timeout, &mut is_written).await {
                Ok(written) => return written.map_err(|_| self.lost()),
                Err(_) if self.shared.writes.load(Relaxed) != writes => {}
                Err(_) => {
                    // The task may still write the request before it ends. Then it must not be sent again.
                    let error = self.timed_out(A::KEY.name(), self.request_timeout);
                    return is_written.await.map_err(|_| error);
                }
            }
        }
    }

    /// Sends a request and waits for its response.
    pub(super) async fn call<A: Api>(
        self: &Arc<Self>,
        request: &A::Request,
        extra: Duration,
    ) -> Result<A::Response, ClientError> {
        self.begin::<A>(request, extra).await?.answer().await
    }

    async fn permit(&self) -> Result<OwnedSemaphorePermit, ClientError> {
        let permit = self.in_flight.clone().acquire_owned().await;
        permit.map_err(|_| self.lost())
    }

    /// Queues a request that has a response.
    fn enqueue_call<A: Api>(
        &self,
        request: &A::Request,
        permit: OwnedSemaphorePermit,
        deadline: Instant,
    ) -> Result<oneshot::Receiver<Result<Bytes, ClientError>>, ClientError> {
        let (reply, receiver) = oneshot::channel();
        let call = PendingCall {
            reply,
            api: A::KEY,
            deadline,
            _in_flight: permit,
        };
        self.enqueue::<A>(request, Some(call), None)?;
        Ok(receiver)
    }

    /// Queues a request.
    fn enqueue<A: Api>(
        &self,
        request: &A::Request,
        call: Option<PendingCall>,
        written: Option<oneshot::Sender<()>>,
    ) -> Result<(), ClientError> {
        let encode = |header: &_| encode_request::<A>(self.encoding, header, request);
        self.enqueue_with(A::KEY, &encode, call, written)
    }

    /// The part of [`Connection::enqueue`] that needn't be compiled for each API.
    fn enqueue_with(
        &self,
        api: ApiKey,
        encode: &dyn Fn(&RequestHeader) -> Result<Segments, EncodeError>,
        call: Option<PendingCall>,
        written: Option<oneshot::Sender<()>>,
    ) -> Result<(), ClientError> {
        let version = self.versions.get(&api);
        let version = *version.ok_or_else(|| self.unsupported(api))?;
        let mut pending = self.pending();
        if pending.lost.is_some() {
            drop(pending);
            return Err(self.lost());
        }
        let correlation_id = pending.last_correlation_id.wrapping_add(1);
        let header = RequestHeader {
            api_key: api as i16,
            api_version: version,
            correlation_id,
            client_id: Some(self.client_id.clone()),
        };
        let segments = encode(&header).map_err(|error| ClientError::Invalid(error.to_string()))?;
        pending.last_correlation_id = correlation_id;
        if let Some(call) = call {
            pending.calls.insert(correlation_id, call);
        }
        // Sent under the lock, so that requests go out in the order of their ids. If the queue is closed, the
        // connection's task fails all pending calls.
        let _ = self.outgoing.send(Outgoing { segments, written });
        Ok(())
    }

    fn decode<A: Api>(&self, frame: &Bytes) -> Result<A::Response, ClientError> {
        let (address, api) = (&self.address, A::KEY.name());
        let version = self.versions.get(&A::KEY).copied().unwrap_or_default();
        match decode_response::<A>(self.encoding, version, frame) {
            Ok(Ok(mut response)) => {
                if let Some(pause) = pause_in(&mut response) {
                    self.note_throttling(A::KEY, pause);
                }
                Ok(response)
            }
            Ok(Err(it)) => Err(ClientError::refused(address, api, it.code, it.message)),
            Err(error) => Err(ClientError::garbled(address, api, error)),
        }
    }

    fn note_throttling(&self, api: ApiKey, pause: Duration) {
        let wait = QUOTA_WAIT_MAX * u32::from(matches!(api, ApiKey::Fetch | ApiKey::ShareFetch));
        let deadline = Instant::now() + pause + wait + self.request_timeout;
        let known = &mut self.pending().throttled_deadline;
        *known = Some(deadline).max(*known);
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.shared.pending()
    }

    fn lost(&self) -> ClientError {
        let reason = self.pending().lost.clone();
        lost(&self.address, reason.as_deref().unwrap_or("it was closed"))
    }

    /// Fails the connection: a broker that leaves one request unanswered answers none.
    fn timed_out(&self, api: &'static str, after: Duration) -> ClientError {
        let reason = format!("the broker did not answer {api} within {after:?}");
        self.shared.fail(&self.address, &reason);
        ClientError::Timeout {
            address: self.address.to_string(),
            api,
            after,
        }
    }
}

impl<A: Api> Call<A> {
    /// Waits for the response. Cancel-safe.
    pub(super) async fn answer(&mut self) -> Result<A::Response, ClientError> {
        let frame = self.untyped.frame(A::KEY).await?;
        self.untyped.connection.decode::<A>(&frame)
    }
}

impl UntypedCall {
    async fn frame(&mut self, api: ApiKey) -> Result<Bytes, ClientError> {
        loop {
            match timeout_at(self.deadline, &mut self.reply).await {
                Ok(Ok(frame)) => return frame,
                Ok(Err(_)) => return Err(self.connection.lost()),
                Err(_) => {}
            }
            let throttled = self.connection.pending().throttled_deadline;
            match throttled.filter(|it| *it > self.deadline) {
                Some(deadline) => self.deadline = deadline,
                None => return Err(self.connection.timed_out(api.name(), self.after)),
            }
        }
    }
}

/// The pause that a response announces because of a quota.
pub(super) fn pause_in(response: &mut impl Field) -> Option<Duration> {
    let ms = u64::try_from(*response.throttle_time_ms()?).ok()?;
    (ms > 0).then(|| Duration::from_millis(ms))
}

fn lost(address: &str, reason: &str) -> ClientError {
    ClientError::ConnectionLost {
        address: address.to_string(),
        reason: reason.to_string(),
    }
}

impl Shared {
    fn pending(&self) -> MutexGuard<'_, Pending> {
        lock(&self.pending)
    }

    /// Ends the connection and fails its pending calls. The first reason is kept.
    fn fail(&self, address: &str, reason: &str) {
        let mut pending = self.pending();
        if pending.lost.is_none() {
            pending.lost = Some(reason.to_string());
            pending.is_one_way_in_doubt = pending.one_way_deadline > Some(Instant::now());
        }
        let calls = std::mem::take(&mut pending.calls);
        drop(pending);
        self.failed.notify_waiters();
        self.failed.notify_one();
        for call in calls.into_values() {
            let _ = call.reply.send(Err(lost(address, reason)));
        }
    }

    /// Returns when a request without a caller is overdue. Callers notice it earlier.
    async fn overdue(&self) -> io::Error {
        loop {
            sleep(OVERDUE_CHECK).await;
            let limit = Instant::now() - OVERDUE_CHECK;
            let pending = self.pending();
            let overdue = pending.calls.values().find(|it| it.deadline <= limit);
            let overdue = overdue.filter(|_| pending.throttled_deadline <= Some(limit));
            if let Some(overdue) = overdue {
                let reason = format!("the broker did not answer {} in time", overdue.api.name());
                return io::Error::new(io::ErrorKind::TimedOut, reason);
            }
        }
    }
}

#[cfg(test)]
mod tests;
