//! Repairs between replicas that are compacted differently.

use super::*;
use crate::log::tests::repair::{damage_a_segment, files, repair};

#[test]
fn a_repair_brings_no_deleted_key_back() {
    let mut healed = 0;
    for seed in 0..150 {
        let mut random = Random::new(seed);
        let [ours, theirs] = [(); 2].map(|()| {
            let mut written = Written::new(seed);
            let mut log = open(&written.fs, config()).unwrap();
            let compactions = random.below(6) as i64;
            for round in 0..5 {
                written.fill(&mut log, 2);
                log.roll(NOW).unwrap();
                written.sync(&mut log).unwrap();
                if round < compactions {
                    compact_at(
                        &mut log,
                        Timestamp(NOW.0 + 2 * round * RETENTION_MS),
                        MAP_BYTES,
                    )
                    .unwrap();
                }
            }
            log.close().unwrap();
            written
        });
        let prints = |fs| files(fs).scan(Offset(0), Offset(999)).unwrap().fingerprints;
        assert_eq!(prints(&ours.fs).first_difference(&prints(&theirs.fs)), None);
        damage_a_segment(&ours.fs, &mut random);
        if repair(&ours.fs, std::slice::from_ref(&theirs.fs)).unwrap() {
            ours.check(&open(&ours.fs, config()).unwrap(), &format!("seed {seed}"));
            healed += 1;
        }
    }
    assert!(healed > 100, "{healed}");
}
