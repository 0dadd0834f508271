//! A program written against `klamm::client` of commit 66d215b compiles and runs.
//!
//! The lists are the whole interface of that commit. If one no longer compiles, change the library and not the list.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::{Debug, Display};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use klamm::client::{
    murmur2, partition_of_key, Acks, Admin, Assignor, BatchOutcome, Batches, BrokerAddress, Client,
    ClientConfig, ClientError, Commits, ConfigChange, Consumer, ConsumerConfig, Delivery,
    DeliveryFuture, DeliveryListener, Election, FetchedBatch, FetchedRecords, GroupConfig,
    GroupMember, GroupMembers, GroupOffsets, Idempotence, NewTopic, OffsetReset, PartitionLag,
    PartitionMetadata, PartitionOutcome, PartitionTarget, ProduceError, Producer, ProducerConfig,
    ProducerRecord, ProducerStats, Reassigning, RebalanceListener, Resource, StartAt,
    TopicMetadata, TopicPartition,
};
use klamm::model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicId};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm::protocol::{
    consumer_group_describe, describe_actors, describe_cluster, describe_configs, describe_groups,
    describe_quorum, list_groups,
};
use klamm::record::{BatchHeader, Codec, Header, RecordError, RecordView};
use klamm_harness::{Node, WAIT_MAX};

type Answer<T> = Result<T, ClientError>;

/// A value for code that is only compiled.
fn any<T>() -> T {
    unreachable!()
}

/// Each struct has these fields and no others, so that a literal without `..` compiles.
macro_rules! structs {
    ($($name:ident { $($field:ident: $kind:ty),* })*) => {
        $(let _ = || $name { $($field: any::<$kind>()),* };)*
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

/// `RecordError` and `ErrorCode` get new variants, so a `match` on them needs `_`.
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
    }
}

#[test]
fn clients_producers_and_consumers_keep_their_methods() {
    methods! {
        &Client {
            producer(ProducerConfig) -> Producer;
            consumer(ConsumerConfig) -> Consumer;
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
        }
        &Consumer {
            assignment() -> Vec<TopicPartition>;
            position(&str, i32) -> Option<Offset>;
            high_watermark(&str, i32) -> Option<Offset>;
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
    }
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
        }
        &PartitionLag { records() -> Option<i64>; }
    }
}

#[test]
fn types_keep_their_traits() {
    traits! {
        [Debug + Send] Consumer, DeliveryFuture;
        [Clone + Debug + Send + Sync]
            Client, Admin, Producer, ClientConfig, ProducerConfig, ConsumerConfig, GroupConfig, BatchOutcome, Batches,
            FetchedBatch;
        [Clone + Debug + Eq]
            NewTopic, Resource, BrokerAddress, TopicMetadata, PartitionMetadata, GroupMembers, GroupMember,
            PartitionLag, PartitionTarget, PartitionOutcome, Reassigning;
        [Copy + Debug + Eq]
            Acks, Idempotence, ProducerStats, Delivery, StartAt, OffsetReset, Assignor, Commits, Election;
        [Copy + Debug] ProducerRecord<'static>;
        [Default]
            ClientConfig, ProducerConfig, ConsumerConfig, GroupConfig, NewTopic, Batches, Acks, Idempotence,
            OffsetReset, ProducerStats;
        [Error + Clone + Eq + Send + Sync] ClientError, ProduceError;
        [Display] BrokerAddress;
        [From<&'static str>] ClientConfig, GroupConfig;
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
