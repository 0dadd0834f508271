//! Tests of `timestamps`.

use super::super::LogConfig;
use super::super::tests::{append, config, open, read_all_from};
use super::*;
use crate::fs::{FaultyFs, Random};
use klamm_model::LeaderEpoch;
use klamm_record::{BatchBuilder, Codec, ProducerStamp, TimestampType};

fn batch(times: &[i64], codec: Codec) -> Batch {
    let mut builder = BatchBuilder::with_capacity(0);
    for at in times {
        builder.append(Timestamp(*at), None, Some(&[b'v'; 200]), &[]);
    }
    Batch::parse(builder.build(codec, ProducerStamp::NONE).unwrap()).unwrap()
}

/// Timestamps in any order, including missing ones and ones before 1970, while the log's start
/// moves through all records.
#[test]
fn only_records_from_the_logs_start_on_are_found() {
    for seed in 0..4 {
        let fs = FaultyFs::new(seed);
        let mut random = Random::new(seed);
        let mut log = open(&fs, config()).unwrap();
        let mut times = Vec::new();
        for _ in 0..50 {
            let in_batch: Vec<i64> = (0..5).map(|_| random.below(60) as i64 - 10).collect();
            let codec = Codec::ALL[random.below(5) as usize];
            append(&mut log, &[batch(&in_batch, codec)]);
            times.extend(in_batch);
        }
        log.set_high_watermark(log.end_offset());
        for start in (0..times.len()).step_by(7) {
            let deleted = log.delete_records_before(Offset(start as i64)).unwrap();
            deleted.run().unwrap();
            let find = |query| {
                let found = log.plan_lookup(query, log.end_offset()).run().unwrap();
                found.map(|found| (found.offset.0, found.timestamp.0))
            };
            let there = || (0..).zip(times.iter().copied()).skip(start);
            for at in (0..52).step_by(5) {
                let expected = there().find(|(_, time)| *time >= at);
                let found = find(TimestampQuery::AtOrAfter(Timestamp(at)));
                assert_eq!(found, expected, "seed {seed}: {at} from {start} on");
            }
            let latest = there().map(|(_, time)| time).max();
            let expected = there().find(|(_, time)| Some(*time) == latest);
            assert_eq!(
                find(TimestampQuery::Largest),
                expected,
                "seed {seed}: {start}"
            );
        }
    }
}

/// The broker's timestamp is only in the batch's header, compressed or not.
#[test]
fn each_batch_keeps_the_kind_of_time_that_it_was_written_with() {
    for codec in Codec::ALL {
        let mut log = open(&FaultyFs::new(1), config()).unwrap();
        let mut append = |timestamp_type, times: &[i64]| {
            log.set_config(LogConfig {
                timestamp_type,
                ..config()
            });
            let now = Timestamp(1_000);
            let appended = log.append(&[batch(times, codec)], LeaderEpoch(0), now);
            appended.unwrap().remove(0).unwrap().log_append_time
        };
        let answers = [
            append(TimestampType::CreateTime, &[10, 30, 20]),
            append(TimestampType::LogAppendTime, &[5, 2_000]),
            append(TimestampType::CreateTime, &[40]),
        ];
        let none = Timestamp::NONE;
        assert_eq!(answers, [none, Timestamp(1_000), none]);

        let mut read = read_all_from(&log, Offset(0)).unwrap();
        let mut times = Vec::new();
        while !read.is_empty() {
            let rest = read.split_off(BatchHeader::decode(&read).unwrap().size());
            let records = Batch::parse(read.into()).unwrap().records(1 << 20).unwrap();
            times.extend(records.iter().map(|r| r.unwrap().timestamp.0));
            read = rest;
        }
        assert_eq!(times, [10, 30, 20, 1_000, 1_000, 40], "{codec:?}");
        let find = |query| {
            let found = log.plan_lookup(query, log.end_offset()).run().unwrap();
            found.map(|found| (found.offset.0, found.timestamp.0))
        };
        let from = |at| find(TimestampQuery::AtOrAfter(Timestamp(at)));
        assert_eq!(from(25), Some((1, 30)));
        assert_eq!(from(31), Some((3, 1_000)));
        assert_eq!(from(1_001), None);
        assert_eq!(find(TimestampQuery::Largest), Some((3, 1_000)));
    }
}
