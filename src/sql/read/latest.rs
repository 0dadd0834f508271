//! [`Versions`]: which of a key's records is its latest.

use klamm_record::RecordView;
use klamm_value::DELETES_FOLLOW;
use serde::{Deserialize, Serialize};

/// Whether a record without a key only announces deletes, so that it changes no key's latest record.
pub fn announces_deletes(record: &RecordView<'_>) -> bool {
    record.key.is_none()
        && record
            .headers
            .iter()
            .any(|header| header.key == DELETES_FOLLOW)
}

/// The key's last record in each partition, after its timestamp and that partition. A topic that has got more partitions has keys
/// in several.
#[derive(Default, Serialize, Deserialize)]
pub struct Versions<T>(Vec<(i64, i32, T)>);

impl<T> Versions<T> {
    /// Returns the partition's previous one.
    pub fn set(&mut self, partition: i32, timestamp: i64, record: T) -> Option<T> {
        let previous = self
            .0
            .iter()
            .position(|it| it.1 == partition)
            .map(|index| self.0.remove(index).2);
        self.0.reserve_exact(1);
        self.0.push((timestamp, partition, record));
        self.0.sort_by_key(|it| (it.0, it.1));
        previous
    }

    /// The record with the highest timestamp, and among those with the highest partition.
    pub fn latest(&self) -> Option<&T> {
        self.0.last().map(|it| &it.2)
    }
}
