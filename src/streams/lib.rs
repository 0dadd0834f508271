//! Stream processing: typed streams and tables over topics, with aggregates, windows and joins. Each input record takes
//! effect exactly once. `docs/guides/streams.md` is the manual.
//!
//! A [`Topology`] describes the computation. Any number of instances run it, and share its partitions:
//!
//! ```no_run
//! use klamm_streams::format::{Ignored, Json, Text};
//! use klamm_streams::{Client, Topic, Topology};
//!
//! # async fn run() -> Result<(), klamm_streams::Error> {
//! let topology = Topology::new();
//! topology
//!     .stream(&Topic::new("lines", Ignored, Text))
//!     .flat_map_values(|line| Vec::from_iter(line.split_whitespace().map(str::to_lowercase)))
//!     .map(|_, word| (word, ()))
//!     .count("counts")
//!     .to(&Topic::new("word-counts", Text, Json));
//!
//! let client = Client::connect("127.0.0.1:7070").await?;
//! topology.run(&client, "word-count").await
//! # }
//! ```
//!
//! A [`TestDriver`] runs it without a broker.
//!
//! # Inside
//!
//! | Module | Contents |
//! |---|---|
//! | `operators` | the methods of streams and tables; each adds a function of a record and a task's state |
//! | `task` | runs the operators for one partition: records and the time in, records out |
//! | `state` | stores: cached entries, their changes, and what is due when |
//! | `runtime` | all I/O: the group, transactions, internal topics, the disk |
//!
//! The first three read no clock, and reach the disk only through a trait.

mod config;
mod driver;
mod error;
pub mod format;
mod local;
mod operators;
mod runtime;
mod state;
mod task;
#[cfg(test)]
mod tests;
mod topic;
mod upstream;

pub use config::Config;
pub use driver::TestDriver;
pub use error::Error;
pub use klamm_client::{self as client, Client};
pub use klamm_model::Timestamp;
#[doc(hidden)]
pub use local::LocalRun;
pub use operators::{
    Data, GroupedTable, JoinWindow, MapProcessor, MapScope, Processor, Record, Scope,
    SessionStream, Sessions, Stream, Table, Timer, Topology, View, Windowed, WindowedStream,
    Windows,
};
pub use runtime::{Instance, Local, Status};
pub use task::Counters;
pub use topic::Topic;
pub use upstream::Upstream;

use error::Result;

#[cfg(doctest)]
#[doc = include_str!("../../docs/guides/streams.md")]
struct Manual;
