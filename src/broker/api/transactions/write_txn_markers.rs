//! WriteTxnMarkers, by which an operator ends a hanging transaction. Coordinators send their markers over the links
//! between nodes instead.

use serde_json::json;

use super::add_partitions_to_txn::find;
use crate::{ApiContext, Session};
use klamm_actors::partition::MarkerRequest;
use klamm_model::{
    ErrorCode, LeaderEpoch, Marker, Operation, Outcome, ProducerIdentity, Resource,
    TransactionVersion,
};
use klamm_protocol::write_txn_markers::{
    Request, Response, WritableTxnMarker, WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use klamm_security::audit::{ChangeEvent, text};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let allowed = session.guard.require_unless(
        Operation::ClusterAction,
        Operation::Alter,
        Resource::CLUSTER,
    );
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in &request.markers {
        let mut topics = Vec::with_capacity(marker.topics.len());
        for topic in &marker.topics {
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for &partition_index in &topic.partition_indexes {
                let written = match &allowed {
                    Ok(()) => {
                        write_audited(context, session, marker, &topic.name, partition_index).await
                    }
                    Err(refusal) => Err(refusal.code),
                };
                let error_code = written.err().unwrap_or_default();
                partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index,
                    error_code,
                });
            }
            let name = topic.name.clone();
            topics.push(WritableTxnMarkerTopicResult { name, partitions });
        }
        let producer_id = marker.producer_id;
        markers.push(WritableTxnMarkerResult {
            producer_id,
            topics,
        });
    }
    Response { markers }
}

async fn write_audited(
    context: &ApiContext,
    session: &Session,
    marker: &WritableTxnMarker,
    topic: &str,
    partition: i32,
) -> Result<(), ErrorCode> {
    let audited = session.guard.begin_changes(|| {
        let details = json!({
            "topic": text(topic),
            "partition": partition,
            "producer_id": marker.producer_id,
            "committed": marker.transaction_result,
        });
        [ChangeEvent::new("end_transaction", details)]
    });
    let mut audited = audited.saved().await;
    let written = write(context, marker, topic, partition).await;
    audited.finish(written.err().unwrap_or_default());
    written
}

async fn write(
    context: &ApiContext,
    marker: &WritableTxnMarker,
    topic: &str,
    partition: i32,
) -> Result<(), ErrorCode> {
    find(&context.cluster.image(), topic, partition)?;
    let enabled = context.cluster.check_transactions_enabled();
    enabled.map_err(|_| ErrorCode::InvalidTxnState)?;
    if marker.producer_id < 0 || marker.producer_epoch < 0 {
        return Err(ErrorCode::InvalidProducerEpoch);
    }
    let replica = context.replicas.replica(topic, partition);
    let replica = replica.map_err(|refusal| refusal.code)?;
    let request = MarkerRequest {
        partition: replica.id(),
        leader_epoch: LeaderEpoch::NONE,
        marker: Marker {
            producer: ProducerIdentity {
                id: marker.producer_id,
                epoch: marker.producer_epoch,
            },
            outcome: Outcome::from_committed(marker.transaction_result),
            coordinator_epoch: marker.coordinator_epoch,
        },
        version: match marker.transaction_version {
            2.. => TransactionVersion::V2,
            _ => TransactionVersion::V1,
        },
        position: None,
    };
    let transactions = &context.coordinators.transactions;
    let appended = transactions.append_marker(request).await;
    appended.map_err(|code| match code {
        // From the group coordinator, through which the markers of its partition pass.
        ErrorCode::NotCoordinator | ErrorCode::CoordinatorLoadInProgress => {
            ErrorCode::NotLeaderOrFollower
        }
        code => code,
    })
}
