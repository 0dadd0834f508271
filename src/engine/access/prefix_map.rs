//! A map with text keys that also finds all keys which are a prefix of a text: a persistent radix tree.
//!
//! Clones share their nodes, and a change copies only the nodes on the path to its key. So the cost of a lookup or of a
//! change depends on the length of the key, and not on the size of the map or on the older images that hold it.

use std::fmt;
use std::iter;
use std::sync::Arc;

use smallvec::SmallVec;

/// The map, and each of its nodes. Unless the map is empty, a node has a value or at least two children. So equal maps
/// have equal trees, and a map with one key is a single node.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PrefixMap<V> {
    /// The bytes of the key between the parent and this node. Most fit into the node, which saves a cache miss.
    label: SmallVec<[u8; 24]>,
    value: Option<V>,
    /// With the first byte of each child's label, by which they are sorted.
    children: Vec<(u8, Arc<PrefixMap<V>>)>,
}

impl<V> Default for PrefixMap<V> {
    fn default() -> Self {
        PrefixMap::with_label(&[])
    }
}

impl<V> PrefixMap<V> {
    fn with_label(label: &[u8]) -> Self {
        PrefixMap {
            label: label.into(),
            value: None,
            children: Vec::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.value.is_none() && self.children.is_empty()
    }

    pub fn get(&self, key: &str) -> Option<&V> {
        let (mut node, mut rest) = self.enter(key.as_bytes())?;
        while !rest.is_empty() {
            (node, rest) = node.descend(rest)?;
        }
        node.value.as_ref()
    }

    /// The values of all keys that `text` starts with, the shortest key first.
    pub fn prefixes_of<'a, 't>(
        &'a self,
        text: &'t str,
    ) -> impl Iterator<Item = &'a V> + use<'a, 't, V> {
        let root = self.enter(text.as_bytes());
        let path = iter::successors(root, |&(node, rest)| node.descend(rest));
        path.filter_map(|(node, _)| node.value.as_ref())
    }

    /// All values, by ascending key.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        let mut pending = vec![self];
        let nodes = iter::from_fn(move || {
            let node = pending.pop()?;
            pending.extend(node.children.iter().rev().map(|(_, child)| &**child));
            Some(node)
        });
        nodes.filter_map(|node| node.value.as_ref())
    }

    /// This node and the rest of the key, if the key starts with its label.
    fn enter<'k>(&self, key: &'k [u8]) -> Option<(&Self, &'k [u8])> {
        Some((self, key.strip_prefix(&*self.label)?))
    }

    /// The child whose label `key` starts with, and the rest of the key.
    fn descend<'k>(&self, key: &'k [u8]) -> Option<(&Self, &'k [u8])> {
        let (first, rest) = key.split_first()?;
        let (_, child) = &self.children[self.position(*first).ok()?];
        match child.label.len() {
            // Many labels have only the byte that is compared already.
            1 => Some((child, rest)),
            _ => child.enter(key),
        }
    }

    fn position(&self, first: u8) -> Result<usize, usize> {
        (self.children).binary_search_by_key(&first, |(byte, _)| *byte)
    }
}

impl<V: Clone> PrefixMap<V> {
    /// Inserts, changes or removes the value of a key.
    pub fn update(&mut self, key: &str, change: impl FnOnce(&mut Option<V>)) {
        self.update_node(key.as_bytes(), change);
    }

    /// `key` includes this node's label.
    fn update_node(&mut self, key: &[u8], change: impl FnOnce(&mut Option<V>)) {
        if self.is_empty() {
            self.label = key.into();
        }
        let common = common_prefix_len(&self.label, key);
        if common < self.label.len() {
            self.split(common);
        }
        match &key[common..] {
            [] => change(&mut self.value),
            rest => self.update_child(rest, change),
        }
        match (&self.value, self.children.len()) {
            (None, 0) => *self = PrefixMap::default(),
            (None, 1) => self.merge_with_child(),
            _ => {}
        }
    }

    fn update_child(&mut self, key: &[u8], change: impl FnOnce(&mut Option<V>)) {
        let index = self.position(key[0]).unwrap_or_else(|index| {
            self.children.insert(index, (key[0], Arc::default()));
            index
        });
        let child = Arc::make_mut(&mut self.children[index].1);
        child.update_node(key, change);
        if child.is_empty() {
            self.children.remove(index);
        }
    }

    /// Keeps the first bytes of the label, and moves everything else into a new child.
    fn split(&mut self, kept: usize) {
        let upper = PrefixMap::with_label(&self.label[..kept]);
        let mut lower = std::mem::replace(self, upper);
        lower.label = lower.label[kept..].into();
        self.children.push((lower.label[0], Arc::new(lower)));
    }

    fn merge_with_child(&mut self) {
        let mut child = Arc::unwrap_or_clone(self.children.remove(0).1);
        child.label = [&self.label[..], &child.label[..]].concat().into();
        *self = child;
    }
}

/// The number of bytes at the start that are the same in both.
pub(super) fn common_prefix_len(a: &[u8], b: &[u8]) -> usize {
    iter::zip(a, b).take_while(|(a, b)| a == b).count()
}

impl<V: fmt::Debug> fmt::Debug for PrefixMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values()).finish()
    }
}
