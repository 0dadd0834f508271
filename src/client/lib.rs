//! The client library: producer, consumer, consumer groups and administration, over Klamm's MessagePack protocol.
//!
//! [`Client::connect`] connects to a cluster. The client creates any number of [`Producer`]s, [`Consumer`]s and
//! [`Admin`]s, which share its metadata and its connections: one for each broker and purpose (control, produce, fetch).
//!
//! ```no_run
//! # mod klamm { pub mod client { pub use klamm_client::*; } }
//! use klamm::client::{Client, ConsumerConfig, ProducerConfig, ProducerRecord, StartAt};
//! use std::time::Duration;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect("127.0.0.1:7070").await?;
//!
//! let producer = client.producer(ProducerConfig::default());
//! let delivery = producer.send(ProducerRecord::to("orders").value(b"one coffee")).await?;
//! println!("it is at {}", delivery.await?.offset);
//!
//! let mut consumer = client.consumer(ConsumerConfig::default());
//! consumer.assign_topic("orders", StartAt::Beginning).await?;
//! for batch in &consumer.poll(Duration::from_secs(1)).await? {
//!     for record in batch.records() {
//!         println!("{}: {:?}", record.offset, record.value);
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//!
//! Consumers in a group share the partitions of its topics. When a consumer joins or leaves, the group rebalances;
//! [`GroupConfig`] has the settings. A group can also have members that use Kafka's client libraries.
//!
//! ```no_run
//! # mod klamm { pub mod client { pub use klamm_client::*; } }
//! use klamm::client::{Client, ConsumerConfig, OffsetReset};
//! use std::time::Duration;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect("127.0.0.1:7070").await?;
//! let mut consumer = client.consumer(ConsumerConfig {
//!     // Where to start if the group has committed no offset.
//!     offset_reset: OffsetReset::Earliest,
//!     ..ConsumerConfig::default()
//! });
//! consumer.subscribe(["orders"], "baristas")?;
//! for _ in 0..10 {
//!     // Each poll marks the records of the previous one as processed, to be committed.
//!     for batch in &consumer.poll(Duration::from_secs(1)).await? {
//!         for record in batch.records() {
//!             println!("{}: {:?}", record.offset, record.value);
//!         }
//!     }
//! }
//! consumer.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! A [`Transaction`] commits records together with a consumer's offsets, so that each record is processed exactly once.
//! Consumers return only the records of committed transactions.
//!
//! ```no_run
//! # mod klamm { pub mod client { pub use klamm_client::*; } }
//! use klamm::client::{Client, Commits, ConsumerConfig, GroupConfig, ProducerConfig, ProducerRecord};
//! use std::time::Duration;
//!
//! # async fn run(client: Client) -> Result<(), Box<dyn std::error::Error>> {
//! let producer = client.producer(ProducerConfig::default());
//! let mut consumer = client.consumer(ConsumerConfig::default());
//! let group = GroupConfig { commits: Commits::Explicit, ..GroupConfig::from("cashiers") };
//! consumer.subscribe(["orders"], group)?;
//! loop {
//!     let batches = consumer.poll(Duration::from_secs(1)).await?;
//!     let transaction = producer.begin().await?;
//!     for order in batches.iter().flat_map(|batch| batch.records()) {
//!         transaction.send(ProducerRecord::to("bills").value(order.value.unwrap_or_default())).await?;
//!     }
//!     transaction.send_offsets(&consumer).await?;
//!     transaction.commit().await?;
//! }
//! # }
//! ```
//!
//! The client runs on any tokio runtime with I/O and time enabled. Build `klamm` with `default-features = false` to
//! leave out the broker.
//!
//! # Stability
//!
//! A program that compiles with one release also compiles with later ones. This covers everything that is documented
//! here, and the types of `klamm::model`, `protocol`, `record` and `transport` that appear in it. The rest of those four
//! modules, items that are hidden from the documentation, and the broker's modules may change in any release. So may the
//! text of an error: match on its variant, or on its [`ErrorCode`](klamm_model::ErrorCode).
//!
//! Types that are marked `#[non_exhaustive]`, such as `ErrorCode` and [`TransactionError`], gain variants or fields. All
//! other structs and enums keep the ones that they have, so struct literals and exhaustive matches are safe. The library
//! grows around them:
//!
//! | What is new | Where it appears |
//! |---|---|
//! | a setting, or another choice for one | a method such as [`Security::with_tls`], [`Admin::with_isolation`] or [`Client::consumer_with_isolation`] |
//! | a reason for a failure | an error code in [`ClientError::Refused`], `Topic` or `Partition`, or a message in
//! [`ClientError::Invalid`] |
//! | information about the cluster | a method of [`Admin`] that returns a `#[non_exhaustive]` type, such as [`TransactionDescription`] |

mod aborted;
mod admin;
mod cluster;
mod connection;
mod consumer;
mod consumer_protocol;
mod coordinator;
mod denial;
mod error;
mod groups;
mod metadata;
#[doc(hidden)]
pub mod node;
mod partitioner;
mod producer;
mod queue;
#[doc(hidden)]
pub mod raw;
#[doc(hidden)]
pub mod replay;
mod security;
mod token_file;

#[cfg(test)]
mod fake_broker;
#[cfg(test)]
mod tests;

pub use admin::{
    Admin, ConfigChange, Denial, Denials, Election, EntityQuotas, Explanation, GroupMember,
    GroupMembers, NewTopic, OpenTransaction, PartitionLag, PartitionOutcome, PartitionTarget,
    Reassigning, Resource, TransactionDescription, User,
};
pub use admin::{ConfigScope, Excerpt, NewToken, Queue, QueuePartition, Role, Token};
pub use cluster::{Client, ClientConfig};
pub use consumer::{
    Assignor, Batches, Commits, Consumer, ConsumerConfig, FetchedBatch, FetchedRecords,
    GroupConfig, OffsetReset, RebalanceListener, StartAt, TopicPartition,
};
pub use error::{ClientError, ProduceError};
pub use groups::GroupOffsets;
pub use klamm_model::queue::AcknowledgeType;
pub use klamm_model::{Isolation, QuotaEntity, QuotaKind, ScramMechanism};
pub use klamm_protocol::sasl::Credentials;
pub use klamm_transport::{ClientTls, TlsError, TlsFile};
pub use metadata::{BrokerAddress, PartitionMetadata, TopicMetadata};
pub use partitioner::{murmur2, partition_of_key};
pub use producer::{
    Acks, Appender, BatchOutcome, Delivery, DeliveryFuture, DeliveryListener, Idempotence,
    Producer, ProducerConfig, ProducerRecord, ProducerStats, Transaction, TransactionConfig,
    TransactionError,
};
pub use queue::{QueueConsumer, QueueRecord};
pub use security::Security;
pub use token_file::{parse_token, read_token};
