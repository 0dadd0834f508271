//! A free port that stays reserved for a node, even while the node is down.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use tokio::net::TcpSocket;

use crate::error::CliError;

pub struct Port {
    pub address: SocketAddr,
    /// Bound, but not listening. Linux then assigns the port to nobody else, and still lets the node listen on it.
    _reservation: Option<TcpSocket>,
}

impl Port {
    pub fn reserve() -> io::Result<Port> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        // Only now, or the port could be one that another cluster has reserved.
        socket.set_reuseaddr(true)?;
        let address = socket.local_addr()?;
        // On other systems the reservation would lock the node out.
        let can_share = TcpListener::bind(address).is_ok();
        Ok(Port {
            address,
            _reservation: can_share.then_some(socket),
        })
    }
}

pub fn unavailable(error: io::Error) -> CliError {
    CliError::io("can't get a free port on 127.0.0.1", error)
}
