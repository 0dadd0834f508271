//! Which fetched batches belong to aborted transactions (KIP-98).
//!
//! A broker sends such batches like any others, with a list of the producers and first offsets of their transactions.
//! Each transaction lasts until its producer's next marker.

use std::collections::HashMap;

use klamm_model::Offset;
use klamm_protocol::fetch::PartitionData;
use klamm_record::BatchHeader;

/// The aborted transactions of one partition in a fetch response, whose markers haven't been passed yet.
#[derive(Debug)]
pub struct AbortedTransactions {
    /// By producer id, the earliest one last.
    first_offsets: HashMap<i64, Vec<Offset>>,
}

impl AbortedTransactions {
    /// Those that the broker has listed.
    pub fn of(data: &PartitionData) -> AbortedTransactions {
        let mut first_offsets: HashMap<i64, Vec<Offset>> = HashMap::new();
        for aborted in data.aborted_transactions.iter().flatten() {
            let of_producer = first_offsets.entry(aborted.producer_id).or_default();
            of_producer.push(aborted.first_offset);
        }
        for of_producer in first_offsets.values_mut() {
            of_producer.sort_unstable_by(|a, b| b.cmp(a));
        }
        AbortedTransactions { first_offsets }
    }

    /// Whether applications don't get the batch: it is a marker, or aborted. Must be called for each batch of the
    /// response, in order.
    pub fn skips(&mut self, header: &BatchHeader) -> bool {
        let is_marker = header.attributes.is_control();
        if !header.attributes.is_transactional() {
            return is_marker;
        }
        let Some(first_offsets) = self.first_offsets.get_mut(&header.producer_id) else {
            return is_marker;
        };
        let has_begun = |first: &Offset| *first <= header.base_offset;
        if !is_marker {
            return first_offsets.last().is_some_and(has_begun);
        }
        while first_offsets.last().is_some_and(has_begun) {
            first_offsets.pop();
        }
        true
    }
}
