//! DeleteRecords: raises a partition's log start offset. It fails for topics that are only compacted, since it would
//! delete the last values of keys, and for internal topics, since brokers load their state from them.

use serde_json::json;
use tokio::time::Instant;

use crate::{Replicas, Session, wait_time};
use klamm_actors::partition::PartitionHandle;
use klamm_engine::metadata::CleanupPolicy;
use klamm_model::{ErrorCode, Offset, Operation, Refusal, Resource};
use klamm_protocol::delete_records::{
    DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsTopicResult, Request,
    Response,
};
use klamm_security::audit::{ChangeEvent, Outcome, text};

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let deadline = Instant::now() + wait_time(request.timeout_ms);
    // So that their uploads run side by side.
    for topic in &request.topics {
        if session.allows(Operation::Delete, Resource::topic(&topic.name)) {
            for partition in &topic.partitions {
                if let Ok(replica) = replicas.replica(&topic.name, partition.partition_index) {
                    replicas.tiers.begin_saving(&replica, partition.offset);
                }
            }
        }
    }
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let allowed = session.require(Operation::Delete, Resource::topic(&topic.name));
        for partition in topic.partitions {
            let index = partition.partition_index;
            let deleted = match &allowed {
                Ok(()) => delete(replicas, session, &topic.name, partition, deadline).await,
                Err(refusal) => Err(refusal.code.into()),
            };
            partitions.push(result(index, deleted));
        }
        topics.push(DeleteRecordsTopicResult {
            name: topic.name,
            partitions,
        });
    }
    Response {
        topics,
        ..Default::default()
    }
}

/// Returns the new log start offset.
async fn delete(
    replicas: &Replicas,
    session: &Session,
    topic: &str,
    requested: DeleteRecordsPartition,
    deadline: Instant,
) -> Result<Offset, Refusal> {
    let (partition, before) = (requested.partition_index, requested.offset);
    let log = deletable(replicas, session, topic, partition).map(|it| replicas.tiers.log(it));
    let audited = session.guard.begin_changes(|| {
        let topic = text(topic);
        let details = json!({ "topic": topic, "partition": partition, "offset": before });
        let log_start = log.as_ref().ok().map(|it| it.start());
        let log_start = log_start.map(|offset| json!({ "log_start_offset": offset }));
        [ChangeEvent::new("delete_records", details).replacing(log_start)]
    });
    let mut audited = audited.saved().await;
    let log = log.inspect_err(|refusal| audited.finish(Outcome::Refused(refusal.code)))?;
    let deleted = match log.delete_records(before, deadline).await {
        Ok(deleted) => deleted
            .everywhere(deadline)
            .await
            .map(|local| local.min(log.start())),
        Err(refusal) => Err(refusal),
    };
    audited.finish(
        deleted
            .as_ref()
            .map_or_else(|it| it.code, |_| ErrorCode::None),
    );
    deleted
}

fn result(partition_index: i32, deleted: Result<Offset, Refusal>) -> DeleteRecordsPartitionResult {
    let (low_watermark, error_code) = match deleted {
        Ok(log_start) => (log_start, ErrorCode::None),
        Err(refusal) => (Offset::NONE, refusal.code),
    };
    DeleteRecordsPartitionResult {
        partition_index,
        low_watermark,
        error_code,
    }
}

/// This broker's replica, if its records may be deleted.
fn deletable(
    replicas: &Replicas,
    session: &Session,
    topic: &str,
    partition: i32,
) -> Result<PartitionHandle, Refusal> {
    let (cluster, image) = (&replicas.cluster, replicas.cluster.image());
    let is_there = (image.topic_by_name(topic)).is_some_and(|it| it.partition(partition).is_some());
    if is_there && image.compacted_topic(topic).is_some() {
        let message = format!("Records of the internal topic {topic} can't be deleted.");
        return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
    }
    cluster.check_not_audit_topic(session, topic, "delete records of")?;
    let replica = replicas.replica(topic, partition)?;
    let directory = replicas.partitions.current();
    let config = directory.topic(topic).map(|it| &it.config);
    // A mirror begins where its source does, whatever its policy is.
    let config = config.filter(|it| it.mirror_source.is_none());
    match config.map(|it| it.cleanup_policy) {
        Some(CleanupPolicy::Compact) => Err(Refusal::new(
            ErrorCode::PolicyViolation,
            format!(
                "The cleanup.policy of topic {topic} is compact, so its records can't be deleted."
            ),
        )),
        _ => Ok(replica),
    }
}
