//! A set of small numbers.

/// Numbers beyond the capacity are ignored, so the default set costs nothing and stays empty.
#[derive(Default)]
pub(super) struct Bits(Box<[u64]>);

impl Bits {
    pub(super) fn with_capacity(capacity: usize) -> Bits {
        Bits(vec![0; capacity.div_ceil(64)].into())
    }

    pub(super) fn has_capacity(&self) -> bool {
        !self.0.is_empty()
    }

    pub(super) fn contains(&self, number: usize) -> bool {
        let word = self.0.get(number / 64);
        word.is_some_and(|word| word & (1 << (number % 64)) != 0)
    }

    pub(super) fn insert(&mut self, number: usize) {
        if let Some(word) = self.0.get_mut(number / 64) {
            *word |= 1 << (number % 64);
        }
    }

    pub(super) fn remove(&mut self, number: usize) {
        if let Some(word) = self.0.get_mut(number / 64) {
            *word &= !(1 << (number % 64));
        }
    }

    pub(super) fn fill(&mut self) {
        self.0.fill(u64::MAX);
    }

    pub(super) fn merge(&mut self, other: &Bits) {
        for (word, other) in self.0.iter_mut().zip(&other.0) {
            *word |= other;
        }
    }
}
