//! Tombstones, and that no deleted record comes back.

use super::*;

#[test]
fn a_tombstone_stays_for_its_time_and_the_deleted_value_does_not_come_back() {
    let fs = FaultyFs::new(3);
    make_parent(&fs);
    let mut log = open(&fs, config()).unwrap();
    let append = |log: &mut Log, key, value: Option<usize>| {
        let value = value.map(|len| vec![1; len]);
        let batch = batch_of(&[Record { key, value }], ProducerStamp::NONE, Codec::None);
        log.append(&[batch], EPOCH, NOW).unwrap();
    };
    let roll_and_compact = |log: &mut Log, now| {
        log.roll(now).unwrap();
        sync(log);
        log.set_high_watermark(log.end_offset());
        append(log, 99, Some(10));
        compact_at(log, now, MAP_BYTES).unwrap()
    };
    let tombstones = |log: &Log| {
        let there = records_of(log, "").into_iter();
        there.filter(|(_, r)| r.key == 1).collect::<Vec<_>>()
    };
    let one = |value: Option<usize>| Record {
        key: 1,
        value: value.map(|len| vec![1; len]),
    };
    log.append(
        &[batch_of(&[one(Some(5))], ProducerStamp::NONE, Codec::None)],
        EPOCH,
        NOW,
    )
    .unwrap();
    log.append(
        &[batch_of(&[one(None)], ProducerStamp::NONE, Codec::None)],
        EPOCH,
        NOW,
    )
    .unwrap();
    assert!(roll_and_compact(&mut log, NOW));
    assert_eq!(tombstones(&log), [(Offset(1), one(None))]);
    // Its time hasn't passed; then it has.
    let later = |ms| Timestamp(NOW.0 + ms);
    assert!(roll_and_compact(&mut log, later(RETENTION_MS)));
    assert_eq!(tombstones(&log), [(Offset(1), one(None))]);
    assert!(roll_and_compact(&mut log, later(RETENTION_MS + 1)));
    assert_eq!(tombstones(&log), []);
}

/// The map may be full between a value and the tombstone that deletes it, in one segment. Records beyond the map stay,
/// however old.
#[test]
fn a_tombstone_beyond_the_map_stays_as_long_as_the_value_that_it_deletes() {
    let mut world = Written::new(13);
    let mut log = open(&world.fs, config()).unwrap();
    let records = [
        (1, Some(vec![1])),
        (2, Some(vec![2])),
        (3, Some(vec![3])),
        (1, None),
    ];
    for (offset, (key, value)) in (0..).zip(records) {
        let record = Record { key, value };
        let batch = batch_of(
            std::slice::from_ref(&record),
            ProducerStamp::NONE,
            Codec::None,
        );
        log.append(&[batch], EPOCH, NOW).unwrap();
        world.model.insert(Offset(offset), record);
    }
    log.roll(NOW).unwrap();
    world.sync(&mut log).unwrap();
    // One key at a time, and each time a horizon has passed.
    let mut now = NOW;
    while compact_at(&mut log, now, 0).unwrap() {
        world.check(&log, &format!("clean to {}", log.clean_to));
        now = Timestamp(now.0 + RETENTION_MS + 1);
    }
    assert_eq!(log.clean_to, Offset(4));
}

/// Values in one batch, and what deletes them in the next, which a cleaner can't take as a whole or not at all.
#[test]
fn deleted_values_do_not_come_back_with_any_kind_of_batch() {
    const KEYS: u64 = 5;
    let all = |value: Option<Vec<u8>>| -> Vec<Record> {
        let record = |key| Record {
            key,
            value: value.clone(),
        };
        (0..KEYS).map(record).collect()
    };
    let plain: fn(&[Record]) -> Batch = |r| batch_of(r, ProducerStamp::NONE, Codec::Zstd);
    let few_bytes = 4 * offset_map::OffsetMap::SLOT_BYTES;
    for (values, tombstones, map_bytes, all_goes) in [
        (plain, plain, 0, true),
        (plain, plain, few_bytes, true),
        (oddly_named, plain, MAP_BYTES, true),
        (plain, oddly_named, MAP_BYTES, true),
        (unread, plain, MAP_BYTES, false),
        (plain, unread, MAP_BYTES, false),
    ] {
        let mut world = Written::new(15);
        let mut log = open(&world.fs, config()).unwrap();
        for (batch_of, value) in [(values, Some(vec![1])), (tombstones, None)] {
            let records = all(value);
            let next = log.end_offset().0;
            log.append(&[batch_of(&records)], EPOCH, NOW).unwrap();
            world.model.extend((next..).map(Offset).zip(records));
            log.roll(NOW).unwrap();
        }
        let mut now = NOW;
        for _ in 0..3 * KEYS {
            world.sync(&mut log).unwrap();
            while compact_at(&mut log, now, map_bytes).unwrap() {
                world.check(&log, &format!("clean to {}", log.clean_to));
                now = Timestamp(now.0 + RETENTION_MS + 1);
            }
            // Something else makes it dirty again.
            world.model.insert(
                log.end_offset(),
                Record {
                    key: KEYS,
                    value: Some(vec![2]),
                },
            );
            let other = [world.model[&log.end_offset()].clone()];
            log.append(&[plain(&other)], EPOCH, NOW).unwrap();
            log.roll(NOW).unwrap();
        }
        let is_left = records_of(&log, "")
            .values()
            .any(|record| record.key < KEYS);
        assert_eq!(is_left, !all_goes);
    }
}

/// A value, its tombstone, and a value that the next one supersedes.
#[test]
fn a_tombstone_waits_for_all_replicas_and_its_place_stays_recognisable() {
    let mut world = Written::new(17);
    let mut log = open(&world.fs, config()).unwrap();
    let append = |log: &mut Log, key, value| {
        let batch = batch_of(&[Record { key, value }], ProducerStamp::NONE, Codec::None);
        log.append(&[batch], EPOCH, NOW).unwrap();
    };
    append(&mut log, 1, Some(vec![1]));
    append(&mut log, 1, None);
    append(&mut log, 2, Some(vec![2]));
    let mut now = NOW;
    let mut compact = |replicated_to| {
        append(&mut log, 2, Some(vec![2]));
        log.roll(NOW).unwrap();
        world.sync(&mut log).unwrap();
        now = Timestamp(now.0 + RETENTION_MS + 1);
        let mut compaction = log.plan_compaction(now, MAP_BYTES).unwrap().unwrap();
        compaction.keep_deletions_from(Offset(replicated_to));
        let compacted = compaction.run(|replacement| log.replace(replacement));
        log.complete_compaction(&compacted.unwrap());
        log.checkpoint().run().unwrap();
        let batches = batches_of(read_all_from(&log, Offset::ZERO).unwrap().into());
        let describe = |it: &BatchHeader| (it.record_count, it.may_lack_deletions());
        Vec::from_iter(batches.iter().map(|it| describe(it.header())))
    };
    let with_tombstone = [(0, false), (1, false), (0, false), (1, false)];
    // Only the fourth compaction gives it a horizon.
    for replicated_to in [1, 1, 1, 2, 1] {
        assert_eq!(compact(replicated_to), with_tombstone);
    }
    for _ in 0..2 {
        assert_eq!(compact(2), [(0, true), (0, false), (1, false)]);
    }
}
