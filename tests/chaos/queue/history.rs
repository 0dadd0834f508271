//! Checks what the members of a share group did.
//!
//! - Some member accepts or rejects every record.
//! - After that is confirmed, no new fetch gets the record.
//! - The dead letters are the rejected records.

use std::collections::{BTreeMap, BTreeSet};

use klamm::client::AcknowledgeType::{self, Reject, Release};

use crate::journal::Moment;
use crate::readers::Seen;

/// A partition and an offset.
type Record = (i32, i64);

pub struct Delivery {
    pub record: Record,
    /// Without its padding.
    pub value: Vec<u8>,
    /// Before the fetch was sent.
    pub asked: Moment,
    /// No record is both accepted and rejected.
    pub kind: AcknowledgeType,
    pub confirmed: Option<Moment>,
}

#[derive(Debug, PartialEq)]
pub enum Violation {
    Lost(Record),
    Invented(Record),
    DeliveredAgain(Record),
    NoDeadLetter(Record),
    /// At this offset of their topic.
    WrongDeadLetter(i64),
}

/// The values of the records must be unique.
pub fn check(records: &[Seen], deliveries: &[Delivery], letters: &Seen) -> Result<(), Violation> {
    let mut by_record = BTreeMap::<_, Vec<_>>::new();
    for it in deliveries {
        by_record.entry(it.record).or_default().push(it);
    }
    let dead = BTreeSet::from_iter(letters.iter().map(|it| it.1.trim_ascii_end()));
    let mut rejected = BTreeSet::new();
    for (partition, records) in (0..).zip(records) {
        for (offset, value) in records {
            let (record, value) = ((partition, *offset), value.trim_ascii_end());
            let deliveries = by_record.remove(&record).unwrap_or_default();
            check_record(record, value, &deliveries)?;
            if deliveries.iter().any(|it| it.kind == Reject) {
                rejected.insert(*dead.get(value).ok_or(Violation::NoDeadLetter(record))?);
            }
        }
    }
    if let Some(record) = by_record.into_keys().next() {
        return Err(Violation::Invented(record));
    }
    let wrong = letters
        .iter()
        .find(|it| !rejected.contains(it.1.trim_ascii_end()));
    wrong.map_or(Ok(()), |it| Err(Violation::WrongDeadLetter(it.0)))
}

fn check_record(record: Record, value: &[u8], deliveries: &[&Delivery]) -> Result<(), Violation> {
    if deliveries.iter().any(|it| it.value != value) {
        return Err(Violation::Invented(record));
    }
    let finishing = deliveries.iter().filter(|it| it.kind != Release);
    finishing.clone().next().ok_or(Violation::Lost(record))?;
    let finished = finishing.filter_map(|it| it.confirmed).min();
    match deliveries
        .iter()
        .any(|it| finished.is_some_and(|at| at < it.asked))
    {
        true => Err(Violation::DeliveredAgain(record)),
        false => Ok(()),
    }
}

#[test]
fn each_violation_is_found() {
    use {AcknowledgeType::Accept, Violation::*};
    let (record, one, none) = ((0, 0), &vec![(0, b"a".to_vec())], &Seen::new());
    let delivery = |kind, asked, confirmed: Option<u64>| Delivery {
        record,
        value: b"a".into(),
        asked: Moment(asked),
        kind,
        confirmed: confirmed.map(Moment),
    };
    let first = |kind| delivery(kind, 1, Some(3));
    let again = |asked, confirmed| vec![first(Accept), delivery(Accept, asked, confirmed)];
    for (deliveries, letters, expected) in [
        (vec![first(Reject)], one, Ok(())),
        (again(2, Some(5)), none, Ok(())),
        (again(4, None), none, Err(DeliveredAgain(record))),
        (again(4, Some(5)), none, Err(DeliveredAgain(record))),
        (vec![first(Release)], none, Err(Lost(record))),
        (vec![first(Reject)], none, Err(NoDeadLetter(record))),
        (vec![first(Accept)], one, Err(WrongDeadLetter(0))),
    ] {
        assert_eq!(
            check(std::slice::from_ref(one), &deliveries, letters),
            expected
        );
    }
    for records in [vec![], vec![(0, b"b".to_vec())]] {
        assert_eq!(
            check(&[records], &[first(Accept)], none),
            Err(Invented(record))
        );
    }
}
