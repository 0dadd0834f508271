//! [`Sandbox`]: the files and addresses that a node allows its connectors.
//!
//! A connector runs in the broker's process, on behalf of a user who may have no account on the machine. So it never
//! uses `std::fs` or opens a socket itself.

mod account;
mod addresses;
mod directories;
mod http;
mod proxy;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::time::timeout;

use crate::{Error, Result};
use klamm_transport::{Resolver, TlsFile};

pub use self::http::{HttpClient, RESPONSE_BYTES_MAX};
pub use account::S3Account;
pub use addresses::{AddressRule, AddressRules};
pub use directories::{Access, Directories, Place};
pub use proxy::Proxy;

/// How long a host may take to accept a connection, by default.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Opens what the node's config allows. A refusal is a fatal error that names the node's setting. Clones are cheap.
#[derive(Clone, Debug)]
pub struct Sandbox {
    directories: Arc<Directories>,
    listen: Arc<AddressRules>,
    dial: Arc<AddressRules>,
    s3_account: Option<Arc<dyn S3Account>>,
    connect_timeout: Duration,
}

// Programs written against 0.3.0 may rely on these, which a trait object doesn't get by itself.
impl UnwindSafe for Sandbox {}
impl RefUnwindSafe for Sandbox {}

impl Sandbox {
    /// Allows these directories, listening on loopback, and connecting to any address that isn't link-local.
    pub fn new(directories: Directories) -> Sandbox {
        Sandbox {
            directories: Arc::new(directories),
            listen: Arc::new(AddressRules::loopback()),
            dial: Arc::new(AddressRules::any()),
            s3_account: None,
            connect_timeout: CONNECT_TIMEOUT,
        }
    }

    /// Sets the addresses that connectors may listen on.
    pub fn listening_on(self, rules: AddressRules) -> Sandbox {
        Sandbox {
            listen: Arc::new(rules),
            ..self
        }
    }

    /// Sets the hosts that connectors may connect to.
    pub fn dialing(self, rules: AddressRules) -> Sandbox {
        Sandbox {
            dial: Arc::new(rules),
            ..self
        }
    }

    /// Sets how long a host may take to accept a connection.
    pub fn with_connect_timeout(self, connect_timeout: Duration) -> Sandbox {
        Sandbox {
            connect_timeout,
            ..self
        }
    }

    /// Lends the node's credentials to connectors.
    pub fn with_s3_account(self, s3_account: Option<Arc<dyn S3Account>>) -> Sandbox {
        Sandbox { s3_account, ..self }
    }

    /// The node's credentials, if it allows them for this bucket.
    pub fn s3_account(&self, bucket: &str) -> Result<Arc<dyn S3Account>> {
        let allowed = self.s3_account.clone().filter(|it| it.allows(bucket));
        allowed.ok_or_else(|| {
            Error::fatal(format!(
                "the node's credentials aren't allowed for {bucket}; see connect.s3_buckets in \
                 the node's config"
            ))
        })
    }

    /// Finds a file or directory, which needn't exist, in the allowed directories.
    pub fn locate(&self, path: impl AsRef<Path>, access: Access) -> Result<Place> {
        self.directories.locate(path.as_ref(), access)
    }

    /// Reads a certificate, a key or a key store from the allowed directories.
    pub fn tls_file(&self, path: impl AsRef<Path>) -> Result<TlsFile> {
        let place = self.locate(path, Access::Read)?;
        let file = place
            .open()
            .map_err(|error| Error::fatal(format!("can't open {place}: {error}")))?;
        TlsFile::read_from(place.path(), file).map_err(Error::fatal)
    }

    /// Connects to a host, by name or address. The addresses that are checked are the ones that are dialled, so a name
    /// can't be made to resolve differently in between. An unreachable host is a retriable error.
    pub async fn connect(&self, host: &str, port: u16) -> Result<TcpStream> {
        let host = host.trim_matches(['[', ']']);
        let address = match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        };
        let unreachable = |cause: &dyn std::fmt::Display| {
            Error::retriable(format!("can't connect to {address}: {cause}"))
        };
        if !self.dial.may_allow(host, port) {
            return Err(refusal(&address));
        }
        let resolved = Resolver::system()
            .resolve(&address)
            .await
            .map_err(|error| unreachable(&error))?;
        let allowed = resolved
            .filter(|address| self.dial.allow(Some(host), address))
            .ok_or_else(|| refusal(&address))?;
        let connected = timeout(self.connect_timeout, allowed.connect(self.connect_timeout)).await;
        let socket = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        socket
            .and_then(|socket| socket.set_nodelay(true).map(|()| socket))
            .map_err(|error| unreachable(&error))
    }

    /// Fails unless a proxy may be asked for this host. A name that only the proxy can resolve needs a rule for names.
    async fn check_behind_proxy(&self, host: &str, port: u16) -> Result<()> {
        let (address, name) = (format!("{host}:{port}"), host.trim_matches(['[', ']']));
        let is_allowed = self.dial.may_allow(name, port)
            && match Resolver::system().resolve(&address).await {
                // The proxy may choose any of the addresses.
                Ok(resolved) => resolved
                    .filter(|it| !self.dial.allow(Some(name), it))
                    .is_none(),
                Err(_) => self.dial.allow_name(name, port),
            };
        is_allowed.then_some(()).ok_or_else(|| refusal(&address))
    }

    /// Fails unless connectors may listen on this address.
    pub fn check_listen(&self, address: SocketAddr) -> Result<()> {
        match self.listen.allow(None, address) {
            true => Ok(()),
            false => Err(Error::fatal(format!(
                "listening on {address} isn't allowed; see connect.listen in the node's config"
            ))),
        }
    }

    /// Listens for TCP connections.
    pub async fn listen_tcp(&self, address: SocketAddr) -> Result<TcpListener> {
        self.check_listen(address)?;
        TcpListener::bind(address)
            .await
            .map_err(|error| bind_error(address, error))
    }

    /// Listens for UDP datagrams.
    pub async fn listen_udp(&self, address: SocketAddr) -> Result<UdpSocket> {
        self.check_listen(address)?;
        UdpSocket::bind(address)
            .await
            .map_err(|error| bind_error(address, error))
    }
}

fn refusal(address: &str) -> Error {
    Error::fatal(format!(
        "connecting to {address} isn't allowed; see connect.hosts in the node's config"
    ))
}

/// An address in use is retriable, since the task's predecessor may still be stopping.
fn bind_error(address: SocketAddr, error: io::Error) -> Error {
    let message = format!("can't listen on {address}: {error}");
    match error.kind() {
        io::ErrorKind::AddrInUse => Error::retriable(message),
        _ => Error::fatal(message),
    }
}
