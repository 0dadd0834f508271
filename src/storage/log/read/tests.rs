//! Tests of `read`.

use std::assert_matches;
use std::path::Path;

use super::super::tests::{DIR, append, batch, config, open, sync};
use super::*;
use crate::fs::FaultyFs;
use klamm_record::BatchHeader;

const BATCHES: u64 = 10;
const RECORDS: i64 = 5;

/// Flips every bit of a batch's header, and one of its records.
#[test]
fn a_read_returns_intact_batches_and_fails_only_at_the_damage() {
    let fs = FaultyFs::new(1);
    let mut log = open(&fs, config()).unwrap();
    let batches: Vec<_> = (0..BATCHES).map(|_| batch(RECORDS as usize, 20)).collect();
    append(&mut log, &batches);
    sync(&mut log);
    let size = batches[0].bytes().len() as u64;
    let file = segment_path(Path::new(DIR), Offset(0), LOG_SUFFIX);
    let read = |from, max_bytes| {
        let plan = log.plan_read(from, log.end_offset(), max_bytes, FirstBatch::Always);
        plan.unwrap().read()
    };
    for damaged in [0, 4, BATCHES - 1] {
        let damaged_at = Offset(damaged as i64 * RECORDS);
        for bit in (0..8 * BatchHeader::LEN as u64).chain([8 * size - 1]) {
            let position = damaged * size + bit / 8;
            fs.flip_bit(&file, position, (bit % 8) as u8);
            for before in 0..damaged {
                let from = Offset(before as i64 * RECORDS + 2);
                let good = read(from, 1 << 20).unwrap();
                assert_eq!(good.len() as u64, (damaged - before) * size, "bit {bit}");
            }
            for from in [damaged_at, damaged_at + (RECORDS - 1)] {
                for max_bytes in [1, 1 << 20] {
                    let error = read(from, max_bytes).unwrap_err();
                    assert_matches!(error, LogError::Corrupt { .. }, "bit {bit}: {error}");
                }
            }
            fs.flip_bit(&file, position, (bit % 8) as u8);
        }
    }
    assert_eq!(
        read(Offset(0), 1 << 20).unwrap().len() as u64,
        BATCHES * size
    );
}
