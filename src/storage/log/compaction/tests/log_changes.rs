//! A log that is cut, closed or begun anew while it is compacted.

use std::assert_matches;

use super::*;
use crate::log::reset::begin_reset;

/// The cleaner is slow: the log is cut and written to before it removes what is left over, and a new segment
/// has the name of an old one by then.
#[test]
fn replaced_files_are_removed_before_their_names_are_used_again() {
    let mut world = Written::new(14);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 60);
    let second = log.sealed[1].base;
    let plan = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    let result = plan.run(|replacement| {
        let replaced = log.replace(replacement)?;
        begin_reset(&mut log, second)?;
        world.model.clear();
        world.append(&mut log)?;
        world.sync(&mut log)?;
        Ok(replaced)
    });
    assert!(result.is_ok() || matches!(result, Err(LogError::Superseded)));
    drop(log);
    let log = open(&world.fs.restart(), config()).unwrap();
    assert_eq!(log.start_offset(), second);
    world.check(&log, "begun anew");
}

#[test]
fn a_log_that_is_closed_or_cut_is_not_compacted_any_further() {
    let mut world = Written::new(9);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 60);
    let closed = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    let cut = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    let result = cut.run(|replacement| {
        let removed = log.delete_records_before(log.sealed[0].next).unwrap();
        removed.run().unwrap();
        log.replace(replacement)
    });
    assert_matches!(result, Err(LogError::Superseded));
    world.check(&log, "cut");
    log.close().unwrap();
    let result = closed.run(|_| panic!("nobody wants it"));
    assert_matches!(result, Err(LogError::Superseded));
    assert!(!names(&world.fs).iter().any(|name| name.contains("tmp")));
}

#[test]
fn a_compaction_does_not_touch_the_new_log_after_a_reset() {
    let mut written = Written::new(1);
    let mut log = open(&written.fs, config()).unwrap();
    for _ in 0..3 {
        // Cleaned segments are small, so several are merged into one.
        compact(&mut log);
        written.fill(&mut log, 40);
    }
    let compaction = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    let mut begun_at = None;
    let ended = compaction.run(|replacement| {
        // A segment that goes, whose name is that of the new log's first.
        let base = replacement.group.get(1).map(|sealed| sealed.base);
        let replaced = log.replace(replacement)?;
        if let (None, Some(base)) = (begun_at, base) {
            begun_at = Some(base);
            begin_reset(&mut log, base).unwrap();
        }
        Ok(replaced)
    });
    assert_matches!(ended, Err(LogError::Superseded));
    written.model.clear();
    written.sequence = 0;
    written.durable = begun_at.unwrap();
    written.fill(&mut log, 3);
    written.check(&log, "begun anew");
    drop(log);
    let log = open(&written.fs.crash(), config()).unwrap();
    assert_eq!(Some(log.start_offset()), begun_at);
    written.check(&log, "after a crash");
}

/// A follower's log ends below a record that superseded others.
#[test]
fn a_compaction_ends_when_the_log_is_truncated_below_what_it_has_read() {
    let fs = FaultyFs::new(1);
    make_parent(&fs);
    let mut log = open(&fs, config()).unwrap();
    let mut append = |key| {
        // So that the last segment isn't cleaned together with the first.
        let value = Some(vec![7; 3 << 10]);
        let batch = batch_of(&[Record { key, value }], ProducerStamp::NONE, Codec::None);
        log.append(&[batch], EPOCH, NOW).unwrap();
        log.roll(NOW).unwrap();
    };
    append(1);
    append(2);
    append(1);
    sync(&mut log);
    log.set_high_watermark(log.end_offset());
    let before = read_all_from(&log, Offset(0)).unwrap();
    let compaction = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    let result = compaction.run(|replacement| {
        log.truncate_to(Offset(2))?;
        log.replace(replacement)
    });
    assert_matches!(result, Err(LogError::Superseded));
    let after = read_all_from(&log, Offset(0)).unwrap();
    assert_eq!(after, before[..after.len()]);
    assert_eq!(log.end_offset(), Offset(2));
}

#[test]
fn a_log_can_be_opened_again_while_its_compaction_waits_for_a_cleaner() {
    let mut world = Written::new(2);
    let in_use = Arc::new(());
    let lease = Lease::new(in_use.clone());
    let fs = Arc::new(world.fs.clone());
    let mut log = Log::open(fs, &location(), config(), Shutdown::Clean, NOW, lease).unwrap();
    world.fill(&mut log, 60);
    let compaction = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    log.close().unwrap();
    drop(log);
    assert_eq!(Arc::strong_count(&in_use), 1);
    let result = compaction.run(|_| panic!("the log is closed"));
    assert_matches!(result, Err(LogError::Superseded));
}
