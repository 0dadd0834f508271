//! The batches of one read of a connection, before they are sent to their partitions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use foldhash::HashMap;
use smallvec::SmallVec;

use super::SchemaValidator;
use super::rules::{BatchRules, Stage, refusal};
use crate::Replicas;
use klamm_actors::partition::{
    AppendItem, AppendRefusal, AppendTicket, PartitionHandle, TransactionVerifier,
};
use klamm_engine::replica::Acks;
use klamm_model::{LeaderEpoch, Offset, PartitionId, Refusal, Uptime};
use klamm_record::Checked;

/// The maximum number of bytes that are decompressed on the arbiter for a read, which takes much less than a
/// millisecond. For larger batches the switch to another thread costs less than the decompression.
const DECOMPRESSED_INLINE_BYTES_MAX: usize = 128 * 1024;
/// The time after which a thread continues with the batches of another connection.
const CHECK_TIME: Duration = Duration::from_millis(20);

/// The batches of all requests of a read, by partition and in order.
pub struct Appends {
    partitions: SmallVec<[(PartitionHandle, Vec<Item>); 1]>,
    /// The index of each partition but the first, so that a read for one partition needs no table.
    indexes: HashMap<PartitionId, usize>,
    /// The batches that must be checked or recompressed: the indexes of their partitions, and their own.
    unready: VecDeque<(usize, usize)>,
    /// The number of bytes that may still be decompressed on the arbiter.
    pub(super) inline_bytes_left: usize,
}

/// A batch, and the other fields of its [`AppendItem`].
pub(super) struct Item {
    pub stage: Stage,
    pub rules: BatchRules,
    pub expected_offset: Offset,
    pub needs_known_producer: bool,
    pub verifier: Option<Arc<dyn TransactionVerifier>>,
    pub acks: Acks,
    pub deadline: Uptime,
    pub ticket: AppendTicket,
}

impl Default for Appends {
    fn default() -> Appends {
        Appends {
            partitions: SmallVec::new(),
            indexes: HashMap::default(),
            unready: VecDeque::new(),
            inline_bytes_left: DECOMPRESSED_INLINE_BYTES_MAX,
        }
    }
}

impl Appends {
    pub(super) fn push(&mut self, partition: &PartitionHandle, item: Item) {
        let (id, count) = (partition.id(), self.partitions.len());
        let index = match self.partitions.first() {
            Some((first, _)) if first.id() != id => *self.indexes.entry(id).or_insert(count),
            _ => 0,
        };
        if index == count {
            // Items are large, and most reads have only one for a partition.
            self.partitions
                .push((partition.clone(), Vec::with_capacity(1)));
        }
        let (_, items) = &mut self.partitions[index];
        if let Stage::Pending(_) = item.stage {
            self.unready.push_back((index, items.len()));
        }
        items.push(item);
    }

    /// Whether there are batches, and all have acks=all.
    pub fn await_commits(&self) -> bool {
        let mut items = self.partitions.iter().flat_map(|(_, items)| items);
        !self.partitions.is_empty() && items.all(|item| item.acks == Acks::All)
    }

    /// Whether all batches can be sent without further checks.
    pub fn are_checked(&self) -> bool {
        self.unready.is_empty()
    }

    /// Checks batches for this time, but at least one.
    fn check_for(&mut self, time: Duration, validator: &dyn SchemaValidator) {
        let end = Instant::now() + time;
        while let Some((partition, place)) = self.unready.pop_front() {
            let (_, items) = &mut self.partitions[partition];
            items[place].check(validator);
            if Instant::now() >= end {
                return;
            }
        }
    }

    /// Sends each partition its batches in one message. They must be checked.
    pub fn send(self) {
        for (partition, items) in self.partitions {
            let accepted = items
                .into_iter()
                .filter_map(|item| item.checked(&partition));
            partition.append(accepted.collect());
        }
    }

    /// Checks the remaining batches on other threads, and sends all of them.
    pub async fn check_and_send(self, replicas: &Replicas) {
        // If a check has panicked, the dropped tickets have sent errors.
        if let Some(checked) = self.check(replicas).await {
            checked.send();
        }
    }

    async fn check(mut self, replicas: &Replicas) -> Option<Appends> {
        self = self.check_pending(replicas).await?;
        let mut items = self.partitions.iter().flat_map(|(_, items)| items);
        if items.any(Item::has_unknown_schema) {
            match replicas.schemas.catch_up().await {
                Ok(()) => self.repeat_schema_checks(),
                Err(refusal) => self.refuse_undecided(&refusal),
            }
        }
        self.check_pending(replicas).await
    }

    async fn check_pending(mut self, replicas: &Replicas) -> Option<Appends> {
        while !self.are_checked() {
            let validator = replicas.schemas.clone();
            let checked = replicas.checkers.run(move || {
                self.check_for(CHECK_TIME, &*validator);
                self
            });
            self = checked.await?;
        }
        Some(self)
    }

    fn repeat_schema_checks(&mut self) {
        for (partition, (_, items)) in self.partitions.iter_mut().enumerate() {
            for (place, item) in items.iter_mut().enumerate() {
                if let Stage::UnknownSchema(batch, _) = &item.stage {
                    item.stage = Stage::Pending(Checked::Valid(batch.clone()));
                    self.unready.push_back((partition, place));
                }
            }
        }
    }

    /// The producer will send these batches again, so later ones of their partitions must not overtake them.
    fn refuse_undecided(&mut self, refusal: &Refusal) {
        for (_, items) in &mut self.partitions {
            let from_first = (items.iter_mut()).skip_while(|item| !item.has_unknown_schema());
            from_first.for_each(|item| item.stage = Stage::Refused(refusal.clone().into()));
        }
    }
}

impl Item {
    fn check(&mut self, validator: &dyn SchemaValidator) {
        if let Stage::Pending(batch) = &self.stage {
            let checked = self.rules.check(batch.clone(), validator);
            self.stage = checked.unwrap_or_else(|error| Stage::Refused(refusal(&error)));
        }
    }

    fn has_unknown_schema(&self) -> bool {
        matches!(self.stage, Stage::UnknownSchema(..))
    }

    /// The message for the partition. `None` for a refused batch, whose error is sent here.
    fn checked(self, partition: &PartitionHandle) -> Option<AppendItem> {
        match self.stage {
            Stage::Accepted(batch) => Some(AppendItem {
                batch,
                acks: self.acks,
                leader_epoch: LeaderEpoch::NONE,
                expected_offset: self.expected_offset,
                needs_known_producer: self.needs_known_producer,
                verifier: self.verifier,
                deadline: self.deadline,
                ticket: self.ticket,
            }),
            Stage::Refused(refusal) | Stage::UnknownSchema(_, refusal) => {
                report_refusal(partition, &refusal);
                AppendTicket::answer_all([(self.ticket, Err(refusal))]);
                None
            }
            // The dropped ticket sends an error.
            Stage::Pending(_) => None,
        }
    }
}

/// Counts a batch that doesn't reach its partition. Invalid records are logged too, since librdkafka hides the reason.
pub(super) fn report_refusal(partition: &PartitionHandle, refused: &AppendRefusal) {
    partition.gauges().count_refused_batch();
    if !refused.records.is_empty() && partition.gauges().may_log_refusal() {
        // The reason can quote a record.
        let reason = refused.refusal.to_string().replace(char::is_control, " ");
        log::info!(
            "partition {} refused a batch: {reason}",
            partition.status().name()
        );
    }
}
