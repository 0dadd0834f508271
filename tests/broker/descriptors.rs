//! A broker that can't open any more files. Requests that need one are refused, all others are served, and everything
//! works again when files can be opened.

use klamm::model::ErrorCode;
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::{Setup, eventually};

/// More than making a topic with a partition needs.
const SPARE_MAX: u64 = 8;

#[test]
fn a_broker_that_runs_out_of_descriptors_anywhere_in_making_a_topic_goes_on_when_it_has_some() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("before", 1, &[]);
    wire.append("before", &["a"]);
    for spare in 0..SPARE_MAX {
        let topic = format!("topic-{spare}");
        broker.limit_open_files(spare);
        // It may come to nothing, or to a partition that is offline, or to all that was asked for.
        wire.try_create_topic(&topic, 1, &[]);
        wire.produce(&topic, 0, ACKS_ALL, batch(&["refused"]));
        wire.append("before", &["b"]);
        broker.unlimit_open_files();
        eventually("the topic is there and takes records", || {
            let created = wire.try_create_topic(&topic, 1, &[]).error_code;
            let appended = wire.produce(&topic, 0, ACKS_ALL, batch(&["a"])).error_code;
            let is_there = [ErrorCode::None, ErrorCode::TopicAlreadyExists].contains(&created);
            is_there && appended == ErrorCode::None
        });
    }
    broker.kill();
    let broker = setup.start();
    let mut wire = broker.connect();
    for spare in 0..SPARE_MAX {
        assert!(!wire.read_all(&format!("topic-{spare}"), 0).is_empty());
    }
}
