//! Transactions in replicas that repair each other.

use super::*;
use crate::log::tests::repair::{damage_a_segment, repair};

/// The same records for the same seed, compacted in the rounds whose bits are set.
fn written(seed: u64, compactions: u64) -> Leader {
    let (mut leader, mut random) = (Leader::new(seed), Random::new(seed));
    for round in 0..5 {
        for _ in 0..4 {
            let producer = random.below(2) as i64;
            for _ in 0..=random.below(3) {
                leader.send(Some(producer), &[random.below(KEYS)]);
            }
            leader.end(producer, Outcome::from_committed(random.one_in(2)));
        }
        leader.seal();
        if compactions & (1 << round) != 0 {
            leader.replica.compact_after(round as i64);
        }
    }
    leader.replica.log.close().unwrap();
    leader
}

#[test]
fn a_repair_changes_the_outcome_of_no_transaction() {
    let mut healed = 0;
    for seed in 0..96 {
        let (mut ours, theirs) = (
            written(seed, seed % 32),
            written(seed, [0, 31, seed * 7 / 3][seed as usize / 32]),
        );
        let mut random = Random::new(seed);
        (0..2).for_each(|_| damage_a_segment(&ours.replica.fs, &mut random));
        if repair(&ours.replica.fs, &[theirs.replica.fs]).unwrap() {
            ours.replica.crash();
            ours.check(&ours.replica, Offset(0), 1 << 20, &format!("seed {seed}"));
            ours.compact_after(9);
            ours.check(
                &ours.replica,
                Offset(0),
                1 << 20,
                &format!("seed {seed}, compacted"),
            );
            healed += 1;
        }
    }
    assert!(healed > 30, "{healed}");
}
