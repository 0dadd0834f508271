//! Disk errors, power loss, kills and corrupt batches during a compaction.

use std::assert_matches;

use super::*;

/// The disk fails once at each step: nothing is lost, and the next compaction does the work.
#[test]
fn an_error_at_any_step_loses_nothing() {
    let mut steps = 0;
    for step in 1.. {
        let mut world = Written::new(7);
        let mut log = open(&world.fs, config()).unwrap();
        world.fill(&mut log, 60);
        let fail_at = world.fs.operations() + step;
        world.fs.fail_at(fail_at);
        let failed = compact_at(&mut log, NOW, MAP_BYTES).is_err();
        world.check(&log, &format!("step {step}"));
        if failed {
            steps += 1;
            let _ = compact_at(&mut log, NOW, MAP_BYTES).unwrap();
            world.check(&log, &format!("after step {step}"));
        }
        drop(log);
        let log = open(&world.fs.restart(), config()).unwrap();
        world.check(&log, &format!("step {step}, started again"));
        if world.fs.operations() < fail_at {
            break;
        }
    }
    assert!(steps > 10, "{steps}");
}

/// Kill and power loss at each step of a compaction, and of the start after it.
#[test]
fn a_crash_at_any_step_loses_nothing() {
    for seed in 0..8 {
        for step in 1.. {
            let mut world = Written::new(seed);
            let mut log = open(&world.fs, config()).unwrap();
            world.fill(&mut log, 40);
            world.fs.lose_power_at(world.fs.operations() + step);
            let result = compact_at(&mut log, NOW, MAP_BYTES);
            drop(log);
            let is_over = world.fs.has_power();
            assert!(result.is_err() || is_over);
            for fs in [world.fs.restart(), world.fs.crash()] {
                let context = format!("seed {seed}, step {step}");
                let mut log = open(&fs, config()).unwrap_or_else(|e| panic!("{context}: {e}"));
                world.check(&log, &context);
                compact_at(&mut log, NOW, MAP_BYTES).unwrap();
                world.check(&log, &format!("{context}, compacted again"));
            }
            if is_over {
                break;
            }
        }
    }
}

/// A kill when the merged segment has its place and some of the others are still there. Then records are
/// deleted up to beyond where the second of them begins.
#[test]
fn a_merged_segment_is_not_taken_for_a_deleted_one() {
    let mut world = Written::new(12);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 60);
    let (second, third) = (log.sealed[1].base, log.sealed[2].base);
    assert!(third > second + 3);
    let plan = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
    let killed = plan.run(|replacement| {
        let replaced = log.replace(replacement);
        assert!(replaced.is_ok());
        Err(LogError::Superseded)
    });
    assert!(killed.is_err());
    assert!(log.sealed[0].next > second + 3);
    let removed = log.delete_records_before(second + 3).unwrap();
    removed.run().unwrap();
    drop(log);
    let fs = world.fs.restart();
    let path = segment_path(Path::new(DIR), third, LOG_SUFFIX);
    fs.remove(&path).unwrap();
    let log = open(&fs, config()).unwrap();
    assert_eq!(log.start_offset(), second + 3);
    world.check(&log, "killed");
    let log_files = names(&fs).iter().filter(|n| n.ends_with(".log")).count();
    assert_eq!(log_files, log.sealed.len() + 1);
}

/// Else one of them could fit what is written after a truncation.
#[test]
fn the_files_that_a_compaction_has_removed_do_not_come_back() {
    for seed in 0..8 {
        let mut world = Written::new(seed);
        let mut log = open(&world.fs, config()).unwrap();
        world.fill(&mut log, 60);
        let plan = log.plan_compaction(NOW, MAP_BYTES).unwrap().unwrap();
        plan.run(|replacement| log.replace(replacement)).unwrap();
        let after = names(&world.fs.crash());
        let log_files = after.iter().filter(|n| n.ends_with(".log")).count();
        assert!(log_files <= log.sealed.len() + 1, "seed {seed}: {after:?}");
    }
}

#[test]
fn a_corrupt_batch_ends_a_compaction_and_stays_where_it_is() {
    let mut world = Written::new(8);
    let mut log = open(&world.fs, config()).unwrap();
    world.fill(&mut log, 60);
    let path = segment_path(Path::new(DIR), log.sealed[1].base, LOG_SUFFIX);
    world.fs.flip_bit(&path, 500, 3);
    let error = compact_at(&mut log, NOW, MAP_BYTES).unwrap_err();
    assert_matches!(
        &error, LogError::Corrupt { file, .. } if *file == path,
        "{error}"
    );
    assert!(!names(&world.fs).iter().any(|name| name.contains("tmp")));
}
