//! [`Listing`]: what a folder has.

use std::collections::{BTreeMap, BTreeSet};

use klamm_engine::tier::{ObjectKind, ObjectName};

use crate::{BucketError, Folder, Result};

/// The ending of a note that the object with the rest of the name is damaged. Only a full read finds a flipped bit, so
/// `klamm backup verify` leaves such notes for whoever lists the folder.
pub(crate) const NOTE_ENDING: &str = ".damaged";

/// The objects of a folder at one moment.
pub struct Listing {
    pub(crate) folder: Folder,
    pub(crate) sizes: BTreeMap<ObjectName, u64>,
    /// The objects that have a note.
    pub(crate) noted: BTreeSet<ObjectName>,
}

impl Listing {
    /// In the order of their sequence numbers.
    pub fn names(&self) -> impl DoubleEndedIterator<Item = ObjectName> + '_ {
        self.sizes.keys().copied()
    }

    /// In the same order.
    pub fn manifests(&self) -> impl DoubleEndedIterator<Item = ObjectName> + '_ {
        self.names()
            .filter(|name| name.kind == ObjectKind::Manifest)
    }

    /// Whether any object has a note of damage.
    pub fn has_notes(&self) -> bool {
        !self.noted.is_empty()
    }

    /// Fails if the object is missing, has another size than this, or has a note.
    pub fn check(&self, name: ObjectName, bytes: Option<u64>) -> Result<()> {
        let reason = match (self.sizes.get(&name), bytes) {
            (None, _) => return Err(BucketError::Missing(self.folder.path_of(name))),
            (Some(&size), Some(bytes)) if size != bytes => {
                format!("it has {size} bytes instead of {bytes}")
            }
            _ if self.noted.contains(&name) => "a check has found it damaged".into(),
            _ => return Ok(()),
        };
        Err(self.folder.damaged(name, reason))
    }
}
