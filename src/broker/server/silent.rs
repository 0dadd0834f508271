//! Connections on which the client hasn't sent anything yet.
//!
//! Clients open connections in advance, so these may stay silent as long as others may be idle. They don't keep new
//! clients out: when the limit of connections is reached, the oldest silent one is closed.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use klamm_model::lock;
use tokio::sync::oneshot;

/// The silent connections of a listener.
#[derive(Default)]
pub struct SilentConnections(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    next: u64,
    /// Oldest first.
    by_number: BTreeMap<u64, Entry>,
}

struct Entry {
    address: IpAddr,
    close: oneshot::Sender<CloseRequest>,
}

/// A request to close a silent connection. The connection sends a value if it declines, because data has just arrived.
/// If it closes, it drops the request.
pub type CloseRequest = oneshot::Sender<()>;

/// Removes a connection's entry when it is dropped, which happens with the first bytes.
pub struct SilentGuard {
    connections: Arc<SilentConnections>,
    number: u64,
}

/// A connection's entry, and the receiver of the request to close it.
pub type Silent = (SilentGuard, oneshot::Receiver<CloseRequest>);

impl SilentConnections {
    /// Adds a new connection. The receiver fails when the entry is removed.
    pub fn add(self: &Arc<SilentConnections>, address: IpAddr) -> Silent {
        let (close, close_request) = oneshot::channel();
        let mut entries = self.entries();
        let number = entries.next;
        entries.next += 1;
        entries.by_number.insert(number, Entry { address, close });
        let guard = SilentGuard {
            connections: self.clone(),
            number,
        };
        (guard, close_request)
    }

    /// Asks the oldest connection to close, or the oldest one from `address`. `None` if there is none. The receiver
    /// gets a value if the connection declines, and fails if it closes.
    pub fn close_oldest(&self, address: Option<IpAddr>) -> Option<oneshot::Receiver<()>> {
        let mut entries = self.entries();
        let matches = |entry: &Entry| address.is_none_or(|address| address == entry.address);
        loop {
            let mut oldest_first = entries.by_number.iter();
            let oldest = oldest_first.find(|(_, entry)| matches(entry));
            let number = *oldest?.0;
            let entry = entries.by_number.remove(&number)?;
            let (request, declined) = oneshot::channel();
            // Fails if the connection has just ended.
            if entry.close.send(request).is_ok() {
                return Some(declined);
            }
        }
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        lock(&self.0)
    }
}

impl Drop for SilentGuard {
    fn drop(&mut self) {
        self.connections.entries().by_number.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_silent_connection_is_closed_first() {
        let connections = Arc::<SilentConnections>::default();
        let [one, two] = [[127, 0, 0, 1], [127, 0, 0, 2]].map(IpAddr::from);
        let (_first, mut first) = connections.add(one);
        let (_ended, ended_request) = connections.add(two);
        drop(ended_request);
        let (_second, mut second) = connections.add(two);
        let (third, mut third_request) = connections.add(two);
        let mut declined = connections.close_oldest(Some(two)).unwrap();
        assert!(first.try_recv().is_err());
        second.try_recv().unwrap().send(()).unwrap();
        assert!(declined.try_recv().is_ok());
        drop(third);
        assert!(third_request.try_recv().is_err(), "it isn't silent");
        assert!(connections.close_oldest(Some(two)).is_none());
        assert!(connections.close_oldest(None).is_some());
        assert!(first.try_recv().is_ok());
        assert!(connections.close_oldest(None).is_none());
    }
}
