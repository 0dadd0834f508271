//! [`Proxy`]: an HTTP proxy, which forwards plain requests and tunnels encrypted ones.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::header::{HOST, PROXY_AUTHORIZATION};
use http::{HeaderValue, Request, Uri};
use http_body_util::Empty;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use crate::{Error, Result, Sandbox};

/// For [`HttpClient::with_proxy`](super::HttpClient::with_proxy). The sandbox has to allow it, and the hosts behind it.
#[derive(Clone, Debug)]
pub struct Proxy {
    host: String,
    port: u16,
    authorization: Option<HeaderValue>,
}

impl Proxy {
    /// Takes `host:port` or `http://host:port`. The password counts only with a user.
    pub fn new(address: &str, user: Option<&str>, password: &str) -> Result<Proxy> {
        let url = address.parse::<Uri>().ok().filter(|url| {
            matches!(url.scheme_str(), None | Some("http"))
                && url.path().len() <= 1
                && !address.contains('@')
        });
        let parts = url.as_ref().and_then(|url| url.host().zip(url.port_u16()));
        let (host, port) = parts.ok_or_else(|| {
            Error::fatal(
                "a proxy needs a host and a port, without a user; it is reached by http://, \
                 also for https:// URLs",
            )
        })?;
        let authorization = user.map(|user| {
            let login = BASE64_STANDARD.encode(format!("{user}:{password}"));
            let mut value =
                HeaderValue::try_from(format!("Basic {login}")).expect("base64 is ASCII");
            value.set_sensitive(true);
            value
        });
        Ok(Proxy {
            host: host.into(),
            port,
            authorization,
        })
    }

    pub(super) fn authorize<B>(&self, request: &mut Request<B>) {
        request.headers_mut().extend(
            self.authorization
                .clone()
                .map(|it| (PROXY_AUTHORIZATION, it)),
        );
    }

    /// A connection to the proxy, for requests to this host.
    pub(super) async fn connect(
        &self,
        sandbox: &Sandbox,
        host: &str,
        port: u16,
    ) -> Result<TcpStream> {
        sandbox.check_behind_proxy(host, port).await?;
        sandbox.connect(&self.host, self.port).await
    }

    /// A connection through the proxy to this host.
    pub(super) async fn tunnel(
        &self,
        sandbox: &Sandbox,
        host: &str,
        port: u16,
    ) -> Result<TcpStream> {
        let target = format!("{host}:{port}");
        let failed =
            |error| Error::retriable(format!("the proxy's tunnel to {target} failed: {error}"));
        let request = Request::connect(&target).header(HOST, &target);
        let mut request = request.body(Empty::<Bytes>::new()).map_err(Error::fatal)?;
        self.authorize(&mut request);
        let socket = self.connect(sandbox, host, port).await?;
        let (mut connection, driver) = handshake(TokioIo::new(socket)).await.map_err(failed)?;
        tokio::spawn(driver.with_upgrades());
        let response = connection.send_request(request).await.map_err(failed)?;
        let message = format!("the proxy answered {} for {target}", response.status());
        match response.status().as_u16() {
            200..300 => {}
            408 | 429 | 500.. => return Err(Error::retriable(message)),
            _ => return Err(Error::fatal(message)),
        }
        let tunnel = hyper::upgrade::on(response).await.map_err(failed)?;
        // Nothing is buffered, since a TLS server waits for its client.
        let parts = tunnel.downcast::<TokioIo<TcpStream>>();
        Ok(parts.expect("this is the socket's type").io.into_inner())
    }
}
