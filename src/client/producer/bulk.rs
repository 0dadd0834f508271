//! Adds many records of one topic to a transaction, with each lock and lookup once for all of them.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::buffer::reserved_bytes;
use super::topic::fixed_partition;
use super::{Producer, ProducerRecord, Progress};
use crate::ProduceError;

/// With fewer records for each partition, grouping them costs more than it saves.
const RECORDS_PER_PARTITION_MIN: usize = 2;

/// The records for one partition, each with its space in the producer's buffer.
type Group<'a> = Vec<(&'a ProducerRecord<'a>, usize)>;

impl Producer {
    /// Returns `None`, and adds nothing, if the records have to be sent one by one.
    pub(super) fn send_in_bulk(
        &self,
        transaction: &Arc<Progress>,
        records: &[ProducerRecord<'_>],
    ) -> Option<Result<(), ProduceError>> {
        let shared = &self.inner.shared;
        if records.len() < RECORDS_PER_PARTITION_MIN || shared.closed.load(Ordering::SeqCst) {
            return None;
        }
        let topic = self.known_topic(records[0].topic)?;
        let groups = self.group(records, topic.count.load(Ordering::Relaxed))?;
        let bytes_of = |group: &Group<'_>| group.iter().map(|(_, bytes)| bytes).sum::<usize>();
        let permits = u32::try_from(groups.iter().map(bytes_of).sum::<usize>()).ok()?;
        let mut buffer_space = shared.buffer_space.try_acquire_many(permits).ok()?;
        if topic.claim_refresh(shared.client.config().metadata_age_max) {
            self.refresh_in_background(&topic);
        }
        let mut groups = groups
            .iter()
            .zip(topic.partitions())
            .filter(|(group, _)| !group.is_empty());
        Some(groups.try_for_each(|(group, partition)| {
            let partition = transaction.partition(shared, &topic, &partition);
            partition.append_all(group, self.batch_bytes())?;
            // Released when the batches' outcomes are known.
            let used = buffer_space.split(bytes_of(group));
            used.expect("the space is that of all groups").forget();
            Ok(())
        }))
    }

    /// `None` if they are too few, or if any has another topic than the first, is too large, or has no known partition.
    fn group<'a>(
        &self,
        records: &'a [ProducerRecord<'a>],
        partitions: usize,
    ) -> Option<Vec<Group<'a>>> {
        let average = records.len().checked_div(partitions)?;
        if average < RECORDS_PER_PARTITION_MIN {
            return None;
        }
        let (topic, bytes_max) = (records[0].topic, self.inner.shared.config.record_bytes_max);
        let mut groups = Vec::from_iter((0..partitions).map(|_| Group::with_capacity(2 * average)));
        for record in records {
            let has_topic = std::ptr::eq(record.topic, topic) || record.topic == topic;
            let bytes = reserved_bytes(record);
            if !has_topic || bytes > bytes_max {
                return None;
            }
            let partition = fixed_partition(record, partitions)?;
            groups.get_mut(partition)?.push((record, bytes));
        }
        Some(groups)
    }
}
