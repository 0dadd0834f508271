//! Busy tasks give way to the producers of other topics.

use klamm_harness::eventually;
use serde_json::json;

use super::Site;

#[test]
fn a_source_and_a_file_sink_are_paced_only_while_another_topic_is_written() {
    let site = Site::start_with(&[("KLAMM__CONNECT__PACED_BYTES_PER_SECOND", "1048576")]);
    let paced_tasks = || {
        site.klamm("actors --kind connector_task")
            .matches("pacing waits")
            .count()
    };
    let mut lines = Vec::new();
    let mut copy_burst = || {
        let burst = Vec::from_iter((0..50).map(|n| format!("{:010000}", lines.len() + n)));
        site.append("t", &burst);
        lines.extend(burst);
        assert!(site.await_output(lines.len()) == lines);
    };
    site.create_topic("other", &[]);
    site.connect.start("in", &site.source("t", json!({})));
    site.connect
        .start("out", &site.sink(json!({ "topics": "t" })));
    (0..3).for_each(|_| copy_burst());
    assert_eq!(paced_tasks(), 0);

    eventually("both tasks are paced", || {
        site.connect.produce("other", ["a record"]);
        copy_burst();
        paced_tasks() == 2
    });
}
