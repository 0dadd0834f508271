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
use axum::response::Response;
use axum::Router;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{service_fn, Service};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;

use crate::authentication::Remote;
use crate::encryption::Encryption;
use crate::registry::refusal;
use klamm_actors::status::{ActorStatus, Kind, NoGauges, Registration, Registry};
use klamm_transport::explain;

/// More than a browser sends.
const HEADERS_BYTES_MAX: usize = 32 * 1024;
const NEEDS_TLS: &str =
    "this port needs https://, since listeners.http.tls is \"required\", but the request came in plaintext";
const TOO_LATE: &str = "the answer took too long, but a change may still take effect: see /health";

/// What all connections of the listener have in common.
#[derive(Clone)]
pub struct Shared {
    pub routes: Router,
    pub encryption: Encryption,
    /// For the TLS handshake, for each request, for its headers and between requests.
    pub timeout: Duration,
    pub actors: Registry,
}

pub struct HttpConnection {
    routes: TowerToHyperService<Router>,
    timeout: Duration,
    /// Closes the connection of a client that doesn't read its answer.
    deadline: Option<SpawnHandle>,
    status: Arc<ActorStatus>,
    _registration: Registration,
    _place: OwnedSemaphorePermit,
}

impl HttpConnection {
    /// Starts the actor on the present arbiter.
    pub fn start(socket: TcpStream, peer: SocketAddr, shared: Shared, place: OwnedSemaphorePermit) {
        let Shared {
            routes,
            encryption,
            timeout,
            actors,
        } = shared;
        let status = ActorStatus::new(Kind::HttpConnection, peer.to_string(), Arc::new(NoGauges));
        let registration = actors.register(status.clone());
        HttpConnection::create(|context| {
            let served = serve(
                socket,
                peer,
                encryption,
                timeout,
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
                routes: TowerToHyperService::new(routes),
                timeout,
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
    encryption: Encryption,
    timeout: Duration,
    actor: Addr<HttpConnection>,
    status: Arc<ActorStatus>,
) -> io::Result<()> {
    let stream = tokio::time::timeout(timeout, encryption.open(socket)).await??;
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(timeout)
        .max_buf_size(HEADERS_BYTES_MAX);
    if !encryption.admits(&stream) {
        let refuse = service_fn(|_: hyper::Request<Incoming>| async {
            Ok::<_, Infallible>(failure(400, NEEDS_TLS))
        });
        let served = (http.keep_alive(false)).serve_connection(TokioIo::new(stream), refuse);
        return served.await.map_err(io::Error::other);
    }
    let remote = Remote {
        address,
        local_address: stream.tcp().local_addr()?,
        is_tls: stream.is_tls(),
        subject: stream.peer_subject().map(Arc::from),
    };
    let answer = service_fn(|mut request: hyper::Request<Incoming>| {
        request.extensions_mut().insert(remote.clone());
        status.message_sent();
        let answer = actor.send(HttpRequest(request.map(Body::new)));
        async {
            let ended = |_| failure(503, "the connection is being closed");
            Ok::<_, Infallible>(answer.await.unwrap_or_else(ended))
        }
    });
    let served = http.serve_connection(TokioIo::new(stream), answer);
    served.await.map_err(io::Error::other)
}

/// In JSON, since the registry's clients parse the body of every error.
fn failure(status: u32, message: &str) -> Response {
    refusal(&klamm_registry::ApiError::new(status, message))
}

impl Actor for HttpConnection {
    type Context = Context<Self>;
}

/// A request whose body is still to be read.
#[derive(Message)]
#[rtype(result = "Response")]
struct HttpRequest(Request);

impl Handler<HttpRequest> for HttpConnection {
    /// Ends with the actor, so a client that has gone leaves no work behind.
    type Result = ResponseActFuture<Self, Response>;

    fn handle(
        &mut self,
        HttpRequest(request): HttpRequest,
        context: &mut Self::Context,
    ) -> Self::Result {
        self.status.message_handled();
        // The timeout applies once each to the request, to sending the answer, and to the wait for the next request.
        let deadline = context.run_later(3 * self.timeout, |_, context| context.stop());
        if let Some(earlier) = self.deadline.replace(deadline) {
            context.cancel_future(earlier);
        }
        let answer = tokio::time::timeout(self.timeout, self.routes.call(request));
        Box::pin(wrap_future(async {
            match answer.await {
                Ok(Ok(answer)) => answer,
                Err(_) => failure(503, TOO_LATE),
            }
        }))
    }
}
