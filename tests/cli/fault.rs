//! `klamm fault`.

use klamm_harness::eventually;

use super::{Broker, data_dir};

#[test]
fn an_actor_that_is_made_to_panic_is_back() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "broken"]);
    broker.stdout(&["fault", "panic", "partition_leader", "broken-0"]);
    eventually("it is back", || {
        let actors = broker.json(&["actors", "--kind", "partition_leader", "--output", "json"]);
        actors[0]["restarts"] == 1 && actors[0]["state"] == "running"
    });
    broker.produce("broken", b"still here\n", &[]);
    assert_eq!(broker.stdout(&["consume", "broken"]), b"still here\n");
    let missing = broker.failure(&["fault", "stop", "partition_leader", "nobody-7"]);
    assert!(missing.contains("nobody-7"), "{missing}");
}
