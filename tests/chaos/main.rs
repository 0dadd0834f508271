//! Chaos: three real nodes under load from clients of both protocols, consumer groups, a queue and transactions. A seed chooses
//! one fault after the other, of nodes, their disks and clocks, the network, the object store, group members and transactional producers.
//! Some happen while the voters change, while a fourth node joins or leaves, and while the balancer moves replicas.
//!
//! | File | What it has |
//! |---|---|
//! | `fault` | the faults, and how they are injected |
//! | `disk_fault` | damaged, restored and empty disks |
//! | `sickness` | slow disks and links, starved processes, and low limits of open files |
//! | `guest` | a fourth node that joins and leaves |
//! | `power_loss` | removes what was never synced |
//! | `readers` | clients that read all the time, and remember what they read |
//! | `cold_reader` | a client that reads old records |
//! | `store` | an object store that fails, hangs and acts late |
//! | `bucket` | tiered topics and backups in that store, and the check of its objects |
//! | `groups` | consumer groups, and observations of their committed offsets |
//! | `member` | a group member, with librdkafka or Klamm's client, in its own process |
//! | `member_fault` | faults of members |
//! | `journal` | what a member writes down |
//! | `group_history` | checks journals and observations, for both group protocols |
//! | `queue` | a share group, and the check of its deliveries and dead letters |
//! | `transactions` | transactional writers and copiers, and the check of their history |
//! | `connectors` | connectors that copy a file and a table, and the check of the copies |
//!
//! The cluster must recover from each fault by itself: writes to every partition are acknowledged again, and every
//! group commits all that was written. At the end every acknowledged record is at its offset, once and in its writer's
//! order. The readers have seen the same. Every group has received all records, and its committed offsets have never
//! gone back. Each transaction is in all of its partitions or in none, none hangs, and the copy of a topic has each of its
//! committed records once. Connectors have lost nothing, and doubled nothing where they promise that. All replicas have the same bytes.
//! The queue has finished every record, and the rejected ones are dead letters. The backup is intact, and the bucket has no orphans.
//!
//! `KLAMM_CHAOS_SECONDS` sets the duration and `KLAMM_SEED` the faults. `just chaos MINUTES SEED` runs the test with all
//! faults, in a build that can also break actors, fill disks, step clocks and record what was synced. A seed repeats the
//! faults, but not their exact times. `KLAMM_CHAOS_BUCKET=1` turns tiering and backups on, as `just chaos` does. Runs without
//! them matter too, since the bucket's copies could hide a loss on the nodes.
#![cfg(feature = "cli")]

mod bucket;
mod cold_reader;
mod connectors;
mod disk_fault;
mod fault;
mod group_history;
mod groups;
mod guest;
mod journal;
mod member;
mod member_fault;
#[path = "../connect/servers/postgresql.rs"]
mod postgresql_server;
mod power_loss;
mod queue;
mod readers;
mod sickness;
mod store;
mod transactions;

use std::path::Path;
use std::time::{Duration, Instant};

use klamm::client::Client;
use klamm::model::PartitionId;
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_harness::history::{Copies, Sent, check};
use klamm_harness::mixed_writers::{MixedWriters, ONE_REQUEST, PARTITIONS, TOPIC};
use klamm_harness::network::Network;
use klamm_harness::raw_producer::STATE_PARTITIONS;
use klamm_harness::rng::Rng;
use klamm_harness::{
    Cluster, Connect, EAGER_BALANCER, FINDS_SLOW_NODES, NODES, WAIT_MAX, env_number,
};
use tokio::task::block_in_place;
use tokio::time::sleep;

use bucket::Bucket;
use cold_reader::ColdReader;
use connectors::Connectors;
use disk_fault::DiskFault;
use fault::{Fault, Testbed};
use groups::Groups;
use guest::Visit;
use member_fault::MemberFault;
use queue::Queue;
use readers::{Readers, Seen};
use sickness::Sickness;
use transactions::Transactions;

/// Records of each writer that are acknowledged between two faults.
const RECORDS_BETWEEN: usize = 20;
/// The default duration.
const SECONDS: u64 = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_fault_loses_an_acknowledged_record_and_the_cluster_recovers() {
    let mut rng = Rng::from_environment();
    let files = tempfile::tempdir().unwrap();
    let bucket = (env_number("KLAMM_CHAOS_BUCKET", 0) == 1).then(Bucket::start);
    let mut testbed = start_testbed(files.path(), bucket).await;
    let client = testbed.client.clone();
    let writers = MixedWriters::start(&testbed.cluster, &[ONE_REQUEST]).await;
    let readers = Readers::start(&testbed.cluster, TOPIC).await;
    let mut groups = Groups::start(&testbed.cluster).await;
    let queue = Queue::start(&testbed.cluster).await;
    let mut transactions = Transactions::start(&testbed.cluster).await;
    if let Some(bucket) = &testbed.bucket {
        bucket.tier_topics(&testbed.cluster).await;
    }
    writers.await_all(RECORDS_BETWEEN).await;
    let cold_reader = ColdReader::start(&testbed.cluster, ends(&client).await).await;
    groups.await_committed(&ends(&client).await).await;
    let mut earlier_ends = ends(&client).await;
    transactions.await_progress();
    let connect = Connect::of_cluster(&testbed.cluster);
    let mut connectors = block_in_place(|| Connectors::start(connect, files));

    let visit = Visit::random(&mut rng);
    println!("first: {visit:?}");
    visit.happen(&mut testbed).await;
    testbed.heal_store();

    let begun = Instant::now();
    let length = Duration::from_secs(env_number("KLAMM_CHAOS_SECONDS", SECONDS));
    let mut recoveries = Vec::new();
    while begun.elapsed() < length {
        let member_fault = MemberFault::random::<Groups>(&mut rng);
        let worker_fault = MemberFault::random::<Transactions>(&mut rng);
        let fault = Fault::random(&mut rng);
        println!("{:6.1} s: {fault}", begun.elapsed().as_secs_f64());
        member_fault.inspect(|fault| fault.begin(&mut groups));
        worker_fault.inspect(|fault| fault.begin(&mut transactions));
        connectors.begin_round(&mut rng);
        if rng.one_in(2) {
            Fault::random_of_queue(&mut rng).inject(&mut testbed).await;
        }
        fault.inject(&mut testbed).await;
        let over = Instant::now();
        writers.await_all(RECORDS_BETWEEN).await;
        recoveries.push((over.elapsed(), fault));
        // Writes must not need the store, but readers that are behind do.
        testbed.heal_store();
        let recovered = Instant::now();
        if let Some(member_fault) = member_fault {
            member_fault.end(&mut groups, recovered).await;
        }
        if let Some(worker_fault) = worker_fault {
            worker_fault.end(&mut transactions, recovered).await;
        }
        let ends = ends(&client).await;
        groups.await_committed(&ends).await;
        // The queue catches up most slowly, so it may be a round behind.
        queue.await_finished(&earlier_ends).await;
        earlier_ends.clone_from(&ends);
        cold_reader.extend_to(ends);
        transactions.await_progress();
        connectors.await_progress();
        testbed.cluster.assert_running();
        groups.assert_running();
    }

    transactions.kill_writers();
    let sent = writers.stop().await;
    testbed.cluster.await_in_sync(TOPIC).await;
    groups.await_committed(&ends(&client).await).await;
    let seen = readers.stop().await;
    let (slowest, after) = recoveries.iter().max_by_key(|(time, _)| *time).unwrap();
    println!(
        "{} faults, {} replicas moved to nodes that joined, {} records; {RECORDS_BETWEEN} more of each writer took at most {slowest:?} after: {after}",
        recoveries.len(),
        testbed.balanced,
        sent.iter().map(Vec::len).sum::<usize>(),
    );
    let read = read_and_check(&testbed, &sent, &seen).await;
    cold_reader.stop_and_check(&read).await;
    groups.stop_and_check(&read).await;
    queue.stop_and_check(&testbed.cluster, &read).await;
    transactions.stop_and_check(&testbed.cluster).await;
    block_in_place(|| connectors.stop_and_check());
    if let Some(bucket) = &testbed.bucket {
        bucket.check(&testbed.cluster, &client).await;
    }
    drop(client);
    stop_and_compare(testbed).await;
}

/// With only the writers, many more disks fail in the same time. The logs of groups and transactions sleep meanwhile.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a long run: just chaos-disks"]
async fn one_bad_disk_after_the_other_loses_nothing() {
    with_only_writers(|rng| Fault::Disk(Box::new(DiskFault::random(rng)))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a long run of .ci/full"]
async fn one_sick_node_after_the_other_loses_nothing() {
    with_only_writers(|rng| Fault::Sickness(Sickness::random(rng))).await;
}

async fn with_only_writers(random_fault: impl Fn(&mut Rng) -> Fault) {
    let mut rng = Rng::from_environment();
    let files = tempfile::tempdir().unwrap();
    let mut testbed = start_testbed(files.path(), None).await;
    let mut transactions = Transactions::start(&testbed.cluster).await;
    transactions.await_progress();
    transactions.kill_writers();
    transactions.stop_and_check(&testbed.cluster).await;
    let writers = MixedWriters::start(&testbed.cluster, &[ONE_REQUEST]).await;
    let readers = Readers::start(&testbed.cluster, TOPIC).await;
    let (begun, mut faults) = (Instant::now(), 0);
    while begun.elapsed().as_secs() < env_number("KLAMM_CHAOS_SECONDS", SECONDS) {
        let fault = random_fault(&mut rng);
        println!("{:6.1} s: {fault:?}", begun.elapsed().as_secs_f64());
        fault.inject(&mut testbed).await;
        writers.await_all(RECORDS_BETWEEN).await;
        faults += 1;
    }
    let sent = writers.stop().await;
    let read = read_and_check(&testbed, &sent, &readers.stop().await).await;
    println!(
        "{faults} faults, {} records",
        read.iter().map(Vec::len).sum::<usize>()
    );
    stop_and_compare(testbed).await;
}

/// Reads each partition, and compares it with what was sent to it and what its reader has seen.
async fn read_and_check(testbed: &Testbed, sent: &[Vec<Sent>], seen: &[Seen]) -> Vec<Seen> {
    let mut all = Vec::new();
    for (partition, (sent, seen)) in (0..).zip(sent.iter().zip(seen)) {
        let read = (testbed.cluster).read_partition(&testbed.client, TOPIC, partition);
        let read = read.await;
        let written = check(sent, &read, Copies::One).map_err(|found| found.to_string());
        if let Err(violation) = written.and_then(|()| readers::check(seen, &read)) {
            panic!("{TOPIC}-{partition}: {violation}");
        }
        all.push(read);
    }
    all
}

/// Three nodes with proxies between them, and the topic of all writers. Connectors may use `files`.
async fn start_testbed(files: &Path, bucket: Option<Bucket>) -> Testbed {
    let remote = Vec::from_iter(bucket.iter().flat_map(Bucket::settings));
    let mut network = Network::default();
    let mut cluster = Cluster::start_with(
        NODES.len(),
        |from, to, address| network.add_link(from, to, address),
        &[
            &EAGER_BALANCER[..],
            &Vec::from_iter(remote.iter().map(|(name, value)| (*name, &**value))),
            &[
                ("RUST_LOG", "error"),
                // Small, so that some faults happen while a segment is rolled.
                FINDS_SLOW_NODES,
                ("KLAMM__LOG__SEGMENT_BYTES", "1048576"),
                // Low, so that logs change between the journal and their own syncs.
                ("KLAMM__LOG__JOURNAL_MIN_LOGS", "6"),
                // Short, so that replicas fall asleep whenever a fault holds up their writers.
                ("KLAMM__LOG__SLEEP_AFTER_MS", "50"),
                ("KLAMM__LOG__MESSAGE_MAX_BYTES", "524288"),
                ("KLAMM__GROUPS__MIN_SESSION_TIMEOUT_MS", "1000"),
                (
                    "KLAMM__GROUPS__CONSUMER_SESSION_TIMEOUT_MS",
                    &member::SESSION.as_millis().to_string(),
                ),
                (
                    "KLAMM__GROUPS__CONSUMER_HEARTBEAT_INTERVAL_MS",
                    &member::HEARTBEAT_INTERVAL.as_millis().to_string(),
                ),
                (
                    "KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS",
                    &groups::COORDINATORS.to_string(),
                ),
                ("KLAMM__CONNECT__WRITE_DIRECTORIES", files.to_str().unwrap()),
                (STATE_PARTITIONS, &groups::COORDINATORS.to_string()),
            ],
        ]
        .concat(),
    );
    // One node takes the other write path, and has several data links. Its cache is small, so that readers fall out of it.
    let direct = cluster.node(NODES[0]);
    direct.configure(&[
        ("KLAMM__LOG__DIRECT_IO", "always"),
        ("KLAMM__LOG__TAIL_CACHE_BYTES", "4194304"),
        ("KLAMM__ACTORS__ARBITERS", "3"),
    ]);
    direct.stop();
    cluster.restart(&NODES[..1]);
    let client = cluster.client().await;
    cluster.await_all_active(&client).await;
    cluster.create_partitions(&client, TOPIC, PARTITIONS).await;
    Testbed {
        cluster,
        network,
        client,
        bucket,
        balanced: 0,
    }
}

/// The end offset of each partition.
async fn ends(client: &Client) -> Vec<i64> {
    let admin = client.admin();
    let begun = Instant::now();
    let mut ends = Vec::new();
    for partition in 0..PARTITIONS {
        loop {
            // The client may still know a former leader.
            let _ = admin.list_topics().await;
            match admin.list_offset(TOPIC, partition, LATEST_TIMESTAMP).await {
                Ok(end) => break ends.push(end.0),
                Err(error) => assert!(begun.elapsed() < WAIT_MAX, "{error}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }
    ends
}

async fn stop_and_compare(mut testbed: Testbed) {
    let mut topic_ids = Vec::new();
    for topic in [TOPIC, transactions::SOURCE, transactions::COPY] {
        testbed.cluster.await_in_sync(topic).await;
        let described = testbed.client.admin().describe_topic(topic).await;
        topic_ids.push((topic, described.unwrap().id));
    }
    drop(testbed.client);
    testbed.cluster.stop();
    for (topic, topic_id) in topic_ids {
        for partition in 0..PARTITIONS {
            let id = PartitionId {
                topic_id,
                partition,
            };
            match testbed.bucket.is_some() && bucket::TIERED.contains(&topic) {
                true => bucket::assert_tails_equal(&testbed.cluster, id),
                false => testbed.cluster.assert_replicas_of_equal(id),
            }
        }
    }
}
