//! Checks that the bucket has all records of some topics, and that they would stay. Only then it creates any of them.

use std::cell::Cell;
use std::sync::Arc;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::source::asked_for;
use super::{PARTITIONS_AT_ONCE, Restoration, given};
use crate::tier::{Result, TierError, invalid, storage_error};
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::create_topics::NewTopic;
use klamm_engine::metadata::internal_topics::InternalTopic;
use klamm_engine::metadata::restore::RestoredTopic;
use klamm_engine::metadata::{Topic, TopicConfig};
use klamm_engine::tier::Purpose;
use klamm_model::{Offset, Refusal, Timestamp, plural};
use klamm_protocol::restore_backup::Response;
use klamm_remote::{Depth, Wanted, Wish};

/// A refusal names so many gaps or topics.
const EXAMPLES_MAX: usize = 5;

/// A topic that is to be restored.
pub struct Order<'a> {
    pub original: &'a Arc<Topic>,
    pub new: NewTopic,
    /// For each partition.
    pub wanted: Vec<Wanted>,
}

/// A topic that can be created.
pub struct Plan<'a> {
    original: &'a Topic,
    restored: RestoredTopic,
    config: TopicConfig,
    /// Each names its partition.
    gaps: Vec<String>,
    /// Whether it has objects that were neither read nor will be downloaded.
    is_unread: bool,
    /// How many partitions have nothing in the bucket.
    unknown_partitions: usize,
    /// Whether `--until` leaves out any of its records.
    is_cut: bool,
}

/// How much of a topic its `retention.ms` deletes at once.
#[derive(PartialEq, PartialOrd)]
enum Expiry {
    Nothing,
    Part,
    All,
}

fn is_internal(topic: &Topic) -> bool {
    InternalTopic::of(topic.name.as_str(), topic.id).is_some()
}

fn explained(topic: &Topic, error: TierError) -> TierError {
    let refusal = Refusal::from(error);
    let message = format!("can't restore {}: {}", topic.name, refusal.message);
    Refusal::new(refusal.code, message).into()
}

fn examples(all: &[String], separator: &str) -> String {
    let mut text = all[..all.len().min(EXAMPLES_MAX)].join(separator);
    if let Some(rest @ 1..) = all.len().checked_sub(EXAMPLES_MAX) {
        text += &format!("{separator}and {rest} more");
    }
    text
}

impl Restoration<'_> {
    /// Fails if records are missing or would expire, unless the request accepts that.
    pub async fn plan<'a>(&self, orders: Vec<Order<'a>>) -> Result<Vec<Plan<'a>>> {
        let plans = stream::iter(orders).map(|order| async {
            let original = order.original;
            (self.plan_topic(order).await).map_err(|error| explained(original, error))
        });
        let plans: Vec<_> = plans.buffered(PARTITIONS_AT_ONCE).try_collect().await?;
        let gaps = Vec::from_iter(plans.iter().flat_map(|plan| plan.gaps.clone()));
        if !gaps.is_empty() && !self.request.partial {
            return Err(storage_error(format!(
                "{}; to restore the rest, add --partial",
                examples(&gaps, "; ")
            ))
            .into());
        }
        // The original would have deleted its oldest records by now too. But whoever asks for an earlier point may want just those.
        let accepted = match (self.request.drop_expired, given(self.request.at)) {
            (true, _) => Expiry::All,
            (false, None) => Expiry::Part,
            (false, Some(_)) => Expiry::Nothing,
        };
        let expiring = plans.iter().filter(|plan| plan.expiry() > accepted);
        match Vec::from_iter(expiring.map(|plan| plan.restored.topic.name.clone())) {
            names if names.is_empty() => Ok(plans),
            names => Err(invalid(format!(
                "retention.ms would at once delete restored records of {}: \
                 add --keep-expired or --drop-expired",
                examples(&names, ", ")
            ))
            .into()),
        }
    }

    async fn plan_topic<'a>(&self, order: Order<'a>) -> Result<Plan<'a>> {
        let (
            Order {
                original,
                new: mut topic,
                wanted,
            },
            request,
        ) = (order, self.request);
        let defaults = self.tiers.node.defaults.as_of(&self.tiers.image(), None);
        let config_of = |topic: &NewTopic| {
            let set = topic.configs.iter().cloned();
            let set = set.filter_map(|(name, value)| Some((name, value?)));
            TopicConfig::resolve(&set.collect(), &defaults)
        };
        let mut includes_removed = false;
        if !is_internal(original) {
            topic.keep_inherited(&self.backup.topic_defaults, &defaults);
            includes_removed =
                request.include_removed && !config_of(&topic).cleanup_policy.compacts();
            if request.keep_expired || includes_removed {
                topic.keep_forever();
            }
        }
        let mut restored = RestoredTopic {
            topic,
            manifests: Vec::new(),
            loans: Vec::new(),
        };
        let validated = Change::RestoreTopic(restored.clone());
        for decided in (self
            .tiers
            .node
            .controller
            .change(validated, Intent::ValidateOnly))
        .await?
        {
            decided?;
        }
        let (reader, is_unread) = (self.tiers.reader()?, Cell::new(false));
        let depth = &|bytes| match self.read_bytes_left.get().checked_sub(bytes) {
            _ if request.partial => Depth::Read,
            _ if !original.is_tiered() => Depth::Listed,
            Some(left) => {
                self.read_bytes_left.set(left);
                Depth::Read
            }
            None => {
                is_unread.set(true);
                Depth::Listed
            }
        };
        let offers = (0..).zip(wanted).map(|(partition, offsets)| async move {
            let _turn = self.turns.acquire().await;
            let wish = Wish {
                partition: original.partition_id(partition),
                purpose: if original.is_tiered() {
                    Purpose::Tier
                } else {
                    Purpose::Backup
                },
                offsets,
                // The state in internal topics isn't cut, since compaction may have removed what it was.
                until: given(request.until).filter(|_| !is_internal(original)),
                includes_removed,
                depth,
            };
            Box::pin(self.backup.offer(reader, wish)).await
        });
        let (offers, mut gaps) = (try_join_all(offers).await?, Vec::new());
        let unknown_partitions = offers.iter().filter(|offer| !offer.has_original).count();
        let is_cut = offers.iter().any(|offer| offer.is_cut);
        let restore = asked_for(request, &self.backup.cluster, self.backup.point_id());
        for (partition, mut offer) in offers.into_iter().enumerate() {
            let named = |gap| format!("{}-{partition} {gap}", original.name);
            offer.loan.gaps = offer.gaps.iter().map(named).collect();
            offer.loan.restore = request.topic.is_none().then(|| restore.clone());
            gaps.extend(offer.loan.gaps.clone());
            restored.manifests.push(offer.summary);
            restored.loans.push(Arc::new(offer.loan));
        }
        Ok(Plan {
            original,
            config: config_of(&restored.topic),
            restored,
            gaps,
            is_unread: is_unread.get(),
            unknown_partitions,
            is_cut,
        })
    }

    pub async fn create(&self, plans: Vec<Plan<'_>>) -> Result<Response> {
        let created = stream::iter(&plans).map(|plan| async {
            let change = Change::RestoreTopic(plan.restored.clone());
            let created = self.tiers.node.controller.change_one(change).await;
            created.map_err(|refusal| explained(plan.original, refusal.into()))
        });
        let results: Vec<_> = created.buffer_unordered(PARTITIONS_AT_ONCE).collect().await;
        results
            .into_iter()
            .try_for_each(|created| created.map(drop))?;
        let public = plans.iter().filter(|plan| !is_internal(plan.original));
        let warnings = public.clone().flat_map(|plan| self.warnings(plan));
        Ok(Response {
            cluster_id: self.backup.cluster.0.clone(),
            point_time: self.backup.point_id().map_or(Timestamp::NONE, |id| id.at),
            topics: plans
                .iter()
                .map(|plan| plan.restored.topic.name.clone())
                .collect(),
            gaps: plans.iter().flat_map(|plan| plan.gaps.clone()).collect(),
            warnings: self.notes.iter().cloned().chain(warnings).collect(),
            newest_timestamp: public
                .filter_map(Plan::newest)
                .max()
                .unwrap_or(Timestamp::NONE),
            ..Response::default()
        })
    }

    fn warnings(&self, plan: &Plan<'_>) -> Vec<String> {
        let (
            Plan {
                original,
                restored,
                config,
                ..
            },
            cluster,
        ) = (plan, &self.backup.cluster);
        let (name, mut warnings) = (&restored.topic.name, Vec::new());
        let is_exact = self.backup.point.is_some() || *cluster == self.tiers.node.cluster;
        if let (count @ 1.., false) = (plan.unknown_partitions, is_exact) {
            warnings.push(format!(
                "{name} has {} with nothing in the bucket: never written, or not uploaded in time",
                plural(count, "partition")
            ));
        }
        let starts = restored.loans.iter().map(|loan| loan.offsets.start);
        let has_removed = starts.max() > Some(Offset::ZERO);
        match (plan.newest(), has_removed, self.request.include_removed) {
            (_, true, true) if !config.cleanup_policy.compacts() => warnings.push(format!(
                "{name} doesn't begin at offset 0: \
                 the bucket no longer has its first records, or never got them"
            )),
            (None, true, _) => warnings.push(format!(
                "{name} is empty, since its records were removed: \
                 `klamm topic restore {} --cluster {cluster}` \
                 gets them with --include-removed or an earlier --at",
                original.name
            )),
            (None, false, _) if plan.is_cut => {
                warnings.push(format!(
                    "{name} is empty, since all its records are after --until"
                ));
            }
            _ => {}
        }
        if plan.expiry() != Expiry::Nothing {
            warnings.push(format!(
                "{name} has records beyond its retention.ms, which will be deleted: to keep \
                 them, delete it and run `klamm topic restore {} --cluster {cluster} \
                 --keep-expired`",
                original.id
            ));
        }
        if given(self.request.until).is_some() && config.cleanup_policy.compacts() {
            warnings.push(format!(
                "{name} is compacted: a key that has changed since that time may be missing"
            ));
        }
        if self.request.include_removed && config.cleanup_policy.compacts() {
            warnings.push(format!(
                "{name} is compacted: only an earlier restore point has its removed records"
            ));
        }
        if plan.is_unread {
            warnings.push(format!(
                "{name} is too large to be read now: its objects exist and have the right sizes, \
                 and `klamm backup verify --cluster {cluster}` checks their contents"
            ));
        }
        let replicas = original
            .partition(0)
            .map_or(0, |partition| partition.target_replicas().len());
        if replicas > restored.topic.replication_factor as usize {
            warnings.push(format!(
                "{name} has fewer replicas than before, since this cluster has fewer brokers"
            ));
        }
        warnings
    }
}

impl Plan<'_> {
    fn newest(&self) -> Option<Timestamp> {
        let manifests = self.restored.manifests.iter().flatten();
        manifests.filter_map(|manifest| manifest.newest).max()
    }

    fn expiry(&self) -> Expiry {
        let expires = self.config.cleanup_policy.deletes() && !is_internal(self.original);
        let limit = self.config.retention_ms.filter(|_| expires);
        let is_old = |time| limit.is_some_and(|ms| Timestamp::now() - time > ms);
        let manifests = self.restored.manifests.iter().flatten();
        let mut oldest = manifests.filter_map(|manifest| manifest.oldest);
        match oldest.any(|(time, _)| is_old(time)) {
            true if self.newest().is_some_and(is_old) => Expiry::All,
            true => Expiry::Part,
            false => Expiry::Nothing,
        }
    }
}
