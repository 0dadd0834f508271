//! Above the recovery point: damage is reported, and what may be a torn write goes to the quarantine.

use std::io::IoSlice;

use super::*;
use crate::fs::read_all;
use crate::quarantine::{KEPT_DAYS, Quarantine};

const CUTS: &str = "/data/quarantine/cuts/t-0";

/// A log of records that were synced one by one, and the size of each batch. No checkpoint covers them.
fn acknowledged(fs: &FaultyFs, records: usize) -> (Log, u64) {
    let mut log = open(fs, config()).unwrap();
    for _ in 0..records {
        append(&mut log, &[batch(1, 10)]);
        sync(&mut log);
    }
    (log, batch(1, 10).bytes().len() as u64)
}

fn quarantined(fs: &FaultyFs) -> Vec<u8> {
    let paths_in = |dir: PathBuf| {
        let mut names = fs.list(&dir).unwrap_or_default();
        names.sort();
        names.into_iter().map(move |name| dir.join(name))
    };
    let files = paths_in(CUTS.into()).flat_map(paths_in);
    files.flat_map(|it| read_all(fs, &it).unwrap()).collect()
}

fn zero_second_sector(fs: &FaultyFs) {
    let file = fs.open(&Path::new(DIR).join(&segments(fs)[0])).unwrap();
    file.write_vectored_at(&[IoSlice::new(&[0; 512])], 512)
        .unwrap();
    file.sync_data().unwrap();
}

#[test]
fn any_flipped_bit_in_an_acknowledged_record_is_corruption() {
    let fs = FaultyFs::new(1);
    let (log, size) = acknowledged(&fs, 200);
    // Nothing in the log contradicts the last batch's leader epoch, and its last byte may be torn.
    let last = (0..12).chain(16..size - 1).map(|at| 199 * size + at);
    for position in (50 * size..53 * size).chain(last) {
        for bit in [position as u8, 7] {
            let fs = fs.restart();
            fs.flip_bit(&log.active.path, position, bit);
            let before = read_all(&fs, &log.active.path).unwrap();
            let opened = open(&fs, config()).map(|log| log.end_offset());
            let is_reported = matches!(opened, Err(LogError::Corrupt { .. }));
            assert!(is_reported, "byte {position}: {opened:?}");
            assert_eq!(read_all(&fs, &log.active.path).unwrap(), before);
        }
    }
}

#[test]
fn what_follows_a_missing_sector_is_in_the_quarantine_before_it_is_cut() {
    for operation in 0..40 {
        let fs = FaultyFs::new(operation);
        let (log, size) = acknowledged(&fs, 300);
        let all = read_all_from(&log, Offset(0)).unwrap();
        zero_second_sector(&fs);
        fs.lose_power_at(fs.operations() + operation);
        let (files, last) = (Arc::new(fs.clone()), Shutdown::Unclean);
        let _ = Log::open(files, &location(), config(), last, NOW, Lease::none());
        let fs = fs.crash();
        assert_eq!(
            open(&fs, config()).unwrap().end_offset().0 as u64,
            512 / size
        );
        let (saved, intact) = (quarantined(&fs.crash()), &all[1024..]);
        assert!(
            saved.windows(intact.len()).any(|it| it == intact),
            "{operation}"
        );
    }
}

#[test]
fn a_full_disk_lets_recovery_cut_an_incomplete_batch_but_no_valid_one() {
    let fs = FaultyFs::new(1);
    let (log, size) = acknowledged(&fs, 100);
    let with_hole = fs.restart();
    log.active.file.set_len(100 * size - 5).unwrap();
    fs.limit_capacity(Some(fs.used_bytes()));
    assert_eq!(open(&fs, config()).unwrap().end_offset(), Offset(99));

    zero_second_sector(&with_hole);
    with_hole.limit_capacity(Some(with_hole.used_bytes()));
    let error = open(&with_hole, config()).unwrap_err().to_string();
    assert!(error.contains("can't quarantine"), "{error}");
    with_hole.limit_capacity(None);
    open(&with_hole, config()).unwrap();
}

#[test]
fn a_batch_in_the_value_of_a_torn_record_is_no_sign_of_damage() {
    let fs = FaultyFs::new(1);
    let (mut log, _) = acknowledged(&fs, 3);
    let value = [stamped(&batch(1, 10), Offset(4), EPOCH), vec![7; 100]].concat();
    let mut builder = BatchBuilder::with_capacity(0);
    builder.append(NOW, None, Some(&value), &[]);
    let outer = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
    append(&mut log, &[Batch::parse(outer).unwrap()]);
    log.active.file.set_len(log.active.size - 50).unwrap();
    assert_eq!(open(&fs, config()).unwrap().end_offset(), Offset(3));
}

#[test]
fn the_end_of_an_open_log_is_quarantined_durably_until_it_expires() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    fill(&mut log, 40);
    assert_eq!(
        log.plan_quarantine(log.end_offset()).unwrap()().unwrap(),
        None
    );
    log.plan_quarantine(Offset(17)).unwrap()().unwrap().unwrap();
    let end = read_all_from(&log, Offset(17)).unwrap();
    let fs = fs.crash();
    for (days, left) in [(KEPT_DAYS - 1, end), (KEPT_DAYS + 1, Vec::new())] {
        let then = Timestamp(Timestamp::now().0 + days * 86_400_000);
        Quarantine::of(&fs, Path::new("/data"))
            .expire(then)
            .unwrap();
        assert_eq!(quarantined(&fs), left);
    }
}
