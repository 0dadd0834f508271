//! The checks that all nodes have the same metadata, and that a term has one leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use klamm_engine::metadata::MetadataImage;
use klamm_model::BrokerId;

/// Checks that nodes never disagree.
#[derive(Default)]
pub(super) struct Oracle {
    images: Mutex<BTreeMap<u64, (BrokerId, Arc<MetadataImage>)>>,
    leaders: Mutex<BTreeMap<u64, BrokerId>>,
    wrong: Mutex<Vec<String>>,
}

impl Oracle {
    /// Two nodes must have the same image at the same version.
    pub fn observe(&self, id: BrokerId, image: &Arc<MetadataImage>) {
        let mut images = self.images.lock().unwrap();
        let first = images
            .entry(image.version())
            .or_insert_with(|| (id, image.clone()));
        if first.1 != *image {
            let (version, other) = (image.version(), first.0);
            drop(images);
            self.fail(format!("{id} and {other} differ at version {version}"));
        }
    }

    /// The node acts as the leader of this term.
    pub fn observe_leader(&self, id: BrokerId, term: u64) {
        let first = *self.leaders.lock().unwrap().entry(term).or_insert(id);
        if first != id {
            self.fail(format!("{id} and {first} both lead in term {term}"));
        }
    }

    pub fn fail(&self, what: String) {
        eprintln!("WRONG: {what}");
        self.wrong.lock().unwrap().push(what);
    }

    /// All images that were seen, one for each version.
    pub fn images(&self) -> Vec<Arc<MetadataImage>> {
        let images = self.images.lock().unwrap();
        images.values().map(|(_, image)| image.clone()).collect()
    }

    pub fn check(&self) {
        let wrong = self.wrong.lock().unwrap();
        assert!(wrong.is_empty(), "{wrong:#?}");
    }
}
