//! Snapshots, which keep the log short.

use std::collections::BTreeMap;

use tempfile::TempDir;
use uuid::Uuid;

use super::{create, image, lead, register, settings, start_with};
use crate::RaftSettings;
use crate::log::LogPosition;
use crate::snapshot::Snapshots;
use crate::storage::Storage;
use klamm_engine::metadata::{METADATA_VERSION, MetadataCommand, MetadataImage};
use klamm_model::TopicId;
use klamm_storage::meta::{MetaBatch, MetaStore};

#[tokio::test]
async fn the_log_stays_bounded_and_the_image_survives_its_cuts() {
    let dir = TempDir::new().unwrap();
    let settings = RaftSettings {
        snapshot_every_bytes: 100_000,
        ..settings()
    };
    let raft = start_with(dir.path(), settings.clone());
    lead(&raft).await;
    raft.propose(vec![create(0)]).await.unwrap();
    for batch in 0..200 {
        let set = |i: i32| MetadataCommand::SetTopicConfigs {
            id: TopicId(Uuid::from_u128(1)),
            set: BTreeMap::from([("retention.ms".into(), (batch * 100 + i).to_string())]),
            removed: Default::default(),
        };
        raft.propose((0..100).map(set).collect()).await.unwrap();
    }
    let last = image(&raft);
    assert_eq!(last.version(), 20_001);
    raft.shutdown().await;

    let store = MetaStore::open(dir.path()).unwrap();
    assert!(store.size_on_disk().unwrap() < 16 << 20);
    let tree = store.tree("raft").unwrap();
    let on_disk: usize = tree.scan_prefix(b"l").map(|e| e.unwrap().1.len()).sum();
    // The log reaches back to the snapshot before the last one, and the next snapshot is due.
    assert!(on_disk < 350_000, "{on_disk} bytes of log");
    drop(tree);
    let storage = Storage::open(&store, 100_000, METADATA_VERSION).unwrap();
    assert_eq!(storage.log().bytes(), on_disk as u64);
    drop((store, storage));

    let raft = start_with(dir.path(), settings);
    lead(&raft).await;
    assert_eq!(image(&raft), last);
    raft.shutdown().await;
}

#[test]
fn a_crash_in_a_snapshot_leaves_the_one_before() {
    let dir = TempDir::new().unwrap();
    let store = MetaStore::open(dir.path()).unwrap();
    let tree = store.tree("raft").unwrap();
    let snapshots = Snapshots::new(tree.clone());
    let mut image = MetadataImage::default();
    image.replay(&register());
    // Large enough for several chunks.
    (0..2_000).for_each(|number| image.replay(&create(number)));
    let position = LogPosition { index: 9, term: 2 };
    let bytes = snapshots.write(&image, position).unwrap();
    assert!(bytes > 128 << 10, "{bytes}");

    // One chunk of the next generation, without the others.
    let mut key = vec![b's'];
    key.extend_from_slice(&2u64.to_be_bytes());
    key.extend_from_slice(&0u32.to_be_bytes());
    let mut batch = MetaBatch::default();
    batch.put(&key, vec![1, 2, 3]);
    tree.apply(batch).unwrap();

    let loaded = snapshots.load().unwrap();
    assert_eq!((loaded.image, loaded.position), (image, position));
    assert_eq!(tree.get(&key).unwrap(), None);
}
