//! The responses to callers without a right on the cluster. The error is where Kafka has it, since each client looks
//! only there: at the top, in each part of the request, or in both.

use crate::replicas::elect_leaders;
use crate::with_error;
use klamm_model::{Collect, ErrorCode, Refusal};
use klamm_protocol::api::Needs;
use klamm_protocol::{
    ApiKey, Request, Response, add_raft_voter, alter_client_quotas, alter_partition_reassignments,
    alter_replica_log_dirs, alter_roles, alter_user_scram_credentials, check_backup, choose_leader,
    create_acls, delete_acls, describe_acls, describe_backup, describe_balance,
    describe_client_metrics, describe_client_quotas, describe_integrity, describe_log_dirs,
    describe_quorum, describe_roles, describe_traces, describe_user_scram_credentials,
    erase_backup, inspect_actors, list_config_resources, list_denials,
    list_partition_reassignments, list_restore_points, readmit_voter, remove_raft_voter, restore,
    restore_backup, revoke_tokens, start_backup, unregister_broker, unregister_controller,
    update_features, verify_log,
};

/// The most parts of a response that repeat the message, which is much larger than a part of the request.
const MESSAGES_MAX: usize = 1_000;

/// The error for the parts of a response.
struct Error {
    refusal: Refusal,
    parts: usize,
}

impl Error {
    fn next(&mut self) -> Refusal {
        self.parts += 1;
        match self.parts <= MESSAGES_MAX {
            true => self.refusal.clone(),
            false => self.refusal.code.into(),
        }
    }
}

macro_rules! refusals {
    (|$error:ident| $($(#[$cfg:meta])? $api:ident($request:pat) => $response:expr,)*) => {
        /// The APIs that [`refused`] has an arm for.
        const REFUSABLE: &[ApiKey] = &[$($(#[$cfg])? ApiKey::$api,)*];

        /// Refuses a request whose API has [`Needs::Cluster`].
        pub fn refused(request: Request, refusal: Refusal) -> Response {
            let $error = &mut Error { refusal, parts: 0 };
            match request {
                $($(#[$cfg])? Request::$api($request) => Response::$api($response),)*
                _ => unreachable!("the dispatcher doesn't compile while an API lacks its refusal"),
            }
        }
    };
}

/// Whether the API needs a right on the cluster, but has no arm below.
pub const fn lacks_refusal(api: ApiKey) -> bool {
    let mut at = 0;
    while at < REFUSABLE.len() && REFUSABLE[at] as i16 != api as i16 {
        at += 1;
    }
    at == REFUSABLE.len() && matches!(api.needs(), Needs::Cluster(_))
}

refusals! { |error|
    AddRaftVoter(_) => with_error!(error.next(), add_raft_voter::Response),
    AlterClientQuotas(request) => quotas(request, error),
    AlterPartitionReassignments(request) => reassignments(request, error),
    AlterReplicaLogDirs(request) => log_dirs(request, error.refusal.code),
    AlterRoles(_) => with_error!(error.next(), alter_roles::Response),
    AlterUserScramCredentials(request) => altered_users(request, error),
    CreateAcls(request) => created_acls(request, error),
    DeleteAcls(request) => deleted_acls(request, error),
    DescribeAcls(_) => with_error!(error.next(), describe_acls::Response),
    // It has no place for an error. A broker always has actors, so this can't be mistaken for an answer.
    DescribeActors(_) => Default::default(),
    DescribeBalance(_) => with_error!(error.next(), describe_balance::Response),
    DescribeClientMetrics(_) => with_error!(error.next(), describe_client_metrics::Response),
    DescribeClientQuotas(_) => with_error!(error.next(), describe_client_quotas::Response, entries: None),
    DescribeLogDirs(_) => describe_log_dirs::Response {
        error_code: error.refusal.code,
        ..Default::default()
    },
    DescribeQuorum(_) => with_error!(error.next(), describe_quorum::Response),
    DescribeRoles(_) => with_error!(error.next(), describe_roles::Response),
    DescribeTraces(_) => with_error!(error.next(), describe_traces::Response),
    DescribeUserScramCredentials(request) => described_users(request, error),
    ElectLeaders(request) => elect_leaders::refuse_all(request, error.next()),
    #[cfg(feature = "chaos")]
    InjectFault(_) => with_error!(error.next(), klamm_protocol::inject_fault::Response),
    InspectActors(_) => with_error!(error.next(), inspect_actors::Response),
    ListConfigResources(_) => list_config_resources::Response {
        error_code: error.refusal.code,
        ..Default::default()
    },
    ListDenials(_) => with_error!(error.next(), list_denials::Response),
    ListPartitionReassignments(_) => with_error!(error.next(), list_partition_reassignments::Response),
    DescribeIntegrity(_) => with_error!(error.next(), describe_integrity::Response),
    ChooseLeader(_) => with_error!(error.next(), choose_leader::Response),
    VerifyLog(_) => with_error!(error.next(), verify_log::Response),
    StartBackup(_) => with_error!(error.next(), start_backup::Response),
    Restore(_) => with_error!(error.next(), restore::Response),
    CheckBackup(_) => with_error!(error.next(), check_backup::Response),
    DescribeBackup(_) => with_error!(error.next(), describe_backup::Response),
    EraseBackup(_) => with_error!(error.next(), erase_backup::Response),
    ListRestorePoints(_) => with_error!(error.next(), list_restore_points::Response),
    RestoreBackup(_) => with_error!(error.next(), restore_backup::Response),
    ReadmitVoter(_) => with_error!(error.next(), readmit_voter::Response),
    RemoveRaftVoter(_) => with_error!(error.next(), remove_raft_voter::Response),
    RevokeTokens(_) => with_error!(error.next(), revoke_tokens::Response),
    UnregisterBroker(_) => with_error!(error.next(), unregister_broker::Response),
    UnregisterController(_) => with_error!(error.next(), unregister_controller::Response),
    UpdateFeatures(_) => with_error!(error.next(), update_features::Response),
}

fn quotas(
    request: alter_client_quotas::Request,
    error: &mut Error,
) -> alter_client_quotas::Response {
    use alter_client_quotas::{EntryResult, Response};
    let entries = request.entries.into_iter();
    let entries = entries.map(|entry| with_error!(error.next(), EntryResult, entity: entry.entity));
    Response {
        entries: entries.collect(),
        ..Default::default()
    }
}

fn reassignments(
    request: alter_partition_reassignments::Request,
    error: &mut Error,
) -> alter_partition_reassignments::Response {
    use alter_partition_reassignments::{
        ReassignablePartitionResponse as Partition, ReassignableTopicResponse, Response,
    };
    let mut response = with_error!(error.next(), Response);
    for topic in request.topics {
        let indexes = topic.partitions.iter().map(|it| it.partition_index);
        let partitions =
            indexes.map(|it| with_error!(error.next(), Partition, partition_index: it));
        response.responses.push(ReassignableTopicResponse {
            partitions: partitions.collect(),
            name: topic.name,
        });
    }
    response
}

fn log_dirs(
    request: alter_replica_log_dirs::Request,
    error_code: ErrorCode,
) -> alter_replica_log_dirs::Response {
    use alter_replica_log_dirs::{
        AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, Response,
    };
    let partition = |partition_index| AlterReplicaLogDirPartitionResult {
        partition_index,
        error_code,
    };
    let topics = request.dirs.into_iter().flat_map(|dir| dir.topics);
    let results = topics.map(|topic| AlterReplicaLogDirTopicResult {
        topic_name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    });
    Response {
        results: results.collect(),
        ..Default::default()
    }
}

fn altered_users(
    request: alter_user_scram_credentials::Request,
    error: &mut Error,
) -> alter_user_scram_credentials::Response {
    use alter_user_scram_credentials::{AlterUserScramCredentialsResult as Altered, Response};
    let deleted = request.deletions.into_iter().map(|it| it.name);
    let upserted = request.upsertions.into_iter().map(|it| it.name);
    let users = deleted.chain(upserted).collect_set().into_iter();
    let results = users.map(|user| with_error!(error.next(), Altered, user: user));
    Response {
        results: results.collect(),
        ..Default::default()
    }
}

fn described_users(
    request: describe_user_scram_credentials::Request,
    error: &mut Error,
) -> describe_user_scram_credentials::Response {
    use describe_user_scram_credentials::{DescribeUserScramCredentialsResult as User, Response};
    let mut response = with_error!(error.next(), Response);
    let users = request.users.iter().flatten();
    (response.results).extend(users.map(|_| with_error!(error.next(), User)));
    response
}

fn created_acls(request: create_acls::Request, error: &mut Error) -> create_acls::Response {
    let creations = request.creations.iter();
    let results = creations.map(|_| with_error!(error.next(), create_acls::AclCreationResult));
    create_acls::Response {
        results: results.collect(),
        ..Default::default()
    }
}

fn deleted_acls(request: delete_acls::Request, error: &mut Error) -> delete_acls::Response {
    let filters = request.filters.iter();
    let results = filters.map(|_| with_error!(error.next(), delete_acls::DeleteAclsFilterResult));
    delete_acls::Response {
        filter_results: results.collect(),
        ..Default::default()
    }
}
