//! A store with its cache, changelog and disk, against a map.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::state::{Direction, Store};

const CHECKPOINT: Checkpoint = Checkpoint {
    changelog: TopicId::NONE,
    partition: 0,
    offset: Offset(7),
    complete_at: 0,
};

#[derive(Clone, Debug)]
enum Step {
    Set(i64, Option<u8>),
    TakeFirst,
    Scan(i64, i64),
    Commit,
    Save,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        300 => (0..700i64, prop::option::weighted(0.8, any::<u8>())).prop_map(|(key, value)| Step::Set(key, value)),
        60 => Just(Step::TakeFirst),
        30 => (0..700i64, 0..256i64).prop_map(|(from, count)| Step::Scan(from, (from + count).min(from | 255))),
        10 => Just(Step::Commit),
        2 => Just(Step::Save),
    ];
    vec(step, 2000)
}

fn open(directory: &tempfile::TempDir) -> Disk {
    Disk::open(&Config::new("test").state_dir(directory.path())).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, max_shrink_iters: 0, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_store_and_its_changelog_equal_a_map(steps in steps()) {
        let directory = tempfile::tempdir().unwrap();
        let disk = open(&directory);
        let reopen = || disk.store("s", 0, |_| true).unwrap().0;
        let mut saved = reopen();
        let mut store = Store::open("s", "numbers", saved.cache()).unwrap();
        let (mut model, mut changelog) = (BTreeMap::new(), BTreeMap::new());
        for step in steps {
            match step {
                Step::Set(time, value) => {
                    let key = Key::due(time);
                    let previous = model.remove(&key);
                    prop_assert_eq!(store.get(&key).unwrap(), previous);
                    store.set(&key, value.as_ref()).unwrap();
                    model.extend(value.map(|it| (key, it)));
                }
                Step::TakeFirst => {
                    let first = store.first_due(Section::ByEventTime, i64::MAX).unwrap();
                    prop_assert_eq!(&first, &model.pop_first().map(|it| it.0));
                    first.inspect(|key| drop(store.remove(key).unwrap()));
                }
                Step::Scan(from, to) => {
                    let [from, to] = [from, to].map(Key::due);
                    let mut expected = Vec::from_iter(model.range(&from..&to).map(|(key, it)| (key.clone(), *it)));
                    for direction in [Direction::Ascending, Direction::Descending] {
                        let found = store.cache.scan(&Key::from_bytes(&from[..8]), &from, &to, direction).unwrap();
                        prop_assert!(found.map(Result::unwrap).map(|(key, it)| (key, it[it.len() - 1])).eq(expected.clone()));
                        expected.reverse();
                    }
                }
                Step::Commit | Step::Save => {
                    store.cache.log_changes(|key, value| {
                        changelog.remove(&Key::from_bytes(key));
                        changelog.extend(value.map(|it| (Key::from_bytes(key), it[it.len() - 1])));
                    });
                    prop_assert_eq!(&changelog, &model);
                    if let Step::Save = step {
                        saved.save(store.cache.unsaved(), CHECKPOINT).unwrap();
                        if model.len() % 2 == 0 {
                            saved = reopen();
                        }
                        store.cache = saved.cache();
                    }
                    let all = store.cache.range(&Key::due(0), &Key::due(700)).map(Result::unwrap);
                    prop_assert!(all.map(|(key, it)| (key, it[it.len() - 1])).eq(model.clone()));
                }
            }
        }
    }
}

#[test]
fn a_store_is_kept_over_a_restart_only_with_a_usable_checkpoint() {
    let directory = tempfile::tempdir().unwrap();
    let reopen = |is_usable| open(&directory).store("s", 0, |_| is_usable).unwrap();
    let changes = [(&b"k"[..], Some(&b"old"[..])), (b"k", Some(b"new"))];
    reopen(true)
        .0
        .save(changes.into_iter(), CHECKPOINT)
        .unwrap();
    for (is_usable, is_kept) in [(true, true), (false, false), (true, false)] {
        let (store, checkpoint) = reopen(is_usable);
        assert_eq!(
            store.get(b"k").unwrap().as_deref(),
            is_kept.then_some(&b"new"[..])
        );
        assert_eq!(checkpoint.map(|it| it.offset), is_kept.then_some(Offset(7)));
    }
}

#[test]
fn only_the_retained_partitions_stay() {
    let directory = tempfile::tempdir().unwrap();
    let disk = open(&directory);
    let store = |partition| disk.store("s", partition, |_| true).unwrap();
    (0..2).for_each(|partition| store(partition).0.save([].into_iter(), CHECKPOINT).unwrap());
    disk.retain([("s", 1)].into_iter()).unwrap();
    assert_eq!(
        [0, 1].map(|partition| store(partition).1.is_some()),
        [false, true]
    );
}

#[test]
fn an_open_store_finds_what_is_due_without_a_scan() {
    struct Unscannable;

    impl Saved for Unscannable {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>> {
            Ok(None)
        }

        fn range(&self, _: &[u8], _: &[u8]) -> Entries {
            panic!("the disk is scanned");
        }
    }

    let mut store = Store::open("s", "numbers", Cache::default()).unwrap();
    store.cache = Cache::over(Some(Box::new(Unscannable)));
    for section in [Section::ByEventTime, Section::ByWallTime] {
        assert_eq!(store.first_due(section, i64::MAX), Ok(None));
    }
}
