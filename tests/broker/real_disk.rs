//! Both write paths on an ext4 of their own, which loses its power or fills up.

use klamm::model::ErrorCode;
use klamm::protocol::produce::{self, PartitionProduceData};
use klamm_harness::batches::batch;
use klamm_harness::history::{Copies, check};
use klamm_harness::http::{get, http_address};
use klamm_harness::requests::{ACKS_ALL, produce_request};
use klamm_harness::rng::{Rng, noise};
use klamm_harness::small_disks::Ext4Disk;
use klamm_harness::{Broker, Setup, env_number, eventually};

use crate::load::{Load, Plan};

const PLAN: Plan = Plan {
    topic: "orders",
    partitions: 3,
    writers: 6,
    window: 8,
};
const DIRECT_WRITES: &str = "klamm_direct_write_bytes_total";

fn setup(disk: &Ext4Disk, direct_io: &str) -> Setup {
    let setup = Setup::new().with_data_in(&disk.path().join("data"));
    setup.with("log.direct_io", format!("{direct_io:?}"))
}

fn has_counted(broker: &Broker, metric: &str) -> bool {
    get(http_address(broker), "/metrics").1.contains(metric)
}

fn restart_after_power_loss(broker: Broker, disk: &mut Ext4Disk, setup: &Setup) -> Broker {
    disk.lose_power();
    broker.kill();
    disk.reboot();
    setup.start()
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn acknowledged_records_survive_a_power_loss_under_load() {
    let mut rng = Rng::from_environment();
    for (direct_io, journal_min_logs) in [("always", 1), ("never", 0), ("never", 1)] {
        let mut disk = Ext4Disk::mount(256);
        let setup = setup(&disk, direct_io).with("log.journal_min_logs", journal_min_logs);
        let mut broker = setup.start();
        broker
            .connect()
            .create_topic(PLAN.topic, PLAN.partitions, &[]);
        let load = Load::start(PLAN);
        for round in 0..env_number("KLAMM_ROUNDS", 3) {
            load.broker_is_at(broker.address);
            load.wait_for_acknowledged(200 + rng.below(400));
            assert_eq!(has_counted(&broker, DIRECT_WRITES), direct_io == "always");
            load.broker_is_gone();
            broker = restart_after_power_loss(broker, &mut disk, &setup);
            for partition in 0..PLAN.partitions {
                let read = broker.connect().read_all(PLAN.topic, partition);
                if let Err(violation) =
                    check(&load.history(partition), &read, Copies::AsOftenAsSent)
                {
                    panic!("{direct_io}, round {round}: {violation}\n{}", broker.log());
                }
            }
        }
    }
}

/// This proves that the test above would notice a missing sync.
#[test]
#[ignore = "mounts a file system, which needs root"]
fn without_syncs_records_survive_a_kill_but_not_a_power_loss() {
    let mut disk = Ext4Disk::mount(64);
    let setup = setup(&disk, "always")
        .with("log.flush", "'os'")
        .with("log.checkpoint_interval_ms", 600_000);
    let broker = setup.start();
    broker.connect().create_topic("orders", 1, &[]);
    broker.connect().append("orders", &["before the kill"]);
    broker.kill();
    let broker = setup.start();
    assert_eq!(
        broker
            .connect()
            .append("orders", &["before the power loss"]),
        1
    );
    let broker = restart_after_power_loss(broker, &mut disk, &setup);
    assert_eq!(
        broker.connect().read_all("orders", 0),
        [(0, b"before the kill".to_vec())]
    );
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn a_busy_log_writes_directly_until_the_disk_is_full_and_loses_nothing() {
    let mut disk = Ext4Disk::mount(128);
    let setup = setup(&disk, "auto").with("log.tail_cache_bytes", 8 << 20);
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", 1, &[]);
    let value = noise(900_001);
    let (sent, mut acknowledged) = (batch(&[&value]), 0);
    let refusal = loop {
        match wire.produce("orders", 0, ACKS_ALL, sent.clone()).error_code {
            ErrorCode::None => assert_eq!(
                wire.fetch("orders", 0, acknowledged).records.0.len(),
                sent.len()
            ),
            refusal => break refusal,
        }
        acknowledged += 1;
    };
    assert_eq!(refusal, ErrorCode::KafkaStorageError);
    assert!(has_counted(&broker, DIRECT_WRITES));
    assert!(has_counted(&broker, "klamm_tail_cache_read_bytes_total"));

    let broker = restart_after_power_loss(broker, &mut disk, &setup);
    let mut wire = broker.connect();
    eventually("the log is open", || {
        wire.fetch("orders", 0, 0).error_code.is_ok()
    });
    let read = wire.read_all("orders", 0);
    assert_eq!(read.len() as i64, acknowledged);
    assert!(read.iter().all(|(_, read)| *read == value));
}

#[test]
#[ignore = "mounts a file system, which needs root"]
fn the_first_records_of_many_partitions_survive_a_power_loss() {
    const PARTITIONS: i32 = 1_000;
    let mut disk = Ext4Disk::mount(256);
    let setup = setup(&disk, "auto");
    let broker = setup.start();
    let mut wire = broker.connect();
    wire.create_topic("orders", PARTITIONS, &[]);
    let mut request = produce_request("orders", 0, ACKS_ALL, batch(&["first"]));
    let partitions = &mut request.topic_data[0].partition_data;
    for index in 1..PARTITIONS {
        partitions.push(PartitionProduceData {
            index,
            ..partitions[0].clone()
        });
    }
    let response = wire.call::<produce::Api>(&request);
    assert!(
        response.responses[0]
            .partition_responses
            .iter()
            .all(|it| it.error_code.is_ok())
    );

    let broker = restart_after_power_loss(broker, &mut disk, &setup);
    let mut wire = broker.connect();
    for partition in 0..PARTITIONS {
        assert_eq!(wire.read_all("orders", partition), [(0, b"first".to_vec())]);
    }
    assert!(!broker.log().contains("rebuilding"), "{}", broker.log());
}
