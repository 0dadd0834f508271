//! Idempotent producers: duplicates, and when the log forgets a producer.

use std::assert_matches;

use super::*;

#[test]
fn duplicates_are_answered_with_their_first_offset_also_after_a_restart() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let of = |sequence| batch_at(NOW, 10, 500, stamp(7, sequence), Codec::None);
    for n in 0..8 {
        append(&mut log, &[of(n * 10), batch(1, 10)]);
    }
    for restart in 0..2 {
        let end = log.end_offset();
        let again = log.append(&[of(60), of(90), of(20)], EPOCH, NOW).unwrap();
        let first = again[0].as_ref().unwrap();
        assert_eq!(
            (first.base_offset, first.next_offset),
            (Offset(66), Offset(76))
        );
        for refused in &again[1..] {
            let refused = refused.as_ref().unwrap_err();
            assert_matches!(refused, AppendError::OutOfOrderSequence { .. });
        }
        assert_eq!(log.end_offset(), end);
        if restart == 0 {
            log.close().unwrap();
        }
        log = open(&fs, config()).unwrap();
    }
}

const HOUR_MS: i64 = 60 * 60 * 1000;

fn hours_later(hours: i64) -> Timestamp {
    Timestamp(NOW.0 + hours * HOUR_MS)
}

fn open_at(fs: &FaultyFs, config: LogConfig, now: Timestamp) -> Log {
    make_parent(fs);
    fs.set_time(now);
    let fs = Arc::new(fs.clone());
    Log::open(
        fs,
        &location(),
        config,
        Shutdown::Unclean,
        now,
        Lease::none(),
    )
    .unwrap()
}

/// Whether the log still knows that it has this producer's only batch.
fn remembers(log: &mut Log, producer: i64, now: Timestamp) -> bool {
    let end = log.end_offset();
    log.apply_retention(now).unwrap().run().unwrap();
    let only = batch_at(NOW, 1, 10, stamp(producer, 0), Codec::None);
    let again = log.append(&[only], EPOCH, now).unwrap().remove(0).unwrap();
    again.next_offset <= end
}

#[test]
fn producers_expire_by_their_last_write_also_after_a_restart() {
    for timestamp_type in [TimestampType::CreateTime, TimestampType::LogAppendTime] {
        let fs = FaultyFs::new(1);
        let config = LogConfig {
            timestamp_type,
            ..config()
        };
        let mut log = open_at(&fs, config.clone(), NOW);
        let only = batch_at(NOW, 1, 10, stamp(7, 0), Codec::None);
        append(&mut log, &[only]);
        drop(log);
        // Killed again and again; the topic's producers are forgotten after 24 hours.
        drop(open_at(&fs, config.clone(), hours_later(10)));
        let mut log = open_at(&fs, config.clone(), hours_later(20));
        assert!(remembers(&mut log, 7, hours_later(23)));
        drop(log);
        let mut log = open_at(&fs, config, hours_later(23));
        assert!(!remembers(&mut log, 7, hours_later(25)));
    }
}

#[test]
fn producers_expire_by_their_last_write_also_after_a_truncation() {
    let fs = FaultyFs::new(1);
    let mut log = open_at(&fs, config(), NOW);
    let late = hours_later(20);
    fs.set_time(late);
    let of = |producer| batch_at(NOW, 1, 10, stamp(producer, 0), Codec::None);
    let appended = log.append(&[of(7), batch(1, 10)], EPOCH, late).unwrap();
    assert!(appended.iter().all(Result::is_ok));
    fs.set_time(hours_later(22));
    log.truncate_to(Offset(1)).unwrap();
    assert!(remembers(&mut log, 7, hours_later(43)));
    assert!(!remembers(&mut log, 7, hours_later(45)));
}
