//! Mistakes of operators that must not cost the records in the bucket.

use std::fs;

use klamm_harness::Node;
use klamm_harness::batches::batch;
use klamm_harness::damage::Backup;

use crate::brokers::{Brokers, ONE_POINT, SCRUBS};
use crate::bucket::{Bucket, name_of};
use crate::topic::*;
use crate::{PROBLEMS, poll};

const NO_COLLECTION: (&str, &str) = ("KLAMM__REMOTE__GARBAGE_DELAY_MS", "600000");

/// Replaces a node's data with a copy of a data directory's files.
fn start_from_files(copy: &Backup, node: &mut Node) {
    let dir = copy.restore_elsewhere();
    node.kill();
    node.wipe();
    fs::rename(dir.path(), node.data_dir()).unwrap();
    node.restart();
}

/// Starts the only node as if from a snapshot of a whole volume, which it can't tell from its own.
fn start_from(copy: &Backup, brokers: &mut Brokers, bucket: &Bucket) {
    brokers.node(1).kill();
    delete_all(bucket, ".home");
    start_from_files(copy, brokers.node(1));
}

/// What an operator does to confirm that the cluster has only moved.
fn delete_all(bucket: &Bucket, ending: &str) {
    (bucket.files_ending(ending).iter()).for_each(|file| fs::remove_file(file).unwrap());
}

fn stop_and_copy(brokers: &mut Brokers) -> Backup {
    brokers.node(1).stop();
    Backup::of(brokers.node(1).data_dir())
}

#[test]
fn a_copy_of_the_files_deletes_nothing_however_recent_it_is() {
    let bucket = Bucket::new();
    let [mut original, mut clone] = [(); 2].map(|()| bucket.start(1, &[SCRUBS]));
    let topic = original.create_tiered("events", "");
    topic.write_cold(0..20);
    start_from_files(&stop_and_copy(&mut original), clone.node(1));
    let objects = bucket.files();
    clone.run("topic alter events -c retention.ms=1 --default local.retention.ms");
    clone.await_problem("the data directory is a copy");
    clone.await_retention(1);
    assert_eq!(bucket.files(), objects);

    original.node(1).restart();
    topic.write_cold(20..30);
    topic.assert_has(0..30);
}

#[test]
fn a_node_that_has_moved_to_another_disk_needs_another_node_or_the_operator_to_vouch() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "--replicas 1");
    start_from_files(&stop_and_copy(&mut brokers), brokers.node(1));
    brokers.await_problem(name_of(&bucket.files_ending(".home")[0]));
    delete_all(&bucket, ".home");
    topic.write_cold(0..10);

    brokers.join();
    poll(|| bucket.files_ending(".home"), |homes| homes.len() == 2);
    start_from_files(&stop_and_copy(&mut brokers), brokers.node(1));
    topic.write_cold(10..20);
}

#[test]
fn a_copy_of_the_cluster_leaves_the_bucket_to_the_original() {
    let bucket = Bucket::new();
    let [mut original, mut clone] = [(); 2].map(|()| bucket.start(1, &[SCRUBS]));
    let topic = original.create_tiered("events", "");
    topic.write_cold(0..10);
    // A snapshot of a running node, which is only moments behind.
    original.node(1).pause();
    let copy = Backup::of(original.node(1).data_dir());
    original.node(1).resume();
    topic.write_cold(10..20);
    let objects = bucket.objects(&topic, ".data");

    start_from(&copy, &mut clone, &bucket);
    let cloned = Topic::of(&clone, "events");
    cloned.write(10..15, old);
    clone.await_problem("a copy or a later state of this cluster");
    clone.await_retention(1);
    // It also keeps the uploaded records, if it was copied before their segment was removed.
    assert!(cloned.offset(LOCAL_START) <= 10);
    assert_eq!(bucket.objects(&topic, ".data"), objects);
    topic.write_cold(20..30);
    topic.assert_has(0..30);
}

#[test]
fn an_idle_original_stops_a_copy_of_its_volume_before_that_deletes_anything() {
    let bucket = Bucket::new();
    let settings = [("KLAMM__REMOTE__GARBAGE_DELAY_MS", "4000")];
    let [mut original, mut clone] = [(); 2].map(|()| bucket.start(1, &settings));
    let topic = original.create_tiered("events", "");
    topic.write_cold(0..20);
    let objects = bucket.objects(&topic, ".data");
    // After a restart, the original has no garbage to look for.
    let copy = stop_and_copy(&mut original);
    original.node(1).restart();
    original.await_no_problem();
    start_from(&copy, &mut clone, &bucket);

    clone.run("topic alter events -c retention.ms=1 --default local.retention.ms");
    poll(
        || clone.try_run("backup status --quick").code == PROBLEMS,
        |is_stopped| {
            assert_eq!(bucket.objects(&topic, ".data"), objects);
            *is_stopped
        },
    );
    clone.await_problem("a copy or a later state of this cluster");
    original.await_problem("a copy or a later state of this cluster");
    topic.assert_has(0..20);

    clone.kill_all();
    delete_all(&bucket, ".claim");
    topic.write_cold(20..30);
    topic.assert_has(0..30);
}

#[test]
fn a_copy_that_started_in_time_writes_no_manifest_after_the_original_has() {
    let bucket = Bucket::new();
    let [mut original, mut clone] = [(); 2].map(|()| bucket.start(1, &[NO_COLLECTION]));
    let topic = original.create_tiered("events", "");
    start_from(&stop_and_copy(&mut original), &mut clone, &bucket);
    poll(|| bucket.files_ending(".home"), |homes| homes.len() == 1);
    delete_all(&bucket, ".home");
    original.node(1).restart();
    topic.write_cold(0..10);
    let manifests = bucket.objects(&topic, ".manifest");

    Topic::of(&clone, "events").write(0..5, old);
    clone.await_problem("a copy or a later state of this cluster");
    assert_eq!(bucket.objects(&topic, ".manifest"), manifests);
}

#[test]
fn records_are_found_again_if_the_metadata_have_lost_their_first_commit() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    brokers.node(1).stop();
    let metadata = Backup::of(&brokers.node(1).data_dir().join("metadata"));
    brokers.node(1).restart();
    topic.write_cold(0..10);
    brokers.node(1).stop();

    metadata.restore();
    fs::remove_file(brokers.node(1).data_dir().join("metadata-mark")).unwrap();
    // As if the metadata still had the claim.
    delete_all(&bucket, ".claim");
    brokers.node(1).restart();
    topic.write_cold(10..20);
    topic.assert_has(0..20);
}

#[test]
fn after_a_return_to_older_disks_the_new_history_is_kept_and_backed_up() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(1, &[ONE_POINT]);
    let topics = [
        brokers.create_tiered("events", ""),
        brokers.create("orders", ""),
    ];
    topics[0].write_cold(0..10);
    topics[1].write_objects(0..10);
    let copy = stop_and_copy(&mut brokers);
    brokers.node(1).restart();
    brokers.create("abandoned", "");
    for topic in topics.iter().cycle().take(8) {
        topic.append(batch(&["abandoned"; 10]));
        topic.await_uploaded();
    }
    brokers.run("backup now");
    poll(
        || bucket.objects(&topics[0], ".manifest"),
        |it| it.len() == 1,
    );

    start_from(&copy, &mut brokers, &bucket);
    topics.iter().for_each(|it| it.write(10..20, old));
    let claims = bucket.files_ending(".claim");
    brokers.await_problem(name_of(&claims[0]));
    delete_all(&bucket, ".claim");
    topics[0].write_cold(20..30);
    topics[1].write_objects(20..30);
    topics.iter().for_each(|it| it.assert_has(0..30));
    brokers.await_no_problem();
    brokers.run("backup now");
    brokers.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    restored.run("cluster restore");
    assert!(!restored.run("topic list").contains("abandoned"));
    topics
        .iter()
        .for_each(|it| Topic::of(&restored, it.name).assert_has(0..30));
}

#[test]
fn an_upload_into_an_empty_mount_point_does_not_count() {
    let (bucket, elsewhere) = (Bucket::new(), Bucket::new());
    let mut brokers = bucket.start(1, &[]);
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..10);
    bucket.while_replaced_by(elsewhere.url.as_ref(), || {
        topic.write(10..20, old);
        brokers.await_problem("isn't the cluster's bucket");
        assert_eq!(topic.offset(FIRST_PENDING), 10);
    });
    topic.await_offset(LOCAL_START, 20);
    brokers.node(1).kill_and_restart();
    topic.assert_has(0..20);
}

#[test]
fn a_start_without_the_key_keeps_the_backup() {
    let bucket = Bucket::new();
    let mut with_key = bucket.start_with_backups(1, &[ONE_POINT]);
    with_key.create("orders", "").write_recent(0..10);
    with_key.run("backup now");
    let mut without_key = bucket.start(1, &[SCRUBS]);
    start_from(&stop_and_copy(&mut with_key), &mut without_key, &bucket);
    // Another topic shows that the folders have been swept.
    let witness = without_key.create_tiered("witness", "");
    witness.write_cold(0..10);
    fs::remove_file(&bucket.objects(&witness, ".data")[0]).unwrap();
    without_key.await_problem("is missing from the bucket");
    without_key.kill_all();

    let restored = bucket.start_with_backups(1, &[]);
    restored.run("topic restore orders");
    Topic::of(&restored, "orders").assert_has(0..10);
}
