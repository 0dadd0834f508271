//! What operators see of share groups, and how they reset one.

use klamm_harness::eventually;

use crate::*;

#[test]
fn groups_that_share_a_topic_count_only_their_own_dead_letters() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.run(&format!("config set --group others {DEAD_LETTERS}"));
    queue.append(3);
    queue.run("queue work jobs -g others -n 3 -- sh -c exit 65");
    queue.run("queue work jobs -g workers -n 1 -- sh -c exit 65");
    let has = |group, text| queue.run(&format!("queue describe {group}")).contains(text);
    eventually("each has its own", || {
        has("others", ", 3 dead letters") && has("workers", ", 1 dead letter")
    });
    assert_eq!(
        queue.run("queue redrive others"),
        "redrove 3 dead letters\n"
    );
    eventually("only one is left", || {
        has("others", ", 0 dead letters") && has("workers", ", 1 dead letter")
    });
}
