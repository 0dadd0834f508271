//! The metadata of a node that doesn't run, for commands that repair a cluster.

use std::collections::HashSet;

use async_raft::raft::{Entry, EntryPayload};
use async_raft::storage::HardState;

use super::RaftError;
use super::directory::{Directory, Role};
use super::log::LogPosition;
use super::progress::VoteLimit;
use super::rpc::broker_id;
use super::state_copy::StateCopy;
use super::storage::{Storage, TREE};
use klamm_engine::metadata::{METADATA_VERSION, MetadataImage};
use klamm_model::{BrokerId, DirectoryId};
use klamm_storage::meta::MetaStore;

/// A node's copy of the metadata.
#[derive(Debug)]
pub struct OfflineCopy {
    storage: Storage,
    /// Includes all entries of the log, since any of them may have been committed.
    pub image: MetadataImage,
    /// Identifies the copy.
    pub directory: DirectoryId,
    /// Ascending. Empty if only the founders know them.
    pub voters: Vec<BrokerId>,
    /// The term and the index of the last entry.
    pub last_entry: (u64, u64),
}

impl OfflineCopy {
    /// Reads the copy. `None` if it has no metadata.
    pub fn open(store: &MetaStore) -> Result<Option<OfflineCopy>, RaftError> {
        let storage = Storage::open(store, u64::MAX, METADATA_VERSION)?;
        let last = storage.log().last();
        storage.state().apply_up_to(last.index, storage.log())?;
        let (image, _) = storage.state().image_and_position()?;
        if image.cluster_id().is_none() {
            return Ok(None);
        }
        let directory = Directory::open(store.tree(TREE)?, &HashSet::new(), Role::Founder)?;
        let mut voters = match image.voters() {
            Some(voters) => Vec::from_iter(voters.keys().copied()),
            None => Vec::from_iter(directory.founders().into_iter().filter_map(broker_id)),
        };
        voters.sort_unstable();
        Ok((!directory.is_joining()).then(|| OfflineCopy {
            storage,
            image,
            directory: directory.id(),
            voters,
            last_entry: last.recency(),
        }))
    }

    /// Replaces the metadata in one step, without the consent of any voter. The copy must never meet another one that
    /// exists now.
    pub async fn overwrite(self, image: MetadataImage) -> Result<(), RaftError> {
        let log = self.storage.log();
        let beginning = log.last();
        let term = log.hard_state().current_term.max(beginning.term) + 1;
        let entry = Entry {
            term,
            index: beginning.index + 1,
            payload: EntryPayload::Blank,
        };
        let copy = StateCopy {
            image,
            position: LogPosition::of(&entry),
            beginning,
            entries: vec![entry],
        };
        let hard_state = HardState {
            current_term: term,
            voted_for: None,
        };
        log.progress().set_limit_after_rollback(VoteLimit::Any);
        let installed = self.storage.install(copy, hard_state).await;
        installed.map_err(|error| RaftError::Damaged(error.to_string()))
    }
}
