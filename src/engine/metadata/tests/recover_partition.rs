//! Elections when no replica is in sync.

use super::decisions::settings;
use super::*;
use crate::controller::Recoveries;
use crate::metadata::change::{Change, ChangeSettings};
use crate::metadata::election::difference;
use crate::metadata::reassign::{Reassignment, ReplicationFactor};
use crate::metadata::recover_partition::{LogReport, LossOfRecords, Survey};
use crate::metadata::sweep::of_topic;
use crate::replica::LogTail;
use klamm_model::{Incarnation, LeaderEpoch, Offset, PartitionId, TopicPartition, Uptime};

const LONG_MS: i64 = 60_000;

fn id() -> PartitionId {
    PartitionId {
        topic_id: topic_id(1),
        partition: 0,
    }
}

/// A log with these epochs and their first offsets.
fn log(epochs: &[(i32, i64)], high_watermark: i64, end: i64) -> Option<LogTail> {
    Some(LogTail {
        start: Offset::ZERO,
        high_watermark: Offset(high_watermark),
        end: Offset(end),
        epochs: Vec::from_iter(epochs.iter().map(|(e, at)| (LeaderEpoch(*e), Offset(*at)))),
    })
}

/// As after a crash before the first checkpoint.
fn written(end: i64) -> Option<LogTail> {
    log(&[(0, 0)], 0, end)
}

fn committed(end: i64) -> Option<LogTail> {
    log(&[(0, 0)], end, end)
}

/// All its records are deleted.
fn emptied(end: i64) -> Option<LogTail> {
    log(&[], end, end).map(|it| LogTail {
        start: it.end,
        ..it
    })
}

/// Does what the active controller would if the eligible leaders had longer logs than the others.
pub fn recover_all(image: &mut MetadataImage) {
    let (mut recoveries, at_first) = (Recoveries::default(), cluster(4));
    while let due @ [_, ..] = &recoveries.due(image, Uptime(0))[..] {
        let survey = |(id, _): &(PartitionId, i64)| {
            let eligible = &image.partition(*id).unwrap().eligible_leaders;
            let log = |broker| written(if eligible.contains(&broker) { 2 } else { 1 });
            let logs = Vec::from_iter(image.brokers().map(|it| (it.id.0, log(it.id))));
            let mut survey = survey(image, *id, &logs);
            for report in &mut survey.reports {
                report.has_stayed_up = at_first.has_registered(report.broker, report.incarnation);
            }
            survey
        };
        let change = Change::RecoverPartitions {
            surveys: due.iter().map(survey).collect(),
            loss: LossOfRecords::AsConfigured,
        };
        let decided = change.decide(image, &settings());
        (decided.iter().flatten().flatten()).for_each(|command| image.replay(command));
    }
}

fn survey(image: &MetadataImage, id: PartitionId, logs: &[(i32, Option<LogTail>)]) -> Survey {
    let report = |(broker, log): &(i32, Option<LogTail>)| LogReport {
        broker: BrokerId(*broker),
        incarnation: image.broker(BrokerId(*broker)).unwrap().incarnation,
        leader_epoch: image.partition(id).unwrap().leader_epoch,
        has_stayed_up: false,
        log: log.clone(),
        damaged_end: Offset::ZERO,
    };
    Survey {
        partition: TopicPartition {
            topic: image.topic(id.topic_id).unwrap().name.clone(),
            partition: id.partition,
        },
        reports: logs.iter().map(report).collect(),
        waited_ms: LONG_MS,
    }
}

struct Cluster(MetadataImage);

impl Cluster {
    fn with_replicas(replicas: &[i32]) -> Cluster {
        let mut image = cluster(3);
        image.replay(&create("orders", 1, &[replicas]));
        Cluster(image)
    }

    /// These brokers were in sync when they failed together. All are running again.
    fn after_outage_of(in_sync: &[i32]) -> Cluster {
        let mut cluster = Cluster::with_replicas(&[1, 2, 3]);
        for lagging in (1..=3).filter(|it| !in_sync.contains(it)) {
            cluster.fail(&[lagging]);
        }
        cluster.fail(in_sync);
        cluster
    }

    fn run_of(&self, id: i32) -> (BrokerId, BrokerEpoch) {
        (BrokerId(id), self.0.broker(BrokerId(id)).unwrap().epoch)
    }

    fn apply(&mut self, change: Change, unreachable: &[i32]) -> Result<(), String> {
        let settings = ChangeSettings {
            unreachable: unreachable.iter().map(|id| self.run_of(*id)).collect(),
            ..settings()
        };
        let decided = change.decide(&self.0, &settings).remove(0);
        for command in decided.map_err(|refusal| refusal.message)? {
            self.0.replay(&command);
        }
        Ok(())
    }

    fn fail(&mut self, ids: &[i32]) {
        let (broker, epoch) = self.run_of(ids[0]);
        self.apply(Change::FenceBroker { broker, epoch }, ids)
            .unwrap();
        self.apply(Change::UnfenceBroker { broker, epoch }, &[])
            .unwrap();
    }

    fn restart(&mut self, id: i32, past: PreviousRun) {
        self.restart_after(id, past, registration(id, u128::MAX).incarnation);
    }

    /// The disk remembers that `earlier` has tried to register.
    fn restart_after(&mut self, id: i32, past: PreviousRun, earlier: Incarnation) {
        let run = BrokerRegistration {
            past,
            runs: vec![earlier],
            ..registration(id, self.0.version().into())
        };
        self.apply(Change::RegisterBroker(run), &[]).unwrap();
        let (broker, epoch) = self.run_of(id);
        self.apply(Change::UnfenceBroker { broker, epoch }, &[])
            .unwrap();
    }

    fn partition(&self) -> &Partition {
        self.0.partition(id()).unwrap()
    }

    fn survey(&self, logs: &[(i32, Option<LogTail>)], waited_ms: i64) -> Survey {
        Survey {
            waited_ms,
            ..survey(&self.0, id(), logs)
        }
    }

    fn decide(&mut self, survey: Survey, loss: LossOfRecords) -> Result<i32, String> {
        let surveys = vec![survey];
        self.apply(Change::RecoverPartitions { surveys, loss }, &[])?;
        Ok(self.partition().leader.0)
    }

    fn elect(&mut self, logs: &[(i32, Option<LogTail>)]) -> Result<i32, String> {
        self.decide(self.survey(logs, LONG_MS), LossOfRecords::AsConfigured)
    }

    fn elect_uncleanly(&mut self, logs: &[(i32, Option<LogTail>)]) -> Result<i32, String> {
        self.decide(self.survey(logs, 0), LossOfRecords::Accepted)
    }
}

#[test]
fn brokers_that_fail_together_are_all_eligible_and_none_leads_on_its_own_word() {
    let mut cluster = Cluster::after_outage_of(&[1, 2, 3]);
    assert_eq!(
        cluster.partition().eligible_leaders[..],
        brokers(&[1, 2, 3])
    );
    assert_eq!(cluster.partition().leader, BrokerId::NONE);
    assert_eq!(
        cluster.elect(&[(1, written(50))]).unwrap_err(),
        "It is waiting to compare the logs of these brokers: 2, 3. Logs: broker 1 ends at offset 50."
    );
}

#[test]
fn the_longest_log_wins_and_equal_ones_are_in_sync() {
    for bad in [written(50), committed(50), None] {
        let mut cluster = Cluster::after_outage_of(&[1, 2, 3]);
        assert_eq!(
            cluster.elect(&[(1, bad), (2, written(200)), (3, committed(200))]),
            Ok(2)
        );
        assert_eq!(cluster.partition().isr[..], brokers(&[2, 3]));
        assert_eq!(cluster.partition().outage.unclean_in, LeaderEpoch(0));
    }
}

#[test]
fn two_answers_suffice_once_the_third_replica_has_had_its_time() {
    let mut cluster = Cluster::after_outage_of(&[1, 2, 3]);
    let logs = [(1, written(50)), (3, written(200))];
    let early = cluster.decide(cluster.survey(&logs, 100), LossOfRecords::AsConfigured);
    assert!(early.unwrap_err().contains("these brokers: 2."));
    assert_eq!(cluster.elect(&logs), Ok(3));
}

#[test]
fn an_eligible_leader_that_has_stayed_up_is_elected_at_once() {
    let mut cluster = Cluster::after_outage_of(&[1, 2, 3]);
    let mut survey = cluster.survey(&[(2, written(200))], 0);
    survey.reports[0].has_stayed_up = true;
    assert_eq!(cluster.decide(survey, LossOfRecords::AsConfigured), Ok(2));
}

#[test]
fn a_replica_that_was_out_of_sync_wins_only_if_it_continues_the_eligible_logs() {
    for (third, winner) in [(written(30), 3), (log(&[(0, 0), (1, 5)], 0, 30), 1)] {
        let mut cluster = Cluster::after_outage_of(&[1, 2]);
        assert_eq!(
            cluster.elect(&[(1, written(10)), (2, written(10)), (3, third)]),
            Ok(winner)
        );
    }
}

#[test]
fn without_a_complete_log_only_an_unclean_election_helps_and_it_takes_the_longest() {
    for bad in [committed(50), None] {
        let mut cluster = Cluster::after_outage_of(&[1]);
        let logs = [(1, bad), (2, committed(100)), (3, committed(150))];
        assert!(
            cluster
                .elect(&logs)
                .unwrap_err()
                .starts_with("No replica is known")
        );
        let hasty = cluster.elect_uncleanly(&logs[..2]);
        assert!(hasty.unwrap_err().contains("these brokers: 3."));
        assert_eq!(cluster.elect_uncleanly(&logs), Ok(3));
    }
}

#[test]
fn logs_with_different_committed_records_stop_the_partition() {
    let logs = [(1, committed(100)), (2, log(&[(1, 50)], 60, 60))];
    let refused = Cluster::after_outage_of(&[1, 2, 3]).elect(&logs);
    assert!(refused.unwrap_err().contains("committed different records"));
}

#[test]
fn records_that_an_unclean_election_gave_up_do_not_return() {
    let mut cluster = Cluster::after_outage_of(&[1]);
    assert_eq!(
        cluster.elect_uncleanly(&[(1, None), (2, committed(50)), (3, None)]),
        Ok(2)
    );
    cluster.fail(&[2]);
    assert_eq!(
        cluster.elect(&[(1, committed(100)), (2, committed(50))]),
        Ok(2)
    );
}

#[test]
fn a_deposed_leader_is_not_elected_again_while_the_better_replica_is_away() {
    let mut cluster = Cluster::with_replicas(&[1, 2, 3]);
    let depose = Change::DeposeLeader {
        partition: id(),
        follower: BrokerId(3),
        seen: LeaderEpoch(0),
    };
    cluster.apply(depose.clone(), &[]).unwrap();
    assert!(cluster.elect(&[(1, written(5)), (2, written(5))]).is_err());
    assert_eq!(cluster.elect(&[(1, written(5)), (3, committed(9))]), Ok(3));
    assert!(cluster.apply(depose, &[]).is_err());
}

#[test]
fn a_single_replica_leads_again_when_its_disk_is_back() {
    let mut cluster = Cluster::with_replicas(&[1]);
    let own_disk = PreviousRun::Kept(cluster.run_of(1).1);
    cluster.restart(1, PreviousRun::Unknown);
    cluster.restart(1, PreviousRun::Kept(cluster.run_of(1).1));
    assert_eq!(cluster.partition().leader, BrokerId::NONE);
    cluster.restart(1, own_disk);
    assert_eq!(cluster.partition().leader, BrokerId(1));
}

#[test]
fn a_single_replica_is_offline_if_its_disk_has_missed_a_run() {
    let mut cluster = Cluster::with_replicas(&[1]);
    let backup = PreviousRun::Kept(cluster.run_of(1).1);
    cluster.restart(1, backup);
    let interrupted = cluster.0.broker(BrokerId(1)).unwrap().incarnation;
    cluster.restart_after(1, backup, interrupted);
    assert_eq!(cluster.partition().leader, BrokerId(1));

    cluster.restart(1, backup);
    assert!(cluster.elect(&[(1, committed(5))]).is_err());
    assert_eq!(cluster.elect_uncleanly(&[(1, committed(5))]), Ok(1));
}

/// Figure 8 of the Raft paper: the leader of epoch 2 has committed the records of epoch 0.
#[test]
fn a_restored_log_does_not_win_with_records_that_a_later_leader_has_replaced() {
    let mut cluster = Cluster::after_outage_of(&[1, 2, 3]);
    let equal = [1, 2, 3].map(|id| (id, written(20)));
    cluster.elect(&equal).unwrap();
    cluster.fail(&[1, 2, 3]);
    let logs = [
        (1, log(&[(0, 0), (1, 10)], 0, 30)),
        (2, written(20)),
        (3, written(20)),
    ];
    assert!(
        cluster
            .elect(&logs[..2])
            .unwrap_err()
            .contains("either may have been committed")
    );
    assert_eq!(cluster.elect(&logs), Ok(2));
}

#[test]
fn a_log_whose_records_are_all_deleted_confirms_no_replica_that_was_out_of_sync() {
    let mut cluster = Cluster::after_outage_of(&[1, 2]);
    let logs = [(1, emptied(20)), (2, emptied(20)), (3, written(30))];
    assert_eq!(cluster.elect(&logs), Ok(1));
}

#[test]
fn a_log_whose_records_are_all_deleted_confirms_no_restored_log() {
    let mut cluster = Cluster::after_outage_of(&[1, 2, 3]);
    let equal = [1, 2, 3].map(|id| (id, written(10)));
    cluster.elect(&equal).unwrap();
    cluster.fail(&[1, 2, 3]);
    let logs = [(1, written(30)), (2, emptied(20)), (3, emptied(20))];
    assert_eq!(cluster.elect(&logs), Ok(2));
}

#[test]
fn a_move_is_not_cancelled_while_its_new_replica_has_the_second_copy() {
    for (isr, may_cancel) in [(&[1, 3][..], false), (&[1, 2, 3], true), (&[1], true)] {
        let mut cluster = Cluster::with_replicas(&[1, 2, 3]);
        let moving = Partition {
            isr: brokers(isr).into_iter().collect(),
            adding_replicas: [BrokerId(3)].into(),
            removing_replicas: [BrokerId(1)].into(),
            ..cluster.partition().clone()
        };
        let changes = Vec::from_iter(difference(0, cluster.partition(), &moving));
        let command = of_topic(cluster.0.topic(id().topic_id).unwrap(), changes);
        cluster.0.replay(&command.unwrap());
        let cancel = Change::ReassignPartitions {
            pinning: Default::default(),
            factor: ReplicationFactor::Stays,
            partitions: vec![Reassignment {
                partition: cluster.0.name_of(id()).unwrap(),
                replicas: None,
            }],
        };
        let defaults = BrokerDefaults::new([("min.insync.replicas", "2".to_owned())]).unwrap();
        let decided = cancel.decide(
            &cluster.0,
            &ChangeSettings {
                defaults,
                ..settings()
            },
        );
        assert_eq!(decided[0].is_ok(), may_cancel, "{isr:?}");
    }
}
