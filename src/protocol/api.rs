//! The list of APIs with their keys, versions, requests and responses, and the rights that they need.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};

use super::deserializer::decode_body;
use super::kafka::{DecodeError, Decoder, Encoder, Field};
use klamm_model::{Operation, ResourceType};

/// An API: its key, its request and its response.
pub trait Api: 'static {
    /// The API's key.
    const KEY: ApiKey;
    /// The request's body.
    type Request: Message + Into<Request>;
    /// The response's body.
    type Response: Message + Into<Response>;
}

/// A message body with both encodings, MessagePack and Kafka's.
pub trait Message:
    Serialize + DeserializeOwned + Field + Clone + Debug + PartialEq + Send + 'static
{
}

impl<M> Message for M where
    M: Serialize + DeserializeOwned + Field + Clone + Debug + PartialEq + Send + 'static
{
}

/// A visitor of all APIs, for tests.
#[cfg(test)]
pub trait ForEachApi {
    /// Called once for each API.
    fn visit<A: Api>(&mut self);
}

/// The supported versions of an API in Kafka's encoding.
#[derive(Debug)]
struct KafkaVersions {
    served: RangeInclusive<i16>,
    /// First version in the response to ApiVersions. May be below `served`.
    advertised_from: i16,
    /// First version with compact lengths and tagged fields (KIP-482).
    flexible_from: i16,
}

/// The rights that the caller of an API needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// Every caller gets an answer.
    Nothing,
    /// This operation on the cluster, which is checked before the handler is called.
    Cluster(Operation),
    /// This operation on each resource of the request, which the handler checks.
    Each(ResourceType, Operation),
    /// Several rights, or one of several, which the handler checks. The text is for the documentation.
    Rules(&'static str),
}

// Never inlined, because the code of all APIs would end up in one huge function.
#[inline(never)]
fn decode_kafka<M: Field>(input: &mut Decoder<'_>) -> Result<M, DecodeError> {
    M::decode(input)
}

#[inline(never)]
fn encode_kafka(body: &impl Field, out: &mut Encoder) {
    body.encode(out);
}

macro_rules! apis {
    ($(
        $(#[$attribute:meta])*
        $name:ident = $key:literal, $module:ident, message_pack $versions:expr
        $(, kafka $served:expr, advertised from $advertised:literal, flexible from $flexible:literal)?,
        needs $needs:expr;
    )*) => {
        /// An API's number. Those below 1000 are Kafka's; the others are Klamm's own.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        #[allow(missing_docs)] // Kafka's names.
        pub enum ApiKey {
            $($(#[$attribute])* $name = $key,)*
        }

        impl ApiKey {
            /// All APIs that this build serves.
            pub const ALL: &'static [ApiKey] = &[$($(#[$attribute])* ApiKey::$name,)*];

            /// The API with this number; `None` if this build doesn't know it.
            pub fn from_code(code: i16) -> Option<ApiKey> {
                match code {
                    $($(#[$attribute])* $key => Some(ApiKey::$name),)*
                    _ => None,
                }
            }

            /// The API's name in Kafka's documentation.
            pub fn name(self) -> &'static str {
                match self { $($(#[$attribute])* ApiKey::$name => stringify!($name),)* }
            }

            /// The supported versions in MessagePack.
            pub fn versions(self) -> RangeInclusive<i16> {
                match self { $($(#[$attribute])* ApiKey::$name => $versions,)* }
            }

            /// The rights that a caller needs.
            pub const fn needs(self) -> Needs {
                use Needs::{Cluster, Each, Nothing, Rules};
                use Operation::*;
                use ResourceType::{Group, Topic, TransactionalId};
                match self { $($(#[$attribute])* ApiKey::$name => $needs,)* }
            }

            fn kafka(self) -> Option<KafkaVersions> {
                match self {
                    $($(#[$attribute])* ApiKey::$name => {
                        None$(.or(Some(KafkaVersions {
                            served: $served,
                            advertised_from: $advertised,
                            flexible_from: $flexible,
                        })))?
                    })*
                }
            }
        }

        /// Visits every API of [`ApiKey::ALL`].
        #[cfg(test)]
        pub fn for_each_api(visitor: &mut impl ForEachApi) {
            $($(#[$attribute])* visitor.visit::<super::$module::Api>();)*
        }

        /// The request of any API.
        #[derive(Debug, Clone)]
        #[allow(missing_docs)] // One variant for each API.
        pub enum Request {
            $($(#[$attribute])* $name(super::$module::Request),)*
        }

        impl Request {
            /// The request's API.
            pub fn key(&self) -> ApiKey {
                match self { $($(#[$attribute])* Request::$name(_) => ApiKey::$name,)* }
            }

            /// Decodes a body in MessagePack. The error names the field.
            pub(super) fn decode(api: ApiKey, body: &[u8]) -> Result<Request, String> {
                match api {
                    $($(#[$attribute])* ApiKey::$name => decode_body(body).map(Request::$name),)*
                }
            }

            /// Decodes a body in Kafka's encoding, in the version that `input` is set to.
            pub(super) fn decode_kafka(
                api: ApiKey,
                input: &mut Decoder<'_>,
            ) -> Result<Request, DecodeError> {
                match api {
                    $($(#[$attribute])* ApiKey::$name => decode_kafka(input).map(Request::$name),)*
                }
            }
        }

        /// Only the body: the API's key is in the header.
        impl Serialize for Request {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self { $($(#[$attribute])* Request::$name(body) => body.serialize(serializer),)* }
            }
        }

        /// The response of any API.
        #[derive(Debug, Clone)]
        #[allow(missing_docs)] // One variant for each API.
        pub enum Response {
            $($(#[$attribute])* $name(super::$module::Response),)*
        }

        impl Response {
            /// The response's API.
            pub fn key(&self) -> ApiKey {
                match self { $($(#[$attribute])* Response::$name(_) => ApiKey::$name,)* }
            }

            /// The field `throttle_time_ms`, if the response has it.
            pub fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                match self { $($(#[$attribute])* Response::$name(body) => body.throttle_time_ms(),)* }
            }

            /// Encodes the body in Kafka's encoding, in the version that `out` is set to.
            pub(super) fn encode_kafka(&self, out: &mut Encoder) {
                match self { $($(#[$attribute])* Response::$name(body) => encode_kafka(body, out),)* }
            }
        }

        /// Only the body: the correlation ID in the header identifies the request.
        impl Serialize for Response {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self { $($(#[$attribute])* Response::$name(body) => body.serialize(serializer),)* }
            }
        }

        $(
            $(#[$attribute])*
            impl Api for super::$module::Api {
                const KEY: ApiKey = ApiKey::$name;
                type Request = super::$module::Request;
                type Response = super::$module::Response;
            }

            $(#[$attribute])*
            impl From<super::$module::Request> for Request {
                fn from(request: super::$module::Request) -> Request {
                    Request::$name(request)
                }
            }

            $(#[$attribute])*
            impl From<super::$module::Response> for Response {
                fn from(response: super::$module::Response) -> Response {
                    Response::$name(response)
                }
            }
        )*
    };
}

impl ApiKey {
    /// The supported versions in Kafka's encoding; `None` for an API that the Kafka listener doesn't
    /// serve.
    pub fn kafka_versions(self) -> Option<RangeInclusive<i16>> {
        self.kafka().map(|kafka| kafka.served)
    }

    /// The versions that the Kafka listener advertises in its response to ApiVersions.
    pub fn kafka_versions_advertised(self) -> Option<RangeInclusive<i16>> {
        let kafka = self.kafka()?;
        Some(kafka.advertised_from..=*kafka.served.end())
    }

    /// Whether Kafka's encoding of this version has compact lengths and tagged fields (KIP-482).
    pub fn is_flexible(self, version: i16) -> bool {
        self.kafka()
            .is_some_and(|kafka| version >= kafka.flexible_from)
    }
}

// Produce is advertised from 0: librdkafka 2.8 and older derive the supported codecs from versions 0
// to 2, and would otherwise silently send everything uncompressed (KAFKA-18659).
apis! {
    Produce = 0, produce, message_pack 0..=2, kafka 3..=13, advertised from 0, flexible from 9,
        needs Rules("Write Topic; for a transactional batch first Write TransactionalId; for copies also AlterConfigs Topic");
    Fetch = 1, fetch, message_pack 0..=0, kafka 4..=18, advertised from 4, flexible from 12,
        needs Each(Topic, Read);
    ListOffsets = 2, list_offsets, message_pack 0..=0, kafka 1..=11, advertised from 1, flexible from 6,
        needs Each(Topic, Describe);
    Metadata = 3, metadata, message_pack 0..=0, kafka 0..=13, advertised from 0, flexible from 9,
        needs Rules("Describe Topic; to create a topic also Create Cluster or Create Topic");
    OffsetCommit = 8, offset_commit, message_pack 0..=0, kafka 2..=10, advertised from 2, flexible from 8,
        needs Rules("Read Group, Read Topic");
    OffsetFetch = 9, offset_fetch, message_pack 0..=0, kafka 1..=10, advertised from 1, flexible from 6,
        needs Rules("Describe Group, Describe Topic");
    FindCoordinator = 10, find_coordinator, message_pack 0..=0, kafka 0..=6, advertised from 0, flexible from 3,
        needs Rules("Describe Group or Describe TransactionalId");
    JoinGroup = 11, join_group, message_pack 0..=0, kafka 0..=9, advertised from 0, flexible from 6,
        needs Each(Group, Read);
    Heartbeat = 12, heartbeat, message_pack 0..=0, kafka 0..=4, advertised from 0, flexible from 4,
        needs Each(Group, Read);
    LeaveGroup = 13, leave_group, message_pack 0..=0, kafka 0..=5, advertised from 0, flexible from 4,
        needs Each(Group, Read);
    SyncGroup = 14, sync_group, message_pack 0..=0, kafka 0..=5, advertised from 0, flexible from 4,
        needs Each(Group, Read);
    DescribeGroups = 15, describe_groups, message_pack 0..=0, kafka 0..=6, advertised from 0, flexible from 5,
        needs Each(Group, Describe);
    ListGroups = 16, list_groups, message_pack 0..=0, kafka 0..=5, advertised from 0, flexible from 3,
        needs Rules("Describe Cluster to see all groups, otherwise Describe Group");
    SaslHandshake = 17, sasl_handshake, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 2,
        needs Nothing;
    ApiVersions = 18, api_versions, message_pack 0..=0, kafka 0..=5, advertised from 0, flexible from 3,
        needs Nothing;
    CreateTopics = 19, create_topics, message_pack 0..=0, kafka 2..=7, advertised from 2, flexible from 5,
        needs Rules("Create Cluster or Create Topic; to see the configs DescribeConfigs Topic");
    DeleteTopics = 20, delete_topics, message_pack 0..=0, kafka 1..=6, advertised from 1, flexible from 4,
        needs Rules("Delete Cluster or Delete Topic");
    DeleteRecords = 21, delete_records, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 2,
        needs Each(Topic, Delete);
    InitProducerId = 22, init_producer_id, message_pack 0..=0, kafka 0..=5, advertised from 0, flexible from 2,
        needs Rules("Write TransactionalId; without one Write on any topic, or IdempotentWrite Cluster");
    OffsetForLeaderEpoch = 23, offset_for_leader_epoch, message_pack 0..=0, kafka 2..=4, advertised from 2, flexible from 4,
        needs Rules("ClusterAction Cluster or Describe Topic");
    AddPartitionsToTxn = 24, add_partitions_to_txn, message_pack 0..=0, kafka 0..=3, advertised from 0, flexible from 3,
        needs Rules("Write TransactionalId, Write Topic");
    AddOffsetsToTxn = 25, add_offsets_to_txn, message_pack 0..=0, kafka 0..=4, advertised from 0, flexible from 3,
        needs Rules("Write TransactionalId, Read Group");
    EndTxn = 26, end_txn, message_pack 0..=0, kafka 0..=5, advertised from 0, flexible from 3,
        needs Each(TransactionalId, Write);
    WriteTxnMarkers = 27, write_txn_markers, message_pack 0..=0, kafka 1..=2, advertised from 1, flexible from 1,
        needs Rules("Alter Cluster or ClusterAction Cluster");
    TxnOffsetCommit = 28, txn_offset_commit, message_pack 0..=0, kafka 0..=6, advertised from 0, flexible from 3,
        needs Rules("Write TransactionalId, Read Group, Read Topic");
    DescribeAcls = 29, describe_acls, message_pack 0..=0, kafka 1..=3, advertised from 1, flexible from 2,
        needs Cluster(Describe);
    CreateAcls = 30, create_acls, message_pack 0..=0, kafka 1..=3, advertised from 1, flexible from 2,
        needs Cluster(Alter);
    DeleteAcls = 31, delete_acls, message_pack 0..=0, kafka 1..=3, advertised from 1, flexible from 2,
        needs Cluster(Alter);
    DescribeConfigs = 32, describe_configs, message_pack 0..=0, kafka 1..=4, advertised from 1, flexible from 4,
        needs Rules("DescribeConfigs on the Topic or Group, otherwise on the Cluster");
    AlterConfigs = 33, alter_configs, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 2,
        needs Rules("AlterConfigs on the Topic or Group, otherwise on the Cluster");
    AlterReplicaLogDirs = 34, alter_replica_log_dirs, message_pack 0..=0, kafka 1..=2, advertised from 1, flexible from 2,
        needs Cluster(Alter);
    DescribeLogDirs = 35, describe_log_dirs, message_pack 0..=0, kafka 1..=5, advertised from 1, flexible from 2,
        needs Cluster(Describe);
    SaslAuthenticate = 36, sasl_authenticate, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 2,
        needs Nothing;
    CreatePartitions = 37, create_partitions, message_pack 0..=0, kafka 0..=3, advertised from 0, flexible from 2,
        needs Each(Topic, Alter);
    CreateDelegationToken = 38, create_delegation_token, message_pack 0..=0, kafka 1..=3, advertised from 1, flexible from 2,
        needs Nothing;
    RenewDelegationToken = 39, renew_delegation_token, message_pack 0..=0, kafka 1..=2, advertised from 1, flexible from 2,
        needs Nothing;
    ExpireDelegationToken = 40, expire_delegation_token, message_pack 0..=0, kafka 1..=2, advertised from 1, flexible from 2,
        needs Nothing;
    DescribeDelegationToken = 41, describe_delegation_token, message_pack 0..=0, kafka 1..=3, advertised from 1, flexible from 2,
        needs Nothing;
    DeleteGroups = 42, delete_groups, message_pack 0..=0, kafka 0..=3, advertised from 0, flexible from 2,
        needs Each(Group, Delete);
    ElectLeaders = 43, elect_leaders, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 2,
        needs Cluster(Alter);
    IncrementalAlterConfigs = 44, incremental_alter_configs, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 1,
        needs Rules("AlterConfigs on the Topic or Group, otherwise on the Cluster");
    AlterPartitionReassignments = 45, alter_partition_reassignments, message_pack 0..=1, kafka 0..=1, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    ListPartitionReassignments = 46, list_partition_reassignments, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Cluster(Describe);
    OffsetDelete = 47, offset_delete, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 1,
        needs Rules("Delete Group, Read Topic");
    DescribeClientQuotas = 48, describe_client_quotas, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 1,
        needs Cluster(DescribeConfigs);
    AlterClientQuotas = 49, alter_client_quotas, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 1,
        needs Cluster(AlterConfigs);
    DescribeUserScramCredentials = 50, describe_user_scram_credentials, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Cluster(Describe);
    AlterUserScramCredentials = 51, alter_user_scram_credentials, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    DescribeQuorum = 55, describe_quorum, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 0,
        needs Cluster(Describe);
    UpdateFeatures = 57, update_features, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    DescribeCluster = 60, describe_cluster, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 0,
        needs Nothing;
    DescribeProducers = 61, describe_producers, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Each(Topic, Read);
    UnregisterBroker = 64, unregister_broker, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    DescribeTransactions = 65, describe_transactions, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Rules("Describe TransactionalId; to see a topic Describe Topic");
    ListTransactions = 66, list_transactions, message_pack 0..=0, kafka 0..=2, advertised from 0, flexible from 0,
        needs Each(TransactionalId, Describe);
    ConsumerGroupHeartbeat = 68, consumer_group_heartbeat, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 0,
        needs Rules("Read Group, Describe Topic");
    ConsumerGroupDescribe = 69, consumer_group_describe, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 0,
        needs Rules("Describe Group, and Describe Topic for all assigned topics");
    GetTelemetrySubscriptions = 71, get_telemetry_subscriptions, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Nothing;
    PushTelemetry = 72, push_telemetry, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Nothing;
    ListConfigResources = 74, list_config_resources, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 0,
        needs Cluster(DescribeConfigs);
    DescribeTopicPartitions = 75, describe_topic_partitions, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Each(Topic, Describe);
    ShareGroupHeartbeat = 76, share_group_heartbeat, message_pack 0..=0, kafka 1..=1, advertised from 1, flexible from 0,
        needs Rules("Read Group, Describe Topic");
    ShareGroupDescribe = 77, share_group_describe, message_pack 0..=0, kafka 1..=1, advertised from 1, flexible from 0,
        needs Rules("Describe Group, and Describe Topic for all assigned topics");
    ShareFetch = 78, share_fetch, message_pack 0..=0, kafka 1..=2, advertised from 1, flexible from 0,
        needs Rules("Read Group, Read Topic");
    ShareAcknowledge = 79, share_acknowledge, message_pack 0..=0, kafka 1..=2, advertised from 1, flexible from 0,
        needs Rules("Read Group, Read Topic");
    AddRaftVoter = 80, add_raft_voter, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    RemoveRaftVoter = 81, remove_raft_voter, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    StreamsGroupHeartbeat = 88, streams_group_heartbeat, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 0,
        needs Rules("Read Group, Describe Topic; for missing internal topics Create Cluster or Create Topic");
    StreamsGroupDescribe = 89, streams_group_describe, message_pack 0..=0, kafka 0..=1, advertised from 0, flexible from 0,
        needs Rules("Describe Group, and Describe Topic for all topics of its topology");
    DescribeShareGroupOffsets = 90, describe_share_group_offsets, message_pack 0..=1, kafka 0..=1, advertised from 0, flexible from 0,
        needs Rules("Describe Group, Describe Topic");
    AlterShareGroupOffsets = 91, alter_share_group_offsets, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Rules("Read Group, Read Topic");
    DeleteShareGroupOffsets = 92, delete_share_group_offsets, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Rules("Delete Group, Read Topic");
    UnregisterController = 94, unregister_controller, message_pack 0..=0, kafka 0..=0, advertised from 0, flexible from 0,
        needs Cluster(Alter);
    DescribeActors = 1000, describe_actors, message_pack 0..=0,
        needs Cluster(Describe);
    #[cfg(feature = "chaos")]
    InjectFault = 1001, inject_fault, message_pack 0..=0,
        needs Cluster(Alter);
    ReadmitVoter = 1002, readmit_voter, message_pack 0..=0,
        needs Cluster(Alter);
    ExplainAccess = 1003, explain_access, message_pack 0..=1,
        needs Rules("Describe Cluster, unless callers ask about themselves");
    ListDenials = 1004, list_denials, message_pack 0..=0,
        needs Cluster(Describe);
    AlterRoles = 1005, alter_roles, message_pack 0..=0,
        needs Cluster(Alter);
    DescribeRoles = 1006, describe_roles, message_pack 0..=0,
        needs Cluster(Describe);
    CreateToken = 1007, create_token, message_pack 0..=0,
        needs Rules("Alter Cluster, unless callers ask for a token of their own without roles");
    RevokeTokens = 1008, revoke_tokens, message_pack 0..=0,
        needs Cluster(Alter);
    DescribeBalance = 1009, describe_balance, message_pack 0..=0,
        needs Cluster(Describe);
    DescribeUsage = 1010, describe_usage, message_pack 0..=0,
        needs Rules("Describe Topic for each that it lists, and Describe Cluster for the disk and the clients");
    DescribeHistory = 1011, describe_history, message_pack 0..=0,
        needs Rules("Describe Topic for a topic, otherwise Describe Cluster");
    DescribeGroupHistory = 1012, describe_group_history, message_pack 0..=0,
        needs Rules("Describe Group; it is empty without Describe on all its topics");
    InspectActors = 1013, inspect_actors, message_pack 0..=0,
        needs Cluster(Describe);
    DescribeTraces = 1014, describe_traces, message_pack 0..=0,
        needs Cluster(Describe);
    ActAs = 1015, act_as, message_pack 0..=0,
        needs Rules("only for the nodes of the cluster");
    ListLags = 1016, list_lags, message_pack 0..=0,
        needs Rules("Describe Group for each that it lists, and Describe on all its topics");
    DescribeIntegrity = 1017, describe_integrity, message_pack 0..=0,
        needs Cluster(Describe);
    VerifyLog = 1018, verify_log, message_pack 0..=0,
        needs Cluster(Alter);
    DescribeRemote = 1019, describe_remote, message_pack 0..=0,
        needs Rules("Describe Topic for each that it lists; Describe Cluster for the problems");
    StartBackup = 1020, start_backup, message_pack 0..=0,
        needs Cluster(Alter);
    Restore = 1021, restore, message_pack 0..=0,
        needs Cluster(Alter);
    DescribeClientMetrics = 1022, describe_client_metrics, message_pack 0..=0,
        needs Cluster(Describe);
    DescribeBackup = 1023, describe_backup, message_pack 0..=0,
        needs Cluster(Describe);
    ListRestorePoints = 1024, list_restore_points, message_pack 0..=0,
        needs Cluster(Describe);
    CheckBackup = 1025, check_backup, message_pack 0..=0,
        needs Cluster(Describe);
    EraseBackup = 1026, erase_backup, message_pack 0..=0,
        needs Cluster(Alter);
    RestoreBackup = 1027, restore_backup, message_pack 0..=0,
        needs Cluster(Alter);
    ChooseLeader = 1028, choose_leader, message_pack 0..=0,
        needs Cluster(Alter);
    PrepareQueue = 1029, prepare_queue, message_pack 0..=0,
        needs Rules("Read Group, Read Topic");
}
