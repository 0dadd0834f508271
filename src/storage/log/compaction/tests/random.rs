//! Random operations on a compacted log, with power loss at random steps.

use super::*;

/// How many seeds are run when nobody asks for more.
const SEEDS: u64 = 300;

/// A log that is written to, synced, compacted, cut at its start, closed and killed, with the power going
/// at random.
#[test]
fn a_compacted_log_agrees_with_the_model_after_random_operations() {
    let number = |name| {
        std::env::var(name)
            .ok()
            .and_then(|n: String| n.parse().ok())
    };
    let seeds = match number("KLAMM_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("KLAMM_SEEDS").unwrap_or(SEEDS),
    };
    for seed in seeds {
        let mut world = Written::new(seed);
        for life in 0..3 {
            let operation = 1 + world.random.below(250);
            let operation = world.fs.operations() + operation;
            world.fs.lose_power_at(operation);
            world.live();
            world.fs = world.fs.crash();
            let context = format!("seed {seed}, life {life}");
            let log = open(&world.fs, config()).unwrap_or_else(|e| panic!("{context}: {e}"));
            world.check(&log, &context);
            world.forget_beyond(&log);
        }
    }
}

impl Written {
    fn live(&mut self) {
        let mut now = NOW;
        while self.fs.has_power() {
            let Ok(mut log) = open(&self.fs, config()) else {
                assert!(!self.fs.has_power());
                return;
            };
            while self.fs.has_power() {
                now = Timestamp(now.0 + self.random.below(400) as i64);
                let map_bytes = [4 * 24, 8 * 24, MAP_BYTES][self.random.below(3) as usize];
                let result = match self.random.below(20) {
                    0..=9 => self.append(&mut log),
                    10 => self.append_odd(&mut log, oddly_named),
                    11 => self.append_odd(&mut log, unread),
                    12..=14 => self.sync(&mut log),
                    15 => compact_at(&mut log, now, map_bytes).map(|_| ()),
                    16 if log.active.size > 0 => log.roll(now),
                    17 if self.random.one_in(4) => self.delete_records(&mut log),
                    18 if self.random.one_in(3) => {
                        if log.close().is_ok() {
                            self.durable = log.end_offset();
                        }
                        break;
                    }
                    19 if self.random.one_in(3) => log
                        .checkpoint()
                        .run()
                        .map_err(LogError::storage("write", Path::new(DIR))),
                    _ => Ok(()),
                };
                assert!(result.is_ok() || !self.fs.has_power(), "{result:?}");
            }
        }
    }

    fn delete_records(&mut self, log: &mut Log) -> Result<(), LogError> {
        let span = log.high_watermark() - log.start_offset();
        let to = log.start_offset() + self.random.below(span.max(0) as u64 + 1) as i64;
        log.delete_records_before(to)?.run()
    }

    /// Forgets the records lost in the crash. Their offsets are reused.
    fn forget_beyond(&mut self, log: &Log) {
        self.model.split_off(&log.end_offset());
        self.durable = log.end_offset();
        // The producer goes on with another id's worth of sequences.
        let mut header = *batch_of(
            &[Record {
                key: 0,
                value: None,
            }],
            stamp(7, 0),
            Codec::None,
        )
        .header();
        self.sequence = (0..)
            .find(|sequence| {
                header.base_sequence = *sequence;
                matches!(log.producers.check(&header), Ok(None))
            })
            .unwrap();
    }
}
