//! [`Change`]: what one table passes on to the next.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Data;
use super::table::Row;
use crate::Result;
use crate::state::{Key, Store};

/// A row's value before and after. `None` stands for no row.
#[derive(Clone)]
pub(super) struct Change<V> {
    /// Only reliable if [`OldValues`] have been requested.
    pub old: Option<V>,
    pub new: Option<V>,
}

impl<V> Change<V> {
    pub fn to(new: Option<V>) -> Self {
        Change { old: None, new }
    }

    pub fn filter_map<W>(self, map: impl Fn(V) -> Option<W>) -> Change<W> {
        Change {
            old: self.old.and_then(&map),
            new: self.new.and_then(&map),
        }
    }
}

/// Whether an operator with a store passes on the values that it replaces. That takes time, so it does only for a filter.
#[derive(Clone, Default)]
pub(super) struct OldValues(Arc<AtomicBool>);

impl OldValues {
    pub fn request(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn are_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// The value of a row that is about to change, if it is requested.
    pub fn read<V: Data>(&self, store: &mut Store, key: &Key) -> Result<Option<V>> {
        match self.are_requested() {
            true => Ok(store.get::<Row<V>>(key)?.map(|(value, _)| value)),
            false => Ok(None),
        }
    }
}
