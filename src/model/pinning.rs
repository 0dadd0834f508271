//! What keeps the balancer from undoing an operator's placement.

use serde::{Deserialize, Serialize};

/// Whether the balancer may move a partition after an operator has reassigned it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "i8", try_from = "i8")]
pub enum Pinning {
    /// A pinned partition stays pinned, and any other stays free.
    #[default]
    Keep = 0,
    /// The balancer leaves the partition alone, except that it replaces the replicas of dead brokers.
    Pin = 1,
    /// The balancer may move the partition again. Its replicas don't change now.
    Release = 2,
}

impl Pinning {
    /// Whether it is the default, which older nodes and clients don't write.
    pub fn keeps(&self) -> bool {
        *self == Pinning::Keep
    }
}

impl From<Pinning> for i8 {
    fn from(pinning: Pinning) -> i8 {
        pinning as i8
    }
}

impl TryFrom<i8> for Pinning {
    type Error = String;

    fn try_from(code: i8) -> Result<Pinning, String> {
        let mut all = [Pinning::Keep, Pinning::Pin, Pinning::Release].into_iter();
        let found = all.find(|pinning| i8::from(*pinning) == code);
        found.ok_or_else(|| format!("{code} isn't a kind of pinning"))
    }
}
