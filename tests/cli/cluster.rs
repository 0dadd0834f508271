//! `klamm cluster` and `klamm actors`.

use super::{Broker, data_dir};

#[test]
fn the_cluster_and_its_actors_can_be_seen() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "seen"]);
    let status = broker.json(&["cluster", "status", "--output", "json"]);
    assert_eq!(status["brokers"][0]["process_id"], broker.process.id());
    assert_eq!(status["partitions"], 1);
    assert_eq!(status["leaderless_partitions"], 0);
    let quorum = &status["quorum"];
    assert_eq!(
        (&quorum["leader"], &quorum["voters"][0]["lag"]),
        (&1.into(), &0.into())
    );
    let text = String::from_utf8(broker.stdout(&["cluster", "status"])).unwrap();
    assert!(text.contains("metadata: voter 1 leads in term "), "{text}");

    let actors = broker.json(&["actors", "--output", "json"]);
    let actors = actors.as_array().unwrap();
    for (kind, name) in [("partition_leader", "seen-0"), ("controller", "controller")] {
        let actor = actors
            .iter()
            .find(|actor| actor["kind"] == kind && actor["name"] == name)
            .unwrap_or_else(|| panic!("{kind} {name} isn't in {actors:?}"));
        assert_eq!(actor["state"], "running");
        assert_eq!(actor["restarts"], 0);
    }
    let kind = broker.json(&["actors", "--kind", "partition_leader", "--output", "json"]);
    assert_eq!(kind.as_array().unwrap().len(), 1);
}

#[test]
fn only_a_broker_that_exists_can_be_drained() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let message = broker.failure(&["cluster", "drain", "9"]);
    assert!(
        message.contains("there is no broker 9, only 1"),
        "{message}"
    );
}
