//! Records that only the journal has synced.

use std::fs;

use klamm::model::ErrorCode;
use klamm_harness::Setup;
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 5;
const RECORDS: i64 = 20;

#[test]
fn records_that_never_reached_their_segments_are_restored() {
    let setup = Setup::new().with("log.journal_min_logs", 1);
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic(TOPIC, PARTITIONS, &[]);
    let value = |partition, offset| format!("{partition}-{offset}").into_bytes();
    let first_batch_bytes = batch(&[value(0, 0)]).len() as u64;
    for offset in 0..RECORDS {
        for partition in 0..PARTITIONS {
            let result = wire.produce(
                TOPIC,
                partition,
                ACKS_ALL,
                batch(&[value(partition, offset)]),
            );
            assert_eq!(result.error_code, ErrorCode::None);
        }
    }
    broker.kill();

    // A log syncs its first batch itself.
    for log in fs::read_dir(setup.data_dir().join("logs")).unwrap() {
        let segment = log.unwrap().path().join("00000000000000000000.log");
        let segment = fs::File::options().write(true).open(segment).unwrap();
        segment.set_len(first_batch_bytes).unwrap();
    }
    let broker = setup.start();
    broker.wait_for_log("replayed the journal: checked 5 segments");
    for partition in 0..PARTITIONS {
        let expected = (0..RECORDS).map(|offset| (offset, value(partition, offset)));
        assert_eq!(
            broker.connect().read_all(TOPIC, partition),
            Vec::from_iter(expected)
        );
    }
    broker.stop();
}
