//! The settings of a cluster: its nodes, voters and secret.

use std::path::Path;

use klamm::config::{Config, Secret};
use klamm::model::BrokerId;

use super::{SECRET, parse};

#[test]
fn the_environment_makes_a_node_one_of_a_cluster() {
    let config = parse(
        "",
        &[
            ("KLAMM__NODE__ID", "2"),
            (
                "KLAMM__CLUSTER__NODES",
                "1@one:7170, 2@[::1]:7170,3@10.0.0.3:7170,4@four:1",
            ),
            ("KLAMM__CLUSTER__VOTERS", "1, 2, 3"),
            ("KLAMM__CLUSTER__SECRET", SECRET),
            ("KLAMM__LISTENERS__PEER__BIND", "0.0.0.0:7170"),
        ],
    )
    .unwrap();
    let cluster = &config.cluster;
    let addresses: Vec<String> = cluster.nodes.0.iter().map(|node| node.address()).collect();
    assert_eq!(
        addresses,
        ["one:7170", "[::1]:7170", "10.0.0.3:7170", "four:1"]
    );
    assert_eq!(cluster.voters(), [1, 2, 3].map(BrokerId));
    assert_eq!(
        cluster.secret.as_ref().unwrap().as_bytes(),
        SECRET.as_bytes()
    );
    assert_eq!(config.peer_address(1), ("::1".to_owned(), 7170));
    assert!(!Config::default().cluster.is_configured());
    assert_eq!(
        Config::default().peer_address(1),
        ("127.0.0.1".to_owned(), 1)
    );
}

#[test]
fn a_node_with_its_own_address_needs_only_seeds() {
    let text = "node.id = 7\ncluster.nodes = '1@a:1,2@b:1'\nlisteners.peer.advertised = 'c:1'";
    let config = parse(text, &[("KLAMM__CLUSTER__SECRET", SECRET)]).unwrap();
    assert_eq!(config.peer_address(2), ("c".to_owned(), 1));
    assert_eq!(config.cluster.wanted_voters(), 3);
}

#[test]
fn a_node_alone_may_have_any_listener_for_peers() {
    // A single-node config from before cluster support is still valid.
    let text = "[log]\nmessage_max_bytes = 20000000\n[listeners]\n\
                native.frame_bytes_max = 30000000\nnative.in_flight_bytes_max = 30000000\n\
                kafka.frame_bytes_max = 30000000\nkafka.in_flight_bytes_max = 30000000";
    assert!(parse(text, &[]).is_ok());
}

#[test]
fn the_secret_may_be_in_a_file_and_is_never_shown() {
    let dir = tempfile::tempdir().unwrap();
    let [file, secret] = ["node.toml", "secret"].map(|name| dir.path().join(name));
    let text = format!(
        "[cluster]\nnodes = \"1@a:1\"\nsecret_file = {:?}",
        secret.display().to_string()
    );
    std::fs::write(&file, text).unwrap();
    let error = Config::load(Some(&file)).unwrap_err().to_string();
    assert!(
        error.starts_with("config key cluster.secret_file") && error.contains("can't be read"),
        "{error}"
    );
    std::fs::write(&secret, "too short\n").unwrap();
    let error = Config::load(Some(&file)).unwrap_err().to_string();
    assert!(
        error.starts_with("config key cluster.secret_file") && error.contains("has 9"),
        "{error}"
    );
    assert!(!error.contains("too short"), "{error}");

    std::fs::write(&secret, format!("{SECRET}\n")).unwrap();
    let config = Config::load(Some(&file)).unwrap();
    assert_eq!(config.cluster.secret, Some(Secret::new(SECRET)));
    assert_eq!(config.validate(), Ok(()));
    assert!(!format!("{config:?}").contains(SECRET));
    assert!(!serde_json::to_string(&config).unwrap().contains(SECRET));
}

#[test]
fn five_files_make_a_cluster_with_three_voters_on_one_machine() {
    let configs = [1, 2, 3, 4, 5].map(|number| {
        let path = format!("config/cluster/node-{number}.toml");
        let config = Config::load(Some(Path::new(&path))).unwrap();
        assert_eq!(config.node.id, BrokerId(number));
        config
    });
    let mut ports = std::collections::BTreeSet::new();
    let mut directories = std::collections::BTreeSet::new();
    for config in &configs {
        assert_eq!(config.cluster, configs[0].cluster);
        assert_eq!(config.cluster.voters(), [1, 2, 3].map(BrokerId));
        let bind = config.listeners.peer.bind.address;
        let address = (bind.ip().to_string(), bind.port());
        assert_eq!(config.peer_address(0), address);
        let listeners = &config.listeners;
        ports.extend([
            listeners.native.bind.address,
            listeners.kafka.bind.address,
            bind,
        ]);
        directories.insert(config.node.data_dir.clone());
    }
    assert_eq!((ports.len(), directories.len()), (15, 5));
}

#[test]
fn the_voters_are_all_of_one_three_or_five_nodes_and_the_lowest_three_of_others() {
    let voters = |nodes: &str, voters: &str| {
        let variables = [
            ("KLAMM__NODE__ID", "2"),
            ("KLAMM__CLUSTER__NODES", nodes),
            ("KLAMM__CLUSTER__VOTERS", voters),
            ("KLAMM__CLUSTER__SECRET", SECRET),
        ];
        let config = parse("", &variables).unwrap();
        let ids = config.cluster.voters().into_iter().map(|id| id.0);
        ids.collect::<Vec<_>>()
    };
    let five = "1@a:1,2@a:2,3@a:3,4@a:4,5@a:5";
    assert_eq!(voters("2@a:1", ""), [2]);
    assert_eq!(voters("1@a:1,2@a:2,3@a:3", ""), [1, 2, 3]);
    assert_eq!(voters(five, ""), [1, 2, 3, 4, 5]);
    assert_eq!(voters("4@a:4,2@a:2,3@a:3,1@a:1", ""), [1, 2, 3]);
    assert_eq!(voters(&format!("{five},6@a:6"), ""), [1, 2, 3]);
    assert_eq!(voters(five, "3,4,5"), [3, 4, 5]);
}
