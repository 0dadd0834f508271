//! A partition with transactions, as its markers and its leader describe it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use klamm_model::{ErrorCode, Isolation, Marker, Outcome};
use klamm_protocol::fetch::{self, PartitionData};
use klamm_record::Batch;

use crate::raw_cluster::{RawCluster, Role};
use crate::requests::{fetch_request, only_partition};
use crate::{WAIT_MAX, Wait, batches};

const FETCH_VERSION: i16 = 12;

/// The offset and the value of each record.
pub type Records = Vec<(i64, Vec<u8>)>;

/// A partition without open transactions.
#[derive(Debug)]
pub struct TransactionLog {
    /// What readers of committed records get.
    pub committed: Records,
    pub markers: Vec<Marker>,
}

impl TransactionLog {
    /// The committed values as text.
    pub fn values(&self) -> Vec<&str> {
        let values = self.committed.iter().map(|(_, value)| value);
        values.map(|it| std::str::from_utf8(it).unwrap()).collect()
    }

    /// What each marker says.
    pub fn outcomes(&self) -> Vec<Outcome> {
        self.markers.iter().map(|marker| marker.outcome).collect()
    }
}

impl RawCluster {
    /// The last stable offset and the high watermark.
    pub fn bounds(&self, topic: &str, partition: i32) -> (i64, i64) {
        let data = self.fetch(topic, partition, 0, Isolation::ReadCommitted, 1);
        (data.last_stable_offset.0, data.high_watermark.0)
    }

    /// Waits until the last stable offset has reached what is the high watermark now.
    pub fn await_decided(&self, topic: &str, partition: i32) {
        let (_, end) = self.bounds(topic, partition);
        self.await_bounds(topic, partition, |stable, _| stable >= end);
    }

    /// Waits until the last stable offset is the high watermark, and returns it.
    pub fn await_stable(&self, topic: &str, partition: i32) -> i64 {
        self.await_bounds(topic, partition, |stable, end| stable == end)
    }

    fn await_bounds(&self, topic: &str, partition: i32, hold: impl Fn(i64, i64) -> bool) -> i64 {
        let wait = Wait::begin();
        loop {
            let (stable, end) = self.bounds(topic, partition);
            if hold(stable, end) {
                return stable;
            }
            wait.pause(format!(
                "a transaction hangs in {topic}-{partition}: the last stable offset is {stable}, \
                 the high watermark {end}"
            ));
        }
    }

    /// Waits until no transaction is open, and reads the partition. Asserts that the aborted transactions that the
    /// leader reports are those that the markers abort.
    pub fn read_stable(&self, topic: &str, partition: i32) -> TransactionLog {
        let end = self.await_stable(topic, partition);
        let (mut all, mut committed) = (Vec::new(), Vec::new());
        let (mut from, begun) = (0, Instant::now());
        while from < end {
            assert!(begun.elapsed() < WAIT_MAX, "{from} of {end} were read");
            let data = self.fetch(topic, partition, from, Isolation::ReadCommitted, 1 << 18);
            let fetched = batches::split(&data.records.0);
            committed.extend(committed_by_list(&fetched, &data));
            from = fetched.last().map_or(from, next_offset);
            all.extend(fetched);
        }
        let by_markers = committed_by_markers(&all);
        let same = committed.iter().zip(&by_markers);
        let same = same.take_while(|(listed, marked)| listed == marked).count();
        let offset = |records: &Records| records.get(same).map(|(offset, _)| *offset);
        assert_eq!(
            offset(&committed),
            offset(&by_markers),
            "{topic}-{partition}: the next committed record by the leader's list, and by the markers"
        );
        let markers = all.iter().filter_map(|batch| batch.marker().unwrap());
        TransactionLog {
            committed,
            markers: markers.collect(),
        }
    }

    fn fetch(
        &self,
        topic: &str,
        partition: i32,
        from: i64,
        isolation: Isolation,
        bytes_max: i32,
    ) -> PartitionData {
        let mut request = fetch_request(topic, partition, from);
        request.isolation_level = isolation.code();
        request.topics[0].partitions[0].partition_max_bytes = bytes_max;
        let code = |response: &fetch::Response| response.responses[0].partitions[0].error_code;
        let leader = Role::Leader(topic, partition);
        let data = only_partition(self.call::<fetch::Api>(leader, FETCH_VERSION, &request, code));
        assert_eq!(data.error_code, ErrorCode::None, "{topic}-{partition}");
        data
    }
}

fn next_offset(batch: &Batch) -> i64 {
    let header = batch.header();
    header.base_offset.0 + i64::from(header.last_offset_delta) + 1
}

/// What a Kafka consumer makes of one fetch: it skips a producer's batches from the first offset of a listed
/// transaction to the next abort marker.
fn committed_by_list(fetched: &[Batch], data: &PartitionData) -> Records {
    let mut listed = data.aborted_transactions.iter().flatten().peekable();
    let (mut aborted, mut committed) = (BTreeSet::new(), Vec::new());
    for batch in fetched {
        while let Some(begun) = listed.next_if(|it| it.first_offset.0 < next_offset(batch)) {
            aborted.insert(begun.producer_id);
        }
        let header = batch.header();
        match batch.marker().unwrap().map(|marker| marker.outcome) {
            Some(Outcome::Abort) => drop(aborted.remove(&header.producer_id)),
            Some(Outcome::Commit) => {}
            None if header.attributes.is_transactional()
                && aborted.contains(&header.producer_id) => {}
            None => committed.extend(batches::records(batch.bytes())),
        }
    }
    committed
}

/// The records outside of transactions, and those whose producer's next marker commits.
fn committed_by_markers(all: &[Batch]) -> Records {
    let (mut next_outcomes, mut committed) = (BTreeMap::new(), Vec::new());
    for batch in all.iter().rev() {
        let header = batch.header();
        if let Some(marker) = batch.marker().unwrap() {
            next_outcomes.insert(header.producer_id, marker.outcome);
        } else if !header.attributes.is_transactional()
            || next_outcomes.get(&header.producer_id) == Some(&Outcome::Commit)
        {
            committed.extend(batches::records(batch.bytes()).into_iter().rev());
        }
    }
    committed.reverse();
    committed
}
