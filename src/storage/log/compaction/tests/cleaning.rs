//! When a log is compacted, and which records stay.

use super::*;
use crate::log::TimestampQuery;

#[test]
fn the_last_record_of_each_key_stays_at_its_offset_and_the_others_go() {
    let mut world = Written::new(1);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 100);
    let before = log.size_bytes();
    let active_from = log.active.base;
    assert!(compact(&mut log));
    world.check(&log, "compacted");
    assert!(log.size_bytes() < before / 2);
    // Below the active segment each key has one record.
    let there = records_of(&log, "compacted");
    let mut keys: Vec<u64> = there.range(..active_from).map(|(_, r)| r.key).collect();
    let count = keys.len();
    keys.sort_unstable();
    keys.dedup();
    assert_eq!(keys.len(), count);
    // Nothing is left to do, nor left behind.
    assert!(!compact(&mut log));
    assert!(!names(&world.fs).iter().any(|name| name.contains("tmp")));
    let log_files = names(&world.fs)
        .iter()
        .filter(|n| n.ends_with(".log"))
        .count();
    assert_eq!(log_files, log.sealed.len() + 1);
    // A start finds the same, and goes on.
    let bytes = read_all_from(&log, Offset(0)).unwrap();
    drop(log);
    let mut log = open(&world.fs.restart(), config()).unwrap();
    assert_eq!(read_all_from(&log, Offset(0)).unwrap(), bytes);
    assert!(!compact(&mut log));
}

#[test]
fn small_segments_become_one_and_their_files_go() {
    let mut world = Written::new(11);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 100);
    let segments = log.sealed.len();
    assert!(compact(&mut log));
    world.check(&log, "compacted");
    assert!(log.sealed.len() < segments / 2);
    let files_of = |suffix: &str| {
        let names = names(&world.fs);
        names.iter().filter(|name| name.ends_with(suffix)).count()
    };
    assert_eq!(files_of(".log"), log.sealed.len() + 1);
    assert!(files_of(".snapshot") <= log.sealed.len() + 1);
    for sealed in &log.sealed {
        let start = sealed.start_for(&log.fs, &log.dir, sealed.next + -1);
        assert!(start.position > 0 || sealed.size < 600, "{sealed:?}");
    }
}

#[test]
fn the_active_segment_and_uncommitted_records_are_not_compacted() {
    let mut world = Written::new(2);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 60);
    let high_watermark = log.sealed[1].next + 1;
    log.set_high_watermark(high_watermark);
    let from = log.sealed[2].base;
    let bytes = read_all_from(&log, from).unwrap();
    assert!(compact(&mut log));
    assert_eq!(read_all_from(&log, from).unwrap(), bytes);
    // Unsynced records aren't compacted either.
    world.append(&mut log).unwrap();
    while log.sealed.back().unwrap().next <= log.synced_offset() {
        world.append(&mut log).unwrap();
    }
    log.set_high_watermark(log.end_offset());
    let plan = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    assert!(plan.cleanable_to <= log.synced_offset());
}

#[test]
fn a_producer_is_known_by_its_last_batch_though_its_records_are_gone() {
    let mut world = Written::new(4);
    let mut log = open(&world.fs, config()).unwrap();
    let record = |len| Record {
        key: 1,
        value: Some(vec![2; len]),
    };
    let first = batch_of(&[record(10), record(11)], stamp(5, 0), Codec::None);
    let second = batch_of(&[record(12)], stamp(5, 2), Codec::None);
    for batch in [&first, &second] {
        log.append(std::slice::from_ref(batch), EPOCH, NOW).unwrap();
    }
    world.sequence = 0;
    world
        .model
        .extend((0..3).map(|n| (Offset(n), record(10 + n as usize))));
    world.fill(&mut log, 100);
    assert!(compact(&mut log));
    assert!(!records_of(&log, "").contains_key(&Offset(2)));
    drop(log);
    let fs = world.fs.restart();
    for name in names(&fs).iter().filter(|name| name.ends_with("snapshot")) {
        fs.remove(&Path::new(DIR).join(name)).unwrap();
    }
    let mut log = open(&fs, config()).unwrap();
    let again = log
        .append(&[second], EPOCH, NOW)
        .unwrap()
        .remove(0)
        .unwrap();
    assert_eq!(again.base_offset, Offset(2));
    let next = batch_of(&[record(13)], stamp(5, 3), Codec::None);
    let next = log.append(&[next], EPOCH, NOW).unwrap().remove(0);
    assert!(next.is_ok(), "{next:?}");
}

#[test]
fn a_small_map_takes_more_than_one_go() {
    let mut world = Written::new(5);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 100);
    let map_bytes = 6 * offset_map::OffsetMap::SLOT_BYTES;
    let mut goes = 0;
    while compact_at(&mut log, Timestamp(NOW.0 + 10_000 * goes), map_bytes).unwrap() {
        goes += 1;
        world.check(&log, "on the way");
        assert!(goes < 1_000);
    }
    assert!(goes > 2);
    // The clean part has been through the map, a few keys at a time.
    assert_eq!(log.clean_to, log.sealed.back().unwrap().next);
}

#[test]
fn a_log_is_compacted_when_enough_of_it_is_dirty_or_something_is_old() {
    let mut world = Written::new(6);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 100);
    assert!(compact(&mut log));
    while log.sealed.back().unwrap().next == log.clean_to {
        world.append(&mut log).unwrap();
    }
    world.sync(&mut log).unwrap();
    let plan = |log: &mut Log, config: CompactionConfig, now: i64| {
        log.config.cleanup = Cleanup::Compact(config);
        let plan = log.plan_compaction(Timestamp(NOW.0 + now), MAP_BYTES);
        plan.unwrap().is_some()
    };
    let clean = log.size_bytes() - log.active.size - log.sealed.back().unwrap().size;
    let dirty = log.sealed.back().unwrap().size;
    let share = (dirty * 1_000_000 / (clean + dirty)) as u32;
    let at = |dirty_millionths_min| CompactionConfig {
        dirty_millionths_min,
        ..compaction()
    };
    assert!(plan(&mut log, at(share - 1), 0));
    assert!(!plan(&mut log, at(share + 1), 0));
    let overdue = CompactionConfig {
        lag_ms_max: 500,
        ..at(1_000_000)
    };
    assert!(!plan(&mut log, overdue, 500));
    assert!(plan(&mut log, overdue, 501));
    let young = CompactionConfig {
        lag_ms_min: 700,
        ..at(0)
    };
    assert!(!plan(&mut log, young, 699));
    assert!(plan(&mut log, young, 700));
}

/// Only empty batches are left of the latest, and then of everything.
#[test]
fn the_largest_timestamp_is_that_of_a_record_that_is_left() {
    let fs = FaultyFs::new(16);
    make_parent(&fs);
    let mut log = open(&fs, config()).unwrap();
    let append = |log: &mut Log, key: u64, at, value: Option<&[u8]>| {
        let mut builder = BatchBuilder::with_capacity(0);
        builder.append(Timestamp(at), Some(&key.to_be_bytes()), value, &[]);
        let batch = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
        let batch = Batch::parse(batch).unwrap();
        log.append(&[batch], EPOCH, NOW).unwrap();
    };
    let roll_and_compact = |log: &mut Log, ms| {
        log.roll(NOW).unwrap();
        sync(log);
        log.set_high_watermark(log.end_offset());
        assert!(compact_at(log, Timestamp(NOW.0 + ms), MAP_BYTES).unwrap());
        let lookup = log.plan_lookup(TimestampQuery::Largest, log.end_offset());
        let found = lookup.run().unwrap();
        found.map(|found| (found.offset.0, found.timestamp.0))
    };
    append(&mut log, 1, 50, Some(b"v"));
    append(&mut log, 1, 10, Some(b"v"));
    append(&mut log, 2, 20, Some(b"v"));
    assert_eq!(roll_and_compact(&mut log, 0), Some((2, 20)));
    append(&mut log, 1, 5, None);
    append(&mut log, 2, 5, None);
    assert_eq!(roll_and_compact(&mut log, 0), Some((3, 5)));
    append(&mut log, 3, -1, None);
    assert_eq!(roll_and_compact(&mut log, RETENTION_MS + 1), Some((5, -1)));
    append(&mut log, 3, -1, None);
    assert_eq!(roll_and_compact(&mut log, RETENTION_MS + 1), Some((6, -1)));
    let before = log.plan_lookup(TimestampQuery::Largest, Offset(6)).run();
    assert_eq!(before.unwrap(), None);
}
