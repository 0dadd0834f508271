//! `klamm cluster join`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use klamm::config::Config;
use klamm::model::BrokerId;
use klamm_harness::Node;
use klamm_harness::binary::klamm;
use klamm_harness::node::free_address;
use klamm_harness::process::Process;

/// A single node, and the address of its peer listener.
fn first_node(settings: &[(&str, &str)]) -> (Node, String) {
    let peer = free_address();
    let bind = ("KLAMM__LISTENERS__PEER__BIND", &*peer);
    (Node::start_with(&[settings, &[bind]].concat()), peer)
}

fn join(dir: &Path, address: &str, secret: &Path) -> Command {
    let mut command = klamm();
    command
        .args(["cluster", "join", address, "--secret-file"])
        .arg(secret)
        .current_dir(dir);
    command
}

#[test]
fn a_node_joins_with_the_clusters_settings_and_runs() {
    let (first, peer) = first_node(&[("KLAMM__LOG__RETENTION_MS", "77000")]);
    let (dir, secret) = (
        tempfile::tempdir().unwrap(),
        first.data_dir().join("cluster.secret"),
    );
    let own_peer = free_address();
    let start = || {
        let mut command = join(dir.path(), &peer, &secret);
        // The next ports may belong to other tests.
        for listener in ["NATIVE", "KAFKA", "HTTP"] {
            command.env(format!("KLAMM__LISTENERS__{listener}__BIND"), "127.0.0.1:0");
        }
        command
            .env("KLAMM__LISTENERS__PEER__BIND", &own_peer)
            .env("KLAMM__LISTENERS__PEER__ADVERTISED", &own_peer);
        command
            .args(["--dir", "second", "--rack", "north"])
            .env_remove("RUST_LOG");
        let process = Process::start(command, false);
        process.wait_for_log("broker 2 listens");
        process
    };
    start().kill();
    let _second = start();
    let status = klamm()
        .args([
            "cluster",
            "status",
            "--check",
            "--bootstrap",
            &first.address,
        ])
        .output()
        .unwrap();
    assert!(
        status.status.success() && String::from_utf8_lossy(&status.stdout).contains("north"),
        "{status:?}"
    );
    assert!(!first.log().contains("TLS"), "{}", first.log());
    let file = dir.path().join("second/klamm.toml");
    let by_config = join(dir.path(), &peer, &file)
        .arg("--no-start")
        .output()
        .unwrap();
    assert!(by_config.status.success(), "{by_config:?}");
    assert_eq!(Config::load(Some(&file)).unwrap().log.retention_ms, 77_000);
    for file in [file, secret] {
        assert_eq!(
            fs::metadata(file).unwrap().permissions().mode() & 0o777,
            0o600
        );
    }
}

#[test]
fn a_configured_secret_may_come_from_a_file_in_the_environment() {
    let secret = "a secret of more than thirty-two bytes";
    let (_first, peer) = first_node(&[("KLAMM__CLUSTER__SECRET", secret)]);
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("secret"), secret).unwrap();
    let joined = klamm()
        .args(["cluster", "join", &peer, "--no-start"])
        .env("KLAMM__CLUSTER__SECRET_FILE", "secret")
        .current_dir(&dir)
        .output()
        .unwrap();
    assert!(joined.status.success(), "{joined:?}");
    let config = Config::load(Some(&dir.path().join("node-2/klamm.toml"))).unwrap();
    assert_eq!(config.cluster.secret.unwrap().as_bytes(), secret.as_bytes());
}

#[test]
fn nodes_that_join_at_once_get_different_ids_also_over_tls() {
    let (first, peer) = first_node(&[("KLAMM__LISTENERS__PEER__TLS", "required")]);
    let (dir, secret) = (
        tempfile::tempdir().unwrap(),
        first.data_dir().join("cluster.secret"),
    );
    let joins = [(); 3].map(|()| {
        join(dir.path(), &peer, &secret)
            .arg("--no-start")
            .spawn()
            .unwrap()
    });
    assert!(joins.into_iter().all(|mut it| it.wait().unwrap().success()));
    for id in 2..=4 {
        let config = Config::load(Some(&dir.path().join(format!("node-{id}/klamm.toml")))).unwrap();
        assert_eq!(config.node.id, BrokerId(id));
    }
}

#[test]
fn a_wrong_secret_or_port_is_refused_with_the_reason() {
    let (first, peer) = first_node(&[]);
    let dir = tempfile::tempdir().unwrap();
    let (right, wrong) = (
        first.data_dir().join("cluster.secret"),
        dir.path().join("wrong"),
    );
    fs::write(&wrong, "another secret, which is long enough").unwrap();
    for (address, secret, reason) in [
        (&peer, &wrong, "doesn't know this cluster's secret"),
        (&first.address, &right, "listeners.peer"),
        (&first.kafka, &right, "listeners.peer"),
        (&free_address(), &right, "Connection refused"),
    ] {
        let output = join(dir.path(), address, secret).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            !output.status.success() && printed.contains(reason),
            "{address}: {printed}"
        );
    }
    assert_eq!(
        dir.path().read_dir().unwrap().count(),
        1,
        "it has written nothing"
    );
}

#[test]
fn a_directory_with_the_data_of_another_node_is_refused_before_anything_is_written() {
    let (first, peer) = first_node(&[]);
    let (data, secret) = (first.data_dir(), first.data_dir().join("cluster.secret"));
    let other = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(data, other.path().join("data")).unwrap();
    for dir in [data, other.path()] {
        let mut command = join(dir, &peer, &secret);
        let output = command.args(["--no-start", "--dir", "."]).output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            printed.contains("has the data of another node"),
            "{printed}"
        );
        assert!(!output.status.success() && !dir.join("klamm.toml").exists());
    }
}
