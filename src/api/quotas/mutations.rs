//! `controller_mutation_rate`: the partitions that a client creates and deletes (KIP-599).
//!
//! A topic of any size is accepted unless the bucket is in debt. Each topic is charged in advance with an estimate, so
//! that concurrent requests and those of a client that disconnects count. The controller's decision corrects it.

use std::time::Duration;

use super::buckets::SharedBucket;
use super::throttle::{Throttle, LONG_PAUSE_MAX, SHORT_PAUSE_MAX};
use crate::{change_valid, ApiContext, Session};
use klamm_engine::metadata::change::{Change, Decided, Intent};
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
pub(crate) enum OverQuota {
    /// It fails with THROTTLING_QUOTA_EXCEEDED, and the connection pauses for a moment.
    Refuse,
    /// It is carried out, and the connection pauses. For clients that don't know the error.
    Pause,
    /// It fails without a pause. For topics that are created automatically.
    Skip,
}

impl OverQuota {
    /// `refused_from` is the first version of the request with THROTTLING_QUOTA_EXCEEDED.
    pub fn by_version(session: &Session, refused_from: i16) -> OverQuota {
        match session.predates(refused_from) {
            true => OverQuota::Pause,
            false => OverQuota::Refuse,
        }
    }
}

/// A change of one topic's partitions.
pub(crate) trait Mutation: Sized {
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

/// Like [`change_valid`], within the client's quota. A change that is only validated doesn't count.
pub(crate) async fn change_partitions<M: Mutation>(
    context: &ApiContext,
    session: &Session,
    over_quota: OverQuota,
    intent: Intent,
    mut parts: Vec<Result<M, Refusal>>,
) -> Vec<Decided> {
    let throttle = session.throttle();
    let meter = throttle.with_meter(KIND, |meter| (meter.bucket.clone(), meter.quota));
    let Some((bucket, quota)) = meter.filter(|_| intent == Intent::Apply) else {
        return change_valid(context, session, intent, parts, M::change).await;
    };
    let image = context.image();
    let estimated_max = quota.thousandths.saturating_mul(ESTIMATED_SECONDS_MAX) / 1_000 + 1;
    let (mut estimated, mut is_any_refused) = (0, false);
    for part in &mut parts {
        let estimate = part.as_ref().map_or(0, |it| it.estimate(&image)) as u64;
        if estimate == 0 {
            continue;
        }
        let estimate = estimate.min(estimated_max - estimated);
        match admit(throttle, &bucket, estimate, over_quota) {
            Ok(()) => estimated += estimate,
            Err(refusal) => (*part, is_any_refused) = (Err(refusal), true),
        }
    }
    let decided = change_valid(context, session, intent, parts, M::change).await;
    let commands = decided.iter().flatten().flatten();
    let changed: u64 = commands.map(|it| partitions_of(it, &image) as u64).sum();
    bucket.with(|bucket, now| {
        bucket.refund(estimated.saturating_sub(changed));
        bucket.charge(changed.saturating_sub(estimated), now);
    });
    match over_quota {
        OverQuota::Pause if changed > 0 => throttle.charge(KIND, 0, LONG_PAUSE_MAX),
        OverQuota::Refuse if is_any_refused => throttle.charge(KIND, 0, SHORT_PAUSE_MAX),
        _ => {}
    }
    decided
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
