//! A share group's progress, from its stored state and the leaders of its partitions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Shares;
use super::actor::Inspect;
use crate::partition::FindOffset;
use klamm_engine::share::{Answer, Operation, Summary, Totals};
use klamm_model::{
    BrokerId, Collect, ErrorCode, Isolation, LeaderEpoch, Offset, PartitionId, SHARE_STATE_TOPIC,
};
use klamm_protocol::describe_share_group_offsets::Activity;
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_protocol::peer::Kind;

const PARTITIONS_PER_CALL: usize = 2_000;
const LEADER_WAIT: Duration = Duration::from_secs(2);

/// A group's progress in one partition.
#[derive(Clone)]
pub struct Progress {
    /// What is stored.
    pub stored: Summary,
    /// The number of unfinished offsets. `None` before the first fetch, or if the leader didn't answer.
    pub lag: Option<i64>,
    /// `None` like the lag, and while some nodes run a build before 0.5.0.
    pub totals: Option<Totals>,
    /// `None` unless its actor is running.
    pub activity: Option<Activity>,
}

/// What a partition's leader knows.
#[derive(Serialize, Deserialize)]
pub(super) struct LeaderView {
    log_start: Offset,
    end: Offset,
    activity: Option<Activity>,
}

impl Shares {
    /// The stored state of all of a group's partitions.
    pub async fn list(&self, group: &Arc<str>) -> Result<Vec<Summary>, ErrorCode> {
        let mut all = Vec::<Summary>::new();
        while self.image().topic_by_name(SHARE_STATE_TOPIC).is_some() {
            let next = all.last().map(|it| PartitionId {
                partition: it.partition.partition + 1,
                ..it.partition
            });
            match self.ask(group, Operation::List(next)).await? {
                Answer::Described(more) if !more.is_empty() => all.extend(more),
                _ => break,
            }
        }
        Ok(all)
    }

    /// A group's progress in all its partitions.
    pub async fn progress(
        &self,
        group: &Arc<str>,
    ) -> Result<BTreeMap<PartitionId, Progress>, ErrorCode> {
        let mut all = BTreeMap::new();
        for listed in self.list(group).await?.chunks(PARTITIONS_PER_CALL) {
            let partitions = listed.iter().map(|it| it.partition);
            let mut views = self.inspect(group, partitions.clone()).await;
            let wanted =
                partitions.map(|id| (id, views.get(&id).map_or(Offset::ZERO, |it| it.log_start)));
            let found = match self
                .ask(group, Operation::Account(wanted.collect()))
                .await?
            {
                Answer::Accounted(found) => Vec::from_iter(
                    found
                        .into_iter()
                        .map(|(stored, totals)| (stored, Some(totals))),
                ),
                Answer::Described(found) => {
                    Vec::from_iter(found.into_iter().map(|stored| (stored, None)))
                }
                _ => return Err(ErrorCode::UnknownServerError),
            };
            for (stored, totals) in found {
                let view = views
                    .remove(&stored.partition)
                    .filter(|_| stored.start != Offset::NONE);
                let lag = view
                    .as_ref()
                    .map(|it| (it.end - stored.start.max(it.log_start) - stored.finished).max(0));
                all.insert(
                    stored.partition,
                    Progress {
                        stored,
                        lag,
                        totals: totals.filter(|_| view.is_some()),
                        activity: view.and_then(|it| it.activity),
                    },
                );
            }
        }
        Ok(all)
    }

    async fn inspect(
        &self,
        group: &Arc<str>,
        partitions: impl Iterator<Item = PartitionId>,
    ) -> BTreeMap<PartitionId, LeaderView> {
        let (image, mut by_leader) = (self.image(), BTreeMap::<BrokerId, Vec<_>>::new());
        for id in partitions {
            let leader = image.partition(id).map_or(BrokerId::NONE, |it| it.leader);
            by_leader.entry(leader).or_default().push(id);
        }
        let asked = by_leader.into_iter().map(|(leader, partitions)| {
            timeout(LEADER_WAIT, async move {
                match leader == self.resources.node {
                    true => self.inspect_here(group, &partitions).await,
                    false => self
                        .call(leader, Kind::INSPECT_SHARES, &(group, partitions))
                        .await
                        .unwrap_or_default(),
                }
            })
        });
        join_all(asked)
            .await
            .into_iter()
            .flatten()
            .flatten()
            .collect_map()
    }

    pub(super) async fn inspect_here(
        &self,
        group: &Arc<str>,
        partitions: &[PartitionId],
    ) -> Vec<(PartitionId, LeaderView)> {
        let mut views = Vec::new();
        for id in partitions {
            views.extend(self.view(group, *id).await.map(|it| (*id, it)));
        }
        views
    }

    async fn view(&self, group: &Arc<str>, id: PartitionId) -> Option<LeaderView> {
        let log = self.resources.tiers.log(self.leader(id).ok()?.0);
        let end = log.replica.find_offset(FindOffset {
            current_leader_epoch: LeaderEpoch::NONE,
            timestamp: LATEST_TIMESTAMP,
            isolation: Isolation::ReadUncommitted,
        });
        let end = end.await.ok()?.offset;
        let activity = match self.actor(&(group.clone(), id)) {
            Some(actor) => actor.ask(Inspect { log_end: end }).await.ok().flatten(),
            None => None,
        };
        Some(LeaderView {
            log_start: log.start(),
            end,
            activity,
        })
    }
}
