//! [`Excerpt`]: the first and the last of the saved entries with one prefix.
//!
//! Opening a range on disk costs more than processing several records. But most maps are small, or are used at their ends.

use std::ops::Range;

use super::{Bytes, Key, Saved};
use crate::Result;

/// How much it has of each end.
const END_BYTES_MAX: usize = 2048;

#[derive(Default)]
pub struct Excerpt {
    entries: Vec<(Key, Bytes)>,
    /// The keys that are left out.
    gap: Option<Box<Range<Key>>>,
}

impl Excerpt {
    pub fn read(saved: &dyn Saved, prefix: &Key) -> Result<Excerpt> {
        let (mut excerpt, end) = (Excerpt::default(), prefix.end_of_prefix());
        if let Some(first) = excerpt.fill(saved.range(prefix, &end))? {
            let front = excerpt.entries.len();
            let last = excerpt.fill(saved.range(&first, &end).rev())?;
            excerpt.entries[front..].reverse();
            excerpt.gap = last.map(|last| Box::new(first..last.bytes(&[0])));
        }
        excerpt.entries.shrink_to_fit();
        Ok(excerpt)
    }

    /// Returns the key of the first entry that doesn't fit.
    fn fill(&mut self, entries: impl Iterator<Item = Result<(Key, Bytes)>>) -> Result<Option<Key>> {
        let mut bytes = 0;
        for entry in entries {
            let entry = entry?;
            bytes += bytes_of(&entry);
            if bytes > END_BYTES_MAX {
                return Ok(Some(entry.0));
            }
            self.entries.push(entry);
        }
        Ok(None)
    }

    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        let gap = self.gap.iter().map(|it| it.start.len() + it.end.len());
        self.entries.iter().map(bytes_of).chain(gap).sum()
    }

    /// For a key with its prefix.
    pub fn get(&self, saved: &dyn Saved, key: &[u8]) -> Result<Option<Bytes>> {
        match &self.gap {
            Some(gap) if (&*gap.start..&*gap.end).contains(&key) => saved.get(key),
            _ => {
                let (_, rest) = split_before(&self.entries, key);
                Ok(rest
                    .first()
                    .filter(|it| *it.0 == *key)
                    .map(|it| it.1.clone()))
            }
        }
    }

    /// For bounds with its prefix. The disk is only read when the iterator reaches the gap.
    pub fn range<'a>(
        &'a self,
        saved: &'a dyn Saved,
        from: &Key,
        to: &Key,
    ) -> impl DoubleEndedIterator<Item = Result<(Key, Bytes)>> + use<'a> {
        let gap = self
            .gap
            .as_ref()
            .map(|it| from.max(&it.start)..to.min(&it.end));
        let gap = gap.filter(|it| !it.is_empty());
        let known = split_before(split_before(&self.entries, to).0, from).1;
        let (front, back) = gap
            .as_ref()
            .map_or((known, &[][..]), |it| split_before(known, it.start));
        let gap = gap.map(|it| Box::new((it.start.clone(), it.end.clone())));
        let unknown = gap
            .into_iter()
            .flat_map(move |it| saved.range(&it.0, &it.1));
        let copy = |(key, value): &(Key, Bytes)| Ok((key.clone(), Bytes::from_slice(value)));
        front
            .iter()
            .map(copy)
            .chain(unknown)
            .chain(back.iter().map(copy))
    }
}

type Sorted = [(Key, Bytes)];

fn split_before<'a>(entries: &'a Sorted, key: &[u8]) -> (&'a Sorted, &'a Sorted) {
    entries.split_at(entries.partition_point(|it| *it.0 < *key))
}

fn bytes_of(entry: &(Key, Bytes)) -> usize {
    size_of_val(entry) + entry.0.len() + entry.1.len()
}
