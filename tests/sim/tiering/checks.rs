//! What was committed, and the checks of the invariants against that.

use std::collections::BTreeMap;

use klamm::engine::replica::Epochs;
use klamm::engine::tier::{Loan, Location, Manifest, ObjectName, RemoteLog};
use klamm::model::{ClusterId, LeaderEpoch, Offset, Outcome};
use klamm::record::BatchHeader;

use super::replica::{OFFSET_BYTES_MAX, Replica, outcome};
use super::rules::{Broken, Invariant};
use super::store::{Stored, is_hidden, offsets};
use super::world::{View, World};
use crate::NODES;
use crate::metadata::{PARTITION, id};

/// The batch at each offset. No two have the same time and epoch, so the header identifies it.
type History = BTreeMap<Offset, BatchHeader>;
type Checked = Result<(), String>;

#[derive(Default)]
pub struct Truth {
    committed: History,
    /// Up to where that follows the leader's log.
    end: Offset,
    /// What was committed before each unclean election.
    abandoned: Vec<History>,
    /// The records below this offset may be gone: they are deleted or have expired, or tiering was turned off.
    released_to: Offset,
}

impl Truth {
    pub fn extend(&mut self, leader: &Replica) {
        let (from, to) = (
            self.end.max(leader.start_offset()),
            leader.log.high_watermark(),
        );
        for batch in leader.read(from..to) {
            for offset in offsets(&batch).filter(|it| *it >= from) {
                self.committed.entry(offset).or_insert(*batch.header());
            }
        }
        self.end = self.end.max(to);
    }

    /// After an unclean election, the tiered records stay, and the new leader decides about all others.
    pub fn fork(&mut self, remote: &RemoteLog) {
        self.abandoned.push(self.committed.clone());
        self.committed.retain(|offset, _| {
            remote
                .tier()
                .is_some_and(|it| (it.start..it.end).contains(offset))
        });
        self.end = Offset::ZERO;
    }

    pub fn release(&mut self, before: Offset) {
        self.released_to = self.released_to.max(before);
    }

    fn histories(&self) -> impl Iterator<Item = &History> {
        self.abandoned.iter().chain([&self.committed])
    }
}

fn require(holds: bool, problem: impl FnOnce() -> String) -> Checked {
    holds.then_some(()).ok_or_else(problem)
}

impl World {
    /// While a rule is broken, only its own invariant counts.
    fn report(&mut self, invariant: Invariant, checked: Checked) {
        let Err(problem) = checked else { return };
        if self.violation.is_none()
            && self
                .broken
                .is_none_or(|broken| broken.invariant() == invariant)
        {
            self.violation = Some(format!(
                "at {} ms, {invariant:?}: {problem}; {}",
                self.now.0,
                self.describe()
            ));
        }
    }

    /// After each step: whichever in-sync replica leads, clients can read all offsets that they should.
    pub fn check_bounds(&mut self) {
        let view = self.latest();
        self.release_expired(&view);
        let tiered = view.remote.tier().map_or(Offset::ZERO, |it| it.end);
        let checked = (0..NODES)
            .filter(|it| self.is_in_sync(*it))
            .try_for_each(|node| {
                let (start, end) = (
                    self.replicas[node].start_offset(),
                    self.replicas[node].end_offset(),
                );
                let unreadable = [
                    Offset::ZERO..view.remote.log_start(start),
                    tiered..start,
                    end.max(tiered)..Offset(i64::MAX),
                ];
                let needed = unreadable
                    .into_iter()
                    .map(|it| it.start.max(self.truth.released_to)..it.end);
                let lost = needed
                    .filter(|it| !it.is_empty())
                    .find_map(|it| self.truth.committed.range(it).next());
                lost.map_or(Ok(()), |(offset, _)| {
                    Err(format!("node {node} can't serve offset {offset}"))
                })
            });
        self.report(Invariant::NothingLost, checked);
        for node in 0..NODES {
            self.report(Invariant::ConsumersSkipNothing, self.read_oldest(node));
        }
    }

    /// Asks a node, with its own metadata, for the first record that the cluster has to keep.
    fn read_oldest(&self, node: usize) -> Checked {
        let Some((&offset, _)) = self.truth.committed.range(self.truth.released_to..).next() else {
            return Ok(());
        };
        let replica = &self.replicas[node];
        let broker = match self.is(Broken::FollowerTrustsItsStart) {
            true => id(self.view(node).leader),
            false => id(node),
        };
        let image = self.metadata.image(replica.image);
        let location = image.locate(PARTITION, offset, broker, replica.start_offset());
        require(location != Location::Deleted, || {
            format!("node {node} says that offset {offset} is deleted")
        })
    }

    fn release_expired(&mut self, view: &View) {
        let (limits, end) = (
            view.config.retention(),
            self.replicas.iter().map(Epochs::end_offset).max().unwrap(),
        );
        // A batch that begins before the offset counts whole.
        let has_expired = |(offset, batch): &(&Offset, &BatchHeader)| {
            limits.is_exceeded(
                self.now - batch.max_timestamp,
                (end - **offset).max(0) as u64 * OFFSET_BYTES_MAX,
            )
        };
        let expired = self
            .truth
            .histories()
            .flat_map(|it| it.range(self.truth.released_to..).take_while(has_expired));
        if let Some(last) = expired.map(|it| *it.0).max() {
            self.truth.release(last + 1);
        }
    }

    pub fn check_commit(&mut self, before: &View, sender: LeaderEpoch) {
        let (old, new) = (&before.remote, self.latest().remote);
        let advances = new.log_start(Offset::ZERO) >= old.log_start(Offset::ZERO)
            && new.tiered_end() >= old.tiered_end();
        let problem = || {
            format!(
                "the leader of epoch {sender} has replaced commit {}",
                old.sequence
            )
        };
        self.report(
            Invariant::LeadersAreFenced,
            require(sender == before.epoch && advances, problem),
        );
        self.check_manifest();
    }

    /// Reads the bucket as a consumer and as a restore would, and the node's log.
    pub fn check_contents(&mut self, node: usize) {
        self.check_manifest();
        if self.backs_up {
            self.events.push("restores");
            self.report(Invariant::RestoresArePrefixes, self.restore());
        }
        if !self.is_in_sync(node) {
            return;
        }
        let replica = &self.replicas[node];
        let stable =
            replica.start_offset().max(self.truth.released_to)..replica.log.last_stable_offset();
        let (batches, aborted) = (
            Vec::from_iter(replica.read(stable)),
            replica.log.aborted_transactions(),
        );
        let records = Vec::from_iter(
            batches
                .iter()
                .map(|it| (it.header().last_offset(), it, aborted)),
        );
        let (same, hidden) = (
            compare(&records, &self.truth.committed),
            hides_aborted(&records),
        );
        self.report(Invariant::NothingLost, same);
        self.report(Invariant::AbortedAreHidden, hidden);
    }

    fn check_manifest(&mut self) {
        let remote = self.latest().remote;
        let read = |manifest: &Manifest| {
            let records = self.read_history(manifest)?;
            // Only a backup may lag behind an unclean election.
            remote
                .tier()
                .map_or(Ok(()), |_| compare(&records, &self.truth.committed))?;
            Ok(hides_aborted(&records))
        };
        match self
            .store
            .committed(&remote)
            .and_then(|it| it.map_or(Ok(Ok(())), read))
        {
            Ok(hidden) => self.report(Invariant::AbortedAreHidden, hidden),
            Err(problem) => self.report(Invariant::ManifestIsTrue, Err(problem)),
        }
    }

    /// Fails unless all of a manifest's records are from one history, and it knows their epochs.
    fn read_history(&self, manifest: &Manifest) -> Result<Vec<Stored<'_>>, String> {
        let records = self.store.read(manifest)?;
        for (offset, batch, _) in &records {
            let epoch = manifest
                .epochs
                .iter()
                .rfind(|it| it.1 <= *offset)
                .map(|it| it.0);
            require(epoch == Some(batch.header().leader_epoch), || {
                format!("offset {offset} isn't of epoch {epoch:?}")
            })?;
        }
        self.truth
            .histories()
            .map(|it| compare(&records, it))
            .reduce(Result::or)
            .unwrap()?;
        Ok(records)
    }

    /// Restores all of the latest manifest, and its first half.
    fn restore(&self) -> Checked {
        let Some(mut manifest) = self
            .store
            .latest(&self.saved, &self.latest().remote)?
            .cloned()
        else {
            return require(self.latest().remote.manifest.is_none(), || {
                "no manifest is found".into()
            });
        };
        manifest.move_start(self.saved.deleted_to);
        for end in [
            manifest.end,
            Offset((manifest.start.0 + manifest.end.0) / 2),
        ] {
            let loan = Loan {
                name: ObjectName::parse("0000000001-0-0000000000000000.manifest").unwrap(),
                purpose: manifest.purpose,
                cluster: ClusterId("original".into()),
                topic: PARTITION.topic_id,
                restore: None,
                gaps: Vec::new(),
                manifests: Vec::new(),
                offsets: manifest.start..end,
                open_transactions: Vec::new(),
                lost: Vec::new(),
                last_timestamp: None,
            };
            let restored = loan.manifest([manifest.clone()]);
            require(
                (restored.start, restored.end) == (manifest.start, end),
                || format!("{restored:?} doesn't end at {end}"),
            )?;
            self.read_history(&restored)?;
        }
        Ok(())
    }

    pub fn check_seeded(&mut self, node: usize, leader: usize) {
        let [own, wanted] = [node, leader].map(|it| {
            let (replica, producers) =
                (&self.replicas[it], self.replicas[it].log.active_producers());
            let producers = producers.iter().map(|it| {
                (
                    it.producer.id,
                    (it.producer.epoch, it.last_sequence, it.open_from),
                )
            });
            (
                BTreeMap::from_iter(producers),
                replica.epoch_of(replica.end_offset() + -1),
            )
        });
        let is_same = own.0 == wanted.0
            && own
                .1
                .zip(wanted.1)
                .is_none_or(|(own, wanted)| own == wanted);
        self.events.push("seeds compared");
        self.report(
            Invariant::SeedsAreComplete,
            require(is_same, || {
                format!("node {node} has {own:?}, its leader {wanted:?}")
            }),
        );
    }

    pub fn check_settled(&mut self) {
        let view = self.latest();
        let (policy, local) = (
            self.policy(&view),
            self.replicas[view.leader].local(view.remote.end()),
        );
        let task = policy.next_task(&view.remote, &local);
        let is_complete = task.is_none()
            && policy
                .purpose()
                .is_none_or(|_| view.remote.end() == local.end);
        self.report(
            Invariant::BucketSettles,
            require(is_complete, || {
                format!("the bucket stays behind, with the task {task:?}")
            }),
        );
        let mut needed = Vec::from_iter(view.remote.manifest.iter().map(|it| it.name));
        needed.extend(
            self.store
                .committed(&view.remote)
                .into_iter()
                .flatten()
                .flat_map(Manifest::names),
        );
        let orphan = self.store.0.keys().find(|it| !needed.contains(it));
        self.report(
            Invariant::BucketSettles,
            orphan.map_or(Ok(()), |it| Err(format!("{it} is an orphan"))),
        );
    }
}

fn compare(records: &[Stored<'_>], history: &History) -> Checked {
    records.iter().try_for_each(|(offset, batch, _)| {
        require(history.get(offset) == Some(batch.header()), || {
            format!("offset {offset} isn't the committed record")
        })
    })
}

fn hides_aborted(records: &[Stored<'_>]) -> Checked {
    records.iter().try_for_each(|(offset, batch, aborted)| {
        let BatchHeader {
            attributes,
            producer_epoch,
            ..
        } = *batch.header();
        let is_aborted = attributes.is_transactional() && outcome(producer_epoch) == Outcome::Abort;
        let is_right = attributes.is_control() || is_hidden(batch, aborted) == is_aborted;
        require(is_right, || {
            format!("readers get the wrong outcome for offset {offset}")
        })
    })
}
