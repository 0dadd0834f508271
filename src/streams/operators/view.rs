//! [`View`]: reads a store from outside of its operator.

use std::sync::Arc;

use super::Data;
use super::table::Row;
use crate::Result;
use crate::state::codec::{KEY_BYTES_MAX, encode};
use crate::state::{Key, Section, Store};
use crate::task::StoreId;

type Read<K, V> = Arc<dyn Fn(&Store, &Key, &[u8]) -> Result<(K, V)> + Send + Sync>;

/// Names the state of a table or processor in queries to an [`Instance`](crate::Instance) or a
/// [`TestDriver`](crate::TestDriver) of its topology.
#[derive(Clone)]
pub struct View<K, V> {
    pub(crate) store: StoreId,
    pub(super) section: Section,
    pub(super) locate: fn(&K) -> Result<Key>,
    pub(super) read: Read<K, V>,
}

impl<K: Data, V: Data> View<K, V> {
    pub(super) fn of_rows(store: StoreId) -> Self {
        View {
            store,
            section: Section::ByKey,
            locate: |key| Ok(Key::of(&encoded(key)?)),
            read: Arc::new(|store, key, row| {
                Ok((store.decode(key.body())?, store.decode::<Row<V>>(row)?.0))
            }),
        }
    }

    pub(crate) fn get(&self, store: &mut Store, key: &K) -> Result<Option<V>> {
        let wanted = encoded(key)?;
        if wanted.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        let place = (self.locate)(key)?;
        let slot = store.cache.load(&place)?;
        let Some(bytes) = store.cache.value(slot) else {
            return Ok(None);
        };
        // A window is located by its end alone.
        let (found, value) = (self.read)(store, &place, bytes)?;
        Ok((encoded(&found)? == wanted).then_some(value))
    }

    pub(crate) fn entries(&self, store: &mut Store) -> Result<Vec<(K, V)>> {
        let all = store
            .cache
            .range(&Key::new(self.section), &Key::after(self.section));
        let all: Vec<_> = all.collect::<Result<_>>()?;
        all.iter()
            .map(|(key, value)| (self.read)(store, key, value))
            .collect()
    }
}

pub(super) fn encoded(key: &impl Data) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    encode(key, &mut bytes).map(|()| bytes)
}
