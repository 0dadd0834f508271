//! Identifies the copy of the metadata that each voter has.
//!
//! The others rely on everything that a voter has acknowledged, votes included. A voter with a lost
//! or replaced disk has forgotten that, and could help to elect a leader that lacks committed
//! entries. So each copy gets a random [`DirectoryId`], which is part of every message (KIP-853).
//! Each voter stores the first id that it sees of every other one. A voter with another copy takes
//! no part until the cluster has replaced the lost one (`docs/internals/adr/0012-voter-identity.md`).
//!
//! This concerns the founders of a cluster. Their list is stored too, since a founder with another
//! list would count other majorities. Once the voters have changed, the log names each one's copy.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Mutex;

use async_raft::NodeId;
use serde::{Deserialize, Serialize};

use super::RaftError;
use super::codec::{decode, encode};
use super::log::has_entries_or_votes;
use klamm_model::{Collect, DirectoryId, lock};
use klamm_storage::meta::{MetaBatch, MetaTree};

const KEY_DIRECTORY: &[u8] = b"d";

/// Whether a copy may vote and acknowledge entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum JoinState {
    /// A new copy, which must first ask whether the others know an earlier one.
    #[serde(rename = "Forming")]
    Joining,
    Joined,
    /// The copy of a node that isn't a founder. It votes only if the log names it.
    Observing,
}

/// What a node is according to its config, if its copy is new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It knows no other node.
    Alone,
    Founder,
    Observer,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Record {
    id: DirectoryId,
    /// The founders.
    voters: BTreeSet<NodeId>,
    #[serde(rename = "standing")]
    state: JoinState,
    known: BTreeMap<NodeId, DirectoryId>,
}

/// This voter's copy of the metadata, and the known copies of the others.
#[derive(Debug)]
pub(super) struct Directory {
    tree: MetaTree,
    record: Mutex<Record>,
    /// Copies that were refused, so that each is logged once.
    refused: Mutex<BTreeSet<(NodeId, DirectoryId)>>,
}

impl Directory {
    /// Reads the record from disk, or creates it with a new id. Deletes what an interrupted join
    /// has left.
    pub fn open(
        tree: MetaTree,
        voters: &HashSet<NodeId>,
        role: Role,
    ) -> Result<Directory, RaftError> {
        let configured = voters.iter().copied().collect_set();
        let stored = tree.get(KEY_DIRECTORY)?;
        let mut record = match stored {
            Some(bytes) => decode::<Record>("the record of the voters", &bytes)?,
            None => {
                // Earlier builds had no such record. If they wrote anything, the voter has joined.
                let has_joined = has_entries_or_votes(&tree)?;
                let record = Record {
                    id: DirectoryId::random(),
                    voters: configured.clone(),
                    state: match role {
                        Role::Observer => JoinState::Observing,
                        Role::Founder if !has_joined => JoinState::Joining,
                        Role::Founder | Role::Alone => JoinState::Joined,
                    },
                    known: BTreeMap::new(),
                };
                write(&tree, &record)?;
                record
            }
        };
        if record.state != JoinState::Joined {
            // It has promised nothing as a founder.
            record.voters = configured;
        }
        if record.state == JoinState::Joining {
            clear(&tree)?;
            if role == Role::Observer {
                record.state = JoinState::Observing;
                write(&tree, &record)?;
            }
        }
        Ok(Directory {
            tree,
            record: Mutex::new(record),
            refused: Mutex::default(),
        })
    }

    pub fn id(&self) -> DirectoryId {
        lock(&self.record).id
    }

    /// The first copy that was seen of another voter.
    pub fn known(&self, voter: NodeId) -> Option<DirectoryId> {
        lock(&self.record).known.get(&voter).copied()
    }

    /// Only a founder is sure of them. Any other node has them from its config.
    pub fn founders(&self) -> HashSet<NodeId> {
        lock(&self.record).voters.iter().copied().collect()
    }

    /// Whether this node and that one are both founders.
    pub fn is_fellow_founder(&self, node: NodeId) -> bool {
        let record = lock(&self.record);
        record.state != JoinState::Observing && record.voters.contains(&node)
    }

    pub fn is_joining(&self) -> bool {
        lock(&self.record).state == JoinState::Joining
    }

    /// Whether this copy takes part as a founder.
    pub fn has_joined(&self) -> bool {
        lock(&self.record).state == JoinState::Joined
    }

    /// Allows this copy to vote and acknowledge entries. On disk when it returns.
    pub fn join(&self) -> Result<(), RaftError> {
        self.change(|record| record.state = JoinState::Joined)
    }

    /// Gives up on being a founder. On disk when it returns.
    pub fn observe(&self) -> Result<(), RaftError> {
        self.change(|record| record.state = JoinState::Observing)
    }

    /// Whether this is the right copy of a founder's metadata: the readmitted one if there is one,
    /// otherwise the first that was seen, which is stored if it is new. Any copy is right unless
    /// both nodes are founders.
    pub fn recognises(
        &self,
        voter: NodeId,
        id: DirectoryId,
        readmitted: Option<DirectoryId>,
    ) -> Result<bool, RaftError> {
        if !self.is_fellow_founder(voter) {
            return Ok(true);
        }
        let is_known = match readmitted.or(self.known(voter)) {
            Some(known) => known == id,
            None => {
                self.change(|record| {
                    record.known.insert(voter, id);
                })?;
                true
            }
        };
        if !is_known && lock(&self.refused).insert((voter, id)) {
            log::warn!(
                "voter {voter} has a different copy of the metadata than before, {id}, which has no vote yet: its disk \
                 was lost, damaged or replaced"
            );
        }
        Ok(is_known)
    }

    fn change(&self, change: impl FnOnce(&mut Record)) -> Result<(), RaftError> {
        let mut record = lock(&self.record);
        let mut changed = record.clone();
        change(&mut changed);
        write(&self.tree, &changed)?;
        *record = changed;
        Ok(())
    }
}

fn write(tree: &MetaTree, record: &Record) -> Result<(), RaftError> {
    let mut batch = MetaBatch::default();
    batch.put(KEY_DIRECTORY, encode(record)?);
    tree.apply(batch)?;
    Ok(tree.flush()?)
}

/// Deletes everything except the record.
fn clear(tree: &MetaTree) -> Result<(), RaftError> {
    let mut batch = MetaBatch::default();
    for entry in tree.scan_prefix(&[]) {
        let (key, _) = entry?;
        if key != KEY_DIRECTORY {
            batch.remove(&key);
        }
    }
    tree.apply(batch)?;
    Ok(tree.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_storage::meta::MetaStore;

    fn open(store: &MetaStore, voters: &[NodeId]) -> Result<Directory, RaftError> {
        let role = if voters.len() == 1 {
            Role::Alone
        } else {
            Role::Founder
        };
        let voters = voters.iter().copied().collect();
        Directory::open(store.tree("raft").unwrap(), &voters, role)
    }

    #[test]
    fn a_copy_keeps_its_id_and_the_known_copies() {
        let dir = tempfile::tempdir().unwrap();
        let [first, other, later] = [(); 3].map(|()| DirectoryId::random());
        let id = {
            let store = MetaStore::open(dir.path()).unwrap();
            let directory = open(&store, &[1, 2, 3]).unwrap();
            assert!(!directory.has_joined());
            assert!(directory.recognises(2, first, None).unwrap());
            assert!(!directory.recognises(2, other, None).unwrap());
            directory.join().unwrap();
            directory.id()
        };
        let store = MetaStore::open(dir.path()).unwrap();
        let directory = open(&store, &[3, 2, 1]).unwrap();
        assert_eq!(directory.id(), id);
        assert!(directory.has_joined());
        assert!(directory.recognises(2, first, None).unwrap());
        assert!(!directory.recognises(2, other, None).unwrap());
        // After a readmission only that copy is accepted.
        assert!(directory.recognises(2, later, Some(later)).unwrap());
        assert!(!directory.recognises(2, first, Some(later)).unwrap());
    }

    #[test]
    fn the_config_does_not_change_the_founders() {
        let dir = tempfile::tempdir().unwrap();
        let store = MetaStore::open(dir.path()).unwrap();
        assert!(open(&store, &[1]).unwrap().has_joined(), "it is alone");
        assert_eq!(open(&store, &[1, 2, 3]).unwrap().founders(), [1].into());
    }

    #[test]
    fn an_unfinished_copy_is_discarded_at_the_next_start() {
        let dir = tempfile::tempdir().unwrap();
        let store = MetaStore::open(dir.path()).unwrap();
        let tree = store.tree("raft").unwrap();
        let id = open(&store, &[1, 2, 3]).unwrap().id();
        let mut batch = MetaBatch::default();
        batch.put(b"half a copy", vec![1]);
        tree.apply(batch).unwrap();
        let directory = open(&store, &[1, 2, 3]).unwrap();
        assert_eq!(directory.id(), id);
        assert_eq!(tree.get(b"half a copy").unwrap(), None);
        let mut batch = MetaBatch::default();
        batch.put(b"a copy", vec![1]);
        tree.apply(batch).unwrap();
        directory.join().unwrap();
        open(&store, &[1, 2, 3]).unwrap();
        assert_eq!(tree.get(b"a copy").unwrap(), Some(vec![1]));
    }
}
