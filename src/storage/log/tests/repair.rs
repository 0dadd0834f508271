//! Replicas that repair each other by their files.

use std::assert_matches;
use std::ops::{ControlFlow, Range};

use super::*;
use crate::checkpoint::CHECKPOINT_FILE;
use crate::fs::{Damage, Random};

const NEWEST: LeaderEpoch = LeaderEpoch(9);

pub(in crate::log) fn files(fs: &FaultyFs) -> LogFiles<'static> {
    LogFiles::new(Arc::new(fs.clone()), location(), || Known::Epoch(NEWEST))
}

pub(super) fn survey(files: &LogFiles<'_>) -> Survey {
    files
        .survey(|_| ControlFlow::Continue(()))
        .unwrap()
        .unwrap()
}

impl Source for FaultyFs {
    fn excerpt(&mut self, offsets: Range<Offset>) -> Option<Excerpt> {
        self.has_power()
            .then(|| files(self).excerpt(offsets).unwrap())
    }

    fn is_awaited(&self) -> bool {
        !self.has_power()
    }

    fn is_complete_from(&self, offset: Offset) -> bool {
        files(self)
            .scan(offset, offset)
            .is_ok_and(|it| it.flaw.is_none())
    }
}

/// Repairs what the sources can, and returns whether the log is whole.
pub(in crate::log) fn repair(fs: &FaultyFs, sources: &[FaultyFs]) -> Result<bool, LogError> {
    let files = files(fs);
    loop {
        let survey = files.survey(|_| ControlFlow::Continue(()))?.unwrap();
        if files
            .apply(files.fill(&survey, &mut sources.to_vec())?)?
            .is_empty()
        {
            return Ok(survey.gaps.is_empty());
        }
    }
}

pub(in crate::log) fn damage_a_segment(fs: &FaultyFs, random: &mut Random) {
    let names = segments(fs);
    let path = Path::new(DIR).join(&names[random.below(names.len() as u64) as usize]);
    Damage::ALL[random.below(4) as usize].apply(fs, &path, fs, random);
}

/// A synced log with a batch for each epoch. The size of its segments depends on the seed.
fn replica(seed: u64, epochs: impl IntoIterator<Item = i32>) -> (FaultyFs, Log) {
    let (fs, segment_bytes) = (FaultyFs::new(seed), 3_000 + seed % 3 * 1_100);
    let mut log = open(
        &fs,
        LogConfig {
            segment_bytes,
            ..config()
        },
    )
    .unwrap();
    for (n, epoch) in epochs.into_iter().enumerate() {
        let batch = batch(1 + n % 3, 20 + n % 7 * 20);
        log.append(&[batch], LeaderEpoch(epoch), NOW).unwrap();
    }
    sync(&mut log);
    (fs, log)
}

pub(super) fn reopen(fs: &FaultyFs) -> Result<Vec<u8>, LogError> {
    let expected = Expected {
        epoch_max: NEWEST,
        has_replicas: true,
        ..Expected::after(Shutdown::Unclean)
    };
    let log = Log::open_expecting(
        Arc::new(fs.restart()),
        &location(),
        config(),
        expected,
        NOW,
        Lease::none(),
    )?;
    read_all_from(&log, log.start_offset())
}

#[test]
fn three_damaged_replicas_heal_if_each_batch_is_left_somewhere() {
    let mut healed = 0;
    for seed in 0..120 {
        let (mut random, mut all) = (Random::new(seed), Vec::new());
        let disks = [0, 1, 2].map(|n| {
            let (fs, mut log) = replica(3 * seed + n, (0..90).map(|n| n / 20));
            log.set_high_watermark(log.end_offset());
            log.delete_records_before(Offset(seed as i64 % 5))
                .unwrap()
                .run()
                .unwrap();
            all = read_all_from(&log, log.start_offset()).unwrap();
            log.close().unwrap();
            (0..3).for_each(|_| damage_a_segment(&fs, &mut random));
            fs
        });
        let gaps = disks.each_ref().map(|fs| survey(&files(fs)).gaps);
        let is_lost = |at| {
            gaps.iter()
                .all(|gaps| gaps.iter().any(|it| it.offsets.contains(&at)))
        };
        let can_heal = !(0..180).map(Offset).any(is_lost);
        for fs in &disks {
            // The first attempt is interrupted.
            let fs = fs.restart();
            fs.lose_power_at(fs.operations() + random.below(40));
            let _ = repair(&fs, &disks);
            let fs = fs.crash();
            let is_whole = repair(&fs, &disks).unwrap();
            match reopen(&fs.crash()) {
                Ok(read) => assert!(is_whole && read == all, "seed {seed}"),
                Err(error) => assert!(!can_heal, "seed {seed}: {error}"),
            }
            healed += usize::from(is_whole);
        }
    }
    assert!(healed > 250, "{healed}");
}

#[test]
fn damage_above_the_recovery_point_is_repaired_instead_of_cut() {
    let epochs = [0, 0, 0, 2, 2, 3, 3, 3];
    let ((fs, log), (source, _)) = (replica(0, epochs), replica(1, epochs));
    let all = read_all_from(&log, Offset(0)).unwrap();
    let flips = (0..log.active.size - 1).map(|position| {
        let fs = fs.restart();
        fs.flip_bit(&log.active.path, position, 6);
        fs
    });
    let with_hole = fs.restart();
    let zeros = [std::io::IoSlice::new(&[0; 512])];
    with_hole
        .open(&log.active.path)
        .unwrap()
        .write_vectored_at(&zeros, 512)
        .unwrap();
    let with_falling_epoch = fs.restart();
    with_falling_epoch.flip_bit(&log.active.path, 15, 0);
    for (case, fs) in flips.chain([with_hole, with_falling_epoch]).enumerate() {
        assert_matches!(reopen(&fs), Err(LogError::Corrupt { .. }), "{case}");
        assert!(
            repair(&fs, std::slice::from_ref(&source)).unwrap(),
            "{case}"
        );
        assert!(reopen(&fs).unwrap() == all, "{case}");
    }
}

#[test]
fn a_lost_first_segment_is_noticed_and_repaired_without_the_checkpoint() {
    for start in [0, 1, 100] {
        let [(fs, all), (source, _)] = [0, 1].map(|seed| {
            let (fs, mut log) = replica(seed, (0..90).map(|n| n / 20));
            log.set_high_watermark(log.end_offset());
            let deletion = log.delete_records_before(Offset(start)).unwrap();
            deletion.run().unwrap();
            let all = read_all_from(&log, log.start_offset()).unwrap();
            log.close().unwrap();
            (fs, all)
        });
        for name in [CHECKPOINT_FILE, &segments(&fs)[0]] {
            fs.remove(&Path::new(DIR).join(name)).unwrap();
        }
        let alone = open(&fs.restart(), config()).map(drop);
        assert_matches!(alone, Err(LogError::Corrupt { .. }), "{start}");
        assert!(reopen(&fs).is_err(), "{start}");
        assert!(repair(&fs, &[source]).unwrap(), "{start}");
        assert!(reopen(&fs).unwrap() == all, "{start}");
    }
}

#[test]
fn a_log_without_any_record_of_its_start_opens_with_the_file_that_the_error_names() {
    let (fs, mut log) = replica(0, [0; 90]);
    log.set_high_watermark(log.end_offset());
    let first = log.sealed[1].base;
    log.delete_records_before(first).unwrap().run().unwrap();
    let all = read_all_from(&log, first).unwrap();
    log.close().unwrap();
    let start_file = format!("{:020}.start", first.0);
    for name in [CHECKPOINT_FILE, &start_file] {
        fs.remove(&Path::new(DIR).join(name)).unwrap();
    }
    let error = reopen(&fs).unwrap_err().to_string();
    assert!(error.contains(&start_file), "{error}");
    fs.create(&Path::new(DIR).join(start_file)).unwrap();
    assert!(reopen(&fs).unwrap() == all);
}

#[test]
fn a_replica_that_has_diverged_is_no_source_and_differs() {
    for is_closed in [false, true] {
        let ((fs, mut log), (diverged, _)) = (replica(0, [0, 2, 2, 2]), replica(1, [0; 4]));
        let prints = |fs| files(fs).scan(Offset(0), Offset(99)).unwrap().fingerprints;
        assert_eq!(
            prints(&fs).first_difference(&prints(&diverged)),
            Some(Offset(1))
        );
        if is_closed {
            log.close().unwrap();
        }
        fs.flip_bit(&log.active.path, 200, 0);
        assert!(!repair(&fs, std::slice::from_ref(&diverged)).unwrap());
    }
}

#[test]
fn a_patch_is_dropped_if_the_log_was_truncated_meanwhile() {
    let ((fs, mut log), (source, _)) = (replica(0, [0; 4]), replica(1, [0; 4]));
    fs.flip_bit(&log.active.path, 200, 0);
    let patches = files(&fs)
        .fill(&survey(&files(&fs)), &mut [source])
        .unwrap();
    assert_eq!(patches.len(), 1);
    log.truncate_to(Offset(1)).unwrap();
    log.append(&[batch(9, 90)], LeaderEpoch(1), NOW).unwrap();
    log.close().unwrap();
    assert_eq!(files(&fs).apply(patches).unwrap(), []);
}

#[test]
fn segments_that_are_deleted_during_a_survey_are_no_damage() {
    let (fs, mut log) = replica(0, [0; 90]);
    log.set_high_watermark(log.end_offset());
    let surveyed = files(&fs).survey(|_| {
        log.delete_records_before(Offset(120))
            .unwrap()
            .run()
            .unwrap();
        ControlFlow::Continue(())
    });
    assert_eq!(surveyed.unwrap().unwrap().flaw(), None);
}

#[test]
fn a_real_file_is_read_past_the_page_cache_whatever_its_size() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_real(dir.path());
    let all = fill(&mut log, 50);
    let known = || Known::Offsets(Offset(0)..log.end_offset());
    let files = LogFiles::new(Arc::new(RealFs), LogLocation::unmarked(dir.path()), known);
    assert_eq!(
        files.scan(Offset(0), Offset(0)).unwrap().bytes,
        all.len() as u64
    );
    log.active.file.set_len(log.active.size - 9).unwrap();
    assert_eq!(survey(&files).gaps[0].offsets.end, log.end_offset());
}

#[test]
fn a_hole_waits_for_a_replica_that_is_down_unless_another_one_is_complete() {
    let [fs, with_same_hole] = [0, 1].map(|seed| {
        let (fs, log) = replica(seed, [0; 8]);
        let zeros = [std::io::IoSlice::new(&[0; 512])];
        log.active.file.write_vectored_at(&zeros, 512).unwrap();
        fs
    });
    let ((down, log), (complete, _)) = (replica(2, [0; 8]), replica(3, [0; 2]));
    let all = read_all_from(&log, Offset(0)).unwrap();
    let back = down.crash();
    let may_cut = |sources: &[FaultyFs]| {
        assert!(!repair(&fs, sources).unwrap());
        survey(&files(&fs)).may_cut(sources)
    };
    assert!(!may_cut(&[with_same_hole.clone(), down.clone()]));
    assert!(may_cut(&[complete, down]));
    assert!(may_cut(&[with_same_hole]));
    assert!(repair(&fs, &[back]).unwrap());
    assert!(reopen(&fs).unwrap() == all);
}

#[test]
fn a_repair_may_take_half_of_the_reserve() {
    let (source, mut log) = replica(1, [1; 10]);
    log.close().unwrap();
    // The reserve is 1 MiB.
    for (free_kib, has_room) in [(600, true), (500, false)] {
        let fs = source.restart();
        fs.flip_bit(&Path::new(DIR).join(&segments(&fs)[0]), 70, 0);
        let filler = fs.create(Path::new("/data/filler")).unwrap();
        filler.set_len((8_192 - free_kib) << 10).unwrap();
        fs.limit_capacity(Some(8 << 20));
        let repaired = repair(&fs, std::slice::from_ref(&source));
        assert_eq!(repaired.ok(), has_room.then_some(true));
    }
}
