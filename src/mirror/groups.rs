//! Copies the committed offsets of consumer groups, and finds out who still reads at the source.

use std::collections::{BTreeMap, HashMap};

use klamm_client::TopicPartition;
use klamm_model::{ErrorCode, LeaderEpoch, Offset};
use klamm_protocol::list_groups::{self, ListedGroup};
use klamm_protocol::offset_commit::{self, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use klamm_protocol::offset_fetch;

use crate::cluster::{concurrently, Cluster};
use crate::{Error, GroupReport, Member, Report, Selection};

/// A committed offset. Its leader epoch is left out, since the target has other epochs.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Committed {
    offset: Offset,
    metadata: String,
}

type Offsets = BTreeMap<TopicPartition, Committed>;
/// Where each mirrored partition ends at the target.
type Ends = BTreeMap<TopicPartition, Offset>;

/// A group in both clusters. Its offsets are those in the mirror topics.
pub struct Group {
    report: GroupReport,
    /// The source's offsets, but none beyond the target's end.
    wanted: Offsets,
    at_target: Offsets,
}

impl Group {
    /// The offsets to commit at the target. `copied` are those that this process knows to be copies.
    ///
    /// An offset that is ahead at the target may have been committed there, by a consumer that assigns its partitions
    /// itself. So only a copy is moved back.
    fn changes(&self, copied: &Offsets) -> Offsets {
        let is_due = |(partition, wanted): &(&TopicPartition, &Committed)| {
            self.at_target.get(*partition).is_none_or(|there| {
                let may_move =
                    there.offset <= wanted.offset || copied.get(*partition) == Some(there);
                there != *wanted && !self.report.has_moved && may_move
            })
        };
        let due = self.wanted.iter().filter(is_due);
        due.map(|(key, it)| (key.clone(), it.clone())).collect()
    }

    pub fn into_report(mut self) -> GroupReport {
        for (partition, wanted) in &self.wanted {
            let there = self.at_target.get(partition).map(|it| it.offset);
            self.report.partitions_behind += usize::from(there < Some(wanted.offset));
            self.report.partitions_ahead += usize::from(there > Some(wanted.offset));
        }
        self.report
    }
}

/// The selected groups that concern the mirror topics, sorted by name.
pub async fn observe(
    [source, target]: [&Cluster; 2],
    selection: &Selection,
    report: &mut Report,
) -> Result<Vec<Group>, Error> {
    let ends = &report.target_ends();
    if ends.is_empty() {
        return Ok(Vec::new());
    }
    let (at_source, at_target) = (list(source).await?, &list(target).await?);
    let selected = at_source.values().filter(|it| selection.has(&it.group_id));
    let (shared, selected): (Vec<_>, Vec<_>) = selected.partition(|it| it.group_type == "share");
    for group in shared {
        let name = &group.group_id;
        report.note(format_args!("group {name}"), "Klamm has no share groups");
    }
    let each = selected.into_iter().map(|listed| async move {
        let observed = observe_one(
            [source, target],
            listed,
            at_target.get(&listed.group_id),
            ends,
        );
        (&listed.group_id, observed.await)
    });
    let mut groups = Vec::new();
    for (name, observed) in BTreeMap::from_iter(concurrently(each).await) {
        match observed {
            Ok(group) => groups.extend(group),
            Err(error) => report.problem(format_args!("group {name}"), error),
        }
    }
    Ok(groups)
}

async fn observe_one(
    [source, target]: [&Cluster; 2],
    listed: &ListedGroup,
    at_target: Option<&ListedGroup>,
    ends: &Ends,
) -> Result<Option<Group>, Error> {
    let name = &listed.group_id;
    // The members are first: one that has left has made its last commit.
    let readers = readers(source, listed, ends).await?;
    let (mut wanted, has_pending_offsets) = committed(source, name, ends).await?;
    let (is_active_at_source, members) = match readers {
        Readers::Known(members) => (!members.is_empty(), members),
        Readers::Unassigned(members) => (!wanted.is_empty(), members),
    };
    if wanted.is_empty() && !is_active_at_source && !has_pending_offsets {
        return Ok(None);
    }
    let report = GroupReport {
        name: name.clone(),
        is_active_at_source,
        members,
        has_pending_offsets,
        has_moved: at_target.is_some_and(|group| !group.protocol_type.is_empty()),
        source_offsets: wanted.values().map(|it| it.offset).collect(),
        ..GroupReport::default()
    };
    for (partition, committed) in &mut wanted {
        committed.offset = committed.offset.min(ends[partition]);
    }
    let at_target = match at_target {
        Some(_) => committed(target, name, ends).await?.0,
        None => Offsets::new(),
    };
    Ok(Some(Group {
        report,
        wanted,
        at_target,
    }))
}

/// The members of a group that read mirror topics.
enum Readers {
    Known(Vec<Member>),
    /// The group is active, but what it reads isn't known: it rebalances, or has a protocol of its own.
    Unassigned(Vec<Member>),
}

async fn readers(source: &Cluster, listed: &ListedGroup, ends: &Ends) -> Result<Readers, Error> {
    let is_idle = |state: &str| ["Empty", "Dead"].contains(&state);
    if is_idle(&listed.group_state) {
        return Ok(Readers::Known(Vec::new()));
    }
    let described = source.client.admin().group_members(&listed.group_id).await;
    let described = described.map_err(|error| source.failed(error))?;
    let Some(mut group) = described.filter(|group| !group.members.is_empty()) else {
        return Ok(match listed.group_type.as_str() {
            "" | "classic" | "consumer" => Readers::Known(Vec::new()),
            _ => Readers::Unassigned(Vec::new()),
        });
    };
    let is_assigned = group.members.iter().any(|it| !it.owns.is_empty());
    (group.members).retain(|it| !is_assigned || it.owns.iter().any(|it| ends.contains_key(it)));
    let mut members = Vec::from_iter(group.members.into_iter().map(|member| Member {
        client_id: member.client_id,
        host: member.host.trim_start_matches('/').to_owned(),
    }));
    members.sort();
    Ok(match is_assigned {
        true => Readers::Known(members),
        false => Readers::Unassigned(members),
    })
}

async fn list(cluster: &Cluster) -> Result<BTreeMap<String, ListedGroup>, Error> {
    let (raw, request) = (cluster.raw(), list_groups::Request::default());
    let failed = |error| cluster.failed(error);
    let mut all = BTreeMap::new();
    for broker in raw
        .metadata(Some(Vec::new()))
        .await
        .map_err(failed)?
        .0
        .brokers
    {
        let response = raw.call::<list_groups::Api>(Some(broker.node_id), &request);
        let response = response.await.map_err(failed)?;
        cluster.check("ListGroups", response.error_code)?;
        all.extend(
            response
                .groups
                .into_iter()
                .map(|it| (it.group_id.clone(), it)),
        );
    }
    Ok(all)
}

/// The group's offsets in the mirror topics, and whether an open transaction may replace some of them.
async fn committed(cluster: &Cluster, group: &str, ends: &Ends) -> Result<(Offsets, bool), Error> {
    let mut request = offset_fetch::Request {
        groups: vec![offset_fetch::OffsetFetchRequestGroup {
            group_id: group.to_owned(),
            topics: None,
            ..Default::default()
        }],
        require_stable: true,
        ..Default::default()
    };
    match fetch_offsets(cluster, group, &request, ends).await {
        Err(error) if error.code() == Some(ErrorCode::UnstableOffsetCommit) => {
            request.require_stable = false;
            Ok((fetch_offsets(cluster, group, &request, ends).await?, true))
        }
        offsets => Ok((offsets?, false)),
    }
}

async fn fetch_offsets(
    cluster: &Cluster,
    group: &str,
    request: &offset_fetch::Request,
    ends: &Ends,
) -> Result<Offsets, Error> {
    let code = |response: &offset_fetch::Response| Some(response.groups.first()?.error_code);
    let response = cluster
        .raw()
        .call_coordinator::<offset_fetch::Api>(group, request, code);
    let mut offsets = Offsets::new();
    for group in response.await.map_err(|it| cluster.failed(it))?.groups {
        cluster.check("OffsetFetch", group.error_code)?;
        for topic in group.topics {
            for partition in topic.partitions {
                let key = (topic.name.as_str().into(), partition.partition_index);
                if !ends.contains_key(&key) {
                    continue;
                }
                cluster.check("OffsetFetch", partition.error_code)?;
                let committed = Committed {
                    offset: partition.committed_offset,
                    metadata: partition.metadata.unwrap_or_default(),
                };
                offsets.extend((committed.offset >= Offset::ZERO).then_some((key, committed)));
            }
        }
    }
    Ok(offsets)
}

/// Remembers which of the target's offsets are copies.
#[derive(Default)]
pub struct OffsetSync {
    copied: HashMap<String, Offsets>,
}

impl OffsetSync {
    pub async fn run(&mut self, target: &Cluster, groups: &mut [Group], report: &mut Report) {
        let none = Offsets::new();
        let each = groups.iter_mut().map(|group| {
            let changes = group.changes(self.copied.get(&group.report.name).unwrap_or(&none));
            async move {
                match commit(target, &group.report.name, &changes).await {
                    Ok(()) => group.at_target.extend(changes),
                    // It has members there.
                    Err(error) if error.code() == Some(ErrorCode::UnknownMemberId) => {
                        group.report.has_moved = true;
                    }
                    Err(error) => return Some((group.report.name.clone(), error)),
                }
                None
            }
        });
        for (name, error) in concurrently(each).await.into_iter().flatten() {
            report.problem(format_args!("group {name}"), error);
        }
        for group in groups {
            let copied = self.copied.entry(group.report.name.clone()).or_default();
            let equal =
                (group.wanted.iter()).filter(|(key, it)| group.at_target.get(*key) == Some(it));
            copied.extend(equal.map(|(key, it)| (key.clone(), it.clone())));
        }
    }
}

/// Commits as no member, which the coordinator refuses while the group has any.
async fn commit(target: &Cluster, group: &str, offsets: &Offsets) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let offsets = Vec::from_iter(offsets);
    let topics = offsets
        .chunk_by(|(a, _), (b, _)| a.0 == b.0)
        .map(|offsets| {
            let partitions = (offsets.iter()).map(|(key, it)| OffsetCommitRequestPartition {
                partition_index: key.1,
                committed_offset: it.offset,
                committed_leader_epoch: LeaderEpoch::NONE,
                committed_metadata: Some(it.metadata.clone()),
            });
            OffsetCommitRequestTopic {
                name: offsets[0].0 .0.to_string(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
    let request = offset_commit::Request {
        group_id: group.to_owned(),
        topics: topics.collect(),
        ..Default::default()
    };
    let code = |response: &offset_commit::Response| {
        let partitions = response.topics.iter().flat_map(|it| &it.partitions);
        partitions.map(|it| it.error_code).find(|it| !it.is_ok())
    };
    let response = target
        .raw()
        .call_coordinator::<offset_commit::Api>(group, &request, code);
    let response = response.await.map_err(|error| target.failed(error))?;
    target.check("OffsetCommit", code(&response).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(offset: Option<i64>) -> Offsets {
        let committed = |offset| Committed {
            offset: Offset(offset),
            metadata: String::new(),
        };
        Offsets::from_iter(offset.map(|it| (("orders".into(), 0), committed(it))))
    }

    #[test]
    fn only_a_copy_is_moved_back_and_nothing_of_a_group_that_has_moved() {
        for (at_target, copied, has_moved, is_committed) in [
            (None, None, false, true),
            (Some(5), None, false, true),
            (Some(10), Some(10), false, false),
            (Some(20), Some(20), false, true),
            (Some(20), Some(10), false, false),
            (Some(20), None, false, false),
            (None, None, true, true),
            (Some(5), Some(5), true, false),
            (Some(20), Some(20), true, false),
        ] {
            let group = Group {
                report: GroupReport {
                    has_moved,
                    ..GroupReport::default()
                },
                wanted: offsets(Some(10)),
                at_target: offsets(at_target),
            };
            let expected = offsets(is_committed.then_some(10));
            let case = format!("{at_target:?} {copied:?} {has_moved}");
            assert_eq!(group.changes(&offsets(copied)), expected, "{case}");
        }
    }
}
