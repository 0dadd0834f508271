//! The broker as a service of systemd: SIGHUP, and the states that it reports.

use std::os::unix::net::UnixDatagram;

use klamm_harness::http::get;
use klamm_harness::node::free_address;
use klamm_harness::process::Process;
use klamm_harness::wire::Wire;
use klamm_harness::{Setup, WAIT_MAX};
use rustix::process::Signal;

#[test]
fn sighup_does_not_end_a_broker_without_tls() {
    let broker = Setup::new().start();
    broker.signal(Signal::HUP);
    broker.wait_for_log("SIGHUP: no listener has TLS");
    broker.connect().create_topic("orders", 1, &[]);
    broker.stop();
}

/// Runs a broker that reports to `manager`, whose address is `name`.
fn expect_ready_and_stopping(manager: &UnixDatagram, name: &str) {
    manager.set_read_timeout(Some(WAIT_MAX)).unwrap();
    let next_state = || {
        let mut state = [0; 64];
        let length = manager.recv(&mut state).expect("the broker reports");
        String::from_utf8_lossy(&state[..length]).into_owned()
    };
    let (native, http) = (free_address().parse().unwrap(), free_address());
    let setup = Setup::new()
        .bound_to(native)
        .with("listeners.http.bind", format!("{http:?}"));
    let mut command = setup.command();
    command.env("NOTIFY_SOCKET", name);
    let mut broker = Process::start(command, false);

    assert_eq!(next_state(), "READY=1");
    assert_eq!(get(http.parse().unwrap(), "/health/ready").0, 200);
    Wire::connect(native)
        .unwrap()
        .create_topic("orders", 1, &[]);
    broker.signal(Signal::TERM);
    assert_eq!(next_state(), "STOPPING=1");
    assert!(broker.wait().success(), "{}", broker.log());
}

#[test]
fn systemd_is_told_when_clients_are_served_and_when_the_broker_stops() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("notify");
    expect_ready_and_stopping(&UnixDatagram::bind(&path).unwrap(), path.to_str().unwrap());
}

#[cfg(target_os = "linux")]
#[test]
fn the_socket_of_systemd_may_have_an_abstract_name() {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::SocketAddr;

    let name = format!("klamm-test-{}", uuid::Uuid::new_v4());
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let manager = UnixDatagram::bind_addr(&address).unwrap();
    expect_ready_and_stopping(&manager, &format!("@{name}"));
}
