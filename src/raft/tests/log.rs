//! Raft's log: each entry is applied once, and applied entries stay.

use std::assert_matches;

use async_raft::RaftStorage;
use tempfile::TempDir;
use uuid::Uuid;

use super::{create, entry, open_storage};
use crate::RaftError;
use crate::codec::LogBatch;
use crate::log::{Log, LogPosition};
use klamm_engine::metadata::MetadataCommand;
use klamm_model::TopicId;
use klamm_storage::meta::{MetaBatch, MetaStore};

#[tokio::test]
async fn each_entry_of_the_own_log_is_applied_once() {
    let dir = TempDir::new().unwrap();
    let storage = open_storage(dir.path());
    let entries: Vec<_> = (1..=4)
        .map(|i| entry(i, 1, i, &[create(i.into())]))
        .collect();
    storage.replicate_to_log(&entries).await.unwrap();
    // async-raft asks for the third entry only, with content that isn't in the log, and then again.
    let strange = LogBatch::default();
    storage
        .apply_entry_to_state_machine(&3, &strange)
        .await
        .unwrap();
    storage
        .apply_entry_to_state_machine(&2, &strange)
        .await
        .unwrap();
    storage
        .replicate_to_state_machine(&[(&3, &strange)])
        .await
        .unwrap();
    assert_eq!(storage.state().applied(), 3);
    let image = storage.state().images().borrow().clone();
    assert_eq!((image.topic_count(), image.version()), (3, 3));
    // An entry that isn't in the log can't be applied.
    assert!(
        storage
            .apply_entry_to_state_machine(&5, &strange)
            .await
            .is_err()
    );
    assert!(storage.fault().borrow().is_some());
}

#[tokio::test]
async fn a_proposal_that_was_written_twice_takes_effect_once() {
    let dir = TempDir::new().unwrap();
    let storage = open_storage(dir.path());
    let delete = MetadataCommand::DeleteTopic {
        id: TopicId(Uuid::from_u128(2)),
    };
    let entries = [
        entry(1, 1, 1, &[create(1)]),
        entry(2, 1, 2, &[delete]),
        entry(3, 2, 1, &[create(1)]),
    ];
    storage.replicate_to_log(&entries).await.unwrap();
    storage
        .apply_entry_to_state_machine(&3, &LogBatch::default())
        .await
        .unwrap();
    let image = storage.state().images().borrow().clone();
    assert_eq!((image.topic_count(), image.version()), (0, 2));
}

#[tokio::test]
async fn applied_entries_are_never_truncated_and_the_log_has_no_gap() {
    let entries: Vec<_> = (1..=4)
        .map(|i| entry(i, 1, i, &[create(i.into())]))
        .collect();
    for (name, spoil) in [("truncate", 0), ("overwrite", 1), ("hole", 2)] {
        let dir = TempDir::new().unwrap();
        let storage = open_storage(dir.path());
        storage.replicate_to_log(&entries).await.unwrap();
        storage
            .apply_entry_to_state_machine(&2, &LogBatch::default())
            .await
            .unwrap();
        let refused = match spoil {
            0 => storage.delete_logs_from(2, None).await,
            1 => storage.append_entry_to_log(&entry(2, 2, 9, &[])).await,
            _ => storage.append_entry_to_log(&entry(6, 2, 9, &[])).await,
        };
        assert!(refused.is_err(), "{name}");
        drop(storage);
        let storage = open_storage(dir.path());
        assert_eq!(
            storage.get_log_entries(1, 5).await.unwrap(),
            entries,
            "{name}"
        );
    }
}

#[tokio::test]
async fn entries_that_are_not_applied_are_replaced_in_one_step() {
    let dir = TempDir::new().unwrap();
    let storage = open_storage(dir.path());
    let entries: Vec<_> = (1..=4)
        .map(|i| entry(i, 1, i, &[create(i.into())]))
        .collect();
    storage.replicate_to_log(&entries).await.unwrap();
    let other = entry(3, 2, 9, &[create(9)]);
    storage.append_entry_to_log(&other).await.unwrap();
    let expected = vec![entries[0].clone(), entries[1].clone(), other];
    assert_eq!(storage.get_log_entries(1, 4).await.unwrap(), expected);
    assert_eq!(storage.get_log_entries(4, 4).await.unwrap(), vec![]);
    assert!(storage.get_log_entries(3, 5).await.is_err());
    drop(storage);
    let storage = open_storage(dir.path());
    assert_eq!(storage.log().last(), LogPosition { index: 3, term: 2 });
    assert_eq!(storage.get_log_entries(1, 4).await.unwrap(), expected);
}

#[test]
fn a_log_with_a_gap_is_reported_as_damaged() {
    let dir = TempDir::new().unwrap();
    let store = MetaStore::open(dir.path()).unwrap();
    let tree = store.tree("raft").unwrap();
    let (log, _) = Log::open(tree.clone(), LogPosition::default()).unwrap();
    let entries: Vec<_> = (1..=3).map(|i| entry(i, 1, i, &[])).collect();
    log.append(&entries, 0).unwrap();
    let mut key = vec![b'l'];
    key.extend_from_slice(&2u64.to_be_bytes());
    key.extend_from_slice(&0u16.to_be_bytes());
    let mut batch = MetaBatch::default();
    batch.remove(&key);
    tree.apply(batch).unwrap();
    let damaged = Log::open(tree, LogPosition::default()).unwrap_err();
    assert_matches!(damaged, RaftError::Damaged(_), "{damaged}");
    assert!(damaged.to_string().contains("entry 3"), "{damaged}");
}
