//! Which changes need the operator's consent.

use std::fmt;

use crate::current::Settings;
use crate::step::Difference;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    DeletesRecords,
    Revokes,
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Risk::DeletesRecords => "may delete records",
            Risk::Revokes => "takes a right away",
        })
    }
}

/// Whether a topic or a group would keep fewer records after these changes. A value that the cluster doesn't tell counts as
/// the worst.
pub fn deletes_records(settings: &Settings, changes: &[Difference<String, String>]) -> bool {
    let inherited = |name: &str| settings.inherited.get(name);
    let before = |name: &str| settings.own.get(name).or(inherited(name));
    let after = |name: &str| match changes.iter().find(|change| change.key == name) {
        Some(change) => change.new.as_ref().or(inherited(name)),
        None => before(name),
    };
    // A negative limit is no limit.
    let limit = |value: Option<&String>| Some(value?.trim().parse::<i64>().ok()?.cast_unsigned());
    let shrinks = |name| limit(after(name)) < limit(before(name));
    let has = |value: Option<&String>, word: &str| {
        let mut words = value.into_iter().flat_map(|list| list.split(','));
        words.any(|item| item.trim().eq_ignore_ascii_case(word))
    };
    let gains = |name, word| has(after(name), word) && !has(before(name), word);
    let loses = |name, word| has(before(name), word) && !has(after(name), word);
    let cleans_more = |policy, limits: [&'static str; 2]| {
        gains("cleanup.policy", policy)
            || has(after("cleanup.policy"), policy) && limits.into_iter().any(shrinks)
    };
    cleans_more("delete", ["retention.ms", "retention.bytes"])
        || cleans_more("compact", ["min.compaction.lag.ms", "delete.retention.ms"])
        || gains("unclean.leader.election.enable", "true")
        || loses("remote.storage.enable", "true")
        || shrinks("klamm.share.hold.ms")
        || shrinks("klamm.share.hold.bytes")
}
