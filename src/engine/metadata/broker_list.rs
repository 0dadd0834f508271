//! [`BrokerList`]: the replicas of a partition, or some of them.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};
use smallvec::SmallVec;

use klamm_model::BrokerId;

const INLINE_LEN_MAX: usize = 3;

/// A list of brokers in 16 bytes, which needs no allocation for up to three of them. Each partition has five such lists.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "Vec<BrokerId>")]
pub struct BrokerList(Storage);

/// Each list has only one representation, so that comparisons can be derived.
#[derive(Clone, PartialEq, Eq)]
enum Storage {
    Inline(u8, [BrokerId; INLINE_LEN_MAX]),
    Shared(Arc<Vec<BrokerId>>),
}

impl BrokerList {
    /// The brokers that satisfy the predicate, in the same order.
    pub fn filtered(&self, keeps: impl Fn(&BrokerId) -> bool) -> BrokerList {
        self.iter().copied().filter(keeps).collect()
    }

    /// The list without this broker.
    pub fn without(&self, broker: BrokerId) -> BrokerList {
        self.filtered(|id| *id != broker)
    }
}

impl Default for BrokerList {
    fn default() -> BrokerList {
        BrokerList::from([])
    }
}

impl Deref for BrokerList {
    type Target = [BrokerId];

    fn deref(&self) -> &[BrokerId] {
        match &self.0 {
            Storage::Inline(len, ids) => &ids[..usize::from(*len)],
            Storage::Shared(ids) => ids,
        }
    }
}

impl From<&[BrokerId]> for BrokerList {
    fn from(ids: &[BrokerId]) -> BrokerList {
        if ids.len() > INLINE_LEN_MAX {
            return BrokerList(Storage::Shared(Arc::new(ids.to_vec())));
        }
        let mut inline = [BrokerId::NONE; INLINE_LEN_MAX];
        inline[..ids.len()].copy_from_slice(ids);
        BrokerList(Storage::Inline(ids.len() as u8, inline))
    }
}

impl From<Vec<BrokerId>> for BrokerList {
    fn from(ids: Vec<BrokerId>) -> BrokerList {
        BrokerList::from(&ids[..])
    }
}

impl<const N: usize> From<[BrokerId; N]> for BrokerList {
    fn from(ids: [BrokerId; N]) -> BrokerList {
        BrokerList::from(&ids[..])
    }
}

impl FromIterator<BrokerId> for BrokerList {
    fn from_iter<I: IntoIterator<Item = BrokerId>>(ids: I) -> BrokerList {
        BrokerList::from(&Unpacked::from_iter(ids)[..])
    }
}

type Unpacked = SmallVec<[BrokerId; 8]>;

impl<'a> IntoIterator for &'a BrokerList {
    type Item = &'a BrokerId;
    type IntoIter = std::slice::Iter<'a, BrokerId>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<const N: usize> PartialEq<[BrokerId; N]> for BrokerList {
    fn eq(&self, other: &[BrokerId; N]) -> bool {
        **self == *other
    }
}

impl PartialEq<Vec<BrokerId>> for BrokerList {
    fn eq(&self, other: &Vec<BrokerId>) -> bool {
        **self == **other
    }
}

impl fmt::Debug for BrokerList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl Serialize for BrokerList {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}
