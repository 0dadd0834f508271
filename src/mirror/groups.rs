//! Copies the committed offsets of consumer groups, and finds out who still reads at the source.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use klamm_client::TopicPartition;
use klamm_model::{plural, ErrorCode, LeaderEpoch, Offset};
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

/// Who has committed an offset at the target.
enum Origin {
    /// A mirror. This is the last copy that this process has seen.
    Copy(Committed),
    /// Somebody else has replaced a copy.
    Target,
}

/// A partition is missing if that isn't known.
type Origins = BTreeMap<TopicPartition, Origin>;

/// A group in both clusters. Its offsets are those in the mirror topics.
pub struct Group {
    report: GroupReport,
    /// The source's offsets, but none beyond the target's end.
    wanted: Offsets,
    at_target: Offsets,
}

impl Group {
    /// The offsets to commit at the target.
    ///
    /// An offset may have been committed there without membership, by an operator or by a consumer that assigns its
    /// partitions itself. So none is changed that is known to be the target's own, and only a copy is moved back.
    fn changes(&self, origins: &Origins) -> Offsets {
        let is_due = |(partition, wanted): &(&TopicPartition, &Committed)| {
            self.at_target.get(*partition).is_none_or(|there| {
                let may_move = match origins.get(*partition) {
                    Some(Origin::Target) => false,
                    Some(Origin::Copy(copy)) if copy == there => true,
                    _ => there.offset <= wanted.offset,
                };
                there != *wanted && !self.report.has_moved && may_move
            })
        };
        let due = self.wanted.iter().filter(is_due);
        due.map(|(key, it)| (key.clone(), it.clone())).collect()
    }

    /// The offsets that only the target has, unless the group has moved there.
    fn extras(&self) -> impl Iterator<Item = (&TopicPartition, &Committed)> {
        let all = self.at_target.iter();
        all.filter(|(key, _)| !self.report.has_moved && !self.wanted.contains_key(*key))
    }

    /// Notes what the target's offsets show about who has committed them.
    fn trace(&self, origins: &mut Origins) {
        origins.retain(|key, _| self.at_target.contains_key(key));
        for (key, there) in &self.at_target {
            if self.wanted.get(key) == Some(there) {
                origins.insert(key.clone(), Origin::Copy(there.clone()));
            } else if let Some(Origin::Copy(copy)) = origins.get(key) {
                // Another mirror may have copied an offset that the source has passed since.
                let now = *self.report.source_offsets.get(key).unwrap_or(&copy.offset);
                let passed = copy.offset.min(now)..=copy.offset.max(now);
                if !passed.contains(&there.offset) {
                    origins.insert(key.clone(), Origin::Target);
                }
            }
        }
    }
}

/// Adds the groups that the source has to the report, and notes about offsets that may surprise.
pub fn report(groups: Vec<Group>, report: &mut Report) {
    for group in groups {
        let extras = group.extras().count();
        let mut found = group.report;
        for (partition, wanted) in &group.wanted {
            let there = group.at_target.get(partition).map(|it| it.offset);
            found.partitions_behind += usize::from(there < Some(wanted.offset));
            found.partitions_ahead += usize::from(there > Some(wanted.offset));
        }
        let subject = format!("group {}", found.name);
        if extras > 0 {
            report.note(&subject, format_args!(
                "only the target has offsets of it in {}. If the source has deleted them, delete them there too",
                plural(extras, "partition")
            ));
        }
        if found.has_moved && found.partitions_ahead > 0 {
            report.note(&subject, format_args!(
                "has run at the target, and continues ahead of the source in {}. \
                 If that was only a trial, delete it at the target before the cut-over, or it skips records",
                plural(found.partitions_ahead, "partition")
            ));
        }
        if !group.wanted.is_empty() || found.is_active_at_source || found.has_pending_offsets {
            report.groups.push(found);
        }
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
    let (at_source, at_target) = (&list(source).await?, &list(target).await?);
    let selected = at_source.values().filter(|it| selection.has(&it.group_id));
    let (shared, selected): (Vec<_>, Vec<_>) = selected.partition(|it| it.group_type == "share");
    for group in shared {
        let name = &group.group_id;
        report.note(format_args!("group {name}"), "Klamm has no share groups");
    }
    let mut names = BTreeSet::from_iter(selected.into_iter().map(|it| &it.group_id));
    // These may be copies of groups that the source has deleted.
    names.extend(at_target.iter().filter_map(|(name, group)| {
        let is_left = group.protocol_type.is_empty() && !at_source.contains_key(name);
        (is_left && selection.has(name)).then_some(name)
    }));
    let each = names.into_iter().map(|name| async move {
        let listed = [at_source.get(name), at_target.get(name)];
        (
            name,
            observe_one([source, target], name, listed, ends).await,
        )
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
    name: &str,
    [at_source, at_target]: [Option<&ListedGroup>; 2],
    ends: &Ends,
) -> Result<Option<Group>, Error> {
    let has_moved = at_target.is_some_and(|group| !group.protocol_type.is_empty());
    // The target is first, so that it has no copy that is newer than what is known of the source.
    let at_target = match at_target {
        Some(_) => committed(target, name, ends).await?.0,
        None => Offsets::new(),
    };
    // The members are before the offsets: one that has left has made its last commit.
    let readers = match at_source {
        Some(listed) => readers(source, listed, ends).await?,
        None if at_target.is_empty() => return Ok(None),
        None => Readers::Known(Vec::new()),
    };
    // Only its coordinator knows that a group is gone. The list lacks those of a broker that has just failed.
    let (mut wanted, has_pending_offsets) = match committed(source, name, ends).await {
        Err(error) if at_source.is_none() => match error.code() {
            Some(ErrorCode::GroupIdNotFound) => Default::default(),
            Some(ErrorCode::GroupAuthorizationFailed) => return Ok(None),
            _ => return Err(error),
        },
        committed => committed?,
    };
    let (is_active_at_source, members) = match readers {
        Readers::Known(members) => (!members.is_empty(), members),
        Readers::Unassigned(members) => (!wanted.is_empty(), members),
    };
    if wanted.is_empty() && at_target.is_empty() && !is_active_at_source && !has_pending_offsets {
        return Ok(None);
    }
    let report = GroupReport {
        name: name.to_owned(),
        is_active_at_source,
        members,
        has_pending_offsets,
        has_moved,
        source_offsets: wanted
            .iter()
            .map(|(key, it)| (key.clone(), it.offset))
            .collect(),
        ..GroupReport::default()
    };
    for (partition, committed) in &mut wanted {
        committed.offset = committed.offset.min(ends[partition]);
    }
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
    origins: HashMap<String, Origins>,
    /// For each group, how many offsets of unknown origin were replaced.
    replaced: BTreeMap<String, usize>,
}

impl OffsetSync {
    pub async fn run(&mut self, target: &Cluster, groups: &mut [Group], report: &mut Report) {
        self.trace(groups);
        let each = groups.iter_mut().map(|group| {
            let name = group.report.name.clone();
            let origins = &self.origins[&name];
            async move { (name, sync(target, group, origins).await) }
        });
        for (name, synced) in concurrently(each).await {
            match synced {
                Ok(0) => {}
                Ok(count) => *self.replaced.entry(name).or_default() += count,
                Err(error) => report.problem(format_args!("group {name}"), error),
            }
        }
        for (name, count) in &self.replaced {
            report.note(format_args!("group {name}"), format_args!(
                "the source's offsets have replaced lower ones in {}, which an earlier mirror or a client committed at the target",
                plural(*count, "partition")
            ));
        }
        self.trace(groups);
        for name in groups
            .iter()
            .filter(|it| !it.report.has_moved)
            .map(|it| &it.report.name)
        {
            if self.origins[name]
                .values()
                .any(|it| matches!(it, Origin::Target))
            {
                let text = "was committed to at the target, so the mirror leaves these offsets as they are. \
                            To keep them, exclude the group from the cut-over";
                report.note(format_args!("group {name}"), text);
            }
        }
    }

    fn trace(&mut self, groups: &[Group]) {
        for group in groups {
            group.trace(self.origins.entry(group.report.name.clone()).or_default());
        }
    }
}

/// Commits and deletes offsets at the target. Returns how many of unknown origin it has replaced. Those of a group that
/// is active at the source don't count, since any copy of them is behind.
async fn sync(target: &Cluster, group: &mut Group, origins: &Origins) -> Result<usize, Error> {
    let (name, changes) = (group.report.name.clone(), group.changes(origins));
    match commit(target, &name, &changes).await {
        // It has members there.
        Err(error) if error.code() == Some(ErrorCode::UnknownMemberId) => {
            group.report.has_moved = true;
            return Ok(0);
        }
        committed => committed?,
    }
    let unknown = changes.keys().filter(|key| {
        let is_unknown = group.at_target.contains_key(*key) && !origins.contains_key(*key);
        is_unknown && !group.report.is_active_at_source
    });
    let replaced = unknown.count();
    group.at_target.extend(changes);

    let copies = group.extras().filter(
        |(key, there)| matches!(origins.get(*key), Some(Origin::Copy(copy)) if copy == *there),
    );
    let (copies, admin) = (
        Vec::from_iter(copies.map(|it| it.0.clone())),
        target.client.admin(),
    );
    for of_topic in copies.chunk_by(|a, b| a.0 == b.0) {
        let partitions = Vec::from_iter(of_topic.iter().map(|it| it.1));
        match admin
            .delete_group_offsets(&name, &of_topic[0].0, &partitions)
            .await
        {
            // Another mirror was faster.
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => {}
            deleted => deleted.map_err(|error| target.failed(error))?,
        }
        of_topic
            .iter()
            .for_each(|key| _ = group.at_target.remove(key));
    }
    Ok(replaced)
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
    fn only_a_copy_is_moved_back_and_nothing_that_was_committed_at_the_target() {
        for (at_target, copied, has_moved, is_committed) in [
            (None, None, false, true),
            (Some(5), None, false, true),
            (Some(5), Some(5), false, true),
            // Another mirror's copy.
            (Some(7), Some(5), false, true),
            (Some(2), Some(5), false, false),
            (Some(2), Some(10), false, false),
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
                    source_offsets: [(("orders".into(), 0), Offset(10))].into(),
                    ..GroupReport::default()
                },
                wanted: offsets(Some(10)),
                at_target: offsets(at_target),
            };
            let expected = offsets(is_committed.then_some(10));
            let case = format!("{at_target:?} {copied:?} {has_moved}");
            let copies = offsets(copied).into_iter();
            let mut origins = Origins::from_iter(copies.map(|(key, it)| (key, Origin::Copy(it))));
            group.trace(&mut origins);
            assert_eq!(group.changes(&origins), expected, "{case}");
        }
    }
}
