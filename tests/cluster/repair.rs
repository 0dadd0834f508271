//! Damaged ranges are found by recovery, readers, the scrubber and `klamm cluster verify`, and copied from other replicas.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use klamm::model::BrokerId;
use klamm::record::{BatchHeader, checksum};
use klamm_harness::http::get;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, NODES, binary, eventually};
use tokio::time::interval;

use crate::command_line::fails;

const RECORDS: usize = 200;
const NO_CHECKPOINTS: (&str, &str) = ("KLAMM__LOG__CHECKPOINT_INTERVAL_MS", "3600000");
const NO_SCRUBBING: (&str, &str) = ("KLAMM__LOG__SCRUB_BYTES_PER_SECOND", "0");

/// Three nodes with one partition, which has a batch of the same size for each record.
struct Orders {
    cluster: Cluster,
    client: Client,
    /// The bytes of each replica.
    log: Vec<u8>,
}

fn value(number: usize) -> Vec<u8> {
    format!("{number:0100}").into_bytes()
}

impl Orders {
    async fn start(settings: &[(&str, &str)]) -> Orders {
        let cluster = Cluster::start_with(NODES.len(), |_, _, address| address.into(), settings);
        let client = cluster.client().await;
        cluster.create(&client, "orders").await;
        let producer = client.producer(ProducerConfig::default());
        for value in (0..RECORDS).map(value) {
            let record = ProducerRecord::to("orders").value(&value);
            producer.send(record).await.unwrap().await.unwrap();
        }
        cluster.await_in_sync("orders").await;
        let log = cluster.log(NODES[0]);
        Orders {
            cluster,
            client,
            log,
        }
    }

    fn segment(&mut self, node: BrokerId) -> PathBuf {
        self.cluster.node(node).logs_of_partition(0)[0].join("00000000000000000000.log")
    }

    fn position(&self, record: usize) -> usize {
        self.log.len() / RECORDS * record
    }

    fn overwrite(&mut self, node: BrokerId, position: usize, bytes: &[u8]) {
        let file = OpenOptions::new().write(true).open(self.segment(node));
        file.unwrap().write_all_at(bytes, position as u64).unwrap();
    }

    fn flip_bit(&mut self, node: BrokerId, record: usize) {
        let position = self.position(record) + 100;
        self.overwrite(node, position, &[self.log[position] ^ 1]);
    }

    fn get(&mut self, node: BrokerId, path: &str) -> String {
        get(self.cluster.node(node).http, path).1
    }

    fn await_metric(&mut self, node: BrokerId, line: &str) {
        eventually(line, || {
            self.get(node, "/metrics").lines().any(|it| it == line)
        });
    }

    /// Whether the command succeeds, and what it prints.
    fn verify(&self) -> (bool, String) {
        let arguments = [
            "cluster",
            "verify",
            "--bootstrap",
            &self.cluster.bootstrap(),
        ];
        let output = binary::klamm().args(arguments).output().unwrap();
        (
            output.status.success(),
            String::from_utf8(output.stdout).unwrap(),
        )
    }

    /// All replicas become as they were, and none is given up.
    async fn await_healed(&mut self) {
        for node in NODES {
            eventually("the log is as it was", || {
                self.cluster.log(node) == self.log
            });
            self.await_metric(node, "klamm_damaged_logs 0");
            assert_eq!(self.cluster.quarantined(node), 0);
        }
        self.cluster.await_in_sync("orders").await;
        let read = self.cluster.read_all(&self.client, "orders").await;
        assert!(
            read.into_iter()
                .map(|(_, it)| it)
                .eq((0..RECORDS).map(value))
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_killed_nodes_with_damage_in_three_places_heal() {
    let mut orders = Orders::start(&[NO_CHECKPOINTS, NO_SCRUBBING]).await;
    orders.cluster.kill_all();
    orders.flip_bit(NODES[0], 50);
    // These look like torn writes.
    orders.overwrite(NODES[1], 4 * 4096, &[0; 4096]);
    orders.overwrite(NODES[2], 6 * 4096, &[0; 4096]);
    orders.cluster.restart(&NODES);
    orders.await_healed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sector_that_a_power_loss_has_kept_from_all_replicas_ends_the_log() {
    let mut orders = Orders::start(&[NO_CHECKPOINTS, NO_SCRUBBING]).await;
    orders.cluster.kill_all();
    for node in NODES {
        orders.overwrite(node, 6 * 4096, &[0; 512]);
    }
    orders.cluster.restart(&NODES);
    for node in NODES {
        orders.await_metric(node, "klamm_quarantined_cuts_total 1");
    }
    orders.cluster.await_in_sync("orders").await;
    let read = orders.cluster.read_all(&orders.client, "orders").await;
    assert_eq!(read.len(), 6 * 4096 / orders.position(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrubber_wakes_no_intact_log_and_heals_sleeping_ones() {
    let settings = [
        ("KLAMM__LOG__SLEEP_AFTER_MS", "500"),
        ("KLAMM__LOG__SCRUB_INTERVAL_MS", "50"),
    ];
    let mut orders = Orders::start(&settings).await;
    let [mut wire, ..] = NODES.map(|node| {
        let mut wire = Wire::connect(orders.cluster.node(node).address.parse().unwrap()).unwrap();
        wire.await_sleeping("orders", 1);
        wire
    });
    let mut handled = || {
        wire.actors(None)
            .into_iter()
            .find(|it| it.name == "orders-0")
            .unwrap()
            .messages_handled
    };
    let mut scrubbed = || {
        let metrics = orders.get(NODES[0], "/metrics");
        let mut lines = metrics.lines();
        lines
            .find_map(|it| {
                it.strip_prefix("klamm_scrubbed_bytes_total ")?
                    .parse::<u64>()
                    .ok()
            })
            .unwrap()
    };
    let (messages, bytes) = (handled(), scrubbed());
    eventually("it was scrubbed twice", || scrubbed() > bytes + 70_000);
    assert_eq!(handled(), messages);

    orders.flip_bit(NODES[0], 50);
    fs::remove_file(orders.segment(NODES[1])).unwrap();
    let shortened = OpenOptions::new()
        .write(true)
        .open(orders.segment(NODES[2]));
    shortened
        .unwrap()
        .set_len(orders.position(150) as u64)
        .unwrap();
    orders.await_healed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn verify_finds_damage_in_running_logs_and_replicas_that_differ() {
    let mut orders = Orders::start(&[NO_SCRUBBING]).await;
    assert!(orders.verify().0);
    for (node, record) in NODES.into_iter().zip([50, 100, 150]) {
        orders.flip_bit(node, record);
    }
    let (is_ok, text) = orders.verify();
    assert!(!is_ok && text.contains("offset 100 is damaged"), "{text}");
    orders.await_healed().await;
    orders.await_metric(NODES[1], "klamm_repaired_ranges_total 1");
    assert!(orders.verify().0);

    let mut batch = orders.log[orders.position(7)..orders.position(8)].to_vec();
    batch[100] = b'x';
    let crc = checksum::crc32c(&batch[BatchHeader::CRC_FROM..]);
    batch[BatchHeader::CRC_AT..BatchHeader::CRC_FROM].copy_from_slice(&crc.to_be_bytes());
    orders.overwrite(NODES[1], orders.position(7), &batch);
    let (is_ok, text) = orders.verify();
    assert!(
        !is_ok && text.contains("brokers 2 and 1 have different records at offset 7"),
        "{text}"
    );
    let leader = orders.cluster.leader(&orders.client, "orders").await;
    orders.await_metric(leader, "klamm_diverged_partitions 1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_is_kept_while_the_others_have_damage_that_nobody_has_noticed() {
    let mut orders = Orders::start(&[NO_CHECKPOINTS, NO_SCRUBBING]).await;
    let [restarted, second, third] = NODES;
    orders.cluster.node(restarted).kill();
    orders.cluster.await_fenced(&orders.client, restarted).await;
    // Nobody has record 50, and only one has record 100.
    orders.flip_bit(restarted, 50);
    for node in [second, third] {
        orders.flip_bit(node, 50);
        orders.flip_bit(node, 100);
    }
    orders.cluster.restart(&[restarted]);
    orders
        .cluster
        .node(restarted)
        .wait_for_log("it is kept as it is");
    orders.await_metric(restarted, "klamm_damaged_logs 1");
    // The node can find its damage before the others know that it is back.
    eventually("the status names the damage", || {
        fails(&orders.cluster, &["cluster", "status", "--check"])
            .contains("1 partition with damaged")
    });
    eventually("the console names it", || {
        orders
            .get(second, "/api/v1/cluster")
            .contains("Node 1 has damage in 1 partition.")
    });

    // An operator restores it on one node.
    let record = orders.log[orders.position(50)..orders.position(51)].to_vec();
    orders.overwrite(third, orders.position(50), &record);
    orders.verify();
    orders.await_healed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_journal_keeps_no_node_of_three_from_starting() {
    let mut orders = Orders::start(&[("KLAMM__LOG__JOURNAL_MIN_LOGS", "1")]).await;
    let node = orders.cluster.node(NODES[0]);
    node.kill();
    for file in fs::read_dir(node.data_dir().join("journal")).unwrap() {
        let file = OpenOptions::new().write(true).open(file.unwrap().path());
        file.unwrap().write_all_at(&[0; 512], 0).unwrap();
    }
    // As after a power loss, only the journal had the records.
    orders.overwrite(NODES[0], 512, &vec![0; orders.log.len() - 512]);
    orders.cluster.restart(&[NODES[0]]);
    orders
        .cluster
        .node(NODES[0])
        .wait_for_log(".journal is damaged at byte 0");
    orders.await_healed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_same_hole_in_two_replicas_is_filled_when_the_third_returns() {
    let mut orders = Orders::start(&[NO_CHECKPOINTS, NO_SCRUBBING]).await;
    orders.cluster.kill_all();
    for node in &NODES[..2] {
        orders.overwrite(*node, 6 * 4096, &[0; 512]);
    }
    orders.cluster.restart(&NODES[..2]);
    orders
        .cluster
        .node(NODES[0])
        .wait_for_log("it is kept as it is");
    orders.cluster.restart(&NODES[2..]);
    orders.await_healed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_keep_waking_up_and_falling_asleep_pass_the_verification() {
    let orders = Orders::start(&[("KLAMM__LOG__SLEEP_AFTER_MS", "10")]).await;
    let producer = orders.client.producer(ProducerConfig::default());
    let writer = tokio::spawn(async move {
        let mut ticks = interval(Duration::from_millis(50));
        loop {
            ticks.tick().await;
            let record = ProducerRecord::to("orders").value(b"wake up");
            producer.send(record).await.unwrap().await.unwrap();
        }
    });
    for _ in 0..50 {
        let (is_intact, report) = orders.verify();
        assert!(is_intact, "{report}");
    }
    assert!(!writer.is_finished());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_wait_for_a_direct_write_are_not_reported_as_missing() {
    let orders = Orders::start(&[("KLAMM__LOG__DIRECT_IO", "always")]).await;
    let producer = orders.client.producer(ProducerConfig::default());
    let writer = tokio::spawn(async move {
        loop {
            let record = ProducerRecord::to("orders").value(b"more");
            producer.send(record).await.unwrap().await.unwrap();
        }
    });
    for _ in 0..20 {
        let (is_intact, report) = orders.verify();
        assert!(is_intact, "{report}");
    }
    assert!(!writer.is_finished());
}
