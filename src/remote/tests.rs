//! The formats and the cache. `tests/tier` has the tests with brokers.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use futures_util::FutureExt;
use klamm_config::Remote;
use klamm_engine::tier::{DataObject, Manifest, ObjectKind};
use klamm_model::{ClusterId, LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};
use tokio::runtime::Handle;

use crate::block::{self, BackupKey};
use crate::cache::Cache;
use crate::{Archive, new_name};

#[test]
fn any_change_of_a_block_or_its_place_is_noticed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "k".repeat(32)).unwrap();
    let [name, other] = [1, 2].map(|it| new_name(it, LeaderEpoch(0), ObjectKind::Data));
    for key in [None, Some(&BackupKey::read(file.path()).unwrap())] {
        let mut written = Vec::new();
        block::append(&mut written, name, b"secret", key);
        assert_eq!(written.starts_with(b"secret"), key.is_none());
        let open =
            |bytes: &[u8], name, position| block::open(bytes.to_vec().into(), name, position, key);
        assert_eq!(open(&written, name, 0).unwrap(), "secret");
        assert!(open(&written, other, 0).is_err() && open(&written, name, 1).is_err());
        for at in 0..written.len() {
            let mut changed = written.clone();
            changed[at] ^= 1;
            assert!(open(&changed, name, 0).is_err() && open(&written[..at], name, 0).is_err());
        }
    }
}

#[tokio::test]
async fn a_long_manifest_is_paged_and_reads_back_whole() {
    let directory = tempfile::tempdir().unwrap();
    let config = Remote {
        url: directory.path().to_str().map(String::from),
        ..Remote::default()
    };
    let id = PartitionId {
        topic_id: TopicId::NONE,
        partition: 0,
    };
    let folder = Archive::open(&config)
        .unwrap()
        .unwrap()
        .partition(&ClusterId("c".into()), id);
    let mut manifest = Manifest::default();
    for (sequence, (added, start, pages)) in
        (1..).zip([(999, 0, 0), (2002, 0, 3), (1, 15_005, 2), (0, 30_010, 0)])
    {
        let name = |kind| new_name(sequence, LeaderEpoch(0), kind);
        for _ in 0..added {
            let offsets = manifest.end..manifest.end + 10;
            let object = DataObject {
                name: name(ObjectKind::Data),
                offsets,
                bytes: 2,
                index_bytes: 1,
                max_timestamp: Timestamp(1),
                uploaded_at: Timestamp(2),
            };
            manifest.append(object, &[]);
        }
        manifest.move_start(Offset(start));
        let name = name(ObjectKind::Manifest);
        let mut late_attempt = manifest.clone();
        folder.write_manifest(name, &mut manifest).await.unwrap();
        folder
            .write_manifest(name, &mut late_attempt)
            .await
            .unwrap();
        assert_eq!(manifest.pages.len(), pages);
        assert_eq!(folder.read_manifest(name).await.unwrap(), manifest);
    }
}

#[tokio::test]
async fn downloads_outlive_their_readers_and_wait_for_room() {
    const BYTES: u64 = 1 << 20;
    let (cache, loads) = (
        Cache::new(9 * BYTES / 2, |_| BYTES as usize, Handle::current()),
        AtomicUsize::new(0),
    );
    let keys = Vec::from_iter((0..5).map(|it| (String::new(), it)));
    let get = |index| {
        cache.get(&keys[index], BYTES, || {
            std::future::ready(Ok(loads.fetch_add(1, Relaxed)))
        })
    };
    assert!((0..5).all(|it| get(it).now_or_never().is_none()));
    assert_eq!(loads.load(Relaxed), 4);
    assert_eq!(get(2).await, Ok(2));
    cache.finish(&keys[2]);
    assert_eq!(get(4).await, Ok(4));
    assert_eq!(get(0).await, Ok(0));
}
