//! Streams, tables and their operators.
//!
//! An operator is a function of a record and a [`Context`], and passes its results to an [`Outlet`]. It has no state of its own, so
//! all tasks share it.

mod aggregate;
mod buffers;
mod change;
mod join_streams;
mod join_tables;
mod map_processor;
mod processor;
mod repartition;
mod sessions;
mod stream;
mod table;
mod topology;
mod view;
mod windows;

use std::sync::{Arc, OnceLock};

use klamm_model::Timestamp;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use aggregate::GroupedTable;
pub use join_streams::JoinWindow;
pub use map_processor::{MapProcessor, MapScope};
pub use processor::{Processor, Scope, Timer};
pub use sessions::{SessionStream, Sessions};
pub use stream::Stream;
pub use table::Table;
pub use topology::Topology;
pub use view::View;
pub use windows::{Windowed, WindowedStream, Windows};

use crate::Result;
use crate::task::Context;

/// A type that can be kept in a store or an internal topic, as MessagePack.
///
/// Keys are equal if their bytes are, so a key must not contain a `HashMap`. As in JSON, `Some(None)` and `Some(())` are read back as `None`.
pub trait Data: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> Data for T {}

/// A record of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record<K, V> {
    /// Its key.
    pub key: K,
    /// Its value.
    pub value: V,
    /// Its event time.
    pub timestamp: Timestamp,
}

impl<K, V> Record<K, V> {
    /// The timestamp is in milliseconds since 1970.
    pub fn new(key: K, value: V, timestamp: i64) -> Self {
        Record {
            key,
            value,
            timestamp: Timestamp(timestamp),
        }
    }

    pub(crate) fn map_value<W>(self, map: impl FnOnce(V) -> W) -> Record<K, W> {
        Record::new(self.key, map(self.value), self.timestamp.0)
    }
}

type Operator<K, V> = Box<dyn Fn(Record<K, V>, &mut Context<'_>) -> Result + Send + Sync>;

/// The operators that read a stream, as a list that grows without a lock.
#[derive(Clone)]
struct Outlet<K, V>(Arc<OnceLock<Link<K, V>>>);

struct Link<K, V> {
    operator: Operator<K, V>,
    next: Outlet<K, V>,
}

impl<K: Clone, V: Clone> Outlet<K, V> {
    fn new() -> Self {
        Outlet(Arc::default())
    }

    fn add(&self, operator: Operator<K, V>) {
        if let Err(link) = self.0.set(Link {
            operator,
            next: Outlet::new(),
        }) {
            self.0.wait().next.add(link.operator);
        }
    }

    fn emit(&self, record: Record<K, V>, context: &mut Context<'_>) -> Result {
        let Some(mut link) = self.0.get() else {
            return Ok(());
        };
        while let Some(next) = link.next.0.get() {
            (link.operator)(record.clone(), context)?;
            link = next;
        }
        (link.operator)(record, context)
    }
}
