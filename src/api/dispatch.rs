//! Checks the rights that a request needs on the cluster, and calls its handler.
//!
//! All handlers have the same signature: `answer(context, request, session)`. The exception is
//! [`produce`](super::produce), because the connection sends the batches of several requests together.

use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::authorization::refused;
use super::*;
use klamm_model::Resource;
use klamm_protocol::api::Needs;
use klamm_protocol::{Request, Response};

/// A response that takes longer isn't being prepared, but waits.
const PREPARATION_MAX: Duration = Duration::from_millis(50);

/// A response, which counts for the session's limits until it is sent.
pub struct Answer {
    /// The response, which isn't encoded yet.
    pub response: Response,
    /// Must be dropped when the response is written. `None` if the connection has ended, or for an error.
    pub permit: Option<OwnedSemaphorePermit>,
}

/// Answers any request except Produce.
pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Answer {
    if let Request::Fetch(request) = request {
        // Its permit depends on the size of the records.
        return fetch::answer(context, request, session).await;
    }
    let permit = session.limits.acquire_response().await;
    // Without the box, each Fetch and each request that waits for a permit would have room for the largest handler.
    let mut handled = Box::pin(handle(context, request, session));
    if let Ok(response) = timeout(PREPARATION_MAX, &mut handled).await {
        return Answer { response, permit };
    }
    // It waits for something else, such as another member of a group. That member may be this client's too, and needs a
    // permit for its request.
    drop(permit);
    let response = handled.await;
    let permit = session.limits.acquire_response().await;
    Answer { response, permit }
}

macro_rules! handlers {
    ($($(#[$cfg:meta])? $request:ident => $handler:ident,)*) => {
        async fn handle(context: &ApiContext, request: Request, session: &Session) -> Response {
            if let Needs::Cluster(operation) = request.key().needs() {
                if let Err(refusal) = context.require(session, operation, Resource::CLUSTER) {
                    return refused(request, refusal);
                }
            }
            match request {
                $($(#[$cfg])? Request::$request(request) => {
                    $handler::answer(context, request, session).await.into()
                })*
                Request::Fetch(_) | Request::Produce(_) => unreachable!("they have handlers of their own"),
                Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => unreachable!("the login answers them"),
            }
        }
    };
}

handlers! {
    AddOffsetsToTxn => add_offsets_to_txn,
    AddPartitionsToTxn => add_partitions_to_txn,
    AddRaftVoter => add_raft_voter,
    AlterClientQuotas => alter_client_quotas,
    AlterConfigs => alter_configs,
    AlterPartitionReassignments => alter_partition_reassignments,
    AlterReplicaLogDirs => alter_replica_log_dirs,
    AlterRoles => alter_roles,
    AlterUserScramCredentials => alter_user_scram_credentials,
    ApiVersions => api_versions,
    ConsumerGroupDescribe => consumer_group_describe,
    ConsumerGroupHeartbeat => consumer_group_heartbeat,
    CreateAcls => create_acls,
    CreatePartitions => create_partitions,
    CreateToken => create_token,
    CreateTopics => create_topics,
    DeleteAcls => delete_acls,
    DeleteGroups => delete_groups,
    DeleteRecords => delete_records,
    DeleteTopics => delete_topics,
    DescribeAcls => describe_acls,
    DescribeActors => describe_actors,
    DescribeClientQuotas => describe_client_quotas,
    DescribeCluster => describe_cluster,
    DescribeConfigs => describe_configs,
    DescribeGroups => describe_groups,
    DescribeLogDirs => describe_log_dirs,
    DescribeProducers => describe_producers,
    DescribeQuorum => describe_quorum,
    DescribeRoles => describe_roles,
    DescribeTopicPartitions => describe_topic_partitions,
    DescribeTransactions => describe_transactions,
    DescribeUserScramCredentials => describe_user_scram_credentials,
    ElectLeaders => elect_leaders,
    EndTxn => end_txn,
    ExplainAccess => explain_access,
    FindCoordinator => find_coordinator,
    Heartbeat => heartbeat,
    IncrementalAlterConfigs => incremental_alter_configs,
    InitProducerId => init_producer_id,
    JoinGroup => join_group,
    LeaveGroup => leave_group,
    ListConfigResources => list_config_resources,
    ListDenials => list_denials,
    ListGroups => list_groups,
    ListOffsets => list_offsets,
    ListPartitionReassignments => list_partition_reassignments,
    ListTransactions => list_transactions,
    Metadata => metadata,
    OffsetCommit => offset_commit,
    OffsetDelete => offset_delete,
    OffsetFetch => offset_fetch,
    OffsetForLeaderEpoch => offset_for_leader_epoch,
    ReadmitVoter => readmit_voter,
    RemoveRaftVoter => remove_raft_voter,
    RevokeTokens => revoke_tokens,
    SyncGroup => sync_group,
    TxnOffsetCommit => txn_offset_commit,
    UnregisterBroker => unregister_broker,
    UpdateFeatures => update_features,
    WriteTxnMarkers => write_txn_markers,
    #[cfg(feature = "chaos")]
    InjectFault => inject_fault,
}
