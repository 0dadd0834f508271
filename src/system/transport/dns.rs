//! Looks up host names, so that slow or failing DNS delays as little as possible.
//!
//! One dead name server delays each look-up by five seconds, which is more than a connection may take. So look-ups have
//! their own time limit, and each name's last addresses are kept. Every connection still starts a look-up, since a host
//! may have moved. If that is slow or fails, the kept addresses are used, and a late answer serves the next connection.
//!
//! A look-up can't be cancelled. It runs on a thread of its own, one at a time for each name, so that it never occupies
//! the threads for disk I/O and doesn't delay the end of a runtime.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use thiserror::Error;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;

/// How long to wait for a name's first addresses. With glibc's defaults, three dead name servers take this long.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long after its start a look-up is awaited if the name has addresses already.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);
/// A look-up that takes longer is logged.
const SLOW: Duration = Duration::from_secs(1);
/// Beyond this number, the names that aren't in use are forgotten.
const NAMES_MAX: usize = 4_096;

/// Why a name has no address.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum LookupError {
    /// The name is unknown, or the name servers have failed.
    #[error("the DNS lookup failed: {0}")]
    Failed(String),
    /// There was no answer within [`LOOKUP_TIMEOUT`].
    #[error("the DNS lookup timed out after {LOOKUP_TIMEOUT:?}")]
    TimedOut,
    /// It isn't `host:port`.
    #[error("{0}")]
    Malformed(String),
}

type Lookup = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// Turns `host:port` into addresses. Clones share what they know.
#[derive(Clone)]
pub struct Resolver {
    lookup: Arc<Lookup>,
    names: Arc<Mutex<HashMap<String, Arc<watch::Sender<Name>>>>>,
}

/// What is known about one `host:port`.
#[derive(Default)]
struct Name {
    /// From the last look-up that succeeded. The one that last accepted a connection is first.
    addresses: Vec<SocketAddr>,
    /// When the running look-up began.
    asked_at: Option<Instant>,
    /// Why the last look-up has failed.
    error: Option<LookupError>,
    /// Whether the last look-up was slow.
    is_slow: bool,
}

/// The addresses of a name, at least one.
pub struct Resolved {
    addresses: Vec<SocketAddr>,
    /// `None` for an IP address.
    name: Option<Arc<watch::Sender<Name>>>,
}

impl Resolver {
    /// The operating system's resolver, which the whole process shares.
    pub fn system() -> Resolver {
        static SYSTEM: LazyLock<Resolver> =
            LazyLock::new(|| Resolver::new(|address| Ok(address.to_socket_addrs()?.collect())));
        SYSTEM.clone()
    }

    /// A resolver that asks `lookup`, which may block.
    pub fn new(
        lookup: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Resolver {
        Resolver {
            lookup: Arc::new(lookup),
            names: Arc::default(),
        }
    }

    /// Fails only if the name has never had an address. The look-up continues if the caller stops waiting.
    pub async fn resolve(&self, address: &str) -> Result<Resolved, LookupError> {
        if let Ok(ip) = address.parse() {
            return Ok(Resolved {
                addresses: vec![ip],
                name: None,
            });
        }
        let name = self.name(address);
        let asked_at = self.ask(address, &name);
        let limit = match name.borrow().addresses.is_empty() {
            true => LOOKUP_TIMEOUT,
            false => REFRESH_TIMEOUT.saturating_sub(asked_at.elapsed()),
        };
        let mut changes = name.subscribe();
        let answered = changes.wait_for(|name| name.asked_at != Some(asked_at));
        let is_answered = timeout(limit, answered).await.is_ok();
        let known = changes.borrow();
        if known.addresses.is_empty() {
            let error = known.error.clone().filter(|_| is_answered);
            return Err(error.unwrap_or(LookupError::TimedOut));
        }
        Ok(Resolved {
            addresses: known.addresses.clone(),
            name: Some(name),
        })
    }

    fn name(&self, address: &str) -> Arc<watch::Sender<Name>> {
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() >= NAMES_MAX && !names.contains_key(address) {
            names.retain(|_, name| Arc::strong_count(name) > 1);
        }
        names.entry(address.to_owned()).or_default().clone()
    }

    /// Starts a look-up unless one is running. Returns when that began.
    fn ask(&self, address: &str, name: &Arc<watch::Sender<Name>>) -> Instant {
        let mut asked_at = Instant::now();
        let is_new = name.send_if_modified(|name| {
            let is_new = name.asked_at.is_none();
            asked_at = *name.asked_at.get_or_insert(asked_at);
            is_new
        });
        if is_new {
            let (lookup, asked, answered) = (self.lookup.clone(), address.to_owned(), name.clone());
            let spawned = thread::Builder::new().name("dns".into()).spawn(move || {
                let answer = lookup(&asked);
                answered.send_modify(|name| name.answered(&asked, answer));
            });
            if let Err(error) = spawned {
                name.send_modify(|name| name.answered(address, Err(error)));
            }
        }
        asked_at
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}

impl Name {
    /// Logs only the first of several look-ups that are slow, or fail alike.
    fn answered(&mut self, address: &str, answer: io::Result<Vec<SocketAddr>>) {
        let took = self
            .asked_at
            .take()
            .map_or(Duration::ZERO, |at| at.elapsed());
        if took > SLOW && !self.is_slow {
            log::warn!("DNS is slow: looking up {address} took {took:.1?}; check the name servers");
        }
        self.is_slow = took > SLOW;
        let error = match answer {
            Ok(addresses) if !addresses.is_empty() => {
                let before = std::mem::replace(&mut self.addresses, addresses);
                before.into_iter().take(1).for_each(|it| self.prefer(it));
                self.error = None;
                return;
            }
            Ok(_) => LookupError::Failed("the name has no address".into()),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                LookupError::Malformed(error.to_string())
            }
            Err(error) => LookupError::Failed(error.to_string()),
        };
        if let Some(kept) = self
            .addresses
            .first()
            .filter(|_| self.error.as_ref() != Some(&error))
        {
            log::warn!("using the last known address of {address}, {kept}, because {error}");
        }
        self.error = Some(error);
    }

    /// Moves one of the addresses to the front.
    fn prefer(&mut self, address: SocketAddr) {
        self.addresses.sort_by_key(|it| *it != address);
    }
}

impl Resolved {
    /// Keeps the addresses that the predicate accepts. `None` if there are none.
    pub fn filter(mut self, accepts: impl Fn(SocketAddr) -> bool) -> Option<Resolved> {
        self.addresses.retain(|address| accepts(*address));
        (!self.addresses.is_empty()).then_some(self)
    }

    /// Connects to the first address that accepts. The caller enforces `limit`: this only shares it between the
    /// addresses, so that one that never answers leaves time for the others.
    pub async fn connect(&self, limit: Duration) -> io::Result<TcpStream> {
        let share = limit / self.addresses.len() as u32;
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for address in &self.addresses {
            let connecting = TcpStream::connect(address);
            let connected = match Some(address) == self.addresses.last() {
                true => connecting.await,
                false => (timeout(share, connecting).await)
                    .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
            };
            match connected {
                Ok(socket) => {
                    if let Some(name) = &self.name {
                        name.send_modify(|name| name.prefer(*address));
                    }
                    return Ok(socket);
                }
                // A refusal means that the host's process has ended, but it may run at the address that is silent.
                Err(_) if failure.kind() == io::ErrorKind::TimedOut => {}
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}
