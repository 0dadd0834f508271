//! What connectors are written against. The package `klamm` has this crate as `klamm::connect`.
//!
//! A connector is a type that implements [`Source`] or [`Sink`], and a [`Connector`] that gives it a class name and
//! config [`Key`]s. The runtime does the rest: it converts and transforms the records, commits the offsets, retries, and
//! moves tasks between nodes. This source counts to a limit, and writes each number exactly once:
//!
//! ```
//! # mod klamm { pub mod connect { pub use klamm_connect::*; } }
//! use klamm::connect::*;
//!
//! const KEYS: &[Key] = &[
//!     Key::string("topic", "The topic to write to.").required(),
//!     Key::integer("limit", 0, i64::MAX, "The last number.").default("100"),
//! ];
//! pub static COUNTER: Connector = Connector::source::<Counter>(Plugin::new("example.CounterSource", KEYS));
//!
//! struct Counter {
//!     topic: Text,
//!     last: i64,
//!     limit: i64,
//! }
//!
//! #[async_trait]
//! impl Source for Counter {
//!     async fn start(settings: &Settings, offsets: SourceOffsets, _: TaskContext) -> Result<Counter> {
//!         let last = offsets.first().and_then(|(_, offset)| offset.get("last")?.as_i64());
//!         Ok(Counter { topic: settings.text("topic").into(), last: last.unwrap_or(0), limit: settings.integer("limit") })
//!     }
//!
//!     async fn poll(&mut self) -> Result<Batch> {
//!         if self.last >= self.limit {
//!             std::future::pending::<()>().await;
//!         }
//!         self.last += 1;
//!         let record = Record::new(self.topic.clone(), Data::schemaless(self.last));
//!         let offset = Properties::from([("last".into(), self.last.into())]);
//!         Ok(Batch::of(vec![record]).with_offset(Properties::new(), offset))
//!     }
//! }
//! ```

pub mod config;
mod connector;
mod context;
mod data;
mod error;
pub mod java;
mod record;
mod sandbox;
mod sets;
mod sink;
mod source;
mod warnings;

pub use async_trait::async_trait;

pub use config::{Config, ConfigError, Key, KeyType, Plugin, Settings, Usage};
pub use connector::{Connector, Direction, SinkFactory, SourceFactory};
pub use context::{Report, Reporter, TaskContext, TopicPositions};
pub use data::{Data, Decimal, Field, Schema, Struct, Text, Type, Value, logical};
pub use error::{Error, ErrorKind, Result};
pub use record::{Header, Origin, Record, TopicPartition};
pub use sandbox::{
    Access, AddressRule, AddressRules, Directories, HttpClient, Place, Proxy, RESPONSE_BYTES_MAX,
    S3Account, Sandbox,
};
pub use sets::{SetChange, SetPage, SetPosition};
pub use sink::{Positions, Sink};
pub use source::{Batch, Properties, Source, SourceOffsets};
pub use warnings::{Losses, Warnings};
