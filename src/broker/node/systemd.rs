//! Tells systemd the state of the broker, by the protocol of `sd_notify`: one datagram to the socket in `NOTIFY_SOCKET`.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use klamm_platform::platform;

const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Clients are served.
pub fn ready() {
    notify("READY=1");
}

/// The broker has begun to stop.
pub fn stopping() {
    notify("STOPPING=1");
}

/// Does nothing unless a service manager has started the process.
fn notify(state: &str) {
    let Some(socket) = env::var_os(SOCKET_VARIABLE).filter(|it| !it.is_empty()) else {
        return;
    };
    if let Err(error) = send(state, &socket) {
        let socket = socket.display();
        log::warn!("can't send {state} to the service manager at {socket}: {error}");
    }
}

fn send(state: &str, to: &OsStr) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    socket.send_to_addr(state.as_bytes(), &platform().unix_address(to)?)?;
    Ok(())
}
