//! Bad disks, outages of all nodes, and the comparison of logs that follows.

use klamm::engine::metadata::BrokerEpoch;
use klamm::engine::metadata::change::Change;
use klamm::engine::metadata::recover_partition::{LogReport, LossOfRecords, Survey};
use klamm::engine::replica::{CommitRule, LogTail};
use klamm::engine::supervision::Reporting;
use klamm::model::{BrokerId, LogSummary, Offset, TopicPartition};
use klamm_harness::env_number;
use klamm_harness::planted::assert_found;

use crate::log::Log;
use crate::metadata::{PARTITION, id, incarnation};
use crate::node::{End, Node, Work};
use crate::rules::Broken;
use crate::truth::Checked;
use crate::world::World;
use crate::{NODES, SEEDS, STEPS};

/// An earlier copy of a node's disk.
#[derive(Clone, Default)]
pub struct Backup {
    log: Log,
    high_watermark: i64,
    summary: Option<LogSummary>,
    registration: Option<BrokerEpoch>,
    runs: Vec<u64>,
}

impl World {
    pub(crate) fn step_of_damage(&mut self) -> Checked {
        let n = self.random.pick(&self.bad_disks).unwrap();
        let node = &mut self.nodes[n];
        match self.random.below(6) {
            0 | 1 if node.has_log => node.back_up(),
            2 => {
                let kill = |n| self.end(n, End::Killed);
                (0..NODES).for_each(kill);
                (self.bad_disks.clone().into_iter()).for_each(|n| self.damage(n));
            }
            // The node finds out when it opens the log again.
            3 if node.is_alive => {
                node.has_log = false;
                return self.die(n);
            }
            _ if !node.is_alive => self.damage(n),
            _ => {}
        }
        Ok(())
    }

    /// Takes records from a node that is down, in a way that it can't notice.
    fn damage(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        if self.random.one_in(2) {
            let lost = self.random.below(30) as i64;
            node.log
                .truncate((node.log.end() - lost).max(node.log.start()));
            node.sleep.summary = None;
        } else {
            let backup = node.backup.clone();
            (node.log, node.high_watermark) = (backup.log, backup.high_watermark);
            (node.sleep.summary, node.has_log) = (backup.summary, true);
            if self.random.one_in(2) {
                (node.registration, node.runs) = (backup.registration, backup.runs);
            }
        }
        node.log.sync_all();
        node.high_watermark = node.high_watermark.clamp(node.log.start(), node.log.end());
    }

    /// A node asks to give up a log that is missing, or can't be repaired.
    pub(crate) fn give_up_log(&mut self, n: usize) {
        let node = &self.nodes[n];
        let log = node.supervisor.corrupt_log(PARTITION);
        let is_missing = !node.has_log && self.broken != Broken::MissingLogLeads;
        let asks = node.is_alive && (is_missing || node.is_replaceable);
        if let Some((log, epoch)) = log.zip(node.registration).filter(|_| asks) {
            let decided = self.metadata.decide(&Change::GiveUpLog {
                broker: id(n),
                epoch,
                partition: PARTITION,
                log,
            });
            if decided.is_err() {
                let node = &mut self.nodes[n];
                let effect = node.supervisor.give_up_refused(PARTITION);
                node.is_replaceable = false;
                node.carry_out(Vec::from_iter(effect), node.now(self.now));
            }
        }
    }

    /// The controller decides on the reports that it has, and asks again. It may have waited for any time.
    pub(crate) fn compare_logs(&mut self) {
        let mut reports = std::mem::take(&mut self.reports);
        if self.metadata.partition().leader != BrokerId::NONE || self.has_no_controller {
            return;
        }
        // A report that claims to have stayed up needs no second one.
        let trusts_all = match self.broken {
            Broken::OwnWordCounts => true,
            Broken::DamagedLogAnswers => reports.iter().any(|it| it.log.is_none()),
            Broken::LatestEpochWins => reports.len() == NODES,
            _ => false,
        };
        for report in &mut reports {
            report.has_stayed_up |= trusts_all;
            if self.broken == Broken::ReportOfAnyLife {
                report.incarnation = incarnation(self.nodes[report.broker.0 as usize].life);
            }
        }
        let survey = Survey {
            partition: TopicPartition {
                topic: "orders".parse().unwrap(),
                partition: 0,
            },
            reports,
            waited_ms: self.random.below(60_000) as i64,
        };
        let decided = self.metadata.decide(&Change::RecoverPartitions {
            surveys: vec![survey.clone()],
            loss: LossOfRecords::AsConfigured,
        });
        if decided.is_err_and(|it| it.message.contains("either may have been committed")) {
            self.ask_operator(survey);
        }
        let reports = self.nodes.iter().filter_map(Node::report);
        self.reports = reports.filter(|_| !self.random.one_in(8)).collect();
    }

    /// The logs alone can't settle the election. An operator knows whose disk is good, and vouches for it.
    fn ask_operator(&mut self, mut survey: Survey) {
        let answered = Vec::from_iter(survey.reports.iter().map(|it| it.broker));
        if !self
            .metadata
            .partition()
            .replicas
            .iter()
            .all(|it| answered.contains(it))
        {
            return;
        }
        for report in &mut survey.reports {
            report.has_stayed_up = !self.bad_disks.contains(&(report.broker.0 as usize));
        }
        let decided = self.metadata.decide(&Change::RecoverPartitions {
            surveys: vec![survey],
            loss: LossOfRecords::AsConfigured,
        });
        self.has_needed_operator |= decided.is_ok();
    }
}

impl Node {
    fn back_up(&mut self) {
        self.backup = Backup {
            log: self.log.clone(),
            high_watermark: self.high_watermark,
            summary: self.sleep.summary,
            registration: self.registration,
            runs: self.runs.clone(),
        };
    }

    fn report(&self) -> Option<LogReport> {
        let reporting = self.supervisor.report(PARTITION).filter(|_| self.is_alive);
        let is_durable = self.log.unsynced() == 0
            || self.rule == CommitRule::Written
            || self.broken == Broken::UnsyncedLogReported;
        match (reporting?, &self.work) {
            (Reporting::Complete(report), _) if self.supervisor.awaits_repair(PARTITION) => {
                let valid = self.log.records().filter(|(_, it)| !it.is_damaged);
                let damaged_end = Offset(valid.last().map_or(0, |(at, _)| at + 1));
                Some(LogReport {
                    damaged_end,
                    ..report
                })
            }
            (Reporting::Complete(report), _) => Some(report),
            (Reporting::AskFollower(report), Work::Follower(_)) if is_durable => Some(LogReport {
                log: Some(LogTail::of(&self.log, Offset(self.high_watermark))),
                ..report
            }),
            (Reporting::AskFollower(_), _) => None,
        }
    }
}

/// With two bad disks a short log can be elected, so most invariants don't hold. But the third node keeps its records.
fn run_with_two_bad_disks(seed: u64, broken: Broken) -> Checked {
    let mut world = World::new(4 * seed + 1, broken);
    (world.bad_disks, world.is_compacted, world.weather) = (vec![0, 1], false, 4);
    for step in 0..STEPS {
        let last = world.nodes[2]
            .high_watermark
            .min(world.nodes[2].log.synced().0)
            - 1;
        let value = |log: &Log| {
            log.get(last)
                .filter(|_| last >= log.start())
                .map(|it| it.value)
        };
        let before = value(&world.nodes[2].log);
        let _ = world.step();
        let log = &world.nodes[2].log;
        if before.is_some() && last >= log.start() && value(log) != before {
            return Err(format!("step {step}: the record at {last} is gone"));
        }
    }
    Ok(())
}

#[test]
fn the_only_good_replica_keeps_its_committed_records_under_any_leader() {
    let first = env_number("KLAMM_SEED", 1);
    // In the extra one, the leader has deleted all that the logs have in common.
    for seed in (first..=first + env_number("KLAMM_SEEDS", SEEDS) / 3).chain([5_946]) {
        let run = run_with_two_bad_disks(seed, Broken::Nothing);
        assert_eq!(run, Ok(()), "seed {seed}");
    }
    assert_found(&[(Broken::FollowsAnyLeader, 60)], |seed, broken| {
        run_with_two_bad_disks(seed, broken.unwrap_or(Broken::Nothing))
    });
}

impl World {
    /// Kills all nodes, long after their last checkpoints.
    fn lose_power(&mut self) {
        for n in 0..NODES {
            self.end(n, End::Killed);
            let node = &mut self.nodes[n];
            (node.high_watermark, node.sleep.summary) = (node.log.start(), None);
        }
    }
}

/// One log loses its end, and another has damage there.
fn run_with_a_short_and_a_damaged_log(seed: u64, broken: Broken) -> Checked {
    let mut world = World::new(4 * seed + 3, broken);
    (world.rots, world.is_compacted) = (true, false);
    world.run(STEPS / 4)?;
    let end = world.nodes[0].log.end();
    if end < 2 {
        return Ok(());
    }
    world.lose_power();
    world.nodes[0].log.truncate(end - 2);
    world.nodes[1].log.damage(end - 2);
    world.run(STEPS / 4)
}

/// Figure 8 of the Raft paper: a leader commits old records in place of newer ones, which a backup then brings back.
fn run_with_a_replaced_epoch(seed: u64, broken: Broken) -> Checked {
    let mut world = World::new(4 * seed + 3, broken);
    (world.is_compacted, world.weather) = (false, 1);
    for _ in 0..STEPS {
        world.step()?;
        if let Some((n, log)) =
            (0..NODES).find_map(|n| Some((n, world.nodes[n].replaced_log.take()?)))
        {
            world.run(0)?;
            (world.nodes[n].log, world.bad_disks) = (log, vec![n]);
            world.lose_power();
            break;
        }
    }
    world.run(0)
}

/// Two disks are lost, and the third is restored to before its last restart. The partition has to stay offline.
fn run_with_only_an_earlier_disk(seed: u64, broken: Broken) -> Checked {
    let mut world = World::new(4 * seed + 3, broken);
    world.run(STEPS / 8)?;
    world.nodes[0].back_up();
    world.end(0, End::Clean);
    world.run(STEPS / 8)?;
    for n in 1..NODES {
        world.end(n, End::LosesDisk);
        world.metadata.set_there(n, false);
    }
    world.lose_power();
    let node = &mut world.nodes[0];
    let backup = node.backup.clone();
    (node.log, node.high_watermark) = (backup.log, backup.high_watermark);
    (node.registration, node.runs) = (backup.registration, backup.runs);
    (0..STEPS / 4).try_for_each(|_| world.step().and_then(|()| world.check_in_sync()))
}

#[test]
fn no_incomplete_log_wins_after_the_worst_outages() {
    type Run = fn(u64, Broken) -> Checked;
    let outages: [(Run, Broken, u64); 3] = [
        (
            run_with_a_short_and_a_damaged_log,
            Broken::DamagedLogAnswers,
            2,
        ),
        (run_with_a_replaced_epoch, Broken::LatestEpochWins, 433),
        (run_with_only_an_earlier_disk, Broken::EarlierDiskCounts, 5),
    ];
    for (run, broken, pinned) in outages {
        assert_found(&[(broken, pinned)], |seed, broken| {
            run(seed, broken.unwrap_or(Broken::Nothing))
        });
        for seed in 0..env_number("KLAMM_SEEDS", SEEDS) / 6 {
            assert_eq!(run(seed, Broken::Nothing), Ok(()), "seed {seed}");
        }
    }
}
