//! Compares what transactional producers did with what readers of committed records get.
//!
//! Kafka's model allows that the records of several writers interleave, so the order is checked for each writer alone.

use std::collections::{BTreeMap, BTreeSet};

/// The offset and the value of each committed record of a partition.
pub type Partition = Vec<(i64, String)>;

/// What a writer knows about the end of its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// Its commit was acknowledged.
    Committed,
    /// The writer never meant to commit it.
    Aborted,
    /// The writer meant to commit it, and failed or died.
    Unknown,
}

#[derive(Clone, Debug)]
pub struct Transaction {
    /// The transactional id.
    pub writer: String,
    /// The partition and the value of each record, in the order of writing. No value is written twice.
    pub records: Vec<(i32, String)>,
    pub fate: Fate,
}

/// Each has the value of the record that shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// Nobody has written it to this partition.
    Unwritten(String),
    AbortedRead(String),
    LostWrite(String),
    Duplicate(String),
    /// It is missing, and another record of its transaction is there.
    Torn(String),
    /// It is read after a record that was written after it.
    Order(String),
    /// A reader got it at an offset that has another record now, or none.
    Changed(String),
}

/// All or none: `transactions` are in the order of each writer.
pub fn check_atomic(transactions: &[Transaction], read: &[Partition]) -> Result<(), Violation> {
    let mut written = BTreeMap::new();
    for transaction in transactions {
        for (partition, value) in &transaction.records {
            let place = written.len();
            written.insert((*partition, value.as_str()), (transaction, place));
        }
    }
    let mut found = BTreeSet::new();
    for (partition, records) in (0..).zip(read) {
        let mut last_places = BTreeMap::new();
        for (_, value) in records {
            let Some((transaction, place)) = written.get(&(partition, value.as_str())) else {
                return Err(Violation::Unwritten(value.clone()));
            };
            if transaction.fate == Fate::Aborted {
                return Err(Violation::AbortedRead(value.clone()));
            }
            if !found.insert(value) {
                return Err(Violation::Duplicate(value.clone()));
            }
            if last_places.insert(&transaction.writer, place) > Some(place) {
                return Err(Violation::Order(value.clone()));
            }
        }
    }
    for transaction in transactions {
        let mut values = transaction.records.iter().map(|(_, value)| value);
        let Some(missing) = values.clone().find(|value| !found.contains(value)) else {
            continue;
        };
        if values.any(|value| found.contains(value)) {
            return Err(Violation::Torn(missing.clone()));
        }
        if transaction.fate == Fate::Committed {
            return Err(Violation::LostWrite(missing.clone()));
        }
    }
    Ok(())
}

/// Copy: a partition's copy has the values of its source, each once and in their order.
pub fn check_copy(source: &Partition, copy: &Partition) -> Result<(), Violation> {
    check_begins_with(source, copy)?;
    match source.get(copy.len()) {
        Some((_, missing)) => Err(Violation::LostWrite(missing.clone())),
        None => Ok(()),
    }
}

/// A reader that ran all the time has seen the first of the committed records, at their offsets.
pub fn check_reader(committed: &Partition, seen: &Partition) -> Result<(), Violation> {
    check_begins_with(committed, seen)?;
    match seen.iter().zip(committed).find(|(was, is)| was != is) {
        Some(((_, value), _)) => Err(Violation::Changed(value.clone())),
        None => Ok(()),
    }
}

/// The values of `read` are the first ones of `committed`.
fn check_begins_with(committed: &Partition, read: &Partition) -> Result<(), Violation> {
    let pairs = committed.iter().zip(read);
    let same = pairs.take_while(|(left, right)| left.1 == right.1).count();
    let Some((_, value)) = read.get(same) else {
        return Ok(());
    };
    let place = |records: &Partition, value| records.iter().position(|(_, other)| other == value);
    Err(match place(committed, value) {
        None => Violation::AbortedRead(value.clone()),
        Some(earlier) if earlier < same => Violation::Duplicate(value.clone()),
        Some(_) => match &committed[same].1 {
            skipped if place(read, skipped).is_some() => Violation::Order(skipped.clone()),
            skipped => Violation::LostWrite(skipped.clone()),
        },
    })
}

#[cfg(test)]
mod tests;
