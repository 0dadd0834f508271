//! [`Home`]: how a node notices that it runs on a copy of its data directory, however recent that is.
//!
//! Each node leaves an object in the bucket that is named after its directory's *place*, which copying the files changes. If the
//! bucket has another place for the node, either this node alone has moved, and the others vouch for it, or the whole cluster
//! is a copy.

use std::fmt;

use klamm_model::BrokerId;
use serde::{Deserialize, Serialize};

/// It is written as `<broker>-<branch>-<place>.home`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Home {
    /// Whose directory.
    pub broker: BrokerId,
    /// A checksum of the node's branch. An operator has started each new branch on purpose, so other branches don't count.
    pub branch: u32,
    /// Stays the same for as long as the directory exists.
    pub place: u64,
}

/// What the homes in the bucket say about a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// It has none, or hasn't looked yet.
    #[default]
    New,
    /// Its own is there.
    AtHome,
    /// It has one at another place.
    Moved,
}

impl Home {
    /// `None` for any other object's name.
    pub fn parse(name: &str) -> Option<Home> {
        let (broker, rest) = name.strip_suffix(".home")?.split_once('-')?;
        let (branch, place) = rest.split_once('-')?;
        Some(Home {
            broker: BrokerId(broker.parse().ok()?),
            branch: u32::from_str_radix(branch, 16).ok()?,
            place: u64::from_str_radix(place, 16).ok()?,
        })
    }

    /// The standing of the node that has this home.
    pub fn standing(self, listed: &[Home]) -> Standing {
        let is_own = |home: &Home| (home.broker, home.branch) == (self.broker, self.branch);
        match listed.iter().any(is_own) {
            true if listed.contains(&self) => Standing::AtHome,
            true => Standing::Moved,
            false => Standing::New,
        }
    }
}

impl Standing {
    /// Whether the node may use the bucket, given the standings of the other nodes that have answered.
    pub fn is_original(self, others: &[Standing]) -> bool {
        let all = || others.iter().chain([&self]);
        all().any(|standing| *standing == Standing::AtHome)
            || all().all(|standing| *standing == Standing::New)
    }
}

impl fmt::Display for Home {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Home {
            broker,
            branch,
            place,
        } = self;
        write!(f, "{broker}-{branch:08x}-{place:016x}.home")
    }
}
