//! [`Ledger`]: what the offsets topic says about one connector.
//!
//! All sources share the topic, and a consumer of committed records would wait behind any of their open transactions, which
//! may be that of a dead node. So the ledger gets all records and markers, and decides itself what is committed.

use std::collections::{BTreeMap, HashMap};

use klamm_connect::{Error, Result, SourceOffsets};
use klamm_model::{Offset, Outcome};

use super::stored::{ClaimValue, StoredOffset, Subject, key_prefix};

pub struct Ledger {
    prefix: Vec<u8>,
    committed: Values,
    /// The records of the open transactions, by producer id.
    open: HashMap<i64, Values>,
}

/// The last value of each key, with its offset in the topic.
type Values = BTreeMap<Vec<u8>, (Offset, Option<Vec<u8>>)>;

impl Ledger {
    pub fn new(connector: &str) -> Ledger {
        Ledger {
            prefix: key_prefix(connector),
            committed: Values::new(),
            open: HashMap::new(),
        }
    }

    /// Takes the topic's next record, with the producer id if it is part of a transaction.
    pub fn add(&mut self, producer: Option<i64>, offset: Offset, key: &[u8], value: Option<&[u8]>) {
        if key.starts_with(&self.prefix) {
            let values = match producer {
                Some(producer) => self.open.entry(producer).or_default(),
                None => &mut self.committed,
            };
            values.insert(key.to_vec(), (offset, value.map(<[u8]>::to_vec)));
        }
    }

    /// Takes a marker. As in compaction, the record with the highest offset counts, whichever transaction ends last.
    pub fn end(&mut self, producer: i64, outcome: Outcome) {
        let ended = self
            .open
            .remove(&producer)
            .filter(|_| outcome == Outcome::Commit);
        for (key, (offset, value)) in ended.into_iter().flatten() {
            if !self.has_committed(&key, offset) {
                self.committed.insert(key, (offset, value));
            }
        }
    }

    /// Whether the key has a committed record at this offset or a later one.
    pub fn has_committed(&self, key: &[u8], offset: Offset) -> bool {
        self.committed
            .get(key)
            .is_some_and(|(latest, _)| *latest >= offset)
    }

    fn entries(&self) -> impl Iterator<Item = (&Vec<u8>, Subject, &Vec<u8>)> {
        let committed = self.committed.iter();
        committed.filter_map(|(key, (_, value))| Some((key, Subject::of(key)?, value.as_ref()?)))
    }

    /// The partitions of the other system with their offsets.
    pub fn offsets(&self) -> Result<SourceOffsets> {
        let offsets = self
            .entries()
            .filter_map(|(key, subject, value)| match subject {
                Subject::Partition(partition) => Some(match serde_json::from_slice(value) {
                    Ok(offset) => Ok((partition, offset)),
                    Err(error) => Err(Error::fatal(format!(
                        "the stored offset of {} is invalid: {error}",
                        String::from_utf8_lossy(key)
                    ))),
                }),
                Subject::Claim(_) => None,
            });
        offsets.collect()
    }

    /// The tombstones for all offsets.
    pub fn removals(&self) -> Vec<StoredOffset> {
        let offsets = self
            .entries()
            .filter(|(_, subject, _)| matches!(subject, Subject::Partition(_)));
        offsets
            .map(|(key, ..)| StoredOffset {
                key: key.clone(),
                value: None,
            })
            .collect()
    }

    /// The transactional ids that may be writing the connector's offsets.
    pub fn claims(&self) -> impl Iterator<Item = (String, ClaimValue)> + '_ {
        self.entries()
            .filter_map(|(_, subject, value)| match subject {
                Subject::Claim(id) => Some((id, serde_json::from_slice(value).unwrap_or_default())),
                Subject::Partition(_) => None,
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &[u8] = br#"["logs",{"file":"a"}]"#;

    fn add(ledger: &mut Ledger, producer: i64, offset: i64, key: &[u8], position: u32) {
        let value = format!(r#"{{"position":{position}}}"#);
        ledger.add(Some(producer), Offset(offset), key, Some(value.as_bytes()));
    }

    fn offsets(ledger: &Ledger) -> String {
        serde_json::to_string(&ledger.offsets().unwrap()).unwrap()
    }

    #[test]
    fn a_commit_counts_behind_an_open_transaction_and_an_abort_never_does() {
        let mut ledger = Ledger::new("logs");
        add(&mut ledger, 1, 0, br#"["logs",{"file":"open"}]"#, 1);
        add(&mut ledger, 2, 1, KEY, 10);
        assert_eq!(offsets(&ledger), "[]");
        ledger.end(2, Outcome::Commit);
        add(&mut ledger, 2, 3, KEY, 20);
        ledger.end(2, Outcome::Abort);
        ledger.end(2, Outcome::Commit);
        assert_eq!(offsets(&ledger), r#"[[{"file":"a"},{"position":10}]]"#);
    }

    #[test]
    fn the_later_record_counts_whichever_transaction_ends_last() {
        let mut ledger = Ledger::new("logs");
        add(&mut ledger, 1, 0, KEY, 10);
        ledger.add(Some(2), Offset(1), KEY, None);
        ledger.end(2, Outcome::Commit);
        ledger.end(1, Outcome::Commit);
        assert_eq!(offsets(&ledger), "[]");
    }

    #[test]
    fn other_connectors_claims_and_unknown_keys_are_no_offsets() {
        let mut ledger = Ledger::new("logs");
        for key in [
            r#"["logs2",{"file":"a"}]"#,
            r#"["logs","id"]"#,
            r#"["logs",7]"#,
            r#"["logs",{},1]"#,
        ] {
            ledger.add(
                None,
                Offset(0),
                key.as_bytes(),
                Some(br#"{"revision":3,"later":true}"#),
            );
        }
        assert_eq!(
            (offsets(&ledger), ledger.removals()),
            ("[]".into(), Vec::new())
        );
        let claim = ("id".to_owned(), ClaimValue { revision: Some(3) });
        assert_eq!(ledger.claims().collect::<Vec<_>>(), [claim]);
    }

    #[test]
    fn keys_are_those_of_kafka_connect() {
        let partition = serde_json::from_str(r#"{"file":"a"}"#).unwrap();
        assert_eq!(StoredOffset::new("logs", &partition, None).key, KEY);
        assert!(
            StoredOffset::new("a \"b\"\n", &partition, None)
                .key
                .starts_with(&key_prefix("a \"b\"\n"))
        );
    }
}
