//! [`Model`]: what the writers have sent, and when each write was acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use klamm::model::Timestamp;

pub const NEVER: Timestamp = Timestamp(i64::MAX);

/// No two calls return the same number, and later calls return higher numbers.
pub fn unique_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Relaxed)
}

#[derive(Clone, Debug)]
pub struct Record {
    pub topic: String,
    pub partition: i32,
    /// Unknown until the record is delivered.
    pub offset: Option<i64>,
    pub key: String,
    /// The value without its padding. A tombstone's is empty.
    pub text: String,
}

impl Record {
    /// Its text is a unique number and the amount.
    pub fn new(topic: &str, partition: usize, amount: i64) -> Record {
        Record {
            topic: topic.into(),
            partition: partition as i32,
            offset: None,
            key: String::new(),
            text: format!("{} {amount}", unique_number()),
        }
    }
}

/// The committed records of some topics, by topic.
pub type Contents = BTreeMap<String, Vec<Record>>;

/// A transaction whose commit was asked for, or a single record. Aborted transactions aren't in the model.
#[derive(Clone, Debug)]
pub struct Write {
    /// The writes of one writer take effect in the order of their numbers.
    pub writer: String,
    pub records: Vec<Record>,
    /// Records of the compacted topic. They are in effect if the other records are there.
    pub updates: Vec<Record>,
    pub sent: Timestamp,
    pub acknowledged: Timestamp,
}

/// What a cluster or a restore has promised.
#[derive(Clone, Debug)]
pub struct Promise {
    /// Each write that was acknowledged before this time is there.
    pub from: Timestamp,
    /// No write that was sent after this time is there.
    pub until: Timestamp,
    /// Whether all partitions are from one moment.
    pub is_consistent: bool,
    /// The offsets that a partial restore has reported as missing, with their `TOPIC-PARTITION`.
    pub gaps: Vec<(String, RangeInclusive<i64>)>,
}

impl Promise {
    pub fn all_before(from: Timestamp) -> Promise {
        Promise {
            from,
            until: NEVER,
            is_consistent: false,
            gaps: Vec::new(),
        }
    }

    /// Excuses the gaps that a restore's output names.
    pub fn with_gaps(self, output: &str) -> Promise {
        let parse = |line: &str| {
            let (before, after) = line.split_once(" lacks offsets ")?;
            let (first, last) = after.split_once(':')?.0.split_once(" to ")?;
            let number = |text: &str| text.replace(',', "").parse::<i64>().ok();
            let partition = before.rsplit(' ').next()?;
            Some((partition.into(), number(first)?..=number(last)?))
        };
        Promise {
            gaps: output.lines().filter_map(parse).collect(),
            is_consistent: false,
            ..self
        }
    }

    fn excuses(&self, record: &Record) -> bool {
        let name = format!("{}-{}", record.topic, record.partition);
        let mut gaps = self.gaps.iter().filter(|(partition, _)| *partition == name);
        gaps.any(|(_, gap)| record.offset.is_none_or(|offset| gap.contains(&offset)))
    }
}

#[derive(Default)]
pub struct Model {
    pub writes: BTreeMap<u64, Write>,
    /// The topics whose records the operator has removed, and when that began.
    pub given_up: BTreeMap<String, Timestamp>,
}

impl Model {
    /// Notes a write that is about to be sent, and returns its number.
    pub fn add(&mut self, writer: String, records: Vec<Record>, updates: Vec<Record>) -> u64 {
        let write = Write {
            writer,
            records,
            updates,
            sent: Timestamp::now(),
            acknowledged: NEVER,
        };
        let number = unique_number();
        self.writes.insert(number, write);
        number
    }

    pub fn acknowledge(&mut self, number: u64) -> &mut Write {
        let write = self.writes.get_mut(&number).unwrap();
        write.acknowledged = Timestamp::now();
        write
    }

    /// Notes that a restore, which began at this time, has just copied a topic.
    pub fn copy_topic(&mut self, original: &str, copy: &str, began: Timestamp) {
        let mut writes = Vec::from_iter(self.writes.values().cloned());
        writes.retain(|write| write.records[0].topic == original);
        for mut write in writes {
            write.records[0].topic = copy.into();
            let writer = format!("{} in {copy}", write.writer);
            let number = self.add(writer, write.records, Vec::new());
            self.acknowledge(number).sent = began;
        }
    }

    /// The topics whose records nobody had removed until this time.
    pub fn topics(&self, until: Timestamp) -> BTreeSet<String> {
        let records = self.writes.values().flat_map(|write| &write.records);
        let mut topics = BTreeSet::from_iter(records.map(|record| record.topic.clone()));
        topics.retain(|topic| self.given_up.get(topic).is_none_or(|time| *time > until));
        topics
    }

    /// Panics unless these topics keep the promise. Returns the numbers of the writes that they have.
    pub fn compare(&self, contents: &Contents, promise: &Promise) -> BTreeSet<u64> {
        let mut unclaimed = BTreeMap::new();
        for record in contents.values().flatten() {
            let twin = unclaimed.insert((&record.topic, &record.text), record);
            assert!(twin.is_none(), "duplicates: {twin:?} and {record:?}");
        }
        let (mut present, mut first_absent) = (BTreeSet::new(), BTreeMap::new());
        for (number, write) in &self.writes {
            let (mut found, mut missing) = (0, 0);
            for record in &write.records {
                if let Some(read) = unclaimed.remove(&(&record.topic, &record.text)) {
                    let offsets = read.offset.zip(record.offset);
                    let has_moved = read.partition != record.partition
                        || offsets.is_some_and(|(read, written)| read != written);
                    assert!(!has_moved, "{record:?} has moved: {read:?}");
                    found += 1;
                } else if contents.contains_key(&record.topic) && !promise.excuses(record) {
                    let is_due = write.acknowledged < promise.from;
                    assert!(
                        !is_due,
                        "lost: {record:?} of {write:?}, despite {promise:?}"
                    );
                    missing += 1;
                }
            }
            if found > 0 {
                let is_late = write.sent > promise.until;
                assert!(!is_late, "{write:?} is later than {promise:?}");
                present.insert(*number);
            }
            if promise.is_consistent && found > 0 {
                assert!(missing == 0, "only a part of {write:?} is there");
                let earlier = first_absent.get(&write.writer);
                assert!(earlier.is_none(), "{write:?} is there, but not {earlier:?}");
            } else if missing > 0 && write.acknowledged != NEVER {
                first_absent.entry(&write.writer).or_insert(write);
            }
        }
        let stray = unclaimed.values().next();
        assert!(stray.is_none(), "aborted, or lost earlier: {stray:?}");
        present
    }

    /// The values of the compacted topic after these writes.
    pub fn table(&self, present: &BTreeSet<u64>) -> BTreeMap<String, String> {
        let writes = present.iter().map(|number| &self.writes[number]);
        table_of(writes.flat_map(|write| &write.updates))
    }

    /// After a restore, these writes must stay forever, and the others must never come back.
    pub fn continue_with(&mut self, present: &BTreeSet<u64>) {
        self.given_up.clear();
        self.writes.retain(|number, _| present.contains(number));
        for write in self.writes.values_mut() {
            write.acknowledged = Timestamp(0);
        }
    }
}

/// The last value of each key that isn't deleted.
pub fn table_of<'a>(updates: impl IntoIterator<Item = &'a Record>) -> BTreeMap<String, String> {
    let mut table = BTreeMap::new();
    for update in updates {
        table.insert(update.key.clone(), update.text.clone());
    }
    table.retain(|_, text| !text.is_empty());
    table
}
