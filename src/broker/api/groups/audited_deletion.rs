//! Describes the deletion of groups and of their offsets for the audit, with the offsets that were committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, FetchAnswer, FetchRequest, Stability};
use klamm_model::{Collect, ErrorCode, Offset};
use klamm_security::audit::{ChangeEvent, ITEMS_MAX, PendingChanges, text};

/// A topic's name and a partition's number.
type Partition = (Arc<str>, i32);

/// Must be called before the coordinator is asked to delete the group, or else the offsets of `partitions`. Fails if
/// this node isn't the coordinator: the same error from the deletion wouldn't tell whether it has happened.
pub async fn begin_deletion<'a>(
    coordinators: &Coordinators,
    session: &'a Session,
    group: &str,
    partitions: Option<&[Partition]>,
) -> Result<PendingChanges<'a>, ErrorCode> {
    if !session.guard.security().audit.is_on() {
        return Ok(PendingChanges::default());
    }
    let mut offsets = committed(coordinators, group).await?;
    let mut event = ChangeEvent::new("delete_group", json!({ "group": text(group) }));
    if let Some(partitions) = partitions {
        event.name = "delete_offsets";
        event.details["partitions"] = partitions.iter().take(ITEMS_MAX + 1).map(name).collect();
        offsets = (partitions.iter().filter_map(|it| offsets.remove_entry(it))).collect_map();
    }
    let first = offsets.iter().take(ITEMS_MAX + 1);
    let offsets: Value = first.map(|(it, offset)| (name(it), offset.0)).collect();
    let event = event.replacing(json!({ "offsets": offsets }));
    Ok(session.guard.begin_changes(|| [event]).saved().await)
}

fn name((topic, index): &Partition) -> String {
    format!("{}-{index}", text(topic))
}

/// Empty if the coordinator doesn't return them.
async fn committed(
    coordinators: &Coordinators,
    group: &str,
) -> Result<BTreeMap<Partition, Offset>, ErrorCode> {
    let fetch = group::Request::Fetch(FetchRequest {
        group: group.into(),
        member: None,
        epoch: -1,
        partitions: None,
        stability: Stability::Any,
        image: coordinators.cluster.image(),
    });
    let topics = match coordinators.groups.ask(group, fetch).await {
        Ok(Answer::Fetch(FetchAnswer(topics))) => topics,
        Err(code @ ErrorCode::NotCoordinator) => return Err(code),
        _ => Vec::new(),
    };
    let mut committed = BTreeMap::new();
    for (topic, offsets) in topics {
        let entry = |it: &group::FetchedOffset| ((topic.clone(), it.partition), it.offset);
        committed.extend(offsets.iter().map(entry));
    }
    Ok(committed)
}
