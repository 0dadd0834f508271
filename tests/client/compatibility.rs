//! A program written against `klamm::client` of commit 66d215b or 477a72e compiles and runs.
//!
//! The lists are the whole interface of those commits. If one no longer compiles, change the library and not the list.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::{Debug, Display};
use std::future::Future;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use klamm::client::*;
use klamm::model::{
    Acl, AclFilter, BrokerId, DirectoryId, ErrorCode, Host, LeaderEpoch, Offset, Operation,
    PatternFilter, PatternType, Permission, Principal, ProducerIdentity, Resource as AclResource,
    ResourceType, RoleChange, Timestamp, TopicId,
};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm::protocol::{
    Opaque, consumer_group_describe, describe_actors, describe_cluster, describe_configs,
    describe_groups, describe_quorum, list_groups,
};
use klamm::record::{
    Attributes, BatchHeader, Codec, Header, Headers, RecordError, RecordFault, RecordView,
    RefusedRecord, RefusedRecords,
};
use klamm_harness::{Node, WAIT_MAX};

type Answer<T> = Result<T, ClientError>;

/// A value for code that is only compiled.
fn any<T>() -> T {
    unreachable!()
}

/// Each struct has these fields and no others, so that a literal without `..` compiles.
macro_rules! structs {
    ($($($name:ident)::+ { $($field:ident: $kind:ty),* })*) => {
        $(let _ = || $($name)::+ { $($field: any::<$kind>()),* };)*
    };
}

/// Each enum has these variants and no others, so that a `match` without `_` compiles.
macro_rules! enums {
    ($($name:ident { $($variant:ident $({ $($field:tt: $kind:ty),* })?),* })*) => {$(
        $(let _ = || $name::$variant { $($($field: any::<$kind>()),*)? };)*
        let _ = |value: $name| match value { $($name::$variant { .. } => ()),* };
    )*};
}

/// Each receiver has these methods.
macro_rules! methods {
    ($($receiver:ty { $($name:ident($($argument:ty),*) $(.$wait:tt)? -> $output:ty;)* })*) => {
        $($(let _ = || async {
            let _: $output = any::<$receiver>().$name($(any::<$argument>()),*) $(.$wait)?;
        };)*)*
    };
}

/// Each type has the traits in the brackets.
macro_rules! traits {
    ($([$($bounds:tt)*] $($name:ty),*;)*) => {$({
        fn has<T: $($bounds)*>() {}
        $(has::<$name>();)*
    })*};
}

#[test]
fn record_errors_that_are_no_longer_returned_remain() {
    let (keyless, late) = (
        RecordError::Keyless(0),
        RecordError::Timestamp(Timestamp(0)),
    );
    assert_eq!(keyless.code(), ErrorCode::InvalidRecord);
    assert_eq!(late.code(), ErrorCode::InvalidTimestamp);
}

#[test]
fn structs_keep_their_fields() {
    structs! {
        ClientConfig {
            bootstrap: String, client_id: String, request_timeout: Duration, connect_timeout: Duration,
            retry_backoff: Duration, retry_backoff_max: Duration, in_flight_max: usize, metadata_age_max: Duration
        }
        ProducerConfig {
            acks: Acks, idempotence: Idempotence, codec: Codec, batch_bytes: usize, linger: Duration,
            in_flight_max: usize, buffer_bytes: usize, record_bytes_max: usize, delivery_timeout: Duration,
            replication_timeout: Duration, delivery_listener: Option<DeliveryListener>
        }
        ProducerRecord {
            topic: &'static str, partition: Option<i32>, key: Option<&'static [u8]>, value: Option<&'static [u8]>,
            headers: &'static [Header<'static>], timestamp: Option<Timestamp>
        }
        ProducerStats { acknowledged: u64, failed: u64, batches: u64, bytes: u64, retries: u64 }
        Delivery { partition: i32, offset: Offset, timestamp: Timestamp }
        BatchOutcome {
            topic: Arc<str>, partition: i32, records: usize, bytes: usize, took: Duration,
            result: Result<Offset, ProduceError>
        }
        ConsumerConfig {
            offset_reset: OffsetReset, client_rack: Option<String>, max_wait: Duration, fetch_bytes_max: i32,
            partition_bytes_max: i32, buffer_bytes: usize, poll_bytes_max: usize, records_bytes_max: usize,
            unknown_topic_timeout: Duration, retry_timeout: Duration
        }
        GroupConfig {
            group_id: String, instance_id: Option<String>, session_timeout: Duration, heartbeat_interval: Duration,
            max_poll_interval: Duration, assignors: Vec<Assignor>, commits: Commits
        }
        NewTopic {
            name: String, partitions: Option<i32>, replication_factor: Option<i16>, configs: Vec<(String, String)>,
            assignments: Vec<Vec<BrokerId>>
        }
        BrokerAddress { id: BrokerId, host: String, port: u16, rack: Option<String> }
        TopicMetadata { name: Arc<str>, id: TopicId, is_internal: bool, partitions: Vec<PartitionMetadata> }
        PartitionMetadata {
            index: i32, leader: Option<BrokerId>, leader_epoch: LeaderEpoch, replicas: Vec<BrokerId>,
            in_sync: Vec<BrokerId>, offline: Vec<BrokerId>, error_code: ErrorCode
        }
        GroupMembers { group_id: String, state: String, protocol: String, members: Vec<GroupMember> }
        GroupMember {
            member_id: String, instance_id: Option<String>, client_id: String, host: String, epoch: Option<i32>,
            owns: BTreeSet<TopicPartition>
        }
        PartitionLag {
            topic: Arc<str>, partition: i32, member_id: Option<String>, committed: Option<Offset>,
            end: Answer<Offset>, behind: Option<Duration>
        }
        PartitionTarget { topic: String, partition: i32, replicas: Option<Vec<BrokerId>> }
        PartitionOutcome { topic: String, partition: i32, result: Answer<()> }
        Reassigning {
            topic: String, partition: i32, replicas: Vec<BrokerId>, adding: Vec<BrokerId>, removing: Vec<BrokerId>
        }
        Header { key: &'static str, value: Option<&'static [u8]> }
        RecordView {
            offset: Offset, timestamp: Timestamp, key: Option<&'static [u8]>, value: Option<&'static [u8]>,
            headers: Headers<'static>
        }
        BatchHeader {
            base_offset: Offset, batch_length: i32, leader_epoch: LeaderEpoch, magic: i8, crc: u32, attributes: Attributes,
            last_offset_delta: i32, base_timestamp: Timestamp, max_timestamp: Timestamp, producer_id: i64,
            producer_epoch: i16, base_sequence: i32, record_count: i32
        }
        RefusedRecord { index: i32, fault: RecordFault }
        TransactionConfig { transactional_id: Option<String>, timeout: Duration }
        ProducerIdentity { id: i64, epoch: i16 }
        Acl {
            resource_type: ResourceType, pattern_type: PatternType, resource_name: String, principal: Principal,
            host: Host, operation: Operation, permission: Permission
        }
        AclFilter {
            resource_type: Option<ResourceType>, pattern: PatternFilter, resource_name: Option<String>,
            principal: Option<String>, host: Option<Host>, operation: Option<Operation>, permission: Option<Permission>
        }
        AclResource { kind: ResourceType, name: &'static str }
        Explanation {
            principal: Principal, address: IpAddr, allowed: bool, enforced: bool, reason: String, acl: Option<Acl>,
            nearest: Option<(Acl, String)>, role: Option<String>
        }
        Denials { listed: Vec<Denial>, unlisted: u64 }
        Denial {
            principal: Principal, operation: Operation, resource_type: ResourceType, resource_name: String, count: u64
        }
        User { name: String, mechanisms: BTreeMap<ScramMechanism, i32> }
        Role { name: String, members: Vec<Principal> }
        RoleChange { role: String, member: Principal, is_member: bool }
        NewToken { user: Option<String>, roles: Vec<String>, lifetime: Option<Duration> }
        Token { secret: String, expires: Timestamp }
        EntityQuotas { entity: QuotaEntity, limits: BTreeMap<QuotaKind, f64> }
    }
    // These two may gain fields.
    let _ = |it: TransactionDescription| -> (String, BrokerId, String, ProducerIdentity) {
        let _: (Duration, Option<Timestamp>, bool) = (it.timeout, it.started_at, it.timed_out);
        let _: BTreeSet<TopicPartition> = it.partitions;
        (it.transactional_id, it.coordinator, it.state, it.producer)
    };
    let _ = |it: OpenTransaction| -> (Arc<str>, i32, ProducerIdentity, Offset) {
        let _: (Timestamp, i32) = (it.last_timestamp, it.coordinator_epoch);
        (it.topic, it.partition, it.producer, it.first_offset)
    };
}

/// An API version with more fields needs a struct of its own for the wire, from which `Admin` makes these.
#[test]
fn responses_that_the_admin_returns_keep_their_fields() {
    use consumer_group_describe::{Assignment, Member, TopicPartitions};
    use describe_cluster::DescribeClusterBroker;
    use describe_configs::DescribeConfigsSynonym;
    use describe_groups::DescribedGroupMember;
    use describe_quorum::ReplicaState;

    structs! {
        consumer_group_describe::DescribedGroup {
            error_code: ErrorCode, error_message: Option<String>, group_id: String, group_state: String,
            group_epoch: i32, assignment_epoch: i32, assignor_name: String, members: Vec<Member>,
            authorized_operations: i32
        }
        Member {
            member_id: String, instance_id: Option<String>, rack_id: Option<String>, member_epoch: i32,
            client_id: String, client_host: String, subscribed_topic_names: Vec<String>,
            subscribed_topic_regex: Option<String>, assignment: Assignment, target_assignment: Assignment,
            member_type: i8
        }
        Assignment { topic_partitions: Vec<TopicPartitions> }
        TopicPartitions { topic_id: TopicId, topic_name: String, partitions: Vec<i32> }
        describe_actors::ActorDescription {
            kind: String, name: String, state: String, mailbox_depth: u64, messages_handled: u64, restarts: u64,
            age_ms: i64, detail: String
        }
        describe_cluster::Response {
            throttle_time_ms: i32, error_code: ErrorCode, error_message: Option<String>, endpoint_type: i8,
            cluster_id: String, controller_id: BrokerId, brokers: Vec<DescribeClusterBroker>,
            cluster_authorized_operations: i32
        }
        DescribeClusterBroker {
            broker_id: BrokerId, host: String, port: i32, rack: Option<String>, is_fenced: bool, process_id: u32,
            uptime_ms: i64, software_version: String
        }
        describe_configs::DescribeConfigsResourceResult {
            name: String, value: Option<String>, read_only: bool, config_source: i8, is_sensitive: bool,
            synonyms: Vec<DescribeConfigsSynonym>, config_type: i8, documentation: Option<String>
        }
        DescribeConfigsSynonym { name: String, value: Option<String>, source: i8 }
        describe_groups::DescribedGroup {
            error_code: ErrorCode, error_message: Option<String>, group_id: String, group_state: String,
            protocol_type: String, protocol_data: String, members: Vec<DescribedGroupMember>, authorized_operations: i32
        }
        DescribedGroupMember {
            member_id: String, group_instance_id: Option<String>, client_id: String, client_host: String,
            member_metadata: Opaque, member_assignment: Opaque
        }
        describe_quorum::DescribedPartition {
            partition_index: i32, error_code: ErrorCode, error_message: Option<String>, leader_id: BrokerId,
            leader_epoch: i32, high_watermark: i64, current_voters: Vec<ReplicaState>, observers: Vec<ReplicaState>
        }
        ReplicaState {
            replica_id: BrokerId, replica_directory_id: DirectoryId, log_end_offset: i64,
            last_fetch_timestamp: Timestamp, last_caught_up_timestamp: Timestamp
        }
        list_groups::ListedGroup { group_id: String, protocol_type: String, group_state: String, group_type: String }
    }
}

#[test]
fn enums_keep_their_variants() {
    enums! {
        Acks { None, Leader, All }
        Idempotence { Automatic, Enabled, Disabled }
        StartAt { Beginning, End, Offset { 0: Offset }, Time { 0: Timestamp } }
        OffsetReset { Error, Earliest, Latest }
        Assignor { CooperativeSticky, Range, RoundRobin }
        Commits { Automatic { 0: Duration }, Explicit }
        Election { Preferred, Unclean }
        Resource { Topic { 0: String }, Broker { 0: BrokerId } }
        ClientError {
            Connect { address: String, reason: String },
            NoBroker { addresses: String, reason: String },
            ConnectionLost { address: String, reason: String },
            Timeout { address: String, api: &'static str, after: Duration },
            Refused { address: String, api: &'static str, code: ErrorCode, message: String },
            UnsupportedApi { address: String, api: &'static str },
            Garbled { address: String, api: &'static str, reason: String },
            ForeignCluster { address: String, is: String, expected: String },
            Topic { topic: String, code: ErrorCode, message: String },
            Partition { topic: String, partition: i32, code: ErrorCode, message: String },
            OffsetOutOfRange { topic: String, partition: i32, offset: Offset },
            NoCommittedOffset { group: String, topic: String, partition: i32 },
            Corrupt { topic: String, partition: i32, offset: Offset, next_offset: Offset, error: RecordError },
            Invalid { 0: String }
        }
        ProduceError {
            Client { 0: ClientError },
            RecordTooLarge { size: usize, size_max: usize },
            Refused { topic: String, partition: i32, code: ErrorCode, message: String },
            DeliveryTimeout { topic: String, partition: i32, after: Duration, last_error: String },
            Fatal { topic: String, partition: i32, code: ErrorCode, message: String },
            Closed
        }
        Codec { None, Gzip, Snappy, Lz4, Zstd }
        RecordError {
            TooShort { have: usize }, Length { says: i64, have: usize }, Magic { 0: i8 }, Checksum { says: u32, is: u32 },
            UnknownCodec { 0: i16 }, Invalid { 0: String }, Refused { 0: RefusedRecords }, Transactional,
            TooLarge { size: usize, size_max: usize }, Compression { 0: String }, Expands { bytes_max: usize },
            Keyless { 0: i32 }, Timestamp { 0: Timestamp }
        }
        RecordFault {
            NoKey, Timestamp { timestamp: Timestamp, earliest: Timestamp, latest: Timestamp }, AppendTime,
            Schema { 0: String }
        }
        AlterConfigOp { Set, Delete, Append, Subtract }
        Isolation { ReadUncommitted, ReadCommitted }
        ScramMechanism { Sha256, Sha512 }
        Operation {
            All, Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs,
            IdempotentWrite, CreateTokens, DescribeTokens, TwoPhaseCommit
        }
        ResourceType { Topic, Group, Cluster, TransactionalId, DelegationToken, User }
        PatternType { Literal, Prefixed }
        PatternFilter { Any, Match, Only { 0: PatternType } }
        Permission { Deny, Allow }
        QuotaKind { ProducerByteRate, ConsumerByteRate, RequestPercentage, ControllerMutationRate, ConnectionCreationRate }
        QuotaEntity {
            User { 0: Option<String> }, UserAndClient { 0: Option<String>, 1: Option<String> },
            Client { 0: Option<String> }, Address { 0: Option<IpAddr> }
        }
    }
    // It may gain variants.
    let _ = || {
        use TransactionError::*;
        let _: [fn(ClientError) -> _; 4] =
            [NotBegun, OffsetsFailed, OutcomeUnknown, AbortUnconfirmed];
        let _ = SendFailed(any::<ProduceError>());
        let _ = TimedOut {
            timeout: any::<Duration>(),
        };
        let _ = Fenced {
            transactional_id: any::<String>(),
        };
        let _ = Aborted {
            reason: any::<String>(),
        };
    };
}

#[test]
fn clients_producers_and_consumers_keep_their_methods() {
    methods! {
        &Client {
            producer(ProducerConfig) -> Producer;
            consumer(ConsumerConfig) -> Consumer;
            consumer_with_isolation(ConsumerConfig, Isolation) -> Consumer;
            transactional_producer(ProducerConfig, TransactionConfig) -> Producer;
            appender(&str, i32) -> Appender;
            admin() -> Admin;
            cluster_id() -> String;
            topic(&str).await -> Answer<Arc<TopicMetadata>>;
        }
        &Producer {
            send(ProducerRecord<'_>).await -> Result<DeliveryFuture, ProduceError>;
            flush().await -> ();
            close().await -> ();
            stats() -> ProducerStats;
            first_error() -> Option<ProduceError>;
            begin().await -> Result<Transaction, TransactionError>;
        }
        &Transaction {
            transactional_id() -> &str;
            send(ProducerRecord<'_>).await -> Result<DeliveryFuture, TransactionError>;
            send_offsets(&Consumer).await -> Result<(), TransactionError>;
            send_chosen_offsets(&Consumer, &GroupOffsets).await -> Result<(), TransactionError>;
            send_group_offsets(&str, &GroupOffsets).await -> Result<(), TransactionError>;
        }
        Transaction { commit().await -> Result<(), TransactionError>; abort().await -> Result<(), TransactionError>; }
        &mut Appender { append(Offset, &[ProducerRecord<'_>]).await -> Answer<Offset>; }
        &Consumer {
            assignment() -> Vec<TopicPartition>;
            position(&str, i32) -> Option<Offset>;
            high_watermark(&str, i32) -> Option<Offset>;
            end_offset(&str, i32) -> Option<Offset>;
        }
        &mut Consumer {
            assign(&str, i32, StartAt).await -> Answer<()>;
            assign_topic(&str, StartAt).await -> Answer<Vec<i32>>;
            unassign(&str, i32) -> ();
            seek(&str, i32, StartAt).await -> Answer<()>;
            poll(Duration).await -> Answer<Batches>;
            subscribe(Vec<&str>, GroupConfig) -> Answer<()>;
            subscribe_with(Vec<&str>, GroupConfig, Listener) -> Answer<()>;
            unsubscribe().await -> Answer<()>;
            rewind().await -> Answer<()>;
            commit().await -> Answer<()>;
            commit_offsets(&GroupOffsets).await -> Answer<()>;
        }
        Consumer { close().await -> Answer<()>; leave().await -> (); }
        &Batches { is_empty() -> bool; records_len() -> usize; iter() -> std::slice::Iter<'_, FetchedBatch>; }
        &FetchedBatch {
            topic() -> &Arc<str>;
            partition() -> i32;
            header() -> &BatchHeader;
            len() -> usize;
            is_empty() -> bool;
            records() -> FetchedRecords<'_>;
        }
        Assignor { name() -> &'static str; }
        &TopicMetadata { partition(i32) -> Option<&PartitionMetadata>; }
        &ClientError { is_retriable() -> bool; code() -> Option<ErrorCode>; }
        &ProduceError { is_retriable() -> bool; }
        &TransactionError { is_retriable() -> bool; is_outcome_unknown() -> bool; }
        Security {
            with_tls(ClientTls) -> Security;
            with_credentials(Credentials) -> Security;
            with_token_file(&str) -> Answer<Security>;
        }
        &Security { tls() -> Option<&ClientTls>; credentials() -> Option<&Credentials>; }
        ClientTls { with_certificate(&str, &str) -> Result<ClientTls, TlsError>; }
    }
    let _ = || async {
        let _: Answer<Client> = Client::connect_with("", Security::default()).await;
        let _: [Result<ClientTls, TlsError>; 2] =
            [ClientTls::trusting(""), ClientTls::trusting_system()];
        let _: (Answer<String>, Answer<&str>) = (read_token(""), parse_token(""));
        let _: Credentials = Credentials::tokens_from(String::new);
    };
    let _: fn() -> ClientTls = ClientTls::unverified;
    let _: fn(ScramMechanism, &str, &str) -> Credentials = Credentials::scram;
    let _: fn(&str, &str) -> Credentials = Credentials::plain;
    let _: fn(&str) -> Credentials = Credentials::token;
    let _: &dyn RebalanceListener = &DefaultListener;
    let _: [Assignor; 3] = Assignor::ALL;
    let _: fn(&[u8]) -> u32 = murmur2;
    let _: fn(&[u8], i32) -> i32 = partition_of_key;
}

#[test]
fn the_admin_keeps_its_methods() {
    methods! {
        &Admin {
            create_topic(&NewTopic).await -> Answer<()>;
            delete_topic(&str).await -> Answer<()>;
            list_topics().await -> Answer<Vec<TopicMetadata>>;
            newest_topics().await -> Answer<Vec<TopicMetadata>>;
            describe_topic(&str).await -> Answer<TopicMetadata>;
            create_partitions(&str, i32).await -> Answer<()>;
            describe_configs(&Resource).await -> Answer<Vec<describe_configs::DescribeConfigsResourceResult>>;
            alter_configs(&Resource, &[ConfigChange]).await -> Answer<()>;
            delete_records(&str, i32, Offset).await -> Answer<Offset>;
            list_offsets(&str, Timestamp).await -> Answer<Vec<(i32, Offset)>>;
            list_offset(&str, i32, Timestamp).await -> Answer<Offset>;
            find_offsets(BTreeMap<TopicPartition, Timestamp>).await -> BTreeMap<TopicPartition, Answer<Offset>>;
            describe_cluster().await -> Answer<describe_cluster::Response>;
            describe_brokers(Duration).await -> Answer<describe_cluster::Response>;
            describe_actors(Option<BrokerId>, Option<&str>).await -> Answer<Vec<describe_actors::ActorDescription>>;
            describe_quorum().await -> Answer<describe_quorum::DescribedPartition>;
            readmit_voter(BrokerId, &str).await -> Answer<()>;
            unregister_broker(BrokerId).await -> Answer<()>;
            elect_leaders(Election, Option<&[(String, i32)]>).await -> Answer<Vec<PartitionOutcome>>;
            reassign_partitions(&[PartitionTarget]).await -> Answer<Vec<PartitionOutcome>>;
            list_reassignments().await -> Answer<Vec<Reassigning>>;
            list_groups().await -> Answer<Vec<list_groups::ListedGroup>>;
            describe_group(&str).await -> Answer<describe_groups::DescribedGroup>;
            describe_consumer_group(&str).await -> Answer<consumer_group_describe::DescribedGroup>;
            group_members(&str).await -> Answer<Option<GroupMembers>>;
            group_lag(&GroupMembers).await -> Answer<Vec<PartitionLag>>;
            group_offsets(&str).await -> Answer<GroupOffsets>;
            set_group_offsets(&str, &GroupOffsets).await -> Answer<()>;
            delete_group(&str).await -> Answer<()>;
            inject_fault(Option<BrokerId>, &str, &str, &str, Duration).await -> Answer<()>;
            fill_disk(Option<BrokerId>, Option<u64>).await -> Answer<()>;
            list_transactions(Option<Duration>).await -> Answer<Vec<TransactionDescription>>;
            transactions_of(&BTreeSet<i64>).await -> Answer<Vec<TransactionDescription>>;
            describe_transaction(&str).await -> Answer<Option<TransactionDescription>>;
            fence_producer(&TransactionDescription).await -> Answer<()>;
            open_transactions(&BTreeSet<TopicPartition>).await -> Answer<Vec<OpenTransaction>>;
            hanging_among(Vec<OpenTransaction>).await -> Answer<Vec<OpenTransaction>>;
            abort_in_partition(&OpenTransaction).await -> Answer<()>;
            list_users().await -> Answer<Vec<User>>;
            describe_user(&str).await -> Answer<Option<User>>;
            set_password(&str, &str).await -> Answer<()>;
            delete_user(&str).await -> Answer<bool>;
            create_token(&NewToken).await -> Answer<Token>;
            revoke_tokens().await -> Answer<()>;
            alter_roles(&[RoleChange]).await -> Answer<Vec<bool>>;
            describe_roles(Option<&str>, Option<&Principal>).await -> Answer<Vec<Role>>;
            create_acls(&[Acl]).await -> Answer<()>;
            describe_acls(&AclFilter).await -> Answer<Vec<Acl>>;
            delete_acls(&AclFilter).await -> Answer<Vec<Acl>>;
            explain_access(Option<&Principal>, Option<IpAddr>, Operation, AclResource<'_>).await -> Answer<Explanation>;
            explain_access_with_roles(Option<&Principal>, &[String], Option<IpAddr>, Operation, AclResource<'_>).await
                -> Answer<Explanation>;
            list_denials(BrokerId, Option<&Principal>).await -> Answer<Denials>;
            list_quotas(Option<&QuotaEntity>).await -> Answer<Vec<EntityQuotas>>;
            describe_quotas(&QuotaEntity).await -> Answer<BTreeMap<QuotaKind, f64>>;
            alter_quotas(&QuotaEntity, &[(QuotaKind, Option<f64>)]).await -> Answer<()>;
        }
        Admin { with_isolation(Isolation) -> Admin; }
        &TransactionDescription { is_open() -> bool; }
        &OpenTransaction { is_part_of(&TransactionDescription) -> bool; }
        &PartitionLag { records() -> Option<i64>; }
    }
}

#[test]
fn types_keep_their_traits() {
    traits! {
        [Debug + Send] Consumer, DeliveryFuture, Transaction, Appender;
        [Clone + Debug + Send + Sync]
            Client, Admin, Producer, ClientConfig, ProducerConfig, ConsumerConfig, GroupConfig, BatchOutcome, Batches,
            FetchedBatch, TransactionConfig, Security, Credentials, ClientTls, Token, EntityQuotas;
        [Clone + Debug + Eq]
            NewTopic, Resource, BrokerAddress, TopicMetadata, PartitionMetadata, GroupMembers, GroupMember,
            PartitionLag, PartitionTarget, PartitionOutcome, Reassigning, TransactionDescription, OpenTransaction, User,
            Role, NewToken, Explanation, Denials, Denial, QuotaEntity;
        [Copy + Debug + Eq]
            Acks, Idempotence, ProducerStats, Delivery, StartAt, OffsetReset, Assignor, Commits, Election, Isolation,
            ScramMechanism, QuotaKind;
        [Copy + Debug] ProducerRecord<'static>;
        [Default]
            ClientConfig, ProducerConfig, ConsumerConfig, GroupConfig, NewTopic, Batches, Acks, Idempotence,
            OffsetReset, ProducerStats, TransactionConfig, Security, NewToken, AclFilter;
        [Error + Clone + Eq + Send + Sync] ClientError, ProduceError, TransactionError, TlsError;
        [Display] BrokerAddress;
        [From<&'static str>] ClientConfig, GroupConfig, TransactionConfig;
        [From<ClientError>] ProduceError;
        [Future<Output = Result<Delivery, ProduceError>>] DeliveryFuture;
        [IntoIterator<Item = FetchedBatch>] Batches;
        [Clone + Debug + Iterator<Item = RecordView<'static>>] FetchedRecords<'static>;
        // The aliases.
        [Into<(Arc<str>, i32)>] TopicPartition;
        [Into<(String, AlterConfigOp, Option<String>)>] ConfigChange;
        [Into<BTreeMap<(String, i32), Offset>>] GroupOffsets;
    }
}

/// No method is required.
struct DefaultListener;

impl RebalanceListener for DefaultListener {}

struct Listener;

impl RebalanceListener for Listener {
    fn on_joined(&mut self, _: &str, _: i32) {}

    fn on_assigned(&mut self, _: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        BTreeMap::new()
    }

    fn on_revoked(&mut self, _: &[TopicPartition]) -> BTreeMap<TopicPartition, Offset> {
        BTreeMap::new()
    }

    fn on_lost(&mut self, _: &[TopicPartition]) {}
}

#[tokio::test]
async fn a_program_produces_consumes_and_commits() -> Result<(), Box<dyn Error>> {
    let broker = Node::start();
    let client = Client::connect(broker.address.as_str()).await?;
    super::create(&client, "orders", 1).await;

    let producer = client.producer(ProducerConfig {
        delivery_listener: Some(Arc::new(|_: &BatchOutcome| {})),
        ..ProducerConfig::default()
    });
    let record = ProducerRecord::to("orders")
        .partition(0)
        .key(b"alice")
        .value(b"one coffee")
        .headers(&[])
        .timestamp(Timestamp::now());
    assert_eq!(producer.send(record).await?.await?.offset, Offset(0));

    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerConfig::default()
    });
    consumer.subscribe_with(["orders"], "baristas", Listener)?;
    let mut values = Vec::new();
    for batch in &consumer.poll(WAIT_MAX).await? {
        values.extend(batch.records().map(|it| it.value.unwrap().to_vec()));
    }
    assert_eq!(values, [b"one coffee".to_vec()]);
    consumer.commit().await?;
    consumer.close().await?;
    let committed = GroupOffsets::from([(("orders".into(), 0), Offset(1))]);
    assert_eq!(client.admin().group_offsets("baristas").await?, committed);
    Ok(())
}

/// Items outside the client that have moved, under the paths that those commits gave them.
#[allow(unused_imports)]
mod former_paths {
    use klamm::actors::group_coordinator::{OFFSETS_TOPIC, is_internal_topic};
    use klamm::actors::peer::Services;
    use klamm::api::{ListenerSettings, quotas::Throttle};
    use klamm::api::{audit::Audit, authentication::Authenticator, authorization::Authorizer};
    use klamm::engine::{metadata::SCHEMAS_TOPIC, transaction::TRANSACTIONS_TOPIC};
    use klamm::protocol::FRAME_BYTES_MAX_UNGREETED;
    use klamm::protocol::kafka::{decode_nullable_struct, encode_nullable_struct};
}

/// What the stable libraries of commit d3d06f3c re-export from other crates. `.ci/semver` can't see these.
#[allow(unused_imports)]
mod reexports {
    use klamm::client::{
        ClientTls, Credentials, Isolation, QuotaEntity, QuotaKind, ScramMechanism, TlsError,
        TlsFile,
    };
    use klamm::serdes::{
        AvroJson, Login, RecordPart, Reference, Schema, SchemaError, SchemaIdentifier, SchemaType,
    };
    use klamm_streams::{Client, Timestamp, client, format::RecordView};
}
