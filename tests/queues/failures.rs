//! Crashes, failovers and restores.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use klamm::model::BrokerId;
use klamm::model::queue::AcknowledgeType::*;
use klamm::protocol::{api_versions, metadata};
use klamm_harness::network::{Cut, Network};
use klamm_harness::wire::{Wire, greeting};
use klamm_harness::{Cluster, WAIT_MAX, eventually};

use crate::*;

/// It starts at the first record, and has state but no members.
async fn create_group(client: &Client, bootstrap: &str) {
    run(
        bootstrap,
        "config set --group workers share.auto.offset.reset=earliest",
    )
    .unwrap();
    let member = client.queue_consumer(GROUP, &[TOPIC]).await.unwrap();
    member.close().await;
}

#[test]
fn thousands_of_scattered_states_survive_a_crash_and_a_panic() {
    let queue = Queue::start(&["share.partition.max.record.locks=10000"]);
    let mut member = queue.join("a");
    queue.append(10_000);
    member.fetch(10_000);
    assert_eq!(
        member.try_acknowledge(0..=9_999, &[2, 1].repeat(5_000)),
        ErrorCode::None
    );
    let queue = queue.crash();
    let mut member = queue.join("a");
    let released = Vec::from_iter((0..10_000).step_by(2).map(|it| (it..=it, 2)));
    assert_eq!(member.fetch(10_000), released);
    assert_eq!(
        queue
            .broker
            .connect()
            .inject("share_partition", "workers/jobs-0", "panic", 0),
        ErrorCode::None
    );
    assert_eq!(member.fetch(10_000), released);
}

#[test]
fn an_acknowledgement_that_is_repeated_after_its_timeout_is_confirmed_once_it_is_stored() {
    let queue = Queue::start(&["share.record.lock.duration.ms=600000"]);
    let (mut member, mut wire) = (queue.join("a"), queue.broker.connect());
    queue.append(2);
    member.fetch(2);
    assert!(
        wire.inject("share_coordinator", "__share_group_state-0", "stall", 5_500)
            .is_ok()
    );
    eventually("the coordinator answers", || {
        let code = member.try_acknowledge(1..=1, &[Accept as i8]);
        assert!(code.is_ok() || code == ErrorCode::RequestTimedOut, "{code}");
        code.is_ok()
    });
    assert_eq!(queue.crash().join("a").fetch(9), [(0..=0, 1)]);
}

#[test]
fn a_dead_letter_that_cannot_be_written_waits_even_through_a_crash() {
    let queue = Queue::start(&[DEAD_LETTERS]);
    queue.run("topic create dlq.workers");
    let mut member = queue.join("a");
    queue.append(1);
    member.fetch(1);
    member.acknowledge(0..=0, Reject);
    let queue = queue.crash();
    let mut member = queue.join("a");
    assert!(member.gets_nothing());
    assert_eq!(queue.described()["unfinished"], 1);
    queue.run("topic alter dlq.workers -c errors.deadletterqueue.group.enable=true");
    eventually("it is finished", || {
        member.gets_nothing() && queue.described()["unfinished"] == 0
    });
    assert!(
        queue
            .run("consume dlq.workers -o json")
            .contains("rejected")
    );
}

#[test]
fn a_restored_group_continues_and_skips_no_new_record() {
    let dir = tempfile::tempdir().unwrap();
    let key = dir.path().join("key");
    std::fs::write(&key, "k".repeat(32)).unwrap();
    let setup = || {
        setup()
            .with("remote.url", format!("{:?}", dir.path().join("bucket")))
            .with("remote.backup_key_file", format!("{key:?}"))
    };
    let queue = Queue::start_with(setup(), &[]);
    queue.run("topic alter jobs -c retention.ms=-1");
    for time in [0, Timestamp::now().0] {
        let batch = klamm_harness::batches::timed(&[(time, "job"); 3]);
        queue.broker.connect().produce(TOPIC, 0, -1, batch);
    }
    let mut member = queue.join("a");
    member.fetch(3);
    member.fetch(3);
    member.acknowledge(1..=5, Accept);
    eventually("it is backed up", || queue.try_run("backup now").is_ok());
    queue.broker.kill();
    let setup = setup();
    let queue = Queue {
        broker: setup.start(),
        setup,
    };
    eventually("it is restored", || {
        queue
            .try_run("cluster restore --until 2000-01-01T00:00:00Z")
            .inspect_err(|it| eprintln!("{it}"))
            .is_ok()
    });
    queue.append(1);
    let mut member = queue.join("b");
    assert_eq!(
        [member.fetch(1), member.fetch(9)],
        [[(0..=0, 1)], [(3..=3, 1)]]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_each_node_is_killed_nothing_is_lost_or_delivered_after_its_confirmation() {
    let settings = [("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1")];
    let mut cluster = Cluster::start_with(3, |_, _, address| address.into(), &settings);
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap());
    cluster.await_all_active(&client).await;
    cluster.create_partitions(&client, TOPIC, 3).await;
    run(
        &bootstrap,
        &format!("config set --group {GROUP} share.auto.offset.reset=earliest {DEAD_LETTERS}"),
    )
    .unwrap();
    let producer = client.producer(ProducerConfig::default());
    let mut queue = client.queue_consumer(GROUP, &[TOPIC]).await.unwrap();
    let (mut seen, mut confirmed, mut rejected) =
        (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for node in cluster.ids() {
        for number in 0..30 {
            let job = format!("{node}-{number}");
            let record = ProducerRecord::to(TOPIC)
                .key(job.as_bytes())
                .value(job.as_bytes());
            producer.send(record).await.unwrap().await.unwrap();
        }
        let (before, began, mut victim) = (seen.len(), Instant::now(), Some(node));
        while seen.len() < before + 30 {
            assert!(began.elapsed() < WAIT_MAX);
            let jobs = queue.receive(1, Duration::from_millis(200)).await.unwrap();
            let Some(job) = jobs.first() else { continue };
            let name = String::from_utf8(job.value.clone().unwrap()).unwrap();
            assert!(!confirmed.contains(&name), "{name} came again");
            if let Some(node) = victim.take_if(|_| seen.len() == before + 10) {
                cluster.node(node).kill();
            }
            let kind = if name.ends_with('7') {
                rejected.insert(name.clone());
                Reject
            } else {
                Accept
            };
            if queue.acknowledge(&jobs, kind).await.is_ok() {
                confirmed.insert(name.clone());
            }
            seen.insert(name);
        }
        cluster.restart(&[node]);
        for topic in [TOPIC, "__share_group_state", "__consumer_offsets"] {
            cluster.await_in_sync(topic).await;
        }
    }
    let began = Instant::now();
    while !run(&bootstrap, "consume dlq.workers")
        .is_ok_and(|it| BTreeSet::from_iter(it.lines().map(String::from)) == rejected)
    {
        assert!(began.elapsed() < WAIT_MAX);
        let jobs = queue.receive(1, Duration::from_millis(200)).await.unwrap();
        let is_bad = jobs
            .iter()
            .any(|it| it.value.as_ref().unwrap().ends_with(b"7"));
        _ = queue
            .acknowledge(&jobs, if is_bad { Reject } else { Accept })
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_unclean_elections_other_records_at_finished_offsets_are_delivered() {
    let settings = [("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1")];
    let mut cluster = Cluster::start_with(5, |_, _, address| address.into(), &settings);
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap());
    cluster.await_brokers(&client, &[1, 2, 3, 4, 5]).await;
    for topic in [
        "__consumer_offsets --replicas 1",
        "__share_group_state --replicas 1",
        "jobs --replicas 4,5 -c min.insync.replicas=1 -c unclean.leader.election.enable=true",
    ] {
        run(&bootstrap, &format!("topic create {topic}")).unwrap();
    }
    let write = async |job: &str| {
        let producer = client.producer(ProducerConfig::default());
        producer
            .send(ProducerRecord::to(TOPIC).value(job.as_bytes()))
            .await
            .unwrap()
            .await
            .unwrap()
            .offset
            .0
    };
    let work = || run(&bootstrap, "queue work jobs -n 1 -- cat").unwrap();
    let (a, b) = (BrokerId(4), BrokerId(5));
    write("common").await;
    assert_eq!(work(), "common");
    cluster.node(b).kill();
    assert_eq!(write("of a").await, 1);
    cluster.node(a).kill();
    cluster.restart(&[b]);
    assert_eq!(write("of b").await, 1);
    assert_eq!(work(), "of b");
    cluster.node(b).kill();
    cluster.restart(&[a]);
    assert_eq!(write("later").await, 2);
    assert_eq!(work(), "of a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_delivers_nothing_that_its_successor_has_confirmed() {
    let mut network = Network::default();
    let mut cluster = Cluster::start_with(
        3,
        |from, to, address| network.add_link(from, to, address),
        &[],
    );
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap());
    cluster.await_all_active(&client).await;
    // It is cut off together with its share coordinator, which knows of no successor either.
    for topic in ["__consumer_offsets", "__share_group_state", TOPIC] {
        run(
            &bootstrap,
            &format!("topic create {topic} --replicas 1,2,3"),
        )
        .unwrap();
        cluster.await_in_sync(topic).await;
    }
    create_group(&client, &bootstrap).await;
    let [mut at_deposed, mut at_successor] =
        [1, 2].map(|id| Member::at(&cluster.node(BrokerId(id)).kafka));
    at_deposed.wire.append(TOPIC, &["first", "second"]);
    at_deposed.fetch(1);
    at_deposed.acknowledge(0..=0, Accept);

    network.isolate(BrokerId(1), Cut::Both);
    assert_eq!(at_successor.fetch(1), [(1..=1, 1)]);
    at_successor.acknowledge(1..=1, Accept);
    eventually("the deposed leader sends its member away", || {
        assert!(at_deposed.gets_nothing());
        at_deposed.error == ErrorCode::NotLeaderOrFollower
    });
}

/// Java's share consumer stays with its leader for as long as that is listed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn java_is_no_longer_told_of_a_killed_broker_once_its_partitions_have_new_leaders() {
    let mut cluster = Cluster::start_with(3, |_, _, address| address.into(), &[]);
    cluster.await_all_active(&cluster.client().await).await;
    run(&cluster.bootstrap(), "topic create jobs --replicas 1,2,3").unwrap();
    cluster.await_in_sync(TOPIC).await;
    let mut wire = Wire::kafka(cluster.node(BrokerId(2)).kafka.parse().unwrap()).unwrap();
    wire.call::<api_versions::Api>(&api_versions::Request {
        client_software_name: "apache-kafka-java".into(),
        ..greeting()
    });
    cluster.node(BrokerId(1)).kill();
    eventually("there is a new leader", || {
        wire.topic(TOPIC).partitions[0].leader_id > BrokerId(1)
    });
    let listed = wire.call::<metadata::Api>(&Default::default()).brokers;
    assert!(listed.iter().all(|it| it.node_id != BrokerId(1)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_that_waits_in_vain_for_the_lease_uses_up_no_delivery() {
    let mut cluster = Cluster::start_with(3, |_, _, address| address.into(), &[]);
    let (client, bootstrap) = (cluster.client().await, cluster.bootstrap());
    cluster.await_all_active(&client).await;
    for topic in [
        "__consumer_offsets --replicas 1",
        "__share_group_state --replicas 3",
        "jobs --replicas 1",
    ] {
        run(
            &bootstrap,
            &format!("topic create {topic} -c min.insync.replicas=1"),
        )
        .unwrap();
    }
    create_group(&client, &bootstrap).await;
    let leader = cluster.node(BrokerId(1)).kafka.clone();
    let mut member = Member::at(&leader);
    member.wire.append(TOPIC, &["first"]);
    member.fetch(1);
    member.acknowledge(0..=0, Accept);

    cluster.node(BrokerId(3)).kill();
    // The lease ends meanwhile.
    assert_eq!(member.poll(1, 500), []);
    member.wire.append(TOPIC, &["second"]);
    assert!(member.gets_nothing());
    drop(member);
    cluster.restart(&[BrokerId(3)]);
    assert_eq!(Member::at(&leader).fetch(1), [(1..=1, 1)]);
}
