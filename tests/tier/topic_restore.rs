//! `klamm topic restore`, of tiered topics and of those that are only backed up.

use std::fs;

use klamm_harness::batches::timed;

use crate::brokers::Brokers;
use crate::bucket::Bucket;
use crate::topic::*;

fn create_both(brokers: &Brokers) -> [Topic; 2] {
    let options = "-p 2 -c max.message.bytes=54321";
    [
        brokers.create_tiered("events", options),
        brokers.create("orders", options),
    ]
}

#[test]
fn a_deleted_topic_comes_back_and_outlives_the_original_objects() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[]);
    let restored = create_both(&brokers).map(|original| {
        let name = original.name;
        original.write_objects(0..20);
        brokers.run(&format!(
            "topic delete-records {name} -p 0 --before 5 --execute"
        ));
        original.write_objects(20..30);
        brokers.run(&format!("topic delete {name}"));
        brokers.run(&format!("topic restore {name}"));
        let topic = Topic::of(&brokers, name);
        topic.assert_has(5..30);
        assert_eq!(topic.wire().topic(name).partitions.len(), 2);
        brokers
            .try_run(&format!("topic describe {name} -o json"))
            .expect(0, "54321");
        topic.write_objects(30..40);
        (original, topic)
    });
    brokers.run("backup now");
    brokers.node(1).kill();
    restored
        .iter()
        .flat_map(|it| bucket.objects(&it.0, ""))
        .for_each(|it| fs::remove_file(it).unwrap());
    bucket.verify().expect(0, "intact");
    brokers.node(1).restart();
    restored.iter().for_each(|it| it.1.assert_has(5..40));
}

#[test]
fn an_earlier_state_is_restored_under_another_name() {
    let bucket = Bucket::new();
    let brokers = bucket.start_with_backups(1, &[]);
    for (original, copy) in create_both(&brokers)
        .iter()
        .zip(["earlier-events", "earlier-orders"])
    {
        original.write_objects(0..10);
        // So that the cut is within an object.
        bucket.while_down(|| {
            original.write(10..20, old);
            original.append(timed(&[(old(26), "a mistake")]));
        });
        original.await_uploaded();
        let restore = format!("topic restore {}", original.name);
        brokers.try_run(&restore).expect(1, "needs another name");
        brokers.run(&format!(
            "{restore} --as {copy} --until 2020-01-01T00:00:25Z"
        ));
        let copy = Topic::of(&brokers, copy);
        copy.assert_has(0..20);
        assert_eq!([NEWEST, old(21)].map(|it| copy.offset(it)), [19, -1]);
        copy.write_objects(20..30);
        copy.assert_has(0..30);
        assert_eq!(
            brokers.run(&format!("consume {} -p 0 --from 20", original.name)),
            "a mistake\n"
        );
    }
    brokers
        .try_run("topic restore unknown")
        .expect(1, "no backup of \"unknown\"");
}

#[test]
fn an_emptied_partition_needs_nothing_of_its_original() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[]);
    let original = brokers.create_tiered("events", "");
    original.write_objects(0..10);
    brokers.run("topic delete-records events --before end --execute");
    brokers.run("topic delete events");
    brokers.run("topic restore events");
    (bucket.objects(&original, "").iter()).for_each(|object| fs::remove_file(object).unwrap());
    brokers.node(1).kill_and_restart();
    let topic = Topic::of(&brokers, "events");
    topic.write_cold(10..20);
    topic.assert_has(10..20);
}
