//! [`ObjectName`]: the name of an object in its folder. No name is used twice.

use std::fmt;

use klamm_model::LeaderEpoch;
use serde::{Deserialize, Serialize};

/// It is written as `<sequence>-<epoch>-<random>.<kind>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectName {
    /// The number of the commit for which it was written.
    pub sequence: u64,
    /// The leader epoch of its writer.
    pub epoch: LeaderEpoch,
    /// Tells it from the other objects of that commit, and from those of other attempts.
    pub random: u64,
    /// What it contains.
    pub kind: ObjectKind,
}

/// What an object contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ObjectKind {
    /// Record batches and their index.
    Data,
    /// Older entries of a manifest.
    Page,
    /// A list of data objects.
    Manifest,
    /// A snapshot of the cluster's metadata. Its sequence number is the image's version.
    Metadata,
    /// A restore point, with the name that [`PointId`](super::PointId) gives it.
    Point,
}

impl ObjectKind {
    const ALL: [ObjectKind; 5] = [
        Self::Data,
        Self::Page,
        Self::Manifest,
        Self::Metadata,
        Self::Point,
    ];

    fn extension(self) -> &'static str {
        match self {
            Self::Data => "data",
            Self::Page => "page",
            Self::Manifest => "manifest",
            Self::Metadata => "metadata",
            Self::Point => "point",
        }
    }
}

impl ObjectName {
    /// `None` if no broker would give an object this name.
    pub fn parse(text: &str) -> Option<ObjectName> {
        let (stem, extension) = text.split_once('.')?;
        let mut parts = stem.split('-');
        let name = ObjectName {
            sequence: parts.next()?.parse().ok()?,
            epoch: LeaderEpoch(parts.next()?.parse().ok()?),
            random: u64::from_str_radix(parts.next()?, 16).ok()?,
            kind: ObjectKind::ALL
                .into_iter()
                .find(|it| it.extension() == extension)?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ObjectName {
            sequence,
            epoch,
            random,
            kind,
        } = self;
        write!(
            f,
            "{sequence:010}-{epoch}-{random:016x}.{}",
            kind.extension()
        )
    }
}
