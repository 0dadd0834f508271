//! Adapts committed offsets to the logs of a restored cluster.

use super::GroupRecord;
use crate::coordinator::Record;
use crate::metadata::MetadataImage;
use klamm_model::{LeaderEpoch, Offset};

/// The value with which a record of `__consumer_offsets` is restored. `None` if it stays as it is.
///
/// A group may have read beyond the end of a partition's backup, and would skip the new records at those offsets. The leader
/// epoch goes too, since consumers would take the restored log for a truncated one.
pub fn restored_offset(image: &MetadataImage, key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let mut record = GroupRecord::decode(key, Some(value)).ok()??;
    let GroupRecord::Offset {
        topic,
        partition,
        offset: Some(committed),
        ..
    } = &mut record
    else {
        return None;
    };
    let topic = image.topic_by_name(topic);
    let end = topic.and_then(|it| image.remote().log(it.partition_id(*partition)).restored_to);
    committed.offset = committed.offset.min(end.unwrap_or(Offset::ZERO));
    committed.leader_epoch = LeaderEpoch::NONE;
    record.value()
}
