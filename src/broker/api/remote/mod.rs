//! The bucket: its state, backups and restores.

pub mod check_backup;
pub mod describe_backup;
pub mod describe_remote;
pub mod erase_backup;
pub mod list_restore_points;
pub mod restore;
pub mod restore_backup;
pub mod start_backup;

use klamm_model::{PartitionId, TopicId};

/// `None` for the first page.
fn page_start(topic_id: TopicId, partition: i32) -> Option<PartitionId> {
    (topic_id != TopicId::NONE).then_some(PartitionId {
        topic_id,
        partition,
    })
}
