//! The nodes, the links between them, the controller, and all faults.

use std::collections::VecDeque;

use klamm::engine::metadata::change::Decided;
use klamm::engine::metadata::recover_partition::LogReport;
use klamm::engine::replica::CommitRule;
use klamm::engine::supervision::Role;
use klamm::model::{BrokerId, Uptime};

use crate::NODES;
use crate::control::Request;
use crate::growth::Growing;
use crate::links::Links;
use crate::log::Log;
use crate::metadata::{Metadata, id};
use crate::node::{End, Node, Ticket, Work};
use crate::rules::Broken;
use crate::truth::{Checked, Truth};
use klamm_harness::rng::Rng;

/// A follower that lags for longer is out of sync. Each simulation picks one of these at random.
const LAG_MAX_MS: [i64; 3] = [50, 500, 5_000];
/// The length of a phase. In calm phases faults are rare, so there is time to commit records.
const WEATHER_STEPS: usize = 250;
const FAIR_WEATHER: usize = 12;
const FOUL_WEATHER: usize = 1;
/// Steps in which all must be well again.
const HEALING_STEPS_MAX: usize = 4_000;

pub struct World {
    pub(crate) random: Rng,
    pub(crate) broken: Broken,
    pub(crate) rule: CommitRule,
    /// Whether old records are removed by compaction, and not by retention.
    pub(crate) is_compacted: bool,
    /// Whether writes are rare, and idle replicas sleep.
    pub(crate) is_sleepy: bool,
    /// If there are any, only these nodes lose records.
    pub(crate) bad_disks: Vec<usize>,
    /// Whether single records are damaged on all nodes. Then no others are lost or deleted.
    pub(crate) rots: bool,
    /// Whether any node may be declared slow at any time.
    pub(crate) has_slow_nodes: bool,
    /// Whether the logs alone couldn't settle an election.
    pub(crate) has_needed_operator: bool,
    /// On their way to the controller.
    pub(crate) reports: Vec<LogReport>,
    /// Set if nodes join, and replicas and votes move.
    pub(crate) growing: Option<Growing>,
    pub(crate) lag_max_ms: i64,
    /// Of so many faults one happens.
    pub(crate) weather: usize,
    pub(crate) now: i64,
    pub(crate) nodes: Vec<Node>,
    pub(crate) metadata: Metadata,
    pub(crate) links: Links,
    /// Whatever it is asked for comes to nothing.
    pub(crate) has_no_controller: bool,
    pub(crate) requests: VecDeque<Request>,
    pub(crate) answers: VecDeque<(Request, Decided)>,
    pub(crate) truth: Truth,
    pub(crate) next_value: u64,
    pub(crate) next_life: u64,
}

impl World {
    /// In half of all worlds nothing is synced before it is acknowledged.
    pub fn new(seed: u64, broken: Broken) -> World {
        let rule = match seed % 2 {
            0 => CommitRule::Written,
            _ => CommitRule::Synced,
        };
        let metadata = Metadata::new(broken);
        let node = |n| Node::new(n, broken, rule, metadata.defaults());
        let mut random = Rng::new(seed);
        let mut world = World {
            lag_max_ms: LAG_MAX_MS[random.below(LAG_MAX_MS.len())],
            random,
            broken,
            rule,
            is_compacted: seed.is_multiple_of(3),
            is_sleepy: seed % 5 > 2,
            bad_disks: Vec::from_iter((seed % 4 == 1).then_some((seed / 12) as usize % NODES)),
            rots: false,
            has_slow_nodes: false,
            has_needed_operator: false,
            reports: Vec::new(),
            growing: None,
            weather: FAIR_WEATHER,
            now: 0,
            nodes: (0..NODES).map(node).collect(),
            metadata,
            links: Links::default(),
            has_no_controller: false,
            requests: VecDeque::new(),
            answers: VecDeque::new(),
            truth: Truth::default(),
            next_value: 0,
            next_life: NODES as u64,
        };
        for n in 0..NODES {
            let number = world.metadata.newest();
            let image = world.metadata.latest().clone();
            world.nodes[n].registered(&image, number);
            world.nodes[n].reconcile(&image, Uptime(0));
        }
        world
    }

    pub fn acknowledged(&self) -> usize {
        self.truth.acknowledged()
    }

    pub fn run(&mut self, steps: usize) -> Checked {
        for step in 0..steps {
            if step % WEATHER_STEPS == 0 {
                self.weather = match self.random.one_in(2) {
                    true => FAIR_WEATHER,
                    false => FOUL_WEATHER,
                };
            }
            self.step()
                .and_then(|()| self.check_in_sync())
                .map_err(|error| format!("step {step}: {error}"))?;
        }
        self.heal()
    }

    pub(crate) fn step(&mut self) -> Checked {
        self.now += self.random.below(20) as i64;
        let leader = usize::try_from(self.metadata.partition().leader.0).ok();
        let n = match leader.filter(|_| self.random.one_in(2)) {
            Some(leader) => leader,
            None => self.random.below(self.nodes.len()),
        };
        let m = self.random.below(self.nodes.len());
        if self.growing.is_some() && self.random.one_in(12) {
            return self.step_of_growth(n);
        }
        if self.is_sleepy && self.random.one_in(5) {
            return self.step_of_sleep(n);
        }
        if !self.bad_disks.is_empty() && self.random.one_in(40 * self.weather) {
            return self.step_of_damage();
        }
        if self.rots && self.random.one_in(15) {
            return self.step_of_repair(m);
        }
        if self.has_slow_nodes && self.random.one_in(100) {
            self.metadata.set_slow(n, self.random.one_in(2));
        }
        match self.random.below(83) {
            0 if self.random.one_in(4 * self.weather) => self.fail(n),
            1 | 2 => self.restart(n),
            3 if self.random.one_in(4 * self.weather) => self.cut_link(n, m),
            4 if self.random.one_in(4 * self.weather) => self.suspect(n),
            5 | 6 => return self.look_after_brokers(),
            7 if self.random.one_in(self.weather) => return self.disturb(n, m),
            8 if self.is_compacted => self.compact(n),
            8 if !self.rots && self.random.one_in(4) => return self.delete(n),
            9 if self.random.one_in(8 * self.weather) => return self.die(n),
            10..=14 => return self.propose_isr(n),
            15..=18 => return self.control(),
            19..=25 => return self.learn(n),
            26..=32 if self.is_sleepy && !self.random.one_in(8) => {}
            26..=32 => return self.produce(n),
            33..=39 => return self.sync(n),
            40..=47 => self.push(n, m),
            48 | 49 => self.compare_logs(),
            50 => self.give_up_log(n),
            _ => {
                for _ in 0..2 {
                    if let Some((from, to)) = self.links.some_way(&mut self.random) {
                        self.deliver(from, to)?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether this node may go: somebody else is there who has what it has, on whom the metadata count, also when
    /// an ISR that was asked for is granted meanwhile. If nobody has lost anything all may go at once. But
    /// who goes last, after others that have lost something and aren't missed yet, is no longer counted on when
    /// it is missed, and they are.
    fn may_go(&self, n: usize, loses: bool) -> bool {
        if self.rots || !self.bad_disks.is_empty() {
            return !loses || self.bad_disks == [n];
        }
        let is_covered = |counted: &[BrokerId]| {
            let counted = || counted.iter().map(|member| member.0 as usize);
            let has_it = |node: &Node| node.is_alive && node.is_whole;
            let has_another = counted().any(|other| other != n && has_it(&self.nodes[other]));
            has_another || !loses && counted().all(|member| self.nodes[member].is_whole)
        };
        let partition = self.metadata.partition();
        let counted = [&partition.isr[..], &partition.eligible_leaders[..]].concat();
        let asked = self
            .requests
            .iter()
            .map(|request| request.proposal.isr.clone());
        let mut asked = asked.chain(
            self.nodes
                .iter()
                .filter_map(|node| node.sleep.proposed_isr()),
        );
        // Any two replicas whose reports are on their way may become the ISR.
        let reported = Vec::from_iter(self.reports.iter().map(|it| it.broker));
        let mut partners = reported.iter().filter(|it| **it != id(n));
        is_covered(&counted)
            && asked.all(|isr| is_covered(&isr))
            && (!reported.contains(&id(n)) || partners.all(|it| is_covered(&[id(n), *it])))
    }

    fn fail(&mut self, n: usize) {
        if !self.nodes[n].is_alive {
            return;
        }
        let ends = [
            End::Clean,
            End::Killed,
            End::Killed,
            End::LosesLog,
            End::LosesDisk,
        ];
        let end = ends[self.random.below(ends.len())];
        let loses = match end {
            End::Clean => false,
            End::Killed => self.rule == CommitRule::Written,
            End::LosesLog | End::LosesDisk => true,
        };
        if !self.may_go(n, loses) || (end == End::LosesDisk && !self.may_lose_vote(n)) {
            return;
        }
        self.end(n, end);
        if self.random.one_in(3) {
            // Before anybody has noticed.
            self.restart(n);
        }
    }

    pub(crate) fn end(&mut self, n: usize, end: End) {
        let node = &mut self.nodes[n];
        if end == End::Killed && node.sleep.summary.is_none() && self.bad_disks.len() == 1 {
            // Its checkpoint is behind.
            node.high_watermark -= self.random.below(20) as i64;
        }
        node.end(end, self.random.below(node.log.unsynced() + 1));
        (0..self.nodes.len())
            .filter(|other| *other != n)
            .for_each(|other| self.cut_link(n, other));
        if self.random.one_in(2) {
            let run = self
                .metadata
                .latest()
                .broker(id(n))
                .map(|it| (it.id, it.epoch));
            self.metadata.settings.unreachable.extend(run);
        }
    }

    fn restart(&mut self, n: usize) {
        if self.nodes[n].is_alive {
            return;
        }
        let life = self.next_life;
        self.next_life += 1;
        let (past, lost) = self.nodes[n].begin_life(life, self.metadata.defaults());
        self.metadata.register(n, &self.nodes[n].runs, past, lost);
        let (image, number) = (self.metadata.latest().clone(), self.metadata.newest());
        let node = &mut self.nodes[n];
        node.registered(&image, number);
        // It has nobody to answer yet.
        node.reconcile(&image, node.now(self.now));
    }

    fn cut_link(&mut self, a: usize, b: usize) {
        self.links.cut(a, b);
        for (n, other) in [(a, b), (b, a)] {
            let node = &mut self.nodes[n];
            node.link_lost(other, node.now(self.now));
        }
    }

    /// The controller doesn't hear a broker for a while. Not the last of several in sync that has anything: who
    /// loses all copies but one, and then takes that one for lost, has nobody left to elect.
    fn suspect(&mut self, n: usize) {
        let in_sync = self.metadata.partition().isr.iter();
        let mut others = in_sync
            .map(|id| id.0 as usize)
            .filter(|other| *other != n)
            .peekable();
        if others.peek().is_some() && !others.any(|other| self.nodes[other].is_whole) {
            return;
        }
        self.metadata.set_there(n, false);
    }

    fn look_after_brokers(&mut self) -> Checked {
        for n in 0..self.nodes.len() {
            let node = &self.nodes[n];
            let is_there = node.is_alive && self.metadata.knows(n, node.life);
            self.metadata.set_there(n, is_there);
        }
        Ok(())
    }

    /// Time leaps for a node, disks are slow or quick again, there is no active controller for a while, links hold back what they have, or bring it twice.
    fn disturb(&mut self, n: usize, m: usize) -> Checked {
        match self.random.below(8) {
            0 => self.nodes[n].clock_ms += self.random.below(10_000) as i64,
            1 => self.nodes[n].has_slow_disk = !self.nodes[n].has_slow_disk,
            2 => self.links.hold(n, m),
            3 | 4 => self.links.release_all(),
            5 => self.has_no_controller = !self.has_no_controller,
            _ => self.links.disturb((n, m), &mut self.random),
        }
        Ok(())
    }

    /// Retention, or an admin who deletes records.
    fn delete(&mut self, n: usize) -> Checked {
        let node = &mut self.nodes[n];
        let is_at_work = !matches!(node.work, Work::None);
        let span = node.high_watermark - node.log.start();
        if is_at_work && span > 0 {
            let to = node.log.start() + 1 + self.random.below(span as usize) as i64;
            self.truth.deleted(to);
            node.log.delete_below(to);
        }
        Ok(())
    }

    pub(crate) fn die(&mut self, n: usize) -> Checked {
        let now = self.nodes[n].now(self.now);
        let answered = self.nodes[n].die(now);
        self.verify(n, answered)
    }

    /// A node has answered these producers, and may have committed more.
    pub(crate) fn verify(&mut self, n: usize, answered: Vec<Ticket>) -> Checked {
        let node = &mut self.nodes[n];
        if let Work::Leader(leader) = &node.work {
            node.high_watermark = leader.high_watermark().0.max(node.log.start());
            let to = node.high_watermark;
            self.truth.commits(&node.log, node.checked, to)?;
        }
        if let Some((log, to)) = node.last_commit.take() {
            self.truth.commits(&log, node.checked, to)?;
        }
        let to = node.high_watermark;
        self.truth.reads(&node.log, node.checked, to)?;
        node.checked = to;
        for (value, at) in answered {
            let is_in = |log: &Log| {
                let is_there = log.get(at).is_some_and(|record| record.value == value);
                is_there && (self.rule == CommitRule::Written || log.synced().0 > at)
            };
            let has = |node: &&Node| is_in(&node.log) || is_in(&node.lost_log);
            let copies = self.nodes.iter().filter(has).count();
            self.truth.acknowledges(value, at, copies)?;
        }
        Ok(())
    }

    /// Checks that every live in-sync replica has all committed records.
    pub(crate) fn check_in_sync(&self) -> Checked {
        for member in &self.metadata.partition().isr {
            let node = &self.nodes[member.0 as usize];
            let (end, committed) = (node.log.end(), self.truth.committed());
            if node.is_alive && node.has_log && end < committed {
                let n = node.n;
                return Err(format!("{n} is in sync with {end} of {committed} records"));
            }
        }
        Ok(())
    }

    /// All is well from now on.
    fn heal(&mut self) -> Checked {
        self.links.release_all();
        self.has_no_controller = false;
        for n in 0..self.nodes.len() {
            self.nodes[n].has_slow_disk = false;
            self.metadata.set_slow(n, false);
            self.restart(n);
        }
        for _ in 0..HEALING_STEPS_MAX {
            self.now += 10;
            self.look_after_brokers()?;
            self.control()?;
            self.grow()?;
            self.compare_logs();
            for n in 0..self.nodes.len() {
                self.nodes[n].known = self.metadata.newest();
                self.know(n)?;
                self.give_up_log(n);
                self.scrub(n)?;
                if !self.nodes[n].has_log {
                    // As a client or the scrubber would.
                    self.wake(n, Role::Leader)?;
                    self.wake(n, Role::Follower)?;
                }
                self.propose_isr(n)?;
                self.sync(n)?;
                if self.is_sleepy {
                    self.step_of_sleep(n)?;
                }
                for m in 0..self.nodes.len() {
                    self.push(n, m);
                    self.deliver(n, m)?;
                }
            }
            if self.is_healed() && self.has_grown() {
                return self
                    .replicas()
                    .try_for_each(|node| self.truth.is_kept_by(&node.log));
            }
        }
        let logs = self
            .nodes
            .iter()
            .map(|node| (node.log.start(), node.log.end()));
        let logs: Vec<(i64, i64)> = logs.collect();
        let partition = self.metadata.partition();
        Err(format!("it doesn't heal: logs {logs:?}, {partition:?}"))
    }

    /// The nodes that have a replica.
    fn replicas(&self) -> impl Iterator<Item = &Node> {
        let ids = self.metadata.partition().replicas.iter();
        ids.map(|id| &self.nodes[id.0 as usize])
    }

    /// All replicas are in sync, and agree on all that is there.
    fn is_healed(&self) -> bool {
        let first = &self.replicas().next().unwrap().log;
        let start = self.replicas().map(|node| node.log.start()).max();
        let is_equal = |node: &Node| {
            let from = |log: &Log| {
                let records = log.records().map(|(at, record)| (at, record.value));
                records
                    .filter(|(at, _)| Some(*at) >= start)
                    .collect::<Vec<_>>()
            };
            node.has_log
                && node.log.is_intact()
                && node.log.end() == first.end()
                && node.high_watermark == first.end()
                && from(&node.log) == from(first)
        };
        self.metadata.partition().isr.len() == NODES
            && self.truth.committed() == first.end()
            && self.replicas().all(is_equal)
    }
}
