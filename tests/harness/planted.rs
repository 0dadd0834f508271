//! Shows that a simulator's checks find planted faults, each with a seed that is known to reveal it.

use std::collections::BTreeSet;
use std::fmt::Debug;

/// The limit of the search that replaces a stale seed. Most faults need a few hundred seeds, and some thousands.
const SEEDS_SEARCHED_MAX: u64 = 20_000;

/// Asserts that each fault's run with its pinned seed fails, and that the same seeds pass without a fault.
///
/// Any change of a simulator or its cores can make a seed stale. Only then are other seeds searched, and the panic names
/// the seeds to pin instead.
#[track_caller]
pub fn assert_found<Fault: Copy + Debug, Violation: Debug>(
    pinned: &[(Fault, u64)],
    run: impl Fn(u64, Option<Fault>) -> Result<(), Violation>,
) {
    for seed in BTreeSet::from_iter(pinned.iter().map(|(_, seed)| *seed)) {
        if let Err(violation) = run(seed, None) {
            panic!("seed {seed} fails without a planted fault: {violation:?}");
        }
    }
    let mut problems = Vec::new();
    for &(fault, seed) in pinned {
        if let Err(violation) = run(seed, Some(fault)) {
            println!("{fault:?}: seed {seed}, {violation:?}");
            continue;
        }
        let found = (0..SEEDS_SEARCHED_MAX).find(|other| run(*other, Some(fault)).is_err());
        problems.push(match found {
            Some(found) => format!("{fault:?}: the seed {seed} is stale, so pin {found} instead"),
            None => format!("{fault:?}: none of {SEEDS_SEARCHED_MAX} seeds finds this fault"),
        });
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each seed that is at least the fault's number finds that fault.
    fn run(seed: u64, fault: Option<u64>) -> Result<(), ()> {
        match fault {
            Some(number) if seed >= number => Err(()),
            _ => Ok(()),
        }
    }

    #[test]
    #[should_panic = "7: the seed 3 is stale, so pin 7 instead"]
    fn a_stale_seed_fails_and_its_successor_is_named() {
        assert_found(&[(2, 3), (7, 3)], run);
    }

    #[test]
    #[should_panic = "none of 20000 seeds finds this fault"]
    fn a_fault_that_no_seed_finds_fails() {
        assert_found(&[(u64::MAX, 3)], run);
    }

    #[test]
    #[should_panic = "seed 3 fails without a planted fault"]
    fn a_seed_that_fails_anyway_shows_nothing() {
        assert_found(&[(2, 3)], |_, _| Err(()));
    }
}
