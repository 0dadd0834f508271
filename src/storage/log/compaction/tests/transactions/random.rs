//! Random histories of a leader and a follower.

use super::*;
use crate::fs::replace_unsynced;

const SEEDS: u64 = 12;
const STEPS: i64 = 400;
const PRODUCERS: u64 = 4;

struct History {
    random: Random,
    leader: Leader,
    follower: Replica,
}

impl History {
    fn write(&mut self) {
        let random = &mut self.random;
        let producer = random.below(PRODUCERS) as i64;
        let keys: Vec<u64> = (0..=random.below(2)).map(|_| random.below(KEYS)).collect();
        match random.below(7) {
            0 => self.leader.send(None, &keys),
            1..=3 => self.leader.send(Some(producer), &keys),
            _ => (self.leader).end(producer, Outcome::from_committed(random.one_in(2))),
        }
    }

    /// An offset from `from` to `to`, both included.
    fn between(&mut self, from: Offset, to: Offset) -> Offset {
        from + self.random.below((to - from) as u64 + 1) as i64
    }

    fn either(&mut self) -> &mut Replica {
        match self.random.one_in(2) {
            true => &mut self.leader.replica,
            false => &mut self.follower,
        }
    }

    /// The power may fail during the compaction, or before its checkpoint.
    fn compact(&mut self, step: i64) {
        let is_behind = self.follower.log.end_offset() < self.leader.replica.log.high_watermark();
        let fails_at = self.random.one_in(4).then(|| 1 + self.random.below(40));
        let replica = self.either();
        let now = Timestamp(NOW.0 + step * RETENTION_MS / 20);
        let Some(mut compaction) = replica.log.plan_compaction(now, MAP_BYTES).unwrap() else {
            return;
        };
        if is_behind {
            compaction.keep_deletions_from(Offset::ZERO);
        }
        if let Some(operation) = fails_at {
            (replica.fs).lose_power_at(replica.fs.operations() + operation);
        }
        let compacted = compaction.run(|replacement| replica.log.replace(replacement));
        if fails_at.is_some() {
            return replica.crash();
        }
        replica.log.complete_compaction(&compacted.unwrap());
        replica.log.checkpoint().run().unwrap();
    }

    fn damage_snapshots(&mut self) {
        let mut random = Random::new(self.random.draw());
        let replica = self.either();
        for path in replica.snapshots() {
            match random.below(6) {
                0 => drop(replica.fs.remove(&path).unwrap()),
                1 => replace_unsynced(&replica.fs, &path, b"damaged").unwrap(),
                _ => {}
            }
        }
    }

    fn step(&mut self, step: i64) {
        let log = &self.leader.replica.log;
        let (start, committed, end) = (log.start_offset(), log.high_watermark(), log.end_offset());
        match self.random.below(40) {
            0..=5 => self.leader.replica.commit(),
            6 => sync(&mut self.leader.replica.log),
            7..=9 => self.compact(step),
            10 => self.either().crash(),
            11 => {
                let replica = self.either();
                replica.log.close().unwrap();
                replica.crash();
            }
            12 => self.damage_snapshots(),
            13 => {
                let offset = self.between(committed, end);
                self.leader.replica.log.truncate_to(offset).unwrap();
            }
            14 if self.random.one_in(4) => {
                let offset = self.between(start, committed);
                let removed = self.leader.replica.log.delete_records_before(offset);
                removed.unwrap().run().unwrap();
            }
            15 if self.random.one_in(4) => self.follower = Replica::new(self.random.draw()),
            16 | 17 => self.follower.copy(&self.leader.replica.log, 300),
            18..=20 => {
                self.leader.replica.commit();
                self.follower.catch_up(&self.leader.replica.log);
                self.compact(step);
            }
            _ => return self.write(),
        }
        let end = self.leader.replica.log.end_offset();
        self.leader.entries.truncate(end.0 as usize);
    }

    fn check(&mut self, context: &str) {
        let bytes_max = [100, 250, 1 << 20][self.random.below(3) as usize];
        for replica in [&self.leader.replica, &self.follower] {
            let (start, end) = (replica.log.start_offset(), replica.log.high_watermark());
            let skipped = self.random.below(2 * (end - start) as u64 + 1) as i64 - (end - start);
            (self.leader).check(replica, start + skipped.max(0), bytes_max, context);
        }
    }
}

#[test]
fn readers_get_exactly_the_committed_records_whatever_happens_to_the_log() {
    for seed in 0..SEEDS {
        let mut history = History {
            random: Random::new(seed),
            leader: Leader::new(seed),
            follower: Replica::new(seed),
        };
        for step in 0..STEPS {
            history.step(step);
            if step % 4 == 0 {
                history.check(&format!("seed {seed}, step {step}"));
            }
        }
    }
}
