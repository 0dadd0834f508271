//! Somebody replaces or removes the file that a running broker appends to.

use std::fs;
use std::path::Path;

use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::{Setup, eventually, log_files};

/// Every record that is acknowledged afterwards must still be there after a restart.
fn keeps_acknowledged_records(replace: impl Fn(&Path)) {
    for direct_io in ["'never'", "'always'"] {
        let setup = Setup::new().with("log.direct_io", direct_io);
        let broker = setup.start();
        let mut wire = broker.connect();
        wire.create_topic("orders", 1, &[]);
        wire.append("orders", &["before"]);
        let log = log_files::log_dirs(setup.data_dir()).remove(0);
        replace(&log.join(format!("{:020}.log", 0)));
        eventually("a record is acknowledged", || {
            let produced = wire.produce("orders", 0, ACKS_ALL, batch(&["after"]));
            produced.error_code.is_ok()
        });
        let acknowledged = wire.read_all("orders", 0);
        broker.stop();
        assert_eq!(setup.start().connect().read_all("orders", 0), acknowledged);
    }
}

#[test]
fn no_record_is_lost_in_a_segment_that_was_overwritten_by_its_copy() {
    keeps_acknowledged_records(|segment| {
        let copy = segment.with_extension("copy");
        fs::copy(segment, &copy).unwrap();
        fs::rename(copy, segment).unwrap();
    });
}

#[test]
fn no_record_is_lost_in_a_segment_that_was_moved_away_for_its_copy() {
    keeps_acknowledged_records(|segment| {
        let original = segment.with_extension("original");
        fs::rename(segment, &original).unwrap();
        fs::copy(original, segment).unwrap();
    });
}
