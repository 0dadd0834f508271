//! [`HttpConnection`]: the actor of one connection. hyper reads and writes HTTP, and the actor answers.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use actix::fut::wrap_future;
use actix::prelude::*;
use axum::body::Body;
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use crate::HttpError;
use crate::authentication::Remote;
use crate::body::ResponseBudget;
use crate::encryption::Encryption;
use crate::routes::Dispatcher;
use klamm_actors::status::{ActorStatus, Kind, NoGauges, Registration, Registry};
use klamm_transport::explain;

/// More than a browser sends.
const HEADERS_BYTES_MAX: usize = 32 * 1024;
const NEEDS_TLS: &str =
    "plaintext request to an HTTPS port: use https://, because listeners.http.tls is \"required\"";
const TOO_LATE: &str = "the request timed out, but a change may still take effect; check /health";

/// What all connections of the listener have in common.
pub struct Shared {
    pub dispatcher: Dispatcher,
    pub responses: ResponseBudget,
    pub encryption: Encryption,
    /// For the TLS handshake, for each request, for its headers and between requests.
    pub timeout: Duration,
    pub actors: Registry,
}

pub struct HttpConnection {
    shared: Arc<Shared>,
    /// Closes the connection of a client that doesn't read its answer.
    deadline: Option<SpawnHandle>,
    status: Arc<ActorStatus>,
    _registration: Registration,
    _place: OwnedSemaphorePermit,
}

impl HttpConnection {
    /// Starts the actor on the current arbiter.
    pub fn start(
        socket: TcpStream,
        peer: SocketAddr,
        shared: Arc<Shared>,
        place: OwnedSemaphorePermit,
    ) {
        let status = ActorStatus::new(Kind::HttpConnection, peer.to_string(), Arc::new(NoGauges));
        let registration = shared.actors.register(status.clone());
        HttpConnection::create(|context| {
            let served = serve(
                socket,
                peer,
                shared.clone(),
                context.address(),
                status.clone(),
            );
            let served = wrap_future::<_, HttpConnection>(served);
            context.spawn(served.map(move |served, _, context: &mut Context<_>| {
                if let Err(error) = served {
                    log::debug!("{peer}: {}", explain(&error));
                }
                context.stop();
            }));
            status.started();
            HttpConnection {
                shared,
                deadline: None,
                status,
                _registration: registration,
                _place: place,
            }
        });
    }
}

/// Returns when the connection has ended.
async fn serve(
    socket: TcpStream,
    address: SocketAddr,
    shared: Arc<Shared>,
    actor: Addr<HttpConnection>,
    status: Arc<ActorStatus>,
) -> io::Result<()> {
    let stream = timeout(shared.timeout, shared.encryption.open(socket)).await??;
    let is_admitted = shared.encryption.admits(&stream);
    let remote = Remote {
        address,
        local_address: stream.tcp().local_addr()?,
        is_tls: stream.is_tls(),
        subject: stream.peer_subject().map(Arc::from),
    };
    // One closure for all cases, since hyper's server is compiled again for each type of service.
    let answer = service_fn(|request: hyper::Request<Incoming>| {
        let answer = is_admitted.then(|| {
            status.message_sent();
            actor.send(HttpRequest(remote.clone(), request.map(Body::new)))
        });
        async {
            let closing = |_| HttpError::unavailable("the connection is closing").into_response();
            Ok::<_, Infallible>(match answer {
                Some(answer) => answer.await.unwrap_or_else(closing),
                None => HttpError::new(StatusCode::BAD_REQUEST, NEEDS_TLS).into_response(),
            })
        }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(shared.timeout)
        .max_buf_size(HEADERS_BYTES_MAX)
        // Otherwise hyper may copy a response, which would end its charge.
        .writev(true)
        .keep_alive(is_admitted)
        .serve_connection(TokioIo::new(stream), answer);
    served.await.map_err(io::Error::other)
}

impl Actor for HttpConnection {
    type Context = Context<Self>;
}

/// A request whose body is still to be read.
#[derive(Message)]
#[rtype(result = "Response")]
struct HttpRequest(Remote, Request);

impl Handler<HttpRequest> for HttpConnection {
    /// Ends with the actor, so a client that has gone leaves no work behind.
    type Result = ResponseActFuture<Self, Response>;

    fn handle(
        &mut self,
        HttpRequest(remote, request): HttpRequest,
        context: &mut Self::Context,
    ) -> Self::Result {
        self.status.message_handled();
        // The timeout applies once each to the request, to sending the answer, and to the wait for the next request.
        let deadline = context.run_later(3 * self.shared.timeout, |_, context| context.stop());
        if let Some(earlier) = self.deadline.replace(deadline) {
            context.cancel_future(earlier);
        }
        let shared = self.shared.clone();
        Box::pin(wrap_future(async move {
            let answer = timeout(shared.timeout, shared.dispatcher.answer(&remote, request)).await;
            match answer {
                Ok(response) => shared.responses.charge(response).await,
                Err(_) => HttpError::unavailable(TOO_LATE).into_response(),
            }
        }))
    }
}
