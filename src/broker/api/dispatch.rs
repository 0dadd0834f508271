//! Checks the rights that a request needs on the cluster, and calls its handler.
//!
//! All handlers have the same signature: `answer(part, request, session)`. The table below names the part of the
//! [`ApiContext`] in parentheses; a handler without one gets all of it. The exception is [`produce`](crate::produce),
//! because the connection sends the batches of several requests together.
//!
//! A future is compiled in each crate that polls it, and is as large as the largest future inside it. So all handlers but
//! Fetch's are boxed here, by functions that aren't `async` themselves.

use std::future::ready;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::timeout;

use super::refusals::{lacks_refusal, refused};
use super::response_memory::{ResponseBudget, ResponseHold};
use super::*;
use crate::access::delegation_tokens;
use klamm_model::Resource;
use klamm_protocol::api::Needs;
use klamm_protocol::{ApiKey, Request, Response};

/// A response that takes longer isn't being prepared, but waits.
const PREPARATION_MAX: Duration = Duration::from_millis(50);

/// A response, which counts for the session's limits until it is sent.
pub struct Answer {
    /// The response, which isn't encoded yet.
    pub response: Response,
    /// Must be dropped when the response is written.
    pub hold: ResponseHold,
}

/// Answers any request except Produce.
pub async fn answer(
    context: &ApiContext,
    request: Request,
    session: &Session,
    budget: &ResponseBudget,
) -> Answer {
    if let Request::Fetch(request) = request {
        // What it holds depends on the size of the records.
        return records::fetch::answer(&context.replicas, request, session, &budget.records).await;
    }
    if let Request::ShareFetch(request) = request {
        return share_fetch(context, request, session, budget).await;
    }
    let mut hold = ResponseHold {
        permit: session.limits.acquire_response().await,
        lease: budget.lease_for(&context.cluster, &request).await,
        ..Default::default()
    };
    let mut handled = handle(context, request, session);
    if hold.lease.is_some() {
        // It keeps its permit, since it must not wait for its client while it has a lease.
        let response = handled.await;
        return Answer { response, hold };
    }
    if let Ok(response) = timeout(PREPARATION_MAX, &mut handled).await {
        return Answer { response, hold };
    }
    // It waits for something else, such as another member of a group. That member may be this client's too, and needs a
    // permit for its request.
    hold.permit = None;
    let response = handled.await;
    hold.permit = session.limits.acquire_response().await;
    Answer { response, hold }
}

fn share_fetch<'a>(
    context: &'a ApiContext,
    request: klamm_protocol::share_fetch::Request,
    session: &'a Session,
    budget: &'a ResponseBudget,
) -> LocalBoxFuture<'a, Answer> {
    let (coordinators, memory) = (&context.coordinators, &budget.records);
    Box::pin(queues::share_fetch::answer(
        coordinators,
        request,
        session,
        memory,
    ))
}

macro_rules! handlers {
    ($($(#[$cfg:meta])? $request:ident => $subject:ident::$handler:ident $(($part:ident))?,)*) => {
        $($(#[$cfg])? const _: () = assert!(
            !lacks_refusal(ApiKey::$request),
            concat!(stringify!($request), " needs a right on the cluster, and so an arm in refusals.rs")
        );)*

        fn handle<'a>(context: &'a ApiContext, request: Request, session: &'a Session) -> LocalBoxFuture<'a, Response> {
            if let Needs::Cluster(operation) = request.key().needs() {
                if let Err(refusal) = session.require(operation, Resource::CLUSTER) {
                    return Box::pin(ready(refused(request, refusal)));
                }
            }
            match request {
                $($(#[$cfg])? Request::$request(request) => {
                    Box::pin(async move { $subject::$handler::answer(&context$(.$part)?, request, session).await.into() })
                })*
                Request::Fetch(_) | Request::ShareFetch(_) | Request::Produce(_) => unreachable!("they have handlers of their own"),
                Request::SaslHandshake(_) | Request::SaslAuthenticate(_) | Request::ActAs(_) => {
                    unreachable!("the connection answers what changes its caller")
                }
            }
        }
    };
}

handlers! {
    AddOffsetsToTxn => transactions::add_offsets_to_txn,
    AddPartitionsToTxn => transactions::add_partitions_to_txn(coordinators),
    AddRaftVoter => cluster::add_raft_voter(cluster),
    AlterClientQuotas => quotas::alter_client_quotas(cluster),
    AlterConfigs => configs::alter_configs,
    AlterPartitionReassignments => replicas::alter_partition_reassignments(cluster),
    AlterReplicaLogDirs => replicas::alter_replica_log_dirs(replicas),
    AlterRoles => access::alter_roles(cluster),
    AlterShareGroupOffsets => queues::alter_share_group_offsets,
    AlterUserScramCredentials => access::alter_user_scram_credentials(cluster),
    ApiVersions => cluster::api_versions(cluster),
    CheckBackup => remote::check_backup(replicas),
    ChooseLeader => cluster::choose_leader(cluster),
    ConsumerGroupDescribe => groups::consumer_group_describe(coordinators),
    ConsumerGroupHeartbeat => groups::consumer_group_heartbeat(coordinators),
    CreateAcls => access::create_acls(cluster),
    CreateDelegationToken => delegation_tokens::create_delegation_token,
    CreatePartitions => topics::create_partitions,
    CreateToken => access::create_token(cluster),
    CreateTopics => topics::create_topics,
    DeleteAcls => access::delete_acls(cluster),
    DeleteGroups => groups::delete_groups(coordinators),
    DeleteRecords => records::delete_records(replicas),
    DeleteShareGroupOffsets => queues::delete_share_group_offsets(coordinators),
    DeleteTopics => topics::delete_topics(replicas),
    DescribeAcls => access::describe_acls(security),
    DescribeActors => cluster::describe_actors(registry),
    DescribeBackup => remote::describe_backup(replicas),
    DescribeBalance => cluster::describe_balance(cluster),
    DescribeClientMetrics => client_metrics::describe_client_metrics(activity),
    DescribeClientQuotas => quotas::describe_client_quotas(cluster),
    DescribeCluster => cluster::describe_cluster(cluster),
    DescribeConfigs => configs::describe_configs(replicas),
    DescribeDelegationToken => delegation_tokens::describe_delegation_token,
    DescribeGroupHistory => activity::describe_group_history(activity),
    DescribeGroups => groups::describe_groups(coordinators),
    DescribeHistory => activity::describe_history,
    DescribeIntegrity => cluster::describe_integrity,
    DescribeLogDirs => replicas::describe_log_dirs(replicas),
    DescribeProducers => records::describe_producers(replicas),
    DescribeQuorum => cluster::describe_quorum(cluster),
    DescribeRemote => remote::describe_remote(replicas),
    DescribeRoles => access::describe_roles(security),
    DescribeShareGroupOffsets => queues::describe_share_group_offsets(coordinators),
    DescribeTopicPartitions => topics::describe_topic_partitions(cluster),
    DescribeTraces => activity::describe_traces(activity),
    DescribeTransactions => transactions::describe_transactions(coordinators),
    DescribeUsage => activity::describe_usage,
    DescribeUserScramCredentials => access::describe_user_scram_credentials(security),
    ElectLeaders => replicas::elect_leaders(cluster),
    EndTxn => transactions::end_txn(coordinators),
    EraseBackup => remote::erase_backup(replicas),
    ExpireDelegationToken => delegation_tokens::expire_delegation_token,
    ExplainAccess => access::explain_access(security),
    FindCoordinator => groups::find_coordinator,
    GetTelemetrySubscriptions => client_metrics::get_telemetry_subscriptions,
    Heartbeat => groups::heartbeat(coordinators),
    IncrementalAlterConfigs => configs::incremental_alter_configs,
    InitProducerId => transactions::init_producer_id(coordinators),
    InspectActors => activity::inspect_actors,
    JoinGroup => groups::join_group(coordinators),
    LeaveGroup => groups::leave_group(coordinators),
    ListConfigResources => configs::list_config_resources(cluster),
    ListDenials => access::list_denials(security),
    ListGroups => groups::list_groups(coordinators),
    ListLags => activity::list_lags(activity),
    ListOffsets => records::list_offsets(replicas),
    ListPartitionReassignments => replicas::list_partition_reassignments(cluster),
    ListRestorePoints => remote::list_restore_points(replicas),
    ListTransactions => transactions::list_transactions(coordinators),
    Metadata => topics::metadata,
    OffsetCommit => groups::offset_commit(coordinators),
    OffsetDelete => groups::offset_delete(coordinators),
    OffsetFetch => groups::offset_fetch(coordinators),
    OffsetForLeaderEpoch => records::offset_for_leader_epoch(replicas),
    PrepareQueue => queues::prepare_queue,
    PushTelemetry => client_metrics::push_telemetry,
    ReadmitVoter => cluster::readmit_voter(cluster),
    RemoveRaftVoter => cluster::remove_raft_voter(cluster),
    RenewDelegationToken => delegation_tokens::renew_delegation_token,
    Restore => remote::restore(replicas),
    RestoreBackup => remote::restore_backup(replicas),
    RevokeTokens => access::revoke_tokens(cluster),
    ShareAcknowledge => queues::share_acknowledge(coordinators),
    ShareGroupDescribe => queues::share_group_describe(coordinators),
    ShareGroupHeartbeat => queues::share_group_heartbeat,
    StartBackup => remote::start_backup(replicas),
    StreamsGroupDescribe => groups::streams_group_describe(coordinators),
    StreamsGroupHeartbeat => groups::streams_group_heartbeat,
    SyncGroup => groups::sync_group(coordinators),
    TxnOffsetCommit => transactions::txn_offset_commit(coordinators),
    UnregisterBroker => cluster::unregister_broker(cluster),
    UnregisterController => cluster::unregister_controller(cluster),
    UpdateFeatures => cluster::update_features(cluster),
    VerifyLog => cluster::verify_log(replicas),
    WriteTxnMarkers => transactions::write_txn_markers,
    #[cfg(feature = "chaos")]
    InjectFault => cluster::inject_fault(registry),
}
