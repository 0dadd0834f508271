//! Starts that are refused, and their error messages.

use klamm_harness::Setup;

#[test]
fn a_second_broker_on_the_same_data_is_refused_and_the_first_goes_on() {
    let setup = Setup::new();
    let broker = setup.start();
    let (status, log) = setup.start_fails();
    assert!(!status.success());
    assert!(log.contains("is in use by another broker"), "{log}");
    assert!(log.contains(setup.data_dir().to_str().unwrap()), "{log}");
    broker.connect().create_topic("orders", 1, &[]);
}

#[test]
fn a_wrong_config_is_refused_with_the_keys_path() {
    for (key, value) in [
        ("log.flsh", "\"os\""),
        ("log.segment_bytes", "131072"),
        ("log.index_interval_bytes", "4294967296"),
        ("shutdown.x.y", "1"),
    ] {
        let (status, log) = Setup::new().with(key, value).start_fails();
        assert!(!status.success());
        let named = key.split('.').take(2).collect::<Vec<_>>().join(".");
        assert!(log.contains(&named), "{key}: {log}");
        assert_eq!(log.lines().count(), 1, "{log}");
    }
}

#[test]
fn the_data_of_another_node_is_refused() {
    let setup = Setup::new();
    setup.start().stop();
    let (status, log) = setup.with("node.id", 2).start_fails();
    assert!(!status.success());
    assert!(log.contains("node 1"), "{log}");
}

#[test]
fn a_port_that_is_taken_is_named() {
    let first = Setup::new().start();
    let setup = Setup::new();
    setup.start().stop();
    let (status, log) = setup.bound_to(first.address).start_fails();
    assert!(!status.success());
    assert!(log.contains(&first.address.to_string()), "{log}");
}

#[test]
fn metadata_that_is_lost_never_means_that_the_data_is_to_be_deleted() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    wire.append("orders", &["a"]);
    broker.stop();
    std::fs::remove_dir_all(setup.data_dir().join("metadata")).unwrap();
    let logs = || {
        std::fs::read_dir(setup.data_dir().join("logs"))
            .unwrap()
            .count()
    };
    assert_eq!(logs(), 1);
    let (status, log) = setup.start_fails();
    assert!(!status.success());
    assert!(log.contains("metadata is empty"), "{log}");
    assert_eq!(logs(), 1);
}

#[test]
fn disk_settings_that_are_probably_mistakes_get_a_warning() {
    let setup = Setup::new()
        .with("log.flush", r#""os""#)
        .with("log.direct_io", r#""always""#)
        .with("log.tail_cache_bytes", 1_u64 << 50);
    let log = setup.start().log();
    assert!(log.contains("has no effect with log.flush"), "{log}");
    assert!(log.contains("more than half of the"), "{log}");
}
