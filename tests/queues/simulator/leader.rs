//! A simulated leader: its members, its log, and its link to the coordinator.

use klamm::engine::share::Effect;
use klamm::model::queue::AcknowledgeType::{Accept, Reject, Release, Return};

use super::*;

const DRAIN_MS: i64 = 60_000;

/// A member waits for the confirmation of the offset that it has finished, if any.
type Core = Delivery<Fetch, Option<i64>>;

pub struct Leader {
    core: Core,
    rules: ScanRules,
    /// The step in which its successor claimed the state.
    pub deposed: Option<u32>,
    /// When it first saw other rules.
    draining_since: Option<Uptime>,
    /// By offset: the holder, and the end of its lock.
    held: BTreeMap<i64, (Holder, Uptime)>,
    has_batches: bool,
    read: Option<Read>,
    write: Option<Write>,
    dead_letters: Option<Vec<DeadLetters>>,
}

#[derive(Clone)]
pub struct Fetch {
    holder: Holder,
    wanted: Wanted,
    familiarity: Familiarity,
    step: u32,
}

enum Read {
    Scan(Offset),
    Again,
}

enum Write {
    Sent(Operation),
    /// With this start offset.
    Committed(Offset),
}

/// Whether a leader goes on after an event.
#[derive(PartialEq)]
enum Life {
    Continues,
    Ends,
}

impl Leader {
    pub fn new(core: Core, rules: ScanRules) -> Leader {
        Leader {
            core,
            rules,
            deposed: None,
            draining_since: None,
            held: BTreeMap::new(),
            has_batches: false,
            read: None,
            write: None,
            dead_letters: None,
        }
    }
}

impl World {
    pub fn step_a_leader(&mut self) -> Check {
        let index = self.rng.below(self.leaders.len());
        let mut leader = self.leaders.remove(index);
        let is_cut_off = leader.deposed.is_some() && !self.rng.one_in(10);
        let mut life = Life::Continues;
        match self.rng.below(10) {
            0 => self.write_dead_letters(&mut leader),
            1..3 => self.fetch(&mut leader),
            3..5 => self.read(&mut leader)?,
            5..7 => self.acknowledge(&mut leader)?,
            _ if is_cut_off => {}
            _ => life = self.write(&mut leader)?,
        }
        if life == Life::Continues && self.proceed(&mut leader)? == Life::Continues {
            self.leaders.insert(index, leader);
        } else if leader.deposed.is_none() {
            self.elect();
        }
        Ok(())
    }

    fn proceed(&mut self, leader: &mut Leader) -> Result<Life, &'static str> {
        let now = self.now;
        if leader.rules != self.rules {
            leader.draining_since.get_or_insert(now.uptime);
        }
        if self.fault != Some(Fault::IgnoresNewRules) {
            leader
                .core
                .configure(now.uptime, leader.core.records.config.clone(), self.rules);
        }
        if leader
            .core
            .assumed_log_end()
            .is_some_and(|end| end < self.stable_end())
        {
            leader.core.log_grew();
        }
        let mut deliveries = Vec::new();
        let mut effects = leader.core.proceed(now, |fetch, records, permission| {
            match records
                .next_to_deliver(now, &fetch.wanted)
                .filter(|_| records.has_free_locks())
            {
                None => return Filling::Nothing,
                Some(offset) if !leader.has_batches => return Filling::NeedsBatch(offset, 1),
                Some(_) if permission == Permission::Expired => return Filling::NeedsRenewal,
                Some(_) => {}
            }
            while let Some(acquired) = records.acquire(now, &fetch.holder, &mut fetch.wanted) {
                deliveries.push((fetch.clone(), acquired));
            }
            Filling::Done
        });
        self.check_deliveries(leader, deliveries)?;
        if self.fault == Some(Fault::RestartsWithoutDraining) && leader.draining_since.is_some() {
            effects.push(Effect::Restart);
        }
        for effect in effects {
            let is_the_only_one = match effect {
                Effect::Scan(offset, _) => leader.read.replace(Read::Scan(offset)).is_none(),
                Effect::Reread(..) => leader.read.replace(Read::Again).is_none(),
                Effect::Write(operation) => leader.write.replace(Write::Sent(operation)).is_none(),
                Effect::WriteDeadLetters(letters) => leader.dead_letters.replace(letters).is_none(),
                Effect::Exhausted => continue,
                Effect::Confirm(offset) => {
                    self.confirm(offset);
                    continue;
                }
                Effect::Restart => {
                    let is_late = leader
                        .draining_since
                        .is_some_and(|since| now.uptime - since >= DRAIN_MS);
                    let has_locks = leader.held.values().any(|(_, until)| *until > now.uptime);
                    require(is_late || !has_locks, "a restart ends locks early")?;
                    return Ok(Life::Ends);
                }
            };
            require(is_the_only_one, "two reads or writes overlap")?;
        }
        Ok(Life::Continues)
    }

    fn stable_end(&self) -> Offset {
        match self.now.uptime.0 < DECIDED_AT_MS {
            true => UNDECIDED,
            false => Offset(END),
        }
    }

    fn confirm(&mut self, offset: Option<i64>) {
        if let Some(offset) = offset {
            self.confirmed.entry(offset).or_insert(self.step);
        }
    }

    fn fetch(&mut self, leader: &mut Leader) {
        if self.fault == Some(Fault::LosesLocks) {
            let (summary, spans) = self.stored();
            leader.core.records = SharePartition::new(self.config.clone(), summary.start, spans);
        }
        leader.has_batches &= !self.rng.one_in(10);
        let fetch = Fetch {
            holder: Holder {
                session: self.rng.below(3) as u64,
                member: "m".into(),
            },
            wanted: Wanted {
                records_max: 1 + self.rng.below(40) as i64,
                rounds_up: false,
                acquired: 0,
            },
            familiarity: if self.rng.one_in(10) {
                Familiarity::New
            } else {
                Familiarity::Known
            },
            step: self.step,
        };
        let told = match self.fault {
            Some(Fault::TrustsNewSessions) => Familiarity::Known,
            _ => fetch.familiarity,
        };
        leader
            .core
            .remove_fetches(|waiting| waiting.holder == fetch.holder);
        leader.core.fetch(self.now.uptime, fetch, told);
    }

    fn read(&mut self, leader: &mut Leader) -> Check {
        let Some(read) = leader.read.take() else {
            return Ok(());
        };
        let fault = self.fault;
        let end = match fault {
            Some(Fault::ReadsUndecidedRecords) => Offset(END),
            _ => self.stable_end(),
        };
        match read {
            Read::Scan(offset) if offset < end => {
                let next = self
                    .records
                    .partition_point(|record| record.offsets.end <= offset);
                let found = self.records[next..]
                    .iter()
                    .skip((fault == Some(Fault::SkipsRecords)).into())
                    .take_while(|record| record.offsets.end <= end)
                    .map(|record| Scanned {
                        offsets: record.offsets.clone(),
                        is_hidden: record.is_hidden && fault != Some(Fault::ShowsHiddenRecords),
                        due: record.due.filter(|_| fault != Some(Fault::IgnoresDelays)),
                        key: record.key.filter(|_| fault != Some(Fault::IgnoresKeys)),
                    });
                leader.core.log_grew();
                leader.core.records.scan(found, end);
                self.check_pending(leader.core.records.first_unscanned())?;
            }
            _ => {}
        }
        leader.has_batches = true;
        leader.core.read_ended();
        Ok(())
    }

    /// Returns a function that tells whether an offset is stored as finished.
    fn finished(&mut self) -> impl Fn(Offset) -> bool + use<> {
        let (summary, spans) = self.stored();
        move |offset| {
            offset < summary.start
                || spans
                    .at(offset)
                    .is_some_and(|span| span.state == RecordState::Finished)
        }
    }

    fn check_pending(&mut self, unscanned: Offset) -> Check {
        let is_finished = self.finished();
        let undelayed = Vec::from_iter(
            self.records
                .iter()
                .filter(|record| record.due.is_none())
                .cloned(),
        );
        let scanned = visible(&undelayed)
            .map(Offset)
            .take_while(|offset| *offset < unscanned);
        let pending = scanned.filter(|offset| !is_finished(*offset)).count() as i64;
        require(
            pending <= self.config.pending_max,
            "too many records are pending",
        )
    }

    fn check_deliveries(
        &mut self,
        leader: &mut Leader,
        deliveries: Vec<(Fetch, Acquired)>,
    ) -> Check {
        if deliveries.is_empty() {
            return Ok(());
        }
        require(
            leader.draining_since.is_none(),
            "a record comes under old rules",
        )?;
        require(
            leader.core.records.locked().0 <= self.config.locks_max,
            "too many records are locked",
        )?;
        let (is_finished, now) = (self.finished(), self.now);
        for (
            fetch,
            Acquired {
                offsets,
                deliveries,
            },
        ) in deliveries
        {
            let index = self
                .records
                .partition_point(|record| record.offsets.end <= offsets.start);
            let Scanned {
                is_hidden,
                due,
                key,
                ..
            } = self.records[index];
            let is_no_obstacle = |earlier: &Scanned| {
                earlier.key != key || earlier.is_hidden || is_finished(earlier.offsets.start)
            };
            let was_fenced = leader.deposed.is_some_and(|step| step < fetch.step);
            require(!is_hidden, "a marker or an aborted record comes")?;
            require(
                offsets.end <= self.stable_end(),
                "an undecided record comes",
            )?;
            require(
                self.delivered.contains(&offsets.start.0) || due <= Some(now.wall),
                "a record comes early",
            )?;
            require(
                deliveries <= self.config.delivery_limit,
                "a record comes too often",
            )?;
            require(
                key.is_none() || self.records[..index].iter().all(is_no_obstacle),
                "a key is out of order",
            )?;
            require(
                !was_fenced || fetch.familiarity == Familiarity::Known,
                "a fenced leader serves a new session",
            )?;
            for offset in offsets.start.0..offsets.end.0 {
                self.delivered.insert(offset);
                let other = leader.held.insert(
                    offset,
                    (fetch.holder.clone(), now.uptime + self.config.lock_ms),
                );
                require(
                    other.is_none_or(|(_, until)| until <= now.uptime),
                    "two members hold a record",
                )?;
                let confirmed = self.confirmed.get(&offset);
                require(
                    confirmed.is_none_or(|step| *step >= fetch.step),
                    "a confirmed record comes again",
                )?;
            }
        }
        Ok(())
    }

    fn acknowledge(&mut self, leader: &mut Leader) -> Check {
        for (offset, (holder, until)) in leader.held.clone() {
            let Some(&kind) = [Accept, Accept, Release, Reject, Return].get(self.rng.below(10))
            else {
                continue;
            };
            leader.held.remove(&offset);
            let finished = matches!(kind, Accept | Reject).then_some(offset);
            let acknowledgements = vec![(Offset(offset)..Offset(offset + 1), kind)];
            if leader
                .core
                .acknowledge(self.now, &holder, &acknowledgements, finished)
                .is_some()
            {
                require(until <= self.now.uptime, "a holder is refused")?;
                continue;
            }
            self.accepted.extend((kind == Accept).then_some(offset));
            if self.fault == Some(Fault::ConfirmsEarly) {
                self.confirm(finished);
            }
        }
        Ok(())
    }

    /// Takes the leader's write to the coordinator, or the answer back.
    fn write(&mut self, leader: &mut Leader) -> Result<Life, &'static str> {
        let mut operation = match leader.write.take() {
            Some(Write::Sent(operation)) => operation,
            Some(Write::Committed(start)) => {
                leader.core.written(start);
                return Ok(Life::Continues);
            }
            None => return Ok(Life::Continues),
        };
        let Operation::Write(_, fence, _, changes) = &mut operation else {
            return Err("a write is another operation");
        };
        if self.fault == Some(Fault::IgnoresFence) {
            *fence = self.summary().fence;
        }
        for change in changes.iter_mut() {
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
        let unfinished = changes
            .iter()
            .filter(|change| change.state.as_stored() != RecordState::Finished);
        let unfinished = Vec::from_iter(
            unfinished.flat_map(|change| change.offsets.start.0..change.offsets.end.0),
        );
        self.sent.push(operation.clone());
        let Ok(Answer::Stored(_, start)) = self.ask(operation) else {
            require(leader.deposed.is_some(), "the current leader is fenced")?;
            return Ok(Life::Ends);
        };
        require(leader.deposed.is_none(), "an old write takes effect")?;
        leader.write = Some(Write::Committed(start));
        self.check_delivery_counts(unfinished)?;
        Ok(Life::Continues)
    }

    fn write_dead_letters(&mut self, leader: &mut Leader) {
        let Some(letters) = leader
            .dead_letters
            .take_if(|_| self.fault != Some(Fault::KeepsDeadLetters))
        else {
            return;
        };
        if self.fault != Some(Fault::DropsDeadLetters) {
            self.dead.extend(
                letters
                    .iter()
                    .flat_map(|run| run.offsets.start.0..run.offsets.end.0),
            );
        }
        leader.core.records.dead_letters_written();
    }
}
