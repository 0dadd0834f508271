//! Histories with planted violations.

use super::Violation::*;
use super::*;

/// A record for each word, at offsets with gaps as markers leave them.
fn partition(words: &str) -> Partition {
    let values = words.split_whitespace().map(String::from);
    (0..).step_by(2).zip(values).collect()
}

/// Transaction `a` has written `a0` and `a2` to partition 0, and `a1` to partition 1. The others have one record in each.
fn atomic(first: &str, second: &str) -> Result<(), Violation> {
    let transaction = |writer: &str, name, records: i32, fate| Transaction {
        writer: writer.into(),
        records: (0..records)
            .map(|number| (number % 2, format!("{name}{number}")))
            .collect(),
        fate,
    };
    let transactions = [
        transaction("one", "a", 3, Fate::Committed),
        transaction("one", "x", 2, Fate::Aborted),
        transaction("one", "u", 2, Fate::Unknown),
        transaction("one", "b", 2, Fate::Committed),
        transaction("two", "c", 2, Fate::Committed),
    ];
    check_atomic(&transactions, &[partition(first), partition(second)])
}

#[test]
fn writers_may_interleave_and_an_unknown_transaction_may_end_either_way() {
    assert_eq!(atomic("a0 a2 b0 c0", "a1 b1 c1"), Ok(()));
    assert_eq!(atomic("a0 c0 a2 u0 b0", "c1 a1 u1 b1"), Ok(()));
}

#[test]
fn each_violation_of_all_or_none_is_found() {
    let planted = [
        ("a0 a2 x0 b0 c0", "a1 x1 b1 c1", AbortedRead("x0".into())),
        ("a0 a2 c0", "a1 c1", LostWrite("b0".into())),
        ("a0 a2 b0 b0 c0", "a1 b1 c1", Duplicate("b0".into())),
        ("a0 b0 c0", "a1 b1 c1", Torn("a2".into())),
        ("a0 a2 u0 b0 c0", "a1 b1 c1", Torn("u1".into())),
        ("a2 a0 b0 c0", "a1 b1 c1", Order("a0".into())),
        ("a0 a2 b0 u0 c0", "a1 u1 b1 c1", Order("u0".into())),
        ("a0 a2 b0 c0 c1", "a1 b1", Unwritten("c1".into())),
    ];
    for (first, second, violation) in planted {
        assert_eq!(atomic(first, second), Err(violation));
    }
}

#[test]
fn each_violation_of_a_copy_is_found() {
    let copy = |words| check_copy(&partition("a b c"), &partition(words));
    assert_eq!(copy("a b c"), Ok(()));
    assert_eq!(copy("a x b c"), Err(AbortedRead("x".into())));
    assert_eq!(copy("a c"), Err(LostWrite("b".into())));
    assert_eq!(copy("a b"), Err(LostWrite("c".into())));
    assert_eq!(copy("a b a b c"), Err(Duplicate("a".into())));
    assert_eq!(copy("a b c c"), Err(Duplicate("c".into())));
    assert_eq!(copy("a c b"), Err(Order("b".into())));
}

#[test]
fn each_violation_of_a_reader_is_found() {
    let committed = partition("a b c");
    let reader = |words| check_reader(&committed, &partition(words));
    assert_eq!(reader("a b"), Ok(()));
    assert_eq!(reader("a b c x"), Err(AbortedRead("x".into())));
    assert_eq!(reader("a c"), Err(LostWrite("b".into())));
    assert_eq!(reader("a a"), Err(Duplicate("a".into())));
    let moved = check_reader(&committed, &vec![(1, "a".into())]);
    assert_eq!(moved, Err(Changed("a".into())));
}
