//! Replicas that lack what the bucket has.

use klamm::model::Outcome::{Abort, Commit};
use klamm::model::PartitionId;
use klamm::protocol::init_producer_id;
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::{batches, log_files};
use klamm_record::ProducerStamp;

use crate::bucket::Bucket;
use crate::poll;
use crate::topic::*;

const UNCLEAN: &str =
    "--replicas 1,2 -c min.insync.replicas=1 -c unclean.leader.election.enable=true";

#[test]
fn a_new_or_wiped_replica_copies_only_the_tail_and_recognises_a_retried_batch() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start(3, &[("KLAMM__TOPICS__MIN_INSYNC_REPLICAS", "1")]);
    let topics = [
        brokers.create_tiered("wiped", "--replicas 1,2"),
        brokers.create_tiered("new", "--replicas 1"),
    ];
    let request = init_producer_id::Request {
        transactional_id: None,
        ..Default::default()
    };
    let producer = poll(
        || brokers.wire(1).call::<init_producer_id::Api>(&request),
        |it| it.error_code.is_ok(),
    );
    let batch = |base_sequence, offset| {
        let stamp = ProducerStamp {
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            base_sequence,
        };
        batches::stamped(&[value(offset)], stamp)
    };
    let send_both = |topic: &Topic| [batch(0, 10), batch(1, 11)].map(|it| topic.append(it));
    for topic in &topics {
        topic.write(0..10, old);
        assert_eq!(send_both(topic), [10, 11]);
        brokers.evict(topic);
        topic.write_recent(12..20);
    }
    brokers.node(2).stop();
    brokers.node(2).wipe();
    bucket.while_down(|| {
        brokers.node(2).restart();
        brokers.await_replicas(&topics[0], &[1, 2]);
    });
    for topic in &topics {
        brokers.reassign(topic, &[2]);
        let dir = brokers.node(2).log_dir(PartitionId {
            topic_id: topic.id,
            partition: 0,
        });
        let copied = batches::records(&log_files::batches(&dir).into());
        assert_eq!(
            Vec::from_iter(copied.iter().map(|it| it.0)),
            Vec::from_iter(12..20)
        );
        assert_eq!(send_both(topic), [10, 11], "{}", topic.name);
    }
    brokers.node(2).kill_and_restart();
    for topic in &topics {
        assert_eq!(send_both(topic), [10, 11], "{} after a restart", topic.name);
        assert_eq!(topic.append(batch(2, 20)), 20);
        topic.await_uploaded();
        topic.assert_has(0..21);
    }
}

#[test]
fn an_unclean_election_loses_only_what_was_not_uploaded() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(3, &[]);
    let topics = [
        brokers.create_tiered("tiered", UNCLEAN),
        brokers.create("backed-up", UNCLEAN),
    ];
    topics.iter().for_each(|it| it.write_recent(0..10));
    brokers.node(2).stop();
    topics.iter().for_each(|it| it.write_objects(10..30));
    bucket.while_down(|| {
        for topic in &topics {
            assert_eq!(topic.append(batches::batch(&["lost"])), 30);
        }
        brokers.node(1).kill();
    });
    brokers.node(2).restart();
    for topic in &topics {
        topic.write_objects(30..40);
        topic.assert_has(0..40);
    }
    brokers.node(1).restart();
    for topic in &topics {
        brokers.await_replicas(topic, &[1, 2]);
        brokers.reassign(topic, &[1]);
        topic.write_objects(40..50);
        topic.assert_has(0..50);
    }
    brokers.kill_all();
    bucket.verify().expect(0, "intact");
}

#[test]
fn replicas_of_a_restored_topic_can_take_over() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(3, &[]);
    let originals = [
        brokers.create_tiered("events", ""),
        brokers.create("orders", ""),
    ];
    let topics = originals.map(|original| {
        original.write_objects(0..20);
        brokers.run(&format!("topic delete {}", original.name));
        brokers.run(&format!("topic restore {}", original.name));
        Topic::of(&brokers, original.name)
    });
    for topic in topics {
        let partition = poll(
            || topic.wire().topic(topic.name).partitions.remove(0),
            |it| it.isr_nodes.len() == 3,
        );
        brokers.node(partition.leader_id.0).kill();
        topic.write_objects(20..30);
        topic.assert_has(0..30);
        brokers.node(partition.leader_id.0).restart();
    }
}

#[test]
fn neither_an_open_transaction_nor_a_broken_backup_blocks_an_unclean_leader() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(3, &[]);
    let [payments, broken] = ["payments", "broken"].map(|it| brokers.create(it, UNCLEAN));
    let mut producers = [("committed", Commit), ("aborted", Abort)].map(|(id, outcome)| {
        let mut producer = brokers.producer(id);
        producer.write(&["payments"], id);
        (producer, outcome)
    });
    broken.write_objects(0..10);
    brokers.node(2).stop();
    producers
        .iter_mut()
        .for_each(|(producer, outcome)| producer.end(*outcome));
    for (producer, _) in &producers {
        poll(|| producer.state(), |it| it.starts_with("Complete"));
    }
    payments.await_uploaded();
    broken.write_objects(10..20);
    brokers.node(1).kill();
    std::fs::remove_file(bucket.objects(&broken, ".data").pop().unwrap()).unwrap();
    brokers.node(2).restart();

    assert_eq!(payments.append(batches::batch(&["later"])), 4);
    assert_eq!(
        RawCluster::of(&brokers).read_stable("payments", 0).values(),
        ["committed", "later"]
    );
    payments.await_uploaded();
    broken.write_objects(10..15);
    broken.assert_has(0..15);
    brokers
        .node(2)
        .wait_for_log("broken-0: the records from offset 10 on are lost");
}

#[test]
fn an_unclean_leader_reports_where_its_records_replace_those_of_the_backup() {
    let bucket = Bucket::new();
    let mut brokers = bucket.start_with_backups(3, &[]);
    let topic = brokers.create("orders", UNCLEAN);
    topic.write_objects(0..10);
    brokers.node(2).stop();
    bucket.while_down(|| {
        topic.write(10..15, old);
        brokers.node(1).kill();
    });
    brokers.node(2).restart();
    assert_eq!(topic.append(batches::batch(&["replaced"; 5])), 10);
    topic.write_objects(15..20);
    brokers.node(2).kill();

    brokers.node(1).restart();
    topic.write_objects(20..30);
    topic.assert_has(0..30);
    brokers
        .node(1)
        .wait_for_log("replaced at least the records at offsets 10 to 14");
}
