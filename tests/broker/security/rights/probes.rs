//! Requests of every API. Where an API can change something, one of its requests does if it is allowed.

mod activity;
mod cluster;
mod groups;
mod queues;
mod records;
mod topics;
mod transactions;

use klamm::model::TopicId;
use klamm::protocol::{self as api, ApiKey};

use super::answers::Asker;
use super::world::{ORDERS, OTHER, TOPICS, UNKNOWN_ID, World};

macro_rules! probes {
    ($($api:ident => $probe:path,)*) => {
        /// Sends the requests of this API. A new API doesn't compile here until it has some.
        pub fn probe(api: ApiKey, asker: &mut Asker, world: &World) {
            match api {
                $(ApiKey::$api => $probe(asker, world),)*
                // They come before any right, and have tests of their own.
                ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {}
            }
        }
    };
}

probes! {
    Produce => records::produce,
    Fetch => records::fetch,
    ListOffsets => records::list_offsets,
    DeleteRecords => records::delete_records,
    OffsetForLeaderEpoch => records::offset_for_leader_epoch,
    DescribeProducers => records::describe_producers,
    Metadata => topics::metadata,
    DescribeTopicPartitions => topics::describe_topic_partitions,
    CreateTopics => topics::create_topics,
    DeleteTopics => topics::delete_topics,
    CreatePartitions => topics::create_partitions,
    DescribeConfigs => topics::describe_configs,
    AlterConfigs => topics::alter_configs,
    IncrementalAlterConfigs => topics::incremental_alter_configs,
    FindCoordinator => groups::find_coordinator,
    OffsetCommit => groups::offset_commit,
    OffsetFetch => groups::offset_fetch,
    OffsetDelete => groups::offset_delete,
    JoinGroup => groups::join_group,
    Heartbeat => groups::heartbeat,
    LeaveGroup => groups::leave_group,
    SyncGroup => groups::sync_group,
    DescribeGroups => groups::describe_groups,
    ListGroups => groups::list_groups,
    DeleteGroups => groups::delete_groups,
    ConsumerGroupHeartbeat => groups::consumer_group_heartbeat,
    ConsumerGroupDescribe => groups::consumer_group_describe,
    StreamsGroupHeartbeat => groups::streams_group_heartbeat,
    StreamsGroupDescribe => groups::streams_group_describe,
    ShareGroupHeartbeat => queues::share_group_heartbeat,
    ShareGroupDescribe => queues::share_group_describe,
    ShareFetch => queues::share_fetch,
    ShareAcknowledge => queues::share_acknowledge,
    DescribeShareGroupOffsets => queues::describe_share_group_offsets,
    AlterShareGroupOffsets => queues::alter_share_group_offsets,
    DeleteShareGroupOffsets => queues::delete_share_group_offsets,
    InitProducerId => transactions::init_producer_id,
    AddPartitionsToTxn => transactions::add_partitions_to_txn,
    AddOffsetsToTxn => transactions::add_offsets_to_txn,
    EndTxn => transactions::end_txn,
    WriteTxnMarkers => transactions::write_txn_markers,
    TxnOffsetCommit => transactions::txn_offset_commit,
    DescribeTransactions => transactions::describe_transactions,
    ListTransactions => transactions::list_transactions,
    ApiVersions => cluster::api_versions,
    DescribeCluster => cluster::describe_cluster,
    DescribeAcls => cluster::describe_acls,
    CreateAcls => cluster::create_acls,
    DeleteAcls => cluster::delete_acls,
    DescribeUserScramCredentials => cluster::describe_user_scram_credentials,
    AlterUserScramCredentials => cluster::alter_user_scram_credentials,
    DescribeClientQuotas => cluster::describe_client_quotas,
    AlterClientQuotas => cluster::alter_client_quotas,
    AlterReplicaLogDirs => cluster::alter_replica_log_dirs,
    DescribeLogDirs => cluster::describe_log_dirs,
    ElectLeaders => cluster::elect_leaders,
    AlterPartitionReassignments => cluster::alter_partition_reassignments,
    ListPartitionReassignments => cluster::list_partition_reassignments,
    DescribeQuorum => cluster::describe_quorum,
    UpdateFeatures => cluster::update_features,
    UnregisterBroker => cluster::unregister_broker,
    ListConfigResources => cluster::list_config_resources,
    AddRaftVoter => cluster::add_raft_voter,
    RemoveRaftVoter => cluster::remove_raft_voter,
    DescribeActors => cluster::describe_actors,
    DescribeBalance => cluster::describe_balance,
    InjectFault => cluster::inject_fault,
    DescribeIntegrity => cluster::describe_integrity,
    DescribeRemote => cluster::describe_remote,
    StartBackup => cluster::start_backup,
    Restore => cluster::restore,
    DescribeBackup => cluster::describe_backup,
    ListRestorePoints => cluster::list_restore_points,
    CheckBackup => cluster::check_backup,
    EraseBackup => cluster::erase_backup,
    RestoreBackup => cluster::restore_backup,
    ChooseLeader => cluster::choose_leader,
    PrepareQueue => queues::prepare_queue,
    VerifyLog => cluster::verify_log,
    ReadmitVoter => cluster::readmit_voter,
    ExplainAccess => cluster::explain_access,
    ListDenials => cluster::list_denials,
    CreateToken => cluster::create_token,
    RevokeTokens => cluster::revoke_tokens,
    AlterRoles => cluster::alter_roles,
    DescribeRoles => cluster::describe_roles,
    DescribeUsage => activity::describe_usage,
    DescribeHistory => activity::describe_history,
    DescribeGroupHistory => activity::describe_group_history,
    InspectActors => activity::inspect_actors,
    ListLags => activity::list_lags,
    DescribeTraces => activity::describe_traces,
    ActAs => activity::act_as,
    CreateDelegationToken => with_defaults::<api::create_delegation_token::Api>,
    RenewDelegationToken => with_defaults::<api::renew_delegation_token::Api>,
    ExpireDelegationToken => with_defaults::<api::expire_delegation_token::Api>,
    DescribeDelegationToken => with_defaults::<api::describe_delegation_token::Api>,
    GetTelemetrySubscriptions => with_defaults::<api::get_telemetry_subscriptions::Api>,
    PushTelemetry => with_defaults::<api::push_telemetry::Api>,
    DescribeClientMetrics => with_defaults::<api::describe_client_metrics::Api>,
    UnregisterController => with_defaults::<api::unregister_controller::Api>,
}

fn with_defaults<A: api::Api<Request: Default>>(asker: &mut Asker, _: &World) {
    asker.ask::<A>("", A::Request::default());
}

/// Topics as the name and the id of a request.
type Topics = [(&'static str, TopicId); 3];

/// The same kinds of topics by name and by id, each with a version that has them so, and a label.
fn both_ways(world: &World, last_with_names: i16) -> [(i16, &'static str, Topics); 2] {
    let by_name = TOPICS.map(|name| (name, TopicId::NONE));
    let by_id = [world.ids[ORDERS], world.ids[OTHER], UNKNOWN_ID].map(|id| ("", id));
    [
        (last_with_names, "", by_name),
        (last_with_names + 1, "by id", by_id),
    ]
}

/// A part of a request for each of these names.
fn each<T>(names: &[&str], part: impl Fn(String) -> T) -> Vec<T> {
    names.iter().map(|name| part(name.to_string())).collect()
}
