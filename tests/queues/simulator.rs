//! Leaders of one share-partition and their coordinator, with late and repeated writes, failovers, compaction and clock jumps.
//! Deposed leaders keep running until they are fenced.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU64;

use klamm::engine::coordinator::{Core, Effect, Record};
use klamm::engine::metadata::{MetadataImage, ShareConfig};
use klamm::engine::share::*;
use klamm::model::queue::AcknowledgeType::*;
use klamm::model::{ErrorCode, LeaderEpoch, Now, Offset, PartitionId, Timestamp, TopicId};
use klamm_harness::env_number;
use klamm_harness::planted::assert_found;
use klamm_harness::rng::Rng;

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
}

struct Leader {
    core: SharePartition,
    fence: Fence,
    sequence: i32,
    /// By offset: the holder, and the end of its lock.
    held: BTreeMap<i64, (Holder, i64)>,
    /// Accepted or rejected since the last write began.
    unconfirmed: Vec<i64>,
    writing: Option<(Vec<Span>, Vec<i64>)>,
}

struct World {
    rng: Rng,
    fault: Option<Fault>,
    now: Now,
    config: ShareConfig,
    records: Vec<Scanned>,
    shard: StateShard<()>,
    /// The last value of each key.
    compacted: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// The current one is the last.
    leaders: Vec<Leader>,
    sent: Vec<Operation>,
    accepted: BTreeSet<i64>,
    confirmed: BTreeSet<i64>,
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
            pending_max: 600,
            backoff_ms: 500,
            dead_letter_topic: Some("dlq".into()),
            ..MetadataImage::default().share_config("g")
        };
        World {
            rng,
            fault,
            now: Now::at(0),
            config,
            records,
            shard: StateShard::default(),
            compacted: BTreeMap::new(),
            leaders: Vec::new(),
            sent: Vec::new(),
            accepted: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            dead: BTreeSet::new(),
            stored_counts: vec![0; END as usize],
        }
    }

    fn run(mut self) -> Check {
        self.ask(Operation::Initialize(vec![(PARTITION.topic_id, 1)]))
            .unwrap();
        self.elect();
        for _ in 0..20_000 {
            self.now = self.now + self.rng.below(50) as i64;
            let leader = self.rng.below(self.leaders.len());
            match self.rng.below(100) {
                0 => self.elect(),
                1 => self.reload()?,
                2 => self.now.wall.0 += self.rng.below(2_000) as i64 - 1_000,
                3 => self.repeat_old_write()?,
                4..10 if self.fault == Some(Fault::KeepsDeadLetters) => {}
                4..10 => self.write_dead_letters(leader),
                10..40 => self.fetch(leader)?,
                40..70 => self.acknowledge(leader)?,
                _ => self.write(leader)?,
            }
            if self.summary().start == Offset(END) {
                return require(
                    visible(&self.records)
                        .all(|it| self.accepted.contains(&it) || self.dead.contains(&it)),
                    "a record is lost",
                );
            }
        }
        Err("a record never finishes")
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
        self.leaders.push(Leader {
            core: SharePartition::new(config, summary.start, spans),
            fence: summary.fence,
            sequence: 0,
            held: BTreeMap::new(),
            unconfirmed: Vec::new(),
            writing: None,
        });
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

    fn fetch(&mut self, index: usize) -> Check {
        let ((summary, spans), fault, now) = (self.stored(), self.fault, self.now);
        let is_finished = |offset| {
            offset < summary.start
                || spans
                    .at(offset)
                    .is_some_and(|it| it.state == RecordState::Finished)
        };
        let leader = &mut self.leaders[index];
        if fault == Some(Fault::LosesLocks) {
            leader.core = SharePartition::new(self.config.clone(), summary.start, spans.clone());
        }
        let stable = if now.uptime.0 < DECIDED_AT_MS {
            UNDECIDED
        } else {
            Offset(END)
        };
        let end = if fault == Some(Fault::ReadsUndecidedRecords) {
            Offset(END)
        } else {
            stable
        };
        let unscanned = leader.core.first_unscanned();
        let next = self
            .records
            .partition_point(|it| it.offsets.end <= unscanned);
        let found = self.records[next..]
            .iter()
            .skip((fault == Some(Fault::SkipsRecords)).into())
            .take_while(|it| it.offsets.end <= end)
            .map(|it| Scanned {
                offsets: it.offsets.clone(),
                is_hidden: it.is_hidden && fault != Some(Fault::ShowsHiddenRecords),
                due: it.due.filter(|_| fault != Some(Fault::IgnoresDelays)),
                key: it.key.filter(|_| fault != Some(Fault::IgnoresKeys)),
            });
        leader.core.scan(found, end);
        // Counting is slow.
        if self.rng.one_in(20) {
            let scanned = visible(&self.records)
                .map(Offset)
                .take_while(|it| *it < unscanned);
            let pending = scanned.filter(|it| !is_finished(*it)).count() as i64;
            require(
                pending <= self.config.pending_max,
                "too many records are pending",
            )?;
        }
        leader.core.expire(now);
        let holder = Holder {
            session: self.rng.below(3) as u64,
            member: "m".into(),
        };
        let mut wanted = Wanted {
            records_max: 1 + self.rng.below(40) as i64,
            rounds_up: false,
            acquired: 0,
        };
        while let Some(Acquired {
            offsets,
            deliveries,
        }) = leader.core.acquire(now, &holder, &mut wanted)
        {
            let earlier = self
                .records
                .partition_point(|it| it.offsets.end <= offsets.start);
            let Scanned {
                is_hidden,
                due,
                key,
                ..
            } = self.records[earlier];
            require(!is_hidden, "a marker or an aborted record comes")?;
            require(offsets.end <= stable, "an undecided record comes")?;
            require(
                deliveries > 1 || due <= Some(now.wall),
                "a record comes early",
            )?;
            require(
                deliveries <= self.config.delivery_limit,
                "a record comes too often",
            )?;
            require(
                leader.core.locked().0 <= self.config.locks_max,
                "too many records are locked",
            )?;
            require(
                key.is_none()
                    || self.records[..earlier]
                        .iter()
                        .all(|it| it.key != key || it.is_hidden || is_finished(it.offsets.start)),
                "a key is out of order",
            )?;
            for offset in offsets.start.0..offsets.end.0 {
                let other = leader
                    .held
                    .insert(offset, (holder.clone(), now.uptime.0 + self.config.lock_ms));
                require(
                    other.is_none_or(|it| it.1 <= now.uptime.0),
                    "two members hold a record",
                )?;
                require(
                    leader.fence != summary.fence || !self.confirmed.contains(&offset),
                    "a confirmed record comes again",
                )?;
            }
        }
        Ok(())
    }

    fn acknowledge(&mut self, index: usize) -> Check {
        let leader = &mut self.leaders[index];
        for (offset, (holder, until)) in leader.held.clone() {
            let Some(kind) = [Accept, Accept, Release, Reject]
                .get(self.rng.below(9))
                .copied()
            else {
                continue;
            };
            leader.held.remove(&offset);
            let outcome = leader.core.acknowledge(
                self.now,
                &holder,
                &[(Offset(offset)..Offset(offset + 1), kind)],
            );
            require(
                outcome.is_ok() || until <= self.now.uptime.0,
                "a holder is refused",
            )?;
            self.accepted
                .extend((outcome.is_ok() && kind == Accept).then_some(offset));
            leader
                .unconfirmed
                .extend((outcome.is_ok() && kind != Release).then_some(offset));
        }
        if self.fault == Some(Fault::ConfirmsEarly) {
            self.confirmed.extend(&leader.unconfirmed);
        }
        Ok(())
    }

    fn write(&mut self, index: usize) -> Check {
        let (current, leader) = (self.summary().fence, &mut self.leaders[index]);
        let Some((mut changes, confirmed)) = leader.writing.take() else {
            leader.sequence += i32::from(leader.core.has_changes());
            leader.writing = Some((
                leader.core.begin_write(),
                std::mem::take(&mut leader.unconfirmed),
            ));
            return Ok(());
        };
        let fence = if self.fault == Some(Fault::IgnoresFence) {
            current
        } else {
            leader.fence
        };
        for change in &mut changes {
            match (&mut change.state, self.fault) {
                (RecordState::Available(count @ 2, _), Some(Fault::ForgetsDeliveries)) => {
                    *count = 0
                }
                (RecordState::Available(count, _), Some(Fault::CountsDeliveriesTwice)) => {
                    *count *= 2
                }
                _ => {}
            }
        }
        let changed = Vec::from_iter(
            changes
                .iter()
                .filter(|it| it.state != RecordState::Finished)
                .flat_map(|it| it.offsets.start.0..it.offsets.end.0),
        );
        let write = Operation::Write(PARTITION, fence, leader.sequence, changes);
        self.sent.push(write.clone());
        let Ok(Answer::Stored(_, start)) = self.ask(write) else {
            return require(
                self.leaders.remove(index).fence != current,
                "the current leader is fenced",
            );
        };
        self.leaders[index].core.written(start);
        self.confirmed.extend(confirmed);
        require(
            self.leaders[index].fence == current,
            "an old write takes effect",
        )?;
        self.check_delivery_counts(changed)
    }

    fn check_delivery_counts(&mut self, offsets: Vec<i64>) -> Check {
        if offsets.is_empty() {
            return Ok(());
        }
        let (_, spans) = self.stored();
        for offset in offsets {
            let count = match spans.at(Offset(offset)).map(|it| it.state) {
                Some(RecordState::Available(count, _) | RecordState::Archiving(count, _)) => count,
                Some(RecordState::Finished) => continue,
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

    fn write_dead_letters(&mut self, index: usize) {
        let core = &mut self.leaders[index].core;
        if self.fault != Some(Fault::DropsDeadLetters) {
            self.dead.extend(
                core.dead_letters()
                    .flat_map(|it| it.offsets.start.0..it.offsets.end.0),
            );
        }
        core.dead_letters_written(core.dead_letters().count());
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
        (Fault::SkipsRecords, "a record is lost", 0),
        (Fault::IgnoresDelays, "a record comes early", 2),
        (Fault::IgnoresKeys, "a key is out of order", 1),
        (Fault::LosesPages, "replay gives another state", 6),
        (Fault::LosesLocks, "two members hold a record", 2),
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
