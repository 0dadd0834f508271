//! Reads the offsets of the selected groups in both clusters, and finds out who still reads at the source.

use klamm_model::{Collect, ErrorCode};
use klamm_protocol::list_groups::ListedGroup;

use super::requests::{committed, list};
use super::{Committed, Ends, Group, Offsets, queues};
use crate::cluster::{Cluster, concurrently};
use crate::{Error, GroupReport, Member, Report, Selection};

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
    let mut names = selected.map(|it| &it.group_id).collect_set();
    // These may be copies of groups that the source has deleted.
    names.extend(at_target.iter().filter_map(|(name, group)| {
        let is_left = group.protocol_type.is_empty() && !at_source.contains_key(name);
        (is_left && selection.has(name)).then_some(name)
    }));
    let source_starts =
        &Ends::from_iter(report.partitions().map(|(key, it)| (key, it.source_start)));
    let source_ends = &Ends::from_iter(report.partitions().map(|(key, it)| (key, it.source_end)));
    let each = names.into_iter().map(|name| async move {
        let listed = [at_source.get(name), at_target.get(name)];
        let observed = match listed[0].is_some_and(is_share_group) {
            true => {
                queues::observe(
                    [source, target],
                    name,
                    listed[1],
                    [source_starts, source_ends],
                )
                .await
            }
            false => observe_one([source, target], name, listed, ends).await,
        };
        (name, observed)
    });
    let mut groups = Vec::new();
    for (name, observed) in concurrently(each).await.into_iter().collect_map() {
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
    // The target is read first, so that none of its copies is newer than what is known of the source.
    let at_target = match at_target {
        Some(_) => committed(target, name, ends).await?.0,
        None => Offsets::new(),
    };
    // The members are read before the offsets: one that has left has made its last commit.
    let readers = match at_source {
        Some(listed) => readers(source, listed, ends).await?,
        None if !at_target.values().any(|it| it.is_copy) => return Ok(None),
        None => Readers::Known(Vec::new()),
    };
    // Only its coordinator knows that a group is gone. The list lacks those of a broker that has just failed.
    let (offsets, has_pending_offsets) = match committed(source, name, ends).await {
        Err(error) if at_source.is_none() => match error.code() {
            Some(ErrorCode::GroupIdNotFound) => Default::default(),
            Some(ErrorCode::GroupAuthorizationFailed) => return Ok(None),
            _ => return Err(error),
        },
        committed => committed?,
    };
    let (is_active_at_source, members) = match readers {
        Readers::Known(members) => (!members.is_empty(), members),
        Readers::Unassigned(members) => (!offsets.is_empty(), members),
    };
    if offsets.is_empty() && at_target.is_empty() && !is_active_at_source && !has_pending_offsets {
        return Ok(None);
    }
    let report = GroupReport {
        name: name.to_owned(),
        is_active_at_source,
        members,
        has_pending_offsets,
        has_moved,
        source_offsets: offsets
            .iter()
            .map(|(key, it)| (key.clone(), it.offset))
            .collect(),
        ..GroupReport::default()
    };
    let copies = offsets.into_iter().map(|(partition, committed)| {
        let copy = Committed {
            offset: committed.offset.min(ends[&partition]),
            is_copy: true,
            ..committed
        };
        (partition, copy)
    });
    Ok(Some(Group {
        report,
        is_at_source: at_source.is_some(),
        wanted: copies.collect(),
        at_target,
    }))
}

fn is_share_group(listed: &ListedGroup) -> bool {
    listed.group_type.eq_ignore_ascii_case("share") || listed.protocol_type == "share"
}

fn is_idle(listed: &ListedGroup) -> bool {
    ["Empty", "Dead"].contains(&listed.group_state.as_str())
}

/// The members of a group that read mirror topics.
enum Readers {
    Known(Vec<Member>),
    /// The group is active, but what it reads isn't known: it rebalances, or has a protocol of its own.
    Unassigned(Vec<Member>),
}

async fn readers(source: &Cluster, listed: &ListedGroup, ends: &Ends) -> Result<Readers, Error> {
    if is_idle(listed) {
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
    let members = Member::sorted(group.members);
    Ok(match is_assigned {
        true => Readers::Known(members),
        false => Readers::Unassigned(members),
    })
}
