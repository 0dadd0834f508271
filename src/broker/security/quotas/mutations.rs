//! `controller_mutation_rate`: the partitions that a client creates and deletes (KIP-599).
//!
//! A topic of any size is accepted unless the bucket is in debt. Each topic is charged in advance with an estimate, so
//! that concurrent requests and those of a client that disconnects count. The controller's decision corrects it.

use std::sync::Arc;
use std::time::Duration;

use super::buckets::SharedBucket;
use super::throttle::{LONG_PAUSE_MAX, SHORT_PAUSE_MAX, Throttle};
use klamm_engine::metadata::change::{Change, Decided};
use klamm_engine::metadata::create_partitions::NewPartitions;
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::delete_topics::TopicRef;
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_model::{ErrorCode, QuotaKind, Refusal};

const KIND: QuotaKind = QuotaKind::ControllerMutationRate;
/// The estimates of a request are at most what the quota gives in this time. They stay charged if its client
/// disconnects, although the controller may refuse it.
const ESTIMATED_SECONDS_MAX: u64 = 60;

/// What happens to a change that exceeds the quota.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OverQuota {
    /// It fails with THROTTLING_QUOTA_EXCEEDED, and the connection pauses for a moment.
    Refuse,
    /// It is carried out, and the connection pauses. For clients that don't know the error.
    Pause,
    /// It fails without a pause. For topics that are created automatically.
    Skip,
}

/// A change of one topic's partitions.
pub trait Mutation: Sized {
    /// The change that consists of these.
    fn change(all: Vec<Self>) -> Change;
    /// How many partitions it will probably create or delete.
    fn estimate(&self, image: &MetadataImage) -> usize;
}

impl Mutation for NewTopic {
    fn change(all: Vec<NewTopic>) -> Change {
        Change::CreateTopics(all)
    }

    fn estimate(&self, image: &MetadataImage) -> usize {
        match image.topic_by_name(&self.name) {
            Some(_) => 0,
            None => (usize::try_from(self.partitions).unwrap_or(1)).max(self.assignments.len()),
        }
    }
}

impl Mutation for NewPartitions {
    fn change(all: Vec<NewPartitions>) -> Change {
        Change::CreatePartitions(all)
    }

    fn estimate(&self, image: &MetadataImage) -> usize {
        let count = usize::try_from(self.count).unwrap_or(0);
        let topic = image.topic_by_name(&self.topic);
        topic.map_or(0, |topic| count.saturating_sub(topic.partitions.len()))
    }
}

impl Mutation for TopicRef {
    fn change(all: Vec<TopicRef>) -> Change {
        Change::DeleteTopics(all)
    }

    fn estimate(&self, image: &MetadataImage) -> usize {
        let topic = match self {
            TopicRef::Name(name) => image.topic_by_name(name),
            TopicRef::Id(id) | TopicRef::Confirmed(id) => image.topic(*id),
        };
        topic.map_or(0, |topic| topic.partitions.len())
    }
}

/// The estimates that were charged for a change which the controller hasn't decided yet.
#[must_use]
pub struct MutationCharge<'a> {
    throttle: &'a Throttle,
    bucket: Arc<SharedBucket>,
    over_quota: OverQuota,
    /// The metadata before the change.
    image: Arc<MetadataImage>,
    estimated: u64,
    is_any_refused: bool,
}

impl Throttle {
    /// Charges an estimate for each part, and refuses the parts that exceed the quota. `None` if the client has none.
    pub fn charge_mutations(
        &self,
        over_quota: OverQuota,
        parts: &mut [Result<impl Mutation, Refusal>],
    ) -> Option<MutationCharge<'_>> {
        let (bucket, quota) = self.with_meter(KIND, |meter| (meter.bucket.clone(), meter.quota))?;
        let image = self.images.borrow().borrow().clone();
        let estimated_max = quota.thousandths.saturating_mul(ESTIMATED_SECONDS_MAX) / 1_000 + 1;
        let (mut estimated, mut is_any_refused) = (0, false);
        for part in parts {
            let estimate = part.as_ref().map_or(0, |it| it.estimate(&image)) as u64;
            if estimate == 0 {
                continue;
            }
            let estimate = estimate.min(estimated_max - estimated);
            match admit(self, &bucket, estimate, over_quota) {
                Ok(()) => estimated += estimate,
                Err(refusal) => (*part, is_any_refused) = (Err(refusal), true),
            }
        }
        Some(MutationCharge {
            throttle: self,
            bucket,
            over_quota,
            image,
            estimated,
            is_any_refused,
        })
    }
}

impl MutationCharge<'_> {
    /// Corrects the estimates by what the controller has decided, and pauses the connection if needed.
    pub fn settle(self, decided: &[Decided]) {
        let (throttle, image) = (self.throttle, &self.image);
        let commands = decided.iter().flatten().flatten();
        let changed: u64 = commands.map(|it| partitions_of(it, image) as u64).sum();
        self.bucket.with(|bucket, now| {
            bucket.refund(self.estimated.saturating_sub(changed));
            bucket.charge(changed.saturating_sub(self.estimated), now);
        });
        match self.over_quota {
            OverQuota::Pause if changed > 0 => throttle.charge(KIND, 0, LONG_PAUSE_MAX),
            OverQuota::Refuse if self.is_any_refused => throttle.charge(KIND, 0, SHORT_PAUSE_MAX),
            _ => {}
        }
    }
}

fn admit(
    throttle: &Throttle,
    bucket: &SharedBucket,
    partitions: u64,
    over_quota: OverQuota,
) -> Result<(), Refusal> {
    let wait_max = match over_quota {
        OverQuota::Pause => Duration::MAX,
        OverQuota::Refuse | OverQuota::Skip => Duration::ZERO,
    };
    let Err(wait) = bucket.charge_within(partitions, wait_max) else {
        return Ok(());
    };
    throttle.buckets.count_refusal(KIND);
    let seconds = wait.as_millis().div_ceil(1_000);
    let message = format!("The quota {KIND} is exceeded: try again in {seconds} s.");
    Err(Refusal::new(ErrorCode::ThrottlingQuotaExceeded, message))
}

/// The number of partitions that a command creates or deletes. `image` is from before it.
fn partitions_of(command: &MetadataCommand, image: &MetadataImage) -> usize {
    match command {
        MetadataCommand::CreateTopic { partitions, .. }
        | MetadataCommand::AddPartitions { partitions, .. } => partitions.len(),
        MetadataCommand::DeleteTopic { id } => image.topic(*id).map_or(1, |it| it.partitions.len()),
        _ => 0,
    }
}
