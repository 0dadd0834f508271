//! Records rot on all three disks, but never the last good copy of one. The supervisor's part of a repair is the real one.
//! The examination of the files is a model of `actors::integrity`.

use klamm::engine::supervision::Verdict;
use klamm_harness::env_number;
use klamm_harness::planted::assert_found;

use crate::metadata::{PARTITION, id};
use crate::node::Node;
use crate::rules::Broken;
use crate::truth::Checked;
use crate::world::World;
use crate::{SEEDS, STEPS};

impl World {
    pub(crate) fn step_of_repair(&mut self, n: usize) -> Checked {
        if self.random.one_in(3) {
            self.rot(n);
            return Ok(());
        }
        self.scrub(n)
    }

    fn rot(&mut self, n: usize) {
        let at = self.nodes[n].log.end() - 1 - self.random.below(20) as i64;
        let Some(record) = self.nodes[n].log.get(at) else {
            return;
        };
        let has_copy = |other: &Node| {
            let is_kept =
                !other.is_replaceable && at < other.high_watermark.min(other.log.synced().0);
            is_kept && other.log.get(at) == Some(record)
        };
        let is_obsolete = |other: &Node| {
            let committed = other.log.get(at).filter(|_| at < other.high_watermark);
            committed.is_some_and(|it| it.epoch != record.epoch)
        };
        if self.others(n).any(|it| has_copy(it) || is_obsolete(it)) {
            self.nodes[n].log.damage(at);
        }
    }

    fn others(&self, n: usize) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(move |it| it.n != n)
    }

    /// Reports a node's damage, or examines what was reported.
    pub(crate) fn scrub(&mut self, n: usize) -> Checked {
        let node = &mut self.nodes[n];
        let effects = if std::mem::take(&mut node.awaits_examination) {
            let verdict = self.examine(n);
            self.nodes[n].is_replaceable = verdict == Verdict::Replaceable;
            self.nodes[n].supervisor.examined(PARTITION, verdict)
        } else if node.is_alive && !node.log.is_intact() {
            node.supervisor.damaged(PARTITION)
        } else {
            return Ok(());
        };
        let now = self.nodes[n].now(self.now);
        let answered = self.nodes[n].carry_out(effects, now);
        self.verify(n, answered)
    }

    fn examine(&mut self, n: usize) -> Verdict {
        let sources = || self.others(n).filter(|it| it.is_alive);
        let gaps = self.nodes[n].log.records().filter(|(_, it)| it.is_damaged);
        let patches = Vec::from_iter(gaps.filter_map(|(at, lost)| {
            let copies = sources().filter_map(|it| it.log.get(at));
            let mut intact = copies.filter(|it| !it.is_damaged);
            let copy = intact
                .find(|it| it.epoch == lost.epoch || self.broken == Broken::AnyEpochRepairs)?;
            Some((at, copy))
        }));
        let partition = self.metadata.partition();
        let has_whole_replica = sources().any(|it| {
            let is_counted =
                partition.isr.contains(&id(it.n)) || partition.eligible_leaders.contains(&id(it.n));
            is_counted && (it.log.is_intact() || self.broken == Broken::GivenUpUnverified)
        });
        let log = &mut self.nodes[n].log;
        match &patches[..] {
            _ if has_whole_replica && self.broken == Broken::GivenUpUnverified => {
                Verdict::Replaceable
            }
            [] if log.is_intact() => Verdict::Intact,
            [] if has_whole_replica => Verdict::Replaceable,
            [] => Verdict::Needed,
            patches => {
                patches.iter().for_each(|(at, copy)| log.patch(*at, *copy));
                Verdict::Repairable
            }
        }
    }
}

fn run(seed: u64, broken: Broken) -> Checked {
    let mut world = World::new(4 * seed + 3, broken);
    (world.rots, world.is_compacted) = (true, false);
    world.run(STEPS)
}

#[test]
fn replicas_with_damage_in_different_places_heal() {
    let first = env_number("KLAMM_SEED", 1);
    // In the extra ones, a late acknowledgement follows a lost high watermark.
    for seed in (first..=first + env_number("KLAMM_SEEDS", SEEDS) / 3).chain([85_155, 105_945]) {
        assert_eq!(run(seed, Broken::Nothing), Ok(()), "seed {seed}");
    }
}

#[test]
fn each_broken_rule_of_repairs_is_found() {
    let pinned = [
        (Broken::AnyEpochRepairs, 222),
        (Broken::GivenUpUnverified, 2),
    ];
    assert_found(&pinned, |seed, broken| {
        run(seed, broken.unwrap_or(Broken::Nothing))
    });
}
