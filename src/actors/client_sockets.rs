//! [`ClientSockets`]: lets a slow node disconnect its clients, even while the threads that serve them are blocked.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::{Arc, Mutex, Weak};

use rustix::net::{Shutdown, shutdown};
use tokio::net::tcp::OwnedReadHalf;

use klamm_model::lock;

/// Something that keeps a client's socket open.
pub trait SocketOwner: Send + Sync + 'static {
    /// The socket's descriptor.
    fn socket(&self) -> BorrowedFd<'_>;
}

impl SocketOwner for OwnedFd {
    fn socket(&self) -> BorrowedFd<'_> {
        self.as_fd()
    }
}

impl SocketOwner for OwnedReadHalf {
    fn socket(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

/// The sockets of all clients in other processes.
pub struct ClientSockets {
    /// `None` while clients are turned away.
    open: Mutex<Option<Vec<Weak<dyn SocketOwner>>>>,
}

impl Default for ClientSockets {
    fn default() -> ClientSockets {
        ClientSockets {
            open: Mutex::new(Some(Vec::new())),
        }
    }
}

impl ClientSockets {
    /// Tracks a socket for as long as its owner exists. Returns `false` if clients are turned away.
    #[must_use]
    pub fn admit(&self, owner: &Arc<impl SocketOwner>) -> bool {
        let mut open = lock(&self.open);
        let Some(sockets) = open.as_mut() else {
            return false;
        };
        if sockets.len() == sockets.capacity() {
            sockets.retain(|socket| socket.strong_count() > 0);
            sockets.reserve(sockets.len());
        }
        sockets.push(Arc::<_>::downgrade(owner) as _);
        true
    }

    /// Whether new clients are admitted.
    pub fn is_open(&self) -> bool {
        lock(&self.open).is_some()
    }

    /// With `false`, shuts down all sockets, and admits no more until it is called with `true`.
    pub(crate) fn set_open(&self, is_open: bool) {
        let mut open = lock(&self.open);
        if is_open {
            open.get_or_insert_default();
            return;
        }
        let sockets = open.take().unwrap_or_default();
        for owner in sockets.iter().filter_map(Weak::upgrade) {
            // It fails if the client has just disconnected.
            _ = shutdown(owner.socket(), Shutdown::Both);
        }
    }
}
