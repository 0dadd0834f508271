//! The balancer on a cluster whose moves complete at once.

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::metadata::reassign::reassign_partition;
use crate::metadata::{
    BrokerList, BrokerState, METADATA_VERSION, MetadataCommand, PartitionChange,
};
use klamm_model::{ClusterId, Incarnation, TopicId, TopicPartition};

const MIB: u64 = 1 << 20;
const SETTINGS: BalanceSettings = BalanceSettings {
    is_on_by_default: true,
    interval_ms: 10_000,
    dead_after_ms: 900_000,
    disk_percent_max: 80,
};
const TOPIC: TopicId = TopicId(Uuid::from_u128(1));

struct Cluster {
    image: MetadataImage,
    balancer: Balancer,
    now: Uptime,
    /// The size and the bytes per second of each partition.
    loads: Vec<(u64, u64)>,
    disk_bytes: BTreeMap<i32, u64>,
    silent: Option<BrokerId>,
}

impl Cluster {
    /// Brokers 1, 2 … in these racks, and one topic with these replicas and loads.
    fn new(
        racks: &[Option<&str>],
        partitions: impl IntoIterator<Item = (Vec<i32>, u64, u64)>,
    ) -> Cluster {
        let partitions = Vec::from_iter(partitions);
        let mut image = MetadataImage::default();
        image.replay(&MetadataCommand::BootstrapCluster {
            cluster_id: ClusterId("c".into()),
            metadata_version: METADATA_VERSION,
        });
        for (id, rack) in (1..).zip(racks) {
            image.replay(&MetadataCommand::RegisterBroker {
                id: BrokerId(id),
                incarnation: Incarnation(Uuid::nil()),
                endpoints: Vec::new(),
                rack: rack.map(str::to_owned),
                state: BrokerState::Unfenced,
                metadata_version_max: None,
            });
        }
        image.replay(&MetadataCommand::CreateTopic {
            name: "orders".parse().unwrap(),
            id: TOPIC,
            partitions: partitions
                .iter()
                .map(|it| it.0.iter().copied().map(BrokerId).collect())
                .collect(),
            configs: BTreeMap::new(),
        });
        Cluster {
            image,
            balancer: Balancer::new(SETTINGS),
            now: Uptime(0),
            loads: partitions.iter().map(|it| (it.1, it.2)).collect(),
            disk_bytes: BTreeMap::new(),
            silent: None,
        }
    }

    /// Three of these brokers have all partitions, and take turns in leading them.
    fn on_first_three(brokers: usize, partitions: i32, size: u64, traffic: u64) -> Cluster {
        let replicas = |first: i32| Vec::from_iter((0..3).map(|n| 1 + (first + n) % 3));
        Cluster::new(
            &vec![None; brokers],
            (0..partitions).map(|n| (replicas(n), size, traffic)),
        )
    }

    fn report(&self, broker: BrokerId) -> LoadReport {
        let load_of = |id: PartitionId| self.loads[id.partition as usize];
        let led = self
            .image
            .partitions_on(broker)
            .filter(|(.., it)| it.leader == broker);
        let partitions = led.map(|(partition, ..)| PartitionLoad {
            partition,
            size_bytes: Some(load_of(partition).0),
            traffic_bytes: 10 * load_of(partition).1,
        });
        let disk = Disk {
            total_bytes: self.disk_bytes.get(&broker.0).copied().unwrap_or(1 << 50),
            used_bytes: self
                .image
                .partitions_on(broker)
                .map(|(id, ..)| load_of(id).0)
                .sum(),
        };
        LoadReport {
            disk,
            elapsed_ms: 10_000,
            has_everything: true,
            partitions: partitions.collect(),
        }
    }

    /// Lets time pass, collects the reports, and plans.
    fn plan_after(&mut self, ms: i64) -> Plan {
        self.balancer.observe(&self.image, self.now);
        self.now = self.now + ms;
        let brokers = self
            .balancer
            .reporters(self.now)
            .into_iter()
            .map(|(id, _)| id);
        let reports = brokers
            .filter(|id| Some(*id) != self.silent)
            .map(|id| (id, self.report(id)));
        self.balancer.reported(reports.collect(), self.now);
        let plan = self.balancer.plan(self.now);
        self.balancer.replan(self.now);
        plan
    }

    fn change(&mut self, id: PartitionId, change: PartitionChange) {
        let (partition, seen) = (
            id.partition,
            self.image.partition(id).unwrap().partition_epoch,
        );
        let changes = vec![PartitionChange {
            partition,
            seen,
            ..change
        }];
        self.image.replay(&MetadataCommand::ChangePartitions {
            topic: TOPIC,
            changes,
        });
    }

    /// Carries out plans until one is empty. Returns all moves, and that plan.
    fn settle(&mut self) -> (Vec<Move>, Plan) {
        let mut moves = Vec::new();
        for _ in 0..50 {
            let plan = self.plan_after(SETTINGS.interval_ms);
            if plan.moves.is_empty() {
                return (moves, plan);
            }
            for it in &plan.moves {
                let (replicas, isr) = (
                    Some(it.to.clone()),
                    Some(it.to.filtered(|id| self.image.is_active(*id))),
                );
                let leader = isr.as_ref().map(|isr| isr[0]);
                self.change(
                    it.partition,
                    PartitionChange {
                        replicas,
                        isr,
                        leader,
                        ..PartitionChange::default()
                    },
                );
            }
            moves.extend(plan.moves);
        }
        panic!("it doesn't come to rest");
    }

    fn fence(&mut self, id: i32) {
        let (id, epoch) = (BrokerId(id), self.image.broker(BrokerId(id)).unwrap().epoch);
        let commands = crate::metadata::fence_broker::fence_broker(
            &self.image,
            id,
            epoch,
            &Default::default(),
        );
        commands
            .unwrap()
            .iter()
            .for_each(|command| self.image.replay(command));
    }

    fn configure(&mut self, broker: Option<i32>, name: &str, value: &str) {
        self.image.replay(&MetadataCommand::SetBrokerConfigs {
            broker: broker.map(BrokerId),
            set: [(name.into(), value.into())].into(),
            removed: BTreeSet::new(),
        });
    }
}

#[test]
fn pinned_partitions_move_only_from_dead_brokers_or_after_their_release() {
    let pin_all = |cluster: &mut Cluster, is_pinned| {
        for partition in 0..12 {
            let change = PartitionChange {
                is_pinned: Some(is_pinned),
                ..PartitionChange::default()
            };
            cluster.change(
                PartitionId {
                    topic_id: TOPIC,
                    partition,
                },
                change,
            );
        }
    };
    let mut cluster = Cluster::on_first_three(5, 12, 100 * MIB, MIB);
    pin_all(&mut cluster, true);
    let (moves, plan) = cluster.settle();
    assert_eq!(moves, []);
    assert!(plan.obstacles[0].to_string().contains("are pinned"));

    cluster.fence(3);
    cluster.plan_after(SETTINGS.dead_after_ms - SETTINGS.interval_ms);
    let (moves, _) = cluster.settle();
    let is_repair = |planned: &Move| planned.reason == Reason::Dead(BrokerId(3));
    assert!(
        moves.len() == 12 && moves.iter().all(is_repair),
        "{moves:?}"
    );
    assert_eq!(cluster.plan_after(REPLICAS_REST_MS).moves, []);

    pin_all(&mut cluster, false);
    assert_ne!(cluster.settle().0, []);
}

fn amounts(plan: &Plan, measure: Measure) -> Vec<u64> {
    plan.brokers.iter().map(|it| it.of(measure)).collect()
}

fn assert_even(plan: &Plan, measure: Measure) {
    let amounts = amounts(plan, measure);
    let mean = amounts.iter().sum::<u64>() / amounts.len() as u64;
    assert!(
        amounts.iter().all(|it| it.abs_diff(mean) <= mean / 10),
        "{measure}: {amounts:?}"
    );
}

#[test]
fn a_new_broker_gets_its_share_of_everything_and_nothing_else_is_copied() {
    let mut cluster = Cluster::on_first_three(4, 120, 100 * MIB, MIB);
    let (moves, plan) = cluster.settle();
    Measure::ALL
        .into_iter()
        .for_each(|measure| assert_even(&plan, measure));
    assert_eq!(
        moves.iter().map(|it| it.copied_bytes).sum::<u64>(),
        amounts(&plan, Measure::Bytes)[3]
    );
    assert_eq!(
        moves[0].reason.to_string(),
        "broker 3 has 133 % of the average size, and broker 4 has 0 %"
    );
    assert_eq!(plan.obstacles, []);
}

#[test]
fn leaders_follow_the_traffic_without_copying() {
    let mut cluster = Cluster::on_first_three(3, 90, 100 * MIB, 0);
    for hot in (0..27).step_by(3) {
        cluster.loads[hot].1 = 10 * MIB;
    }
    let (moves, plan) = cluster.settle();
    assert_even(&plan, Measure::Traffic);
    assert!(moves.iter().all(|it| it.copied_bytes == 0));
}

#[test]
fn leaders_with_locks_move_last() {
    for (locked, expected) in [(6, 0), (10, 4)] {
        let mut cluster = Cluster::new(&[None; 2], vec![(vec![1, 2], 0, 0); 12]);
        let ids = (0..locked).map(|partition| PartitionId {
            topic_id: TOPIC,
            partition,
        });
        cluster.balancer.set_locked(ids.collect());
        let (moves, plan) = cluster.settle();
        assert_even(&plan, Measure::Leaders);
        let with_locks = moves.iter().filter(|it| it.partition.partition < locked);
        assert_eq!(with_locks.count(), expected);
    }
}

#[test]
fn the_config_file_turns_balancing_off_until_the_dynamic_config_turns_it_on() {
    let mut cluster = Cluster::on_first_three(4, 30, 0, 0);
    cluster.balancer = Balancer::new(BalanceSettings {
        is_on_by_default: false,
        ..SETTINGS
    });
    cluster.plan_after(SETTINGS.interval_ms);
    assert_eq!(cluster.balancer.due(), []);
    cluster.configure(None, "balance.mode", "on");
    cluster.plan_after(SETTINGS.interval_ms);
    assert_ne!(cluster.balancer.due(), []);
}

#[test]
fn small_differences_move_nothing() {
    for partitions in [1, 2, 100] {
        let mut cluster = Cluster::on_first_three(3, partitions, MIB, 0);
        cluster.loads[0].1 = 50 << 10;
        assert_eq!(cluster.settle().0, []);
    }
}

#[test]
fn the_replicas_of_a_dead_broker_are_rebuilt_after_fifteen_minutes_unless_it_returns() {
    let mut cluster = Cluster::on_first_three(4, 30, 100 * MIB, 0);
    cluster.fence(1);
    assert_eq!(cluster.plan_after(SETTINGS.dead_after_ms - 1).moves, []);
    let plan = cluster.plan_after(1);
    assert_eq!(plan.moves.len(), 30);
    assert!(
        plan.moves
            .iter()
            .all(|it| it.reason == Reason::Dead(BrokerId(1)) && !it.to.contains(&BrokerId(1)))
    );

    let epoch = cluster.image.broker(BrokerId(1)).unwrap().epoch;
    cluster.image.replay(&MetadataCommand::ChangeBrokerState {
        id: BrokerId(1),
        epoch,
        state: BrokerState::Unfenced,
        slowness: None,
    });
    cluster.balancer.observe(&cluster.image, cluster.now);
    assert_eq!(cluster.balancer.due(), []);
}

#[test]
fn repairs_wait_for_each_other_but_not_for_the_moves_of_an_operator() {
    let on = |n| if n < 20 { vec![1, 2] } else { vec![1, 5] };
    let mut cluster = Cluster::new(&[None; 5], (0..30).map(|n| (on(n), 100 * MIB, 0)));
    let drain = |partition| Reassignment {
        partition: TopicPartition {
            topic: "orders".parse().unwrap(),
            partition,
        },
        replicas: Some(vec![BrokerId(1), BrokerId(3)]),
    };
    let start = |cluster: &mut Cluster, asked: &Reassignment| {
        let commands = reassign_partition(
            &cluster.image,
            asked,
            ReplicationFactor::Stays,
            Pinning::Keep,
            &Default::default(),
        );
        commands
            .unwrap()
            .iter()
            .for_each(|it| cluster.image.replay(it));
    };
    (0..20).for_each(|partition| start(&mut cluster, &drain(partition)));
    cluster.fence(5);
    cluster.plan_after(SETTINGS.dead_after_ms);
    let due = cluster.balancer.due();
    assert!(due.iter().all(|it| it.reason == Reason::Dead(BrokerId(5))));
    assert_eq!(due.len(), COPIES_PER_BROKER_MAX);

    for it in due {
        let replicas = Some(it.to.to_vec());
        start(
            &mut cluster,
            &Reassignment {
                replicas,
                ..drain(it.partition.partition)
            },
        );
    }
    cluster.balancer.observe(&cluster.image, cluster.now);
    assert_eq!(cluster.balancer.due().len(), 0);
}

#[test]
fn brokers_that_were_replaced_long_ago_prevent_no_repair() {
    let mut cluster = Cluster::on_first_three(6, 30, 100 * MIB, 0);
    [1, 5, 6].into_iter().for_each(|id| cluster.fence(id));
    assert_eq!(cluster.plan_after(SETTINGS.dead_after_ms).moves.len(), 30);
}

#[test]
fn a_broker_that_misses_a_report_keeps_its_traffic() {
    let mut cluster = Cluster::on_first_three(3, 30, 0, 10 * MIB);
    for _ in 0..50 {
        cluster.plan_after(SETTINGS.interval_ms);
    }
    cluster.silent = Some(BrokerId(2));
    for _ in 0..2 {
        assert_eq!(cluster.plan_after(SETTINGS.interval_ms).moves, []);
    }
}

#[test]
fn a_plan_says_what_prevents_it() {
    let obstacles = |brokers, prepare: &dyn Fn(&mut Cluster)| {
        let mut cluster = Cluster::on_first_three(brokers, 30, 100 * MIB, 0);
        prepare(&mut cluster);
        let plan = cluster.plan_after(SETTINGS.dead_after_ms);
        assert_eq!(plan.moves, []);
        plan.obstacles
    };
    assert_eq!(obstacles(3, &|it| it.fence(1)), [Obstacle::Stranded(30)]);
    assert_eq!(
        obstacles(6, &|it| [1, 2].into_iter().for_each(|id| it.fence(id))),
        [Obstacle::ManyDown(2, 6)]
    );
    assert_eq!(
        obstacles(4, &|it| it.silent = Some(BrokerId(2))),
        [Obstacle::NoReport(BrokerId(2))]
    );
    assert_eq!(
        obstacles(3, &|it| it.disk_bytes = [(1, 3_100 * MIB)].into()),
        [Obstacle::FullDisk(BrokerId(1))]
    );
    assert_eq!(
        obstacles(4, &|it| it.configure(Some(4), "cordoned.log.dirs", "*")),
        []
    );
}

#[test]
fn a_plan_says_why_the_brokers_stay_uneven() {
    let hindrance = |cluster: &mut Cluster| {
        let obstacles = cluster.plan_after(0).obstacles;
        obstacles.into_iter().find_map(|it| match it {
            Obstacle::Uneven(Measure::Replicas, why) => Some(why),
            _ => None,
        })
    };
    let mut cluster = Cluster::on_first_three(4, 30, 100 * MIB, 0);
    cluster.disk_bytes = [(4, MIB)].into();
    assert_eq!(hindrance(&mut cluster), Some(Hindrance::NoUsefulMove));
    cluster.balancer.settings.disk_percent_max = 0;
    assert_eq!(
        hindrance(&mut cluster),
        Some(Hindrance::NoRoom(BrokerId(4)))
    );

    let mut cluster = Cluster::on_first_three(4, 30, 100 * MIB, 0);
    let until = Uptime(REPLICAS_REST_MS);
    let rest = Rest {
        leader_until: until,
        replicas_until: until,
    };
    let resting = cluster
        .image
        .partitions_on(BrokerId(1))
        .map(|(id, ..)| (id, rest));
    cluster.balancer.resting = resting.collect();
    assert_eq!(
        hindrance(&mut cluster),
        Some(Hindrance::Unsettled(BrokerId(3), 30))
    );
}

#[test]
fn a_small_disk_is_relieved_and_not_filled_again() {
    let mut cluster = Cluster::on_first_three(5, 60, 100 * MIB, 0);
    cluster.disk_bytes = [(1, 2_000 * MIB)].into();
    let (_, plan) = cluster.settle();
    assert!(plan.brokers[0].disk_percent <= Some(80), "{plan:?}");
    cluster.now = cluster.now + REPLICAS_REST_MS;
    assert!(cluster.settle().1.brokers[0].disk_percent <= Some(80));
}

#[test]
fn a_move_is_cancelled_when_its_disk_fills_up() {
    let mut cluster = Cluster::new(&[None; 2], vec![(vec![1], 90 * MIB, 0); 8]);
    cluster.plan_after(0);
    let started = cluster.balancer.due().remove(0);
    let change = PartitionChange {
        replicas: Some([2, 1].map(BrokerId).into()),
        adding_replicas: Some(started.to),
        removing_replicas: Some(started.from),
        ..PartitionChange::default()
    };
    cluster.change(started.partition, change);
    let cancelled_with = |cluster: &mut Cluster, disk_mib| {
        cluster.disk_bytes.insert(2, disk_mib * MIB);
        cluster.plan_after(SETTINGS.interval_ms);
        let cancellations = cluster.balancer.cancellations(cluster.now);
        Vec::from_iter(cancellations.iter().map(|it| it.disk_percent))
    };
    assert!(cancelled_with(&mut cluster, 120).is_empty());
    assert_eq!(cancelled_with(&mut cluster, 100), [90]);
    // For the next controller it may be an operator's move.
    cluster.balancer = Balancer::new(SETTINGS);
    assert!(cancelled_with(&mut cluster, 100).is_empty());
    assert_eq!(cancelled_with(&mut cluster, 90), [100]);
}

#[test]
fn replicas_that_share_a_rack_are_separated() {
    let racks = ["a", "a", "b", "b"].map(Some);
    let mut cluster = Cluster::new(&racks, [(vec![1, 2], 0, 0), (vec![3, 4], 0, 0)]);
    let to = Vec::from_iter(cluster.settle().0.into_iter().map(|it| it.to));
    assert_eq!(to, [[1, 3].map(BrokerId), [3, 2].map(BrokerId)]);
}

#[test]
fn four_large_replicas_are_copied_at_a_time_and_small_ones_in_bulk() {
    for (size, at_once) in [(100 * MIB, 4), (0, MOVING_MAX)] {
        let mut cluster = Cluster::on_first_three(4, 2_000, size, 0);
        cluster.plan_after(0);
        let mut started = cluster.balancer.due();
        started.retain(|it| it.to.contains(&BrokerId(4)));
        assert_eq!(started.len(), at_once);
        for it in &started {
            let adding_replicas = Some(BrokerList::from([BrokerId(4)]));
            let replicas = Some(it.from.iter().copied().chain([BrokerId(4)]).collect());
            cluster.change(
                it.partition,
                PartitionChange {
                    replicas,
                    adding_replicas,
                    ..PartitionChange::default()
                },
            );
        }
        cluster.balancer.observe(&cluster.image, cluster.now);
        assert!(
            cluster
                .balancer
                .due()
                .iter()
                .all(|it| !it.to.contains(&BrokerId(4)))
        );
    }
}

#[test]
fn what_an_operator_has_reassigned_stays_for_an_hour() {
    let mut cluster = Cluster::new(
        &[None; 2],
        [(vec![1], 0, 0), (vec![2], 0, 0), (vec![2], 0, 0)],
    );
    cluster.plan_after(0);
    for (partition, to) in [(0, 2), (0, 1), (1, 1), (2, 1)] {
        let list = Some(BrokerList::from([BrokerId(to)]));
        let change = PartitionChange {
            leader: Some(BrokerId(to)),
            replicas: list.clone(),
            isr: list,
            ..PartitionChange::default()
        };
        cluster.change(
            PartitionId {
                topic_id: TOPIC,
                partition,
            },
            change,
        );
        cluster.plan_after(0);
    }
    assert_eq!(cluster.plan_after(REPLICAS_REST_MS - 1).moves, []);
    assert_eq!(cluster.plan_after(1).moves.len(), 1);
}

#[test]
fn nothing_is_started_while_balancing_is_off_which_it_is_in_an_upgraded_cluster() {
    let mut upgraded = MetadataImage::default();
    upgraded.replay(&MetadataCommand::BootstrapCluster {
        cluster_id: ClusterId("c".into()),
        metadata_version: 10,
    });
    upgraded.replay(&MetadataCommand::SetMetadataVersion {
        version: METADATA_VERSION,
    });
    assert!(!upgraded.balances_itself(true));

    let mut cluster = Cluster::on_first_three(4, 30, 0, 0);
    for (mode, moves) in [("off", false), ("on", true), ("auto", true)] {
        cluster.configure(None, "balance.mode", mode);
        assert_ne!(cluster.plan_after(0).moves, []);
        assert_eq!(cluster.balancer.due().is_empty(), !moves, "{mode}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        cases: 64,
        rng_seed: prop::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn under_steady_load_the_balancer_stops_for_good_and_no_move_loses_a_rack(
        partitions in prop::collection::vec(
            (prop::sample::subsequence(vec![1, 2, 3, 4, 5], 1..=3).prop_shuffle(), 0..12u32, 0..8u32),
            1..80,
        ),
    ) {
        let racks = ["a", "b", "c", "a", "b", "c", "a"].map(Some);
        let skewed = |exponent: u32, unit: u64| ((1 << exponent) - 1) * unit;
        let partitions = partitions.into_iter().map(|(on, size, traffic)| (on, skewed(size, MIB), skewed(traffic, MIB / 8)));
        let mut cluster = Cluster::new(&racks, partitions);
        let racks_of = |ids: &BrokerList| BTreeSet::from_iter(ids.iter().map(|id| racks[id.0 as usize - 1])).len();
        let mut hours = std::iter::repeat_with(|| {
            cluster.now = cluster.now + REPLICAS_REST_MS;
            cluster.settle().0
        });
        for moves in hours.by_ref().take(12) {
            for it in moves {
                prop_assert!(racks_of(&it.to) >= racks_of(&it.from), "{it:?}");
                prop_assert_eq!(BTreeSet::from_iter(it.to.iter()).len(), it.from.len());
            }
        }
        prop_assert_eq!(hours.take(5).flatten().collect::<Vec<_>>(), []);
    }
}
