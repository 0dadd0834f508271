//! A listener that other machines can reach must say who may connect.

use std::fs;

use klamm_harness::Setup;

/// An address for documentation (RFC 5737), which this machine doesn't have, so nothing ever listens on it.
const FOREIGN: &str = "192.0.2.1:8081";
const MESSAGE: &str =
    "config key listeners.http.authentication must be set, since bind is 192.0.2.1:8081";

fn open(earlier: &Setup) -> Setup {
    let setup = Setup::new().with_data_in(earlier.data_dir());
    setup.with("listeners.http.bind", format!("{FOREIGN:?}"))
}

#[test]
fn a_broker_refuses_to_start_unless_its_data_is_from_an_earlier_build() {
    let setup = Setup::new();
    let (status, log) = open(&setup).start_fails();
    assert!(!status.success() && log.contains(MESSAGE), "{log}");
    assert!(!setup.data_dir().exists());

    open(&setup)
        .with("listeners.http.authentication", r#""none""#)
        .start()
        .stop();
    assert!(open(&setup).start_fails().1.contains(MESSAGE));

    let identity = setup.data_dir().join("meta.properties");
    let text = fs::read_to_string(&identity).unwrap();
    fs::write(&identity, text.replace("knows.authentication=true\n", "")).unwrap();
    for _ in 0..2 {
        let upgraded = open(&setup).start();
        assert!(upgraded.wait_for_log(MESSAGE).contains("WARN"));
        upgraded.stop();
    }
    let half_secured = open(&setup).with("listeners.kafka.authentication", r#""scram""#);
    assert!(half_secured.start_fails().1.contains(MESSAGE));
}
