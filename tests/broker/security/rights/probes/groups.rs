//! Requests to the coordinators of groups.

use klamm::protocol as api;

use super::super::world::{
    CONSUMERS, DELETED_GROUP, GROUP, MISSING, OPEN, OTHER_GROUP, OTHER_ID, commit_request,
};
use super::*;

/// No group has this member, so an allowed request gets another error.
const NOBODY: &str = "nobody";

pub fn find_coordinator(asker: &mut Asker, _: &World) {
    use api::find_coordinator::*;
    for (label, kind, keys) in [
        ("", KEY_GROUP, [GROUP, OTHER_GROUP]),
        ("of ids", KEY_TRANSACTION, [OPEN, OTHER_ID]),
    ] {
        asker.ask::<Api>(
            label,
            with!(Request, key_type: kind, coordinator_keys: each(&keys, |key| key)),
        );
    }
}

pub fn offset_commit(asker: &mut Asker, world: &World) {
    for (version, label, topics) in both_ways(world, 9) {
        asker.ask_in::<api::offset_commit::Api>(version, label, commit_request(GROUP, &topics));
    }
}

pub fn offset_fetch(asker: &mut Asker, world: &World) {
    use api::offset_fetch::*;
    let request = |topics| {
        with!(Request, groups: vec![with!(OffsetFetchRequestGroup, group_id: GROUP.into(),
        member_id: None, topics: topics)])
    };
    let [by_name, by_id] = both_ways(world, 9);
    for (version, label, topics) in [(1, "in version 1", by_name.2), by_name, by_id] {
        let topics = topics.map(|(name, id)| {
            with!(OffsetFetchRequestTopic, name: name.into(), topic_id: id,
            partition_indexes: vec![0])
        });
        asker.ask_in::<Api>(version, label, request(Some(topics.into())));
    }
    let mut all = request(None);
    asker.ask_in::<Api>(9, "of all topics", all.clone());
    all.groups[0].group_id = OTHER_GROUP.into();
    asker.ask_in::<Api>(9, "of another group", all);
}

pub fn offset_delete(asker: &mut Asker, _: &World) {
    use api::offset_delete::*;
    let topics = each(
        &TOPICS,
        |name| with!(OffsetDeleteRequestTopic, name: name, partitions: vec![Default::default()]),
    );
    asker.ask::<Api>("", with!(Request, group_id: GROUP.into(), topics: topics));
}

pub fn join_group(asker: &mut Asker, _: &World) {
    use api::join_group::*;
    let protocol = with!(JoinGroupRequestProtocol, name: "range".into());
    let request = with!(Request, group_id: MISSING.into(), member_id: NOBODY.into(),
        session_timeout_ms: 30_000, protocol_type: "consumer".into(), protocols: vec![protocol]);
    asker.ask::<Api>("", request);
}

pub fn heartbeat(asker: &mut Asker, _: &World) {
    use api::heartbeat::*;
    asker.ask::<Api>(
        "",
        with!(Request, group_id: GROUP.into(), member_id: NOBODY.into()),
    );
}

pub fn leave_group(asker: &mut Asker, _: &World) {
    use api::leave_group::*;
    let members = vec![with!(MemberIdentity, member_id: NOBODY.into())];
    asker.ask::<Api>("", with!(Request, group_id: GROUP.into(), members: members));
}

pub fn sync_group(asker: &mut Asker, _: &World) {
    use api::sync_group::*;
    asker.ask_in::<Api>(
        4,
        "",
        with!(Request, group_id: GROUP.into(), member_id: NOBODY.into()),
    );
}

pub fn describe_groups(asker: &mut Asker, _: &World) {
    use api::describe_groups::*;
    let groups = each(&[GROUP, OTHER_GROUP, MISSING], |id| id);
    asker.ask::<Api>(
        "",
        with!(Request, groups: groups, include_authorized_operations: true),
    );
}

pub fn list_groups(asker: &mut Asker, _: &World) {
    asker.list::<api::list_groups::Api>(Default::default());
}

pub fn delete_groups(asker: &mut Asker, _: &World) {
    use api::delete_groups::*;
    asker.ask::<Api>(
        "",
        with!(Request, groups_names: each(&[DELETED_GROUP, MISSING], |id| id)),
    );
}

pub fn consumer_group_heartbeat(asker: &mut Asker, _: &World) {
    use api::consumer_group_heartbeat::*;
    for (label, topics) in [
        ("", None),
        ("with a topic", Some(&[ORDERS][..])),
        ("with three", Some(&TOPICS[..])),
    ] {
        asker.ask::<Api>(
            label,
            with!(Request, group_id: CONSUMERS.into(), member_id: NOBODY.into(), member_epoch: 1,
            subscribed_topic_names: topics.map(|topics| each(topics, |name| name))),
        );
    }
}

pub fn consumer_group_describe(asker: &mut Asker, _: &World) {
    use api::consumer_group_describe::*;
    let groups = each(&[CONSUMERS, MISSING], |id| id);
    asker.ask::<Api>(
        "",
        with!(Request, group_ids: groups, include_authorized_operations: true),
    );
}

pub fn streams_group_heartbeat(asker: &mut Asker, _: &World) {
    use api::streams_group_heartbeat::*;
    for (label, topics) in [("", &TOPICS[..1]), ("with three", &TOPICS[..])] {
        let part = with!(Subtopology, subtopology_id: "0".into(), source_topics: each(topics, |name| name));
        asker.ask::<Api>(
            label,
            crate::streams_groups::join(CONSUMERS, "member", vec![part]),
        );
    }
}

pub fn streams_group_describe(asker: &mut Asker, _: &World) {
    use api::streams_group_describe::*;
    asker.ask::<Api>(
        "",
        with!(Request, group_ids: each(&[MISSING, OTHER_GROUP, CONSUMERS], |id| id)),
    );
}
