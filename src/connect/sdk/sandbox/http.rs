//! [`HttpClient`]: HTTP/1.1 to the hosts that the sandbox allows.

use std::error::Error as _;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::uri::{Authority, Scheme};
use http::{HeaderValue, Request, Response, Uri, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;

use crate::{Error, Proxy, Result, Sandbox};
use klamm_transport::{ClientTls, Stream};

/// The largest body of a response.
pub const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// The most unused connections that a client keeps open.
const IDLE_CONNECTIONS_MAX: usize = 8;

type Server = (Scheme, Authority);
type Connection = SendRequest<Full<Bytes>>;

/// Sends requests over connections that it keeps open. It follows no redirects. Clones share the connections.
#[derive(Clone, Debug)]
pub struct HttpClient {
    sandbox: Sandbox,
    timeout: Duration,
    proxy: Option<Proxy>,
    tls: Arc<OnceLock<ClientTls>>,
    idle: Arc<Mutex<Vec<(Server, Connection)>>>,
}

impl HttpClient {
    /// `timeout` limits each request, from connecting to the end of its response.
    pub fn new(sandbox: Sandbox, timeout: Duration) -> HttpClient {
        HttpClient {
            sandbox,
            timeout,
            proxy: None,
            tls: Arc::default(),
            idle: Arc::default(),
        }
    }

    /// Uses this for `https://`, instead of the operating system's authorities.
    pub fn with_tls(self, tls: ClientTls) -> HttpClient {
        HttpClient {
            tls: Arc::new(tls.into()),
            ..self
        }
    }

    /// Sends all requests through this proxy. The environment's settings are never used.
    pub fn with_proxy(self, proxy: Option<Proxy>) -> HttpClient {
        HttpClient { proxy, ..self }
    }

    /// Sends a request to its absolute URL, and returns the response whatever its status. After a retriable error the
    /// server may have received the request. Errors name the host, but nothing else of the URL.
    pub async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>> {
        let url = request.uri().clone();
        let server = address_to_server(&mut request)?;
        if let Some(proxy) = self.proxy.as_ref().filter(|_| server.0 == Scheme::HTTP) {
            *request.uri_mut() = url;
            proxy.authorize(&mut request);
        }
        let exchange = timeout(self.timeout, self.exchange(&server, request.map(Full::new))).await;
        exchange.unwrap_or_else(|_| {
            Err(Error::retriable(format!(
                "{} didn't answer within {:?}",
                server.1, self.timeout
            )))
        })
    }

    async fn exchange(
        &self,
        server: &Server,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Bytes>> {
        let mut connection = self.connection(server).await?;
        let response = connection.send_request(request).await;
        let (head, body) = response
            .map_err(|error| failed(server, &error))?
            .into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = body.map_err(|error| match error.is::<LengthLimitError>() {
            // The same request would get the same response again.
            true => Error::fatal(format!(
                "the response of {} has more than {} MiB",
                server.1,
                RESPONSE_BYTES_MAX >> 20
            )),
            false => Error::retriable(format!("can't read the response of {}: {error}", server.1)),
        })?;
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if idle.len() == IDLE_CONNECTIONS_MAX {
            idle.remove(0);
        }
        idle.push((server.clone(), connection));
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    async fn connection(&self, server: &Server) -> Result<Connection> {
        while let Some(mut connection) = self.take_idle(server) {
            if connection.ready().await.is_ok() {
                return Ok(connection);
            }
        }
        let (is_encrypted, host) = (server.0 == Scheme::HTTPS, server.1.host());
        let port = server
            .1
            .port_u16()
            .unwrap_or(if is_encrypted { 443 } else { 80 });
        let socket = match &self.proxy {
            None => self.sandbox.connect(host, port).await?,
            Some(proxy) if is_encrypted => proxy.tunnel(&self.sandbox, host, port).await?,
            Some(proxy) => proxy.connect(&self.sandbox, host, port).await?,
        };
        let stream = match is_encrypted {
            true => (self.tls()?.connect(host, socket).await).map_err(|error| {
                Error::retriable(format!(
                    "the TLS handshake with {} failed: {error}",
                    server.1
                ))
            })?,
            false => Stream::Plain(socket),
        };
        let (connection, driver) = handshake(TokioIo::new(stream))
            .await
            .map_err(|error| failed(server, &error))?;
        // It ends with the connection, and its errors reach the request.
        tokio::spawn(driver);
        Ok(connection)
    }

    fn take_idle(&self, server: &Server) -> Option<Connection> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let index = idle.iter().rposition(|(other, _)| other == server)?;
        Some(idle.remove(index).1)
    }

    fn tls(&self) -> Result<&ClientTls> {
        if let Some(tls) = self.tls.get() {
            return Ok(tls);
        }
        let tls = ClientTls::trusting_system().map_err(Error::fatal)?;
        Ok(self.tls.get_or_init(|| tls))
    }
}

/// Moves the URL's host to the `Host` header, and returns it.
fn address_to_server(request: &mut Request<Bytes>) -> Result<Server> {
    let url = std::mem::take(request.uri_mut()).into_parts();
    let is_http = |scheme: &Scheme| [Scheme::HTTP, Scheme::HTTPS].contains(scheme);
    let Some((scheme, authority)) = url.scheme.filter(is_http).zip(url.authority) else {
        return Err(Error::fatal("the URL must begin with http:// or https://"));
    };
    if authority.as_str().contains('@') {
        return Err(Error::fatal(
            "the URL must not contain a user name or password",
        ));
    }
    let host = HeaderValue::from_str(authority.as_str()).map_err(Error::fatal)?;
    request.headers_mut().entry(header::HOST).or_insert(host);
    *request.uri_mut() = url.path_and_query.map(Uri::from).unwrap_or_default();
    Ok((scheme, authority))
}

fn failed(server: &Server, error: &hyper::Error) -> Error {
    let cause = error
        .source()
        .map(|cause| format!(": {cause}"))
        .unwrap_or_default();
    Error::retriable(format!(
        "the request to {} failed: {error}{cause}",
        server.1
    ))
}
