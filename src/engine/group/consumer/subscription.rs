//! The subscriptions of a group's members: topic names, and regular expressions that are matched against all topic
//! names.
//!
//! The coordinator resolves the expressions and records the matching topics. A hash of the subscribed topics shows
//! whether they have changed since the group epoch began: a topic was created or deleted, got more partitions, or its
//! replicas moved to other racks.
//!
//! With ACLs, an expression has only the topics that all its members may describe. It is resolved again before a
//! heartbeat is answered, if that has a new sender or the ACLs have changed. So no member is assigned another topic.

use std::collections::BTreeSet;
use std::sync::Arc;

use regex::Regex;

use super::ConsumerState;
use super::draft::{Draft, Moment};
use super::stored::{ConsumerRecord, ResolvedRegex};
use crate::metadata::{MetadataImage, Topic};
use klamm_model::{ACL_WILDCARD, Collect, Refusal};

/// Compiles an expression for topic names.
pub(super) fn compile(expression: &str) -> Result<Regex, Refusal> {
    crate::pattern::compile("SubscribedTopicRegex", expression)
}

/// Resolves the group's expressions again where necessary, and removes those that no member uses. Expressions are
/// checked when a member sends them. One that is invalid here nevertheless matches no topics.
pub(super) fn resolve(draft: &mut Draft, moment: Moment<'_>) {
    let members = draft.state().members().values();
    let used = members.filter_map(|member| member.metadata.topic_regex.clone());
    let used = used.filter(|regex| !regex.is_empty()).collect_set();
    let known = draft.state().regexes().keys();
    let unused: Vec<Arc<str>> = known
        .filter(|regex| !used.contains(*regex))
        .cloned()
        .collect();
    draft.record_all(
        unused
            .into_iter()
            .map(|regex| ConsumerRecord::Regex(regex, None)),
    );
    for regex in used {
        let compiled = compile(&regex).ok();
        let is_meant = |name: &str| compiled.as_ref().is_some_and(|regex| regex.is_match(name));
        let names = moment.image.topics().map(|topic| &topic.name);
        let names = names.filter(|name| {
            is_meant(name.as_str()) && !moment.image.is_private_topic(name.as_str())
        });
        let mut topics: BTreeSet<Arc<str>> = names.map(|name| name.clone().into()).collect_set();
        retain_visible(&mut topics, &regex, draft.state(), moment);
        let known = draft.state().regexes().get(&regex);
        if known.is_none_or(|known| known.topics != topics) {
            let resolved = ResolvedRegex {
                topics,
                version: i64::try_from(moment.image.version()).unwrap_or(i64::MAX),
                timestamp: moment.now,
            };
            draft.record(ConsumerRecord::Regex(regex, Some(resolved)));
        }
    }
}

/// Removes the topics that a member with this expression may not describe. A member from which this coordinator hasn't
/// heard yet counts as allowed those that the expression has.
fn retain_visible(
    topics: &mut BTreeSet<Arc<str>>,
    regex: &Arc<str>,
    state: &ConsumerState,
    moment: Moment<'_>,
) {
    if moment.viewers.is_empty() {
        return;
    }
    let members = state.members().iter();
    let users = members.filter(|(_, member)| member.metadata.topic_regex.as_ref() == Some(regex));
    let viewers = users.map(|(id, _)| moment.viewers.get(id));
    let mut acls = moment.image.access().acls().iter();
    let by_address = acls.any(|acl| acl.host.as_str() != ACL_WILDCARD);
    let keyed = viewers.map(|viewer| (viewer.map(|it| it.key(by_address)), viewer));
    let distinct = keyed.collect_map();
    let before = state.regexes().get(regex);
    topics.retain(|topic| {
        distinct.values().all(|viewer| match viewer {
            Some(viewer) => viewer.may_describe(moment.image.access(), topic),
            None => before.is_some_and(|before| before.topics.contains(topic)),
        })
    });
}

/// Whether all used expressions are resolved, and no unused ones are stored.
pub(super) fn is_resolved(state: &ConsumerState) -> bool {
    let members = state.members().values();
    let used = members.filter_map(|member| member.metadata.topic_regex.as_ref());
    let used = used.filter(|regex| !regex.is_empty()).collect_set();
    used.into_iter().eq(state.regexes().keys())
}

/// A hash of everything in the subscribed topics that an assignment depends on; 0 if there are no topics.
pub(super) fn metadata_hash(state: &ConsumerState, image: &MetadataImage) -> i64 {
    let names = state.topic_names();
    let topics = names
        .into_iter()
        .filter_map(|name| image.topic_by_name(name));
    let mut hash = Fnv::EMPTY;
    let mut any = false;
    for topic in topics {
        any = true;
        hash.add(topic.name.as_str().as_bytes());
        hash.add(topic.id.0.as_bytes());
        for racks in racks_of(topic, image) {
            racks.into_iter().for_each(|rack| hash.add(rack.as_bytes()));
            hash.add(&[]);
        }
    }
    match any {
        true => hash.nonzero(),
        false => 0,
    }
}

/// For each partition, the racks that have a replica of it.
pub(super) fn racks_of<'a>(
    topic: &'a Topic,
    image: &'a MetadataImage,
) -> impl Iterator<Item = BTreeSet<&'a str>> {
    topic.partitions.iter().map(|partition| {
        let brokers = partition.replicas.iter().filter_map(|id| image.broker(*id));
        brokers
            .filter_map(|broker| broker.rack.as_deref())
            .collect_set()
    })
}

/// 64-bit FNV-1a. The hash must be stable, because the next coordinator has to compute the same value.
pub(super) struct Fnv(u64);

impl Fnv {
    pub const EMPTY: Fnv = Fnv(0xcbf2_9ce4_8422_2325);

    /// 0 is reserved for a group that has nothing to assign.
    pub fn nonzero(&self) -> i64 {
        self.0.max(1) as i64
    }

    /// Adds the length too, so that different lists of strings never produce the same bytes.
    pub fn add(&mut self, bytes: &[u8]) {
        let length = (bytes.len() as u64).to_be_bytes();
        for byte in length.iter().chain(bytes) {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        }
    }
}
