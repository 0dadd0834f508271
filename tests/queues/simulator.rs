//! Leaders of one share-partition and their coordinator, with late and repeated writes, failovers, compaction, changed configs and
//! clock jumps. Deposed leaders keep running until they are fenced.

mod leader;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU64;

use klamm::engine::coordinator::{Core, Effect, Record};
use klamm::engine::metadata::{MetadataImage, ShareConfig};
use klamm::engine::share::*;
use klamm::model::{
    ErrorCode, Isolation, LeaderEpoch, Now, Offset, PartitionId, Timestamp, TopicId, Uptime,
};
use klamm_harness::env_number;
use klamm_harness::planted::assert_found;
use klamm_harness::rng::Rng;
use leader::Leader;

const PARTITION: PartitionId = PartitionId {
    topic_id: TopicId::NONE,
    partition: 0,
};
const END: i64 = 900;
/// A transaction that begins here is open for the first seconds.
const UNDECIDED: Offset = Offset(60);
const DECIDED_AT_MS: i64 = 3_000;

/// A mistake that the checks must find.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    ConfirmsEarly,
    IgnoresFence,
    DropsDeadLetters,
    IgnoresDelays,
    IgnoresKeys,
    SkipsRecords,
    LosesPages,
    LosesLocks,
    ForgetsDeliveries,
    CountsDeliveriesTwice,
    ShowsHiddenRecords,
    ReadsUndecidedRecords,
    IgnoresDeliveryLimit,
    IgnoresLockLimit,
    IgnoresPendingLimit,
    KeepsDeadLetters,
    IgnoresOwnLease,
    IgnoresPredecessorsLease,
    TrustsNewSessions,
    IgnoresNewRules,
    RestartsWithoutDraining,
}

struct World {
    rng: Rng,
    fault: Option<Fault>,
    now: Now,
    /// Orders events within a millisecond.
    step: u32,
    config: ShareConfig,
    rules: ScanRules,
    records: Vec<Scanned>,
    shard: StateShard<()>,
    /// The last value of each key.
    compacted: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// The current one is the last.
    leaders: Vec<Leader>,
    sent: Vec<Operation>,
    delivered: BTreeSet<i64>,
    accepted: BTreeSet<i64>,
    /// By offset, the step in which a member was first told that it is finished.
    confirmed: BTreeMap<i64, u32>,
    dead: BTreeSet<i64>,
    /// The deliveries of each offset, after the last write.
    stored_counts: Vec<u8>,
}

type Check = Result<(), &'static str>;

fn require(holds: bool, otherwise: &'static str) -> Check {
    holds.then_some(()).ok_or(otherwise)
}

/// The offsets that members should get.
fn visible(records: &[Scanned]) -> impl Iterator<Item = i64> + '_ {
    records
        .iter()
        .filter(|it| !it.is_hidden)
        .flat_map(|it| it.offsets.start.0..it.offsets.end.0)
}

impl World {
    fn new(seed: u64, fault: Option<Fault>) -> World {
        let mut rng = Rng::new(seed);
        let (size, keys) = [(1, 1), (1, 40), (30, 1)][seed as usize % 3];
        let records = Vec::from_iter((0..END).step_by(size).map(|first| Scanned {
            offsets: Offset(first)..Offset(first + size as i64),
            is_hidden: rng.one_in(20),
            due: rng.one_in(2).then(|| Timestamp(rng.below(90_000) as i64)),
            key: NonZeroU64::new(rng.below(keys) as u64),
        }));
        let config = ShareConfig {
            lock_ms: 2_000,
            delivery_limit: 3,
            locks_max: 100,
            pending_max: 300,
            backoff_ms: 500,
            dead_letter_topic: Some("dlq".into()),
            ..MetadataImage::default().share_config("g", &Default::default())
        };
        World {
            rng,
            fault,
            now: Now::at(0),
            step: 0,
            config,
            rules: ScanRules {
                isolation: Isolation::ReadCommitted,
                reads_delays: true,
                reads_keys: true,
            },
            records,
            shard: StateShard::default(),
            compacted: BTreeMap::new(),
            leaders: Vec::new(),
            sent: Vec::new(),
            delivered: BTreeSet::new(),
            accepted: BTreeSet::new(),
            confirmed: BTreeMap::new(),
            dead: BTreeSet::new(),
            stored_counts: vec![0; END as usize],
        }
    }

    fn run(mut self) -> Check {
        self.ask(Operation::Initialize(vec![(PARTITION.topic_id, 1)]))
            .unwrap();
        self.elect();
        while self.step < 100_000 {
            self.step += 1;
            // Often several events fit into a lease.
            if self.rng.one_in(40) {
                self.now = self.now + self.rng.below(600) as i64;
            }
            match self.rng.below(400) {
                0 => self.elect(),
                1 => self.reload()?,
                2 => self.now.wall.0 += self.rng.below(2_000) as i64 - 1_000,
                3 => self.repeat_old_write()?,
                4 if self.rng.one_in(5) => self.rules.reads_delays ^= true,
                _ => self.step_a_leader()?,
            }
            if self.summary().start == Offset(END) {
                return self.check_outcomes();
            }
        }
        Err("a record never finishes")
    }

    fn check_outcomes(&mut self) -> Check {
        let has_ended = |offset| self.accepted.contains(&offset) || self.dead.contains(&offset);
        require(visible(&self.records).all(has_ended), "a record is lost")?;
        let Ok(Answer::Accounted(found)) =
            self.ask(Operation::Account(vec![(PARTITION, Offset::ZERO)]))
        else {
            panic!()
        };
        let Totals {
            accepted,
            failed,
            lost,
        } = found[0].1;
        let are_possible =
            accepted <= self.accepted.len() as i64 && failed <= self.dead.len() as i64 && lost == 0;
        require(
            are_possible && accepted + failed == visible(&self.records).count() as i64,
            "the totals don't add up",
        )
    }

    fn ask(&mut self, operation: Operation) -> Result<Answer, ErrorCode> {
        let mut effects = VecDeque::from(self.shard.handle(
            self.now,
            Request {
                group: "g".into(),
                operation,
            },
            (),
        ));
        loop {
            match effects.pop_front().unwrap() {
                Effect::Answer { answer, .. } => return answer,
                Effect::Write { records, purpose } => {
                    for record in records {
                        self.shard.replay(&record);
                        self.compacted.insert(record.key(), record.value());
                    }
                    effects.extend(self.shard.written(self.now, purpose, Ok(())));
                }
                _ => unreachable!(),
            }
        }
    }

    fn summary(&mut self) -> Summary {
        let Ok(Answer::Described(all)) = self.ask(Operation::List(None)) else {
            panic!()
        };
        all[0]
    }

    fn stored(&mut self) -> (Summary, Spans) {
        let (summary, mut spans) = (self.summary(), Spans::default());
        let Ok(Answer::Spans(read)) =
            self.ask(Operation::Read(PARTITION, summary.fence, Offset::ZERO))
        else {
            panic!()
        };
        spans.extend(read);
        (summary, spans)
    }

    fn elect(&mut self) {
        let seen = self.summary();
        let leader_epoch = LeaderEpoch(seen.leader_epoch.0 + 1);
        self.ask(Operation::Claim {
            partition: PARTITION,
            seen: seen.fence,
            leader_epoch,
            history: vec![(leader_epoch, Offset::ZERO)],
            start: Offset::ZERO,
            valid_to: Offset(END),
        })
        .unwrap();
        let (summary, spans) = self.stored();
        let mut config = self.config.clone();
        match self.fault {
            Some(Fault::IgnoresDeliveryLimit) => config.delivery_limit += 1,
            Some(Fault::IgnoresLockLimit) => config.locks_max += 1,
            Some(Fault::IgnoresPendingLimit) => config.pending_max = END,
            _ => {}
        }
        let now = self.now.uptime;
        let lease = match self.fault {
            Some(Fault::IgnoresOwnLease) => Lease::after_claim(Uptime::NEVER, now),
            Some(Fault::IgnoresPredecessorsLease) => Lease::after_claim(now, Uptime::MIN),
            _ => Lease::after_claim(now, now),
        };
        let records = SharePartition::new(config, summary.start, spans);
        let core = Delivery::new(
            records,
            self.rules,
            Writer::new(now, PARTITION, summary.fence, lease),
        );
        if let Some(deposed) = self.leaders.last_mut() {
            deposed.deposed.get_or_insert(self.step);
        }
        self.leaders.push(Leader::new(core, self.rules));
    }

    fn reload(&mut self) -> Check {
        let before = self.stored();
        self.shard = StateShard::default();
        for (key, value) in &self.compacted {
            if self.fault != Some(Fault::LosesPages) || key[0] == 0 {
                self.shard
                    .replay(&StateRecord::decode(key, value.as_deref()).unwrap().unwrap());
            }
        }
        require(self.stored() == before, "replay gives another state")
    }

    fn repeat_old_write(&mut self) -> Check {
        let before = self.stored();
        if let Some(write) = self.sent.iter().nth_back(self.rng.below(20)) {
            _ = self.ask(write.clone());
        }
        require(self.stored() == before, "an old write takes effect")
    }

    fn check_delivery_counts(&mut self, offsets: Vec<i64>) -> Check {
        if offsets.is_empty() {
            return Ok(());
        }
        let (_, spans) = self.stored();
        for offset in offsets {
            let count = match spans.at(Offset(offset)).map(|it| it.state) {
                Some(RecordState::Available(count, _) | RecordState::Archiving(count, _)) => count,
                Some(RecordState::Finished | RecordState::Ended(_)) => continue,
                None => 0,
            };
            let before = std::mem::replace(&mut self.stored_counts[offset as usize], count);
            require(before <= count, "a stored count falls")?;
            require(
                count <= self.config.delivery_limit,
                "a stored count is too high",
            )?;
        }
        Ok(())
    }
}

#[test]
fn the_invariants_hold() {
    for seed in 0..env_number("KLAMM_SEEDS", 6) {
        assert_eq!(World::new(seed, None).run(), Ok(()), "seed {seed}");
    }
}

#[test]
fn each_planted_fault_is_found() {
    // Each fault with the violation that must reveal it, and a seed. Every third seed from 2 on has large batches, and is quick.
    let planted = [
        (Fault::ConfirmsEarly, "a confirmed record comes again", 2),
        (Fault::IgnoresFence, "an old write takes effect", 2),
        (Fault::DropsDeadLetters, "a record is lost", 2),
        (Fault::SkipsRecords, "a record is lost", 36),
        (Fault::IgnoresDelays, "a record comes early", 2),
        (Fault::IgnoresKeys, "a key is out of order", 1),
        (Fault::LosesPages, "replay gives another state", 21),
        (Fault::LosesLocks, "two members hold a record", 1),
        (Fault::ForgetsDeliveries, "a stored count falls", 2),
        (
            Fault::CountsDeliveriesTwice,
            "a stored count is too high",
            2,
        ),
        (
            Fault::ShowsHiddenRecords,
            "a marker or an aborted record comes",
            2,
        ),
        (Fault::ReadsUndecidedRecords, "an undecided record comes", 2),
        (Fault::IgnoresDeliveryLimit, "a record comes too often", 2),
        (Fault::IgnoresLockLimit, "too many records are locked", 2),
        (
            Fault::IgnoresPendingLimit,
            "too many records are pending",
            2,
        ),
        (Fault::KeepsDeadLetters, "a record never finishes", 2),
        (Fault::IgnoresOwnLease, "a confirmed record comes again", 5),
        (
            Fault::IgnoresPredecessorsLease,
            "a confirmed record comes again",
            6,
        ),
        (
            Fault::TrustsNewSessions,
            "a fenced leader serves a new session",
            0,
        ),
        (Fault::IgnoresNewRules, "a record comes under old rules", 2),
        (
            Fault::RestartsWithoutDraining,
            "a restart ends locks early",
            0,
        ),
    ];
    let pinned = planted.map(|(fault, violation, seed)| ((fault, violation), seed));
    assert_found(&pinned, |seed, planted| {
        let outcome = World::new(seed, planted.map(|(fault, _)| fault)).run();
        match planted {
            Some((_, violation)) if outcome != Err(violation) => Ok(()),
            _ => outcome,
        }
    });
}
