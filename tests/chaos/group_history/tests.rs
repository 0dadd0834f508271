//! Each violation is made once, and must be found.

use std::assert_matches;

use super::*;

fn records() -> Vec<Vec<(i64, Vec<u8>)>> {
    let values = ["a", "b", "c", "d"].map(|value| value.as_bytes().to_vec());
    vec![(0..).zip(values).collect()]
}

fn owns(generation: i32, partitions: &[i32]) -> Entry {
    let partitions = partitions.iter().copied().collect();
    Entry::Owns {
        generation,
        partitions,
    }
}

fn gave_up(generation: i32, partitions: &[i32]) -> Entry {
    let partitions = partitions.iter().copied().collect();
    Entry::GaveUp {
        generation,
        partitions,
    }
}

fn received(offset: i64, value: &str) -> Entry {
    Entry::Received {
        partition: 0,
        offset,
        value: value.into(),
    }
}

fn committed(offset: i64) -> Entry {
    let partition = 0;
    Entry::Committed { partition, offset }
}

type Entries = Vec<(u64, Entry)>;

/// The first member ends in the middle, and the second one starts at the committed offset.
fn runs() -> [Entries; 2] {
    let first = vec![
        (10, owns(1, &[0])),
        (11, received(0, "a")),
        (12, received(1, "b")),
        (13, committed(1)),
    ];
    let second = vec![
        (20, owns(2, &[0])),
        (21, received(1, "b")),
        (22, received(2, "c")),
        (23, committed(3)),
        (24, received(3, "d")),
        (25, committed(4)),
    ];
    [first, second]
}

fn run<'a>(owner: &'a str, pauses: &'a [(Moment, Moment)], entries: Entries) -> Run<'a> {
    let entries = entries.into_iter();
    Run {
        owner,
        pauses,
        is_librdkafka: false,
        entries: entries.map(|(at, entry)| (Moment(at), entry)).collect(),
    }
}

fn check(runs: [Entries; 2], observations: &[(u64, u64, i64)]) -> Result<(), Violation> {
    let records = records();
    let mut history = GroupHistory::new(&records);
    for (owner, entries) in ["first", "second"].into_iter().zip(runs) {
        history.add_run(run(owner, &[], entries))?;
    }
    for (asked, answered, committed) in observations {
        history.add_observation(Observation {
            asked: Moment(*asked),
            answered: Moment(*answered),
            committed: vec![*committed],
        });
    }
    history.check()
}

const OBSERVATIONS: [(u64, u64, i64); 4] = [(9, 10, 0), (14, 15, 1), (22, 26, 3), (30, 31, 4)];

/// Checks the runs with one entry replaced or removed.
fn with(run: usize, at: usize, entry: Option<Entry>) -> Result<(), Violation> {
    let mut runs = runs();
    match entry {
        Some(entry) => runs[run][at].1 = entry,
        None => drop(runs[run].remove(at)),
    }
    check(runs, &OBSERVATIONS)
}

#[test]
fn a_correct_history_passes() {
    assert_eq!(check(runs(), &OBSERVATIONS), Ok(()));
}

#[test]
fn a_record_that_no_member_received_is_found() {
    let mut runs = runs();
    runs[1].truncate(4);
    let (partition, offset) = (0, 3);
    let skipped = Violation::Skipped { partition, offset };
    assert_eq!(check(runs, &OBSERVATIONS[..3]), Err(skipped));
}

#[test]
fn a_record_that_does_not_exist_is_found() {
    for invented in [received(2, "x"), received(4, "e")] {
        let found = with(1, 2, Some(invented)).unwrap_err();
        assert_matches!(found, Violation::Invented { .. }, "{found}");
    }
}

#[test]
fn an_owner_that_skips_or_repeats_a_record_is_found() {
    for jumped in [received(3, "d"), received(1, "b")] {
        let found = with(1, 2, Some(jumped)).unwrap_err();
        assert_matches!(found, Violation::Jumped { next: 2, .. }, "{found}");
    }
}

#[test]
fn a_commit_behind_an_unreceived_record_is_found() {
    // No member had received c and d then.
    let observations = [OBSERVATIONS[0], (14, 15, 3)];
    let expected = Violation::CommittedUnreceived {
        partition: 0,
        committed: 3,
        unreceived: 2,
    };
    assert_eq!(check(runs(), &observations), Err(expected));
    let beyond = check(runs(), &[(30, 31, 5)]).unwrap_err();
    assert_matches!(
        beyond,
        Violation::CommittedUnreceived { unreceived: 4, .. },
        "{beyond}"
    );
}

#[test]
fn a_committed_offset_that_goes_back_is_found() {
    let regressed = |observations: &[(u64, u64, i64)], committed, before| {
        let expected = Violation::Regressed {
            partition: 0,
            committed,
            before,
        };
        assert_eq!(check(runs(), observations), Err(expected));
    };
    // Lower than in another observation, and lower than a member's acknowledged commit.
    regressed(&[OBSERVATIONS[2], (27, 28, 1)], 1, 4);
    regressed(&[(14, 15, 0)], 0, 1);
    // The request may have come before the commit.
    assert_eq!(check(runs(), &[(12, 15, 0)]), Ok(()));
}

#[test]
fn a_member_that_starts_before_the_committed_offset_is_found() {
    let mut runs = runs();
    runs[1].insert(1, (20, received(0, "a")));
    let expected = Violation::StartedBefore {
        member: "second".into(),
        partition: 0,
        offset: 0,
        committed: 1,
    };
    assert_eq!(check(runs, &OBSERVATIONS), Err(expected));
}

#[test]
fn a_generation_that_goes_back_is_found() {
    let mut runs = runs();
    runs[1].insert(3, (22, owns(1, &[0])));
    let expected = Violation::GenerationWentBack {
        member: "second".into(),
        generation: 1,
        before: 2,
    };
    assert_eq!(check(runs, &OBSERVATIONS), Err(expected));
    // Leaving the group is allowed.
    let mut runs = self::runs();
    runs[1].insert(3, (22, owns(-1, &[0])));
    assert_eq!(check(runs, &OBSERVATIONS), Ok(()));
}

/// Checks two owners of a partition, of which the first one had pauses.
fn owners(first: Entries, second: Entries, pauses: &[(Moment, Moment)]) -> Result<(), Conflict> {
    let records = vec![Vec::new()];
    let mut history = GroupHistory::new(&records);
    history.add_run(run("first", pauses, first)).unwrap();
    history.add_run(run("second", &[], second)).unwrap();
    history.check().map_err(|found| match found {
        Violation::Ownership { conflict, .. } => conflict,
        other => panic!("{other}"),
    })
}

fn members() -> [String; 2] {
    ["first".into(), "second".into()]
}

/// Checks a member whose library repeats records. It received these, with a rebalance between two slices.
fn repeats(rounds: &[&[i64]]) -> Result<(), Violation> {
    let records = records();
    let mut history = GroupHistory::new(&records);
    let mut entries = Vec::new();
    for (generation, offsets) in (1..).zip(rounds) {
        entries.push((entries.len() as u64, owns(generation, &[0])));
        for offset in *offsets {
            let value = ["a", "b", "c", "d"][*offset as usize];
            entries.push((entries.len() as u64, received(*offset, value)));
        }
    }
    let run = run("one", &[], entries);
    history.add_run(Run {
        is_librdkafka: true,
        ..run
    })?;
    history.check()
}

#[test]
fn a_record_may_be_repeated_once_after_a_rebalance() {
    assert_eq!(repeats(&[&[0, 1], &[1, 2], &[3]]), Ok(()));
    let jumps: [&[&[i64]]; 4] = [
        &[&[0, 1, 1, 2, 3]],
        &[&[0, 1], &[1, 1, 2, 3]],
        &[&[0, 1, 2], &[1, 2, 3]],
        &[&[0, 1], &[3]],
    ];
    for rounds in jumps {
        let found = repeats(rounds).unwrap_err();
        assert_matches!(found, Violation::Jumped { .. }, "{found}");
    }
}

/// Checks a member that receives these records before and after another one has owned the partition and committed offset 2.
fn returns(is_librdkafka: bool, before: &[i64], after: &[i64]) -> Result<(), Violation> {
    let owning = |generation: i32, offsets: &[i64]| {
        let records = offsets
            .iter()
            .map(|it| received(*it, ["a", "b", "c", "d"][*it as usize]));
        let entries = [owns(generation, &[0])]
            .into_iter()
            .chain(records)
            .chain([gave_up(generation, &[0])]);
        Entries::from_iter((10 * generation as u64..).zip(entries))
    };
    let (mut one, mut other) = (owning(1, before), owning(2, &[0, 1]));
    other.push((29, committed(2)));
    one.extend(owning(3, after));
    other.extend(owning(4, &[2, 3]));
    let records = records();
    let mut history = GroupHistory::new(&records);
    history.add_run(Run {
        is_librdkafka,
        ..run("one", &[], one)
    })?;
    history.add_run(run("other", &[], other))?;
    history.check()
}

#[test]
fn stale_records_may_come_first_if_a_partition_was_revoked_before_its_first_record() {
    for after in [&[0, 2, 3][..], &[0], &[0, 1, 2, 3, 2]] {
        assert_eq!(returns(true, &[], after), Ok(()));
    }
    for (case, found) in [
        ("another library", returns(false, &[], &[0, 2])),
        ("revoked after a record", returns(true, &[0], &[0, 2])),
        ("past an unreceived record", returns(true, &[], &[0, 3])),
        ("a second jump", returns(true, &[], &[0, 2, 3, 2])),
    ] {
        assert_matches!(found, Err(Violation::Jumped { .. }), "{case}");
    }
    let found = returns(true, &[], &[0, 1, 1]);
    assert_matches!(found, Err(Violation::StartedBefore { .. }));
}

#[test]
fn two_owners_in_a_generation_are_found_unless_they_are_the_same_member() {
    let found = |first, second| owners(first, second, &[]);
    let two = |generation| {
        Err(Conflict::TwoOwners {
            generation,
            members: members(),
        })
    };
    let one = || vec![(10, owns(1, &[0]))];
    assert_eq!(found(one(), vec![(20, owns(1, &[0]))]), two(1));
    assert_eq!(found(one(), vec![(20, owns(2, &[0]))]), Ok(()));
    // Outside of the group it owns nothing.
    assert_eq!(found(one(), vec![(20, owns(-1, &[0]))]), Ok(()));
    let records = vec![Vec::new()];
    let mut history = GroupHistory::new(&records);
    for at in [10, 20] {
        let entries = vec![(at, owns(1, &[0]))];
        history.add_run(run("the same", &[], entries)).unwrap();
    }
    assert_eq!(history.check(), Ok(()));
}

/// A member's epoch may skip several epochs of the group without an entry in the journal.
#[test]
fn two_owners_are_found_at_an_epoch_that_one_of_them_skipped() {
    let passes = || vec![(10, owns(3, &[0])), (15, owns(6, &[0]))];
    let two = Err(Conflict::TwoOwners {
        generation: 4,
        members: members(),
    });
    let between = || vec![(12, owns(4, &[0])), (13, owns(4, &[]))];
    assert_eq!(owners(passes(), between(), &[]), two);
    let gives_up = vec![(10, owns(3, &[0])), (15, gave_up(6, &[0]))];
    assert_eq!(owners(gives_up, between(), &[]), two);
    // It had lost the partition meanwhile.
    let mut comes_back = passes();
    comes_back.insert(1, (11, owns(3, &[])));
    assert_eq!(owners(comes_back, between(), &[]), Ok(()));
}

#[test]
fn an_owner_that_starts_before_the_former_one_has_given_up_is_found() {
    let first = || vec![(10, owns(3, &[0])), (20, gave_up(3, &[0]))];
    let second = |at| vec![(at, owns(4, &[0]))];
    let members = members();
    let too_soon = Err(Conflict::TakenTooSoon { members });
    assert_eq!(owners(first(), second(19), &[]), too_soon);
    assert_eq!(owners(first(), second(21), &[]), Ok(()));
    // Its session may have ended in the pause.
    let pauses = [(Moment(12), Moment(18))];
    assert_eq!(owners(first(), second(19), &pauses), Ok(()));
    let still_before = [(Moment(5), Moment(9))];
    assert_eq!(owners(first(), second(19), &still_before), too_soon);
    // Partitions that it loses need not be given up first.
    let loses = vec![(10, owns(3, &[0])), (20, owns(-1, &[]))];
    assert_eq!(owners(loses, second(19), &[]), Ok(()));
    // A member that learns late of an earlier ownership.
    let late = vec![(19, owns(2, &[0]))];
    assert_eq!(owners(first(), late, &[]), Ok(()));
}
