//! The goals, by priority. No step for one goal works against a higher one.
//!
//! 1. No replicas on dead brokers.
//! 2. No disk is too full.
//! 3. The replicas of a partition are in different racks.
//! 4. Each [`Measure`] is even among the active brokers.
//!
//! Evening out begins at a large deviation from the mean and ends at a small one, each step narrows the gap between its
//! two brokers, and none pushes a higher measure beyond that small deviation. So a cluster under steady load comes to rest.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::layout::{Freedom, Layout, Node, Part, Step};
use super::{BalanceSettings, Hindrance, LARGE_BYTES, Measure, Obstacle, Plan, Reason, Standing};
use klamm_model::Collect;

/// The most moves of one plan. The next plan continues.
const MOVES_MAX: usize = 10_000;
/// Deviations from the mean: where evening out begins, and where it ends.
const BEGIN_DEVIATION: f64 = 0.2;
const END_DEVIATION: f64 = 0.05;
/// Smaller deviations aren't worth a move.
const TRAFFIC_NOISE: f64 = 100.0 * 1024.0;
const BYTES_NOISE: f64 = 16.0 * 1024.0 * 1024.0;
/// The largest part of the gap between two brokers that one step may shift. Half would close it.
const GAP_SHARE_MAX: f64 = 0.6;
/// How many of the least loaded brokers are offered a replica.
const TARGETS_TRIED: usize = 8;
/// A lost replica is rebuilt even on a disk that is too full, up to this.
const REPAIR_DISK_PERCENT_MAX: u64 = 95;

/// `uneven` are the measures that the previous plan was evening out.
pub(super) fn plan(layout: Layout, settings: BalanceSettings, uneven: BTreeSet<Measure>) -> Plan {
    let brokers = layout.nodes.iter().map(Node::load).collect();
    let mut planner = Planner {
        layout,
        disk_percent_max: settings.disk_percent_max,
        uneven,
        obstacles: Vec::new(),
    };
    planner.pursue_goals();
    let Planner {
        layout: Layout { mut moves, .. },
        mut uneven,
        obstacles,
        ..
    } = planner;
    moves.retain(|it| it.from != it.to);
    if moves.is_empty() {
        uneven.clear();
    }
    Plan {
        brokers,
        moves,
        obstacles,
        uneven,
    }
}

struct Planner {
    layout: Layout,
    disk_percent_max: u64,
    uneven: BTreeSet<Measure>,
    obstacles: Vec<Obstacle>,
}

/// The mean of a measure over the active brokers.
#[derive(Clone, Copy)]
struct Mean {
    measure: Measure,
    value: f64,
}

impl Mean {
    fn margin(self, deviation: f64) -> f64 {
        let noise = match self.measure {
            Measure::Traffic => TRAFFIC_NOISE,
            Measure::Bytes => BYTES_NOISE,
            Measure::Replicas | Measure::Leaders => 0.0,
        };
        noise.max(self.value * deviation)
    }

    /// Whether the higher amount is too far above the mean, or the lower one too far below it.
    fn is_missed(self, high: u64, low: u64, deviation: f64) -> bool {
        let margin = self.margin(deviation);
        high as f64 > self.value + margin || (low as f64) < self.value - margin
    }

    fn percent(self, amount: u64) -> u64 {
        (100.0 * amount as f64 / self.value).round() as u64
    }
}

impl Planner {
    fn pursue_goals(&mut self) {
        // Brokers that have been replaced already don't count.
        let down = self
            .nodes_that(|it| !it.is_up() && !it.parts.is_empty())
            .len();
        let all = down + self.nodes_that(Node::is_up).len();
        if down > 1 && 4 * down > all {
            return self.obstacles.push(Obstacle::ManyDown(down, all));
        }
        self.leave_dead_brokers();
        let is_silent = |it: &&Node| it.is_up() && it.disk.is_none();
        if let Some(silent) = self.layout.nodes.iter().find(is_silent) {
            return self.obstacles.push(Obstacle::NoReport(silent.id));
        }
        self.relieve_disks();
        self.spread_over_racks();

        self.even_out_all();
    }

    fn even_out_all(&mut self) {
        let means = Measure::ALL.map(|measure| self.mean(measure));
        self.uneven.extend(self.uneven_among(&means));
        let mut pursue = |measure: Measure, freedom, to_the_end: bool| {
            let (higher, mean) = (&means[..measure as usize], means[measure as usize]);
            if (to_the_end && self.uneven.contains(&measure)) || self.is_uneven(mean) {
                self.even_out(mean, higher, freedom);
            }
        };
        // Replicas move first, since a broker can only lead what it has.
        pursue(Measure::Bytes, Freedom::Replicas, true);
        pursue(Measure::Replicas, Freedom::Replicas, true);
        pursue(Measure::Traffic, Freedom::Leader, true);
        // Copying is too expensive for the last few percent of traffic.
        pursue(Measure::Traffic, Freedom::Replicas, false);
        pursue(Measure::Leaders, Freedom::Leader, true);
        if !self.is_full() {
            for measure in self.uneven_among(&means) {
                let obstacle = self
                    .hindrance(measure)
                    .map(|it| Obstacle::Uneven(measure, it));
                self.obstacles.extend(obstacle);
            }
        }
    }

    fn hindrance(&self, measure: Measure) -> Option<Hindrance> {
        let Layout { nodes, parts, .. } = &self.layout;
        let active = self
            .nodes_that(|it| it.standing == Standing::Active)
            .into_iter();
        let most = active.clone().max_by_key(|it| nodes[*it].of(measure))?;
        let least = &nodes[active.min_by_key(|it| nodes[*it].of(measure))?];
        let is_unsettled =
            |it: &&Part| it.freedom < Freedom::Replicas && it.replicas.contains(&most);
        Some(match parts.iter().filter(is_unsettled).count() {
            _ if !least.has_room(0, self.disk_percent_max) => Hindrance::NoRoom(least.id),
            0 => Hindrance::NoUsefulMove,
            count => Hindrance::Unsettled(nodes[most].id, count),
        })
    }

    fn uneven_among(&self, means: &[Mean]) -> Vec<Measure> {
        let uneven = means.iter().filter(|mean| self.is_uneven(**mean));
        uneven.map(|mean| mean.measure).collect()
    }

    fn leave_dead_brokers(&mut self) {
        let mut stranded = 0;
        for from in self.nodes_that(|it| it.standing == Standing::Dead) {
            let reason = Reason::Dead(self.layout.nodes[from].id);
            for part in self.layout.nodes[from].parts.clone() {
                if self.is_full() {
                    break;
                }
                let step = (self.best_step(part, from, Freedom::Repair, self.disk_percent_max))
                    .or_else(|| {
                        self.best_step(part, from, Freedom::Repair, REPAIR_DISK_PERCENT_MAX)
                    });
                match step {
                    Some(step) => self.layout.apply(step, reason),
                    None => stranded += 1,
                }
            }
        }
        self.obstacles
            .extend((stranded > 0).then_some(Obstacle::Stranded(stranded)));
    }

    fn relieve_disks(&mut self) {
        let max = self.disk_percent_max;
        let excess = |node: &Node| {
            node.disk
                .map(|it| it.percent_with(0).min(node.reported_percent))
                .filter(|it| *it > max)
        };
        for from in self.nodes_that(|it| it.is_up() && excess(it).is_some()) {
            let id = self.layout.nodes[from].id;
            let mut parts = self.candidates(from, Measure::Bytes, Freedom::Replicas);
            let room = self.layout.nodes.iter().map(|it| it.room(max)).max();
            // Moving a small replica frees nothing.
            let sizes = LARGE_BYTES..=room.unwrap_or(0);
            parts.retain(|part| sizes.contains(&self.layout.parts[*part].size));
            while let Some(percent) = excess(&self.layout.nodes[from]).filter(|_| !self.is_full()) {
                let Some(part) = parts.pop() else {
                    self.obstacles.push(Obstacle::FullDisk(id));
                    break;
                };
                if let Some(step) = self.best_step(part, from, Freedom::Replicas, max) {
                    self.layout.apply(step, Reason::Disk(id, percent));
                }
            }
        }
    }

    fn spread_over_racks(&mut self) {
        let has_room = |it: &&Node| it.has_room(0, self.disk_percent_max);
        let racks = self
            .layout
            .nodes
            .iter()
            .filter(has_room)
            .map(|it| it.rack)
            .collect_set();
        for part in 0..self.layout.parts.len() {
            let layout = &self.layout;
            let replicas = &layout.parts[part].replicas;
            let is_crowded = |node: &&usize| layout.in_rack(part, **node, **node) > 0;
            let is_unused = |rack: &usize| {
                replicas
                    .iter()
                    .all(|node| layout.nodes[*node].rack != *rack)
            };
            let Some(&from) = replicas
                .iter()
                .rfind(is_crowded)
                .filter(|_| racks.iter().any(is_unused))
            else {
                continue;
            };
            let step = self.best_step(part, from, Freedom::Replicas, self.disk_percent_max);
            if let Some(step) = step.filter(|it| layout.in_rack(part, from, it.to) == 0) {
                self.layout
                    .apply(step, Reason::Rack(self.layout.nodes[from].id));
            }
            if self.is_full() {
                return;
            }
        }
    }

    /// Where a replica that has to leave should go: to another rack, and then to the broker that has the least.
    fn best_step(
        &self,
        part: usize,
        from: usize,
        needs: Freedom,
        disk_percent_max: u64,
    ) -> Option<Step> {
        let Layout { nodes, parts, .. } = &self.layout;
        let moved = Some(&parts[part]).filter(|it| it.freedom >= needs)?;
        let measure = if moved.size >= LARGE_BYTES {
            Measure::Bytes
        } else {
            Measure::Replicas
        };
        let to = (0..nodes.len())
            .filter(|to| {
                nodes[*to].has_room(moved.size, disk_percent_max) && !moved.replicas.contains(to)
            })
            .min_by_key(|to| (self.layout.in_rack(part, from, *to), nodes[*to].of(measure)))?;
        Some(Step { part, from, to })
    }

    /// Takes partitions from whichever broker has the most. Each partition is considered once.
    fn even_out(&mut self, mean: Mean, higher: &[Mean], freedom: Freedom) {
        let measure = mean.measure;
        let ranked = |layout: &Layout, node: usize| (layout.nodes[node].of(measure), node);
        let active = self.nodes_that(|it| it.standing == Standing::Active);
        let mut takers = active
            .into_iter()
            .map(|node| ranked(&self.layout, node))
            .collect_set();
        let mut givers = takers.clone();
        if freedom == Freedom::Replicas {
            takers.retain(|(_, node)| self.layout.nodes[*node].has_room(0, self.disk_percent_max));
        }
        let mut candidates = BTreeMap::new();
        while let (Some(&(high, from)), Some(&(low, _))) = (givers.last(), takers.first()) {
            if self.is_full()
                || !mean.is_missed(high, low, END_DEVIATION)
                || high as f64 <= mean.value - mean.margin(END_DEVIATION)
            {
                return;
            }
            let parts = candidates
                .entry(from)
                .or_insert_with(|| self.candidates(from, measure, freedom));
            let Some(part) = parts.pop() else {
                givers.pop_last();
                continue;
            };
            let targets = match freedom {
                Freedom::Replicas => {
                    Vec::from_iter(takers.iter().take(TARGETS_TRIED).map(|(_, node)| *node))
                }
                _ => self.layout.parts[part].replicas.to_vec(),
            };
            let steps = targets.into_iter().map(|to| Step { part, from, to });
            let helpful =
                steps.filter(|step| self.narrows(*step, mean) && self.is_harmless(*step, higher));
            let Some(step) = helpful.min_by_key(|step| ranked(&self.layout, step.to)) else {
                continue;
            };
            let before = [from, step.to].map(|node| ranked(&self.layout, node));
            let brokers =
                before.map(|(amount, node)| (self.layout.nodes[node].id, mean.percent(amount)));
            self.layout.apply(step, Reason::Uneven { measure, brokers });
            for entry in before {
                for ranking in [&mut takers, &mut givers] {
                    if ranking.remove(&entry) {
                        ranking.insert(ranked(&self.layout, entry.1));
                    }
                }
            }
        }
    }

    /// The partitions of a node that add to a measure. The best comes last: of those that would lose no locks the heaviest,
    /// and then the one that is cheapest to move. Equal ones are shuffled, so that all topics contribute.
    fn candidates(&self, node: usize, measure: Measure, freedom: Freedom) -> Vec<usize> {
        let key = |index: &usize| {
            let part = &self.layout.parts[*index];
            let leads = part.replicas[0] == node;
            let weight = part.weight(measure, leads);
            let shuffled = (*index as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let may_move = part.freedom >= freedom && part.replicas.contains(&node);
            (may_move && weight > 0).then_some((
                !(leads && part.has_locks),
                weight,
                Reverse((part.size, part.traffic)),
                shuffled,
                *index,
            ))
        };
        let mut keys = Vec::from_iter(self.layout.nodes[node].parts.iter().filter_map(key));
        keys.sort_unstable();
        keys.into_iter().map(|(.., index)| index).collect()
    }

    /// Whether a step brings two brokers closer together, one of which is too far from the mean.
    fn narrows(&self, step: Step, mean: Mean) -> bool {
        let [from, to] = [step.from, step.to].map(|node| &self.layout.nodes[node]);
        let (high, low) = (from.of(mean.measure), to.of(mean.measure));
        let shift = self.layout.shift(step, mean.measure);
        to.standing == Standing::Active
            && shift > 0
            && shift as f64 <= GAP_SHARE_MAX * high.saturating_sub(low) as f64
            && mean.is_missed(high, low, END_DEVIATION)
    }

    /// Whether a step respects disks, racks and the higher measures.
    fn is_harmless(&self, step: Step, higher: &[Mean]) -> bool {
        let (layout, Step { part, from, to }) = (&self.layout, step);
        let may_copy = layout.nodes[to].has_room(layout.parts[part].size, self.disk_percent_max)
            && layout.in_rack(part, from, to) <= layout.in_rack(part, from, from);
        let disturbs = |mean: &Mean| {
            let shift = layout.shift(step, mean.measure);
            let [from, to] = [from, to].map(|node| layout.nodes[node].of(mean.measure));
            shift > 0 && mean.is_missed(to + shift, from - shift, END_DEVIATION)
        };
        (may_copy || !layout.copies(step)) && !higher.iter().any(disturbs)
    }

    fn amounts(&self, measure: Measure) -> impl Iterator<Item = u64> + '_ {
        let active = self
            .layout
            .nodes
            .iter()
            .filter(|it| it.standing == Standing::Active);
        active.map(move |node| node.of(measure))
    }

    fn mean(&self, measure: Measure) -> Mean {
        let (sum, count) = (
            self.amounts(measure).sum::<u64>(),
            self.amounts(measure).count(),
        );
        Mean {
            measure,
            value: sum as f64 / count.max(1) as f64,
        }
    }

    /// Counts that differ by one are as even as they can be.
    fn is_uneven(&self, mean: Mean) -> bool {
        let extremes = self
            .amounts(mean.measure)
            .max()
            .zip(self.amounts(mean.measure).min());
        extremes
            .is_some_and(|(high, low)| high > low + 1 && mean.is_missed(high, low, BEGIN_DEVIATION))
    }

    fn nodes_that(&self, holds: impl Fn(&Node) -> bool) -> Vec<usize> {
        (0..self.layout.nodes.len())
            .filter(|node| holds(&self.layout.nodes[*node]))
            .collect()
    }

    fn is_full(&self) -> bool {
        self.layout.moves.len() >= MOVES_MAX
    }
}
