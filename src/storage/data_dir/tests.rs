//! Tests of `data_dir`.

use std::assert_matches;

use super::*;
use crate::fs::{FaultyFs, RealFs, parent_of, read_all};
use klamm_model::{BrokerId, ClusterId, TopicId};

const DATA: &str = "/data";

fn identity(node: i32) -> Identity {
    Identity {
        node_id: BrokerId(node),
        cluster_id: ClusterId("c".into()),
    }
}

fn open(fs: &FaultyFs) -> Result<DataDir, DataDirError> {
    DataDir::open(Arc::new(fs.clone()), Path::new(DATA))
}

#[test]
fn a_second_broker_on_the_same_directory_is_refused_by_its_name() {
    let temporary = tempfile::tempdir().unwrap();
    let open = || DataDir::open(Arc::new(RealFs), temporary.path());
    let first = open().unwrap();
    let error = open().unwrap_err();
    assert_matches!(error, DataDirError::InUse(_));
    let path = temporary.path().display().to_string();
    assert!(error.to_string().contains(&path), "{error}");
    drop(first);
    open().unwrap();
}

#[test]
fn the_clean_mark_is_good_for_one_start() {
    let fs = FaultyFs::new(1);
    let dir = open(&fs).unwrap();
    assert_eq!(dir.shutdown_of_last_run(), Shutdown::Unclean);
    let incarnation = Incarnation::random();
    dir.mark_clean(incarnation).unwrap();
    drop(dir);
    let fs = fs.crash();
    let dir = open(&fs).unwrap();
    assert_eq!(dir.shutdown_of_last_run(), Shutdown::Clean);
    assert_eq!(dir.closed_by(), Some(incarnation));
    drop(dir);
    let dir = open(&fs.crash()).unwrap();
    assert_eq!(dir.shutdown_of_last_run(), Shutdown::Unclean);
}

#[test]
fn another_nodes_directory_is_refused() {
    let fs = FaultyFs::new(1);
    let mut dir = open(&fs).unwrap();
    dir.claim(&identity(1)).unwrap();
    drop(dir);
    let mut dir = open(&fs.crash()).unwrap();
    assert_eq!(dir.identity(), Some(&identity(1)));
    dir.claim(&identity(1)).unwrap();
    let error = dir.claim(&identity(2)).unwrap_err().to_string();
    assert!(error.contains("node 1"), "{error}");
}

#[test]
fn an_identity_that_cannot_be_read_is_an_error_and_not_a_new_directory() {
    let fs = FaultyFs::new(1);
    drop(open(&fs).unwrap());
    let file = Path::new(DATA).join(IDENTITY_FILE);
    for text in [
        "",
        "version=3\nnode.id=1\ncluster.id=c\n",
        "version=1\nnode.id=x\n",
    ] {
        replace_file(&fs, &file, text.as_bytes()).unwrap();
        assert_matches!(open(&fs), Err(DataDirError::Identity { .. }));
    }
}

#[test]
fn the_identity_survives_any_flipped_bit_lost_tail_or_missing_file() {
    let fs = FaultyFs::new(1);
    let mut dir = open(&fs).unwrap();
    dir.claim(&identity(1)).unwrap();
    dir.set_branch("b").unwrap();
    drop(dir);
    let assert_whole = || {
        let dir = open(&fs).unwrap();
        assert_eq!(
            (dir.identity(), dir.branch()),
            (Some(&identity(1)), Some("b"))
        );
    };
    for name in [IDENTITY_FILE, "meta.backup"] {
        let file = Path::new(DATA).join(name);
        let whole = read_all(&fs, &file).unwrap().to_vec();
        for bit in 0..8 * whole.len() {
            let mut flipped = whole.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            for damaged in [&flipped[..], &whole[..bit / 8]] {
                replace_file(&fs, &file, damaged).unwrap();
                assert_whole();
            }
        }
        fs.remove(&file).unwrap();
        assert_whole();
    }
}

#[test]
fn a_directory_that_was_claimed_outlives_power_loss_with_all_its_parents() {
    for seed in 0..20 {
        let fs = FaultyFs::new(seed);
        let path = Path::new("/var/lib/klamm");
        let open = |fs: &FaultyFs| DataDir::open(Arc::new(fs.clone()), path).unwrap();
        open(&fs).claim(&identity(1)).unwrap();
        let fs = fs.crash();
        assert!(fs.is_dir(&path.join(LOGS_DIR)).unwrap(), "seed {seed}");
        assert_eq!(open(&fs).identity(), Some(&identity(1)));
    }
}

#[test]
fn a_log_that_is_put_aside_is_there_or_where_it_was_after_a_crash_and_only_so_many_are_kept() {
    let id = PartitionId {
        topic_id: TopicId::random(),
        partition: 3,
    };
    let make_log = |fs: &FaultyFs, dir: &DataDir| {
        let log_dir = dir.log_dir(&id);
        fs.create_dir_all(&log_dir).unwrap();
        dir.log_location(&id).marker.write(fs).unwrap();
        replace_file(fs, &log_dir.join("a"), b"a").unwrap();
        fs.sync_dir(parent_of(&log_dir)).unwrap();
    };
    for operation in 1..20 {
        let fs = FaultyFs::new(operation);
        let dir = open(&fs).unwrap();
        make_log(&fs, &dir);
        fs.lose_power_at(fs.operations() + operation);
        let quarantine = dir.quarantine(&id);
        let fs = fs.crash();
        let dir = open(&fs).unwrap();
        let aside = Path::new(DATA).join(QUARANTINE_DIR).join(format!("{id}.0"));
        let places = [&dir.log_dir(&id), &aside];
        let there = places.map(|place| fs.list(place).is_ok_and(|names| !names.is_empty()));
        assert!(there[0] != there[1], "{operation}: {there:?}");
        assert!(quarantine.is_err() || there[1], "{operation}");
    }
    let fs = FaultyFs::new(1);
    let dir = open(&fs).unwrap();
    for n in 0..QUARANTINED_LOGS_MAX {
        make_log(&fs, &dir);
        let name = format!("{id}.{n}");
        assert!(dir.quarantine(&id).unwrap().ends_with(name));
    }
    make_log(&fs, &dir);
    let refused = dir.quarantine(&id).unwrap_err();
    assert_matches!(refused, DataDirError::QuarantineFull { .. });
    assert!(fs.is_dir(&dir.log_dir(&id)).unwrap());
}

#[test]
fn a_removed_log_is_there_as_a_whole_or_not_at_all_after_a_crash() {
    let id = PartitionId {
        topic_id: TopicId::random(),
        partition: 3,
    };
    for operation in 1..20 {
        let fs = FaultyFs::new(operation);
        let dir = open(&fs).unwrap();
        let log_dir = dir.log_dir(&id);
        fs.create_dir_all(&log_dir).unwrap();
        dir.log_location(&id).marker.write(&fs).unwrap();
        for name in ["a", "b"] {
            replace_file(&fs, &log_dir.join(name), name.as_bytes()).unwrap();
        }
        fs.lose_power_at(fs.operations() + operation);
        let removed = dir.remove_log(&id);
        let fs = fs.crash();
        let dir = open(&fs).unwrap();
        let left = fs.list(&log_dir).unwrap_or_default();
        let marker = dir.log_location(&id).marker;
        let is_marked = marker.find(&fs).unwrap().is_some();
        assert!(!is_marked || left.len() == 2, "{operation}: {left:?}");
        assert!(left.is_empty() || left.len() == 2, "{operation}: {left:?}");
        if removed.is_ok() {
            assert!(left.is_empty(), "{operation}: {left:?}");
            assert!(!dir.logs().unwrap().contains(&id) || left.is_empty());
        }
    }
}

#[test]
fn lost_logs_are_found_among_many() {
    let fs = FaultyFs::new(1);
    let dir = open(&fs).unwrap();
    let id = |partition| PartitionId {
        topic_id: TopicId(uuid::Uuid::from_u128(1)),
        partition,
    };
    let lost = BTreeSet::from([0, SCAN_SHARE_MIN as i32, 2 * SCAN_SHARE_MIN as i32].map(id));
    for id in (0..=2 * SCAN_SHARE_MIN as i32).map(id) {
        let location = dir.log_location(&id);
        fs.create(&dir.path().join(MARKERS_DIR).join(id.to_string()))
            .unwrap();
        if !lost.contains(&id) {
            fs.create_dir_all(&location.dir).unwrap();
            fs.create(&location.dir.join("segment")).unwrap();
        }
    }
    assert_eq!(dir.lost_logs().unwrap(), lost);
}
