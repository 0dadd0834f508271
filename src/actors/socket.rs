//! Socket options that make the kernel send each write at once.
//!
//! Frames are written whole, so Nagle's algorithm would only delay them. Connections within a machine also needn't be
//! paced. BBR, the default of many servers, sends at the estimated rate of the path, with a timer for each 64 KiB.
//! That helps on a shared network. Within a machine it helps nobody, and the timers cost several times as much as the
//! sending ([ADR 0028](../../docs/internals/adr/0028-congestion-control.md)).

use std::io;
use std::os::fd::AsFd;

use tokio::net::TcpStream;

use klamm_platform::platform;

/// Turns off Nagle's algorithm, and pacing if the peer is on this machine.
pub fn send_at_once(socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    disable_local_pacing(socket);
    Ok(())
}

fn disable_local_pacing(socket: &TcpStream) {
    let (Ok(local), Ok(peer)) = (socket.local_addr(), socket.peer_addr()) else {
        // Closed already.
        return;
    };
    if local.ip() != peer.ip() {
        return;
    }
    if let Err(error) = platform().disable_pacing(socket.as_fd()) {
        log::debug!("can't turn off pacing for the connection with {peer}: {error}");
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::net::sockopt::tcp_congestion;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_connection_within_the_machine_has_neither_delay_nor_pacing() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap());
        let socket = socket.await.unwrap();
        send_at_once(&socket).unwrap();
        assert!(socket.nodelay().unwrap());
        assert_eq!(tcp_congestion(&socket).unwrap(), "reno");
    }
}
