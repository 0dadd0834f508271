//! Compares what is said of the properties that an object doesn't list, and of the items beyond a tuple.

use super::super::graph::{Additional, Kind as SchemaKind, Others, SchemaId};
use super::judge::{Judge, Spot};
use super::kinds::*;

/// The keywords for additional and for unevaluated children, each with the differences for children that are refused
/// now, and for those that have a schema now.
pub(super) type Keywords = [(&'static str, &'static Kind, &'static Kind); 2];

#[rustfmt::skip]
pub(super) const OF_OBJECTS: Keywords = [
    ("additionalProperties", ADDITIONAL_PROPERTIES_REMOVED, ADDITIONAL_PROPERTIES_NARROWED),
    ("unevaluatedProperties", UNEVALUATED_PROPERTIES_REMOVED, UNEVALUATED_PROPERTIES_NARROWED),
];

#[rustfmt::skip]
pub(super) const OF_ARRAYS: Keywords = [
    ("additionalItems", ADDITIONAL_ITEMS_REMOVED, ADDITIONAL_ITEMS_NARROWED),
    ("unevaluatedItems", UNEVALUATED_ITEMS_REMOVED, UNEVALUATED_ITEMS_NARROWED),
];

pub(super) fn compare(judge: &mut Judge<'_, '_>, keywords: Keywords, old: Others, new: Others) {
    let (keyword, removed, narrowed) = keywords[0];
    let spot = Spot::of(keyword);
    match (old.additional, new.additional) {
        (Additional::Forbidden, _) | (_, Additional::Allowed) => {}
        (_, Additional::Forbidden) => judge.find(spot, removed),
        (Additional::Allowed, Additional::Schema(_)) => judge.find(spot, narrowed),
        (Additional::Schema(old), Additional::Schema(new)) => drop(judge.compare(spot, old, new)),
    }
    let (keyword, removed, narrowed) = keywords[1];
    let spot = Spot::of(keyword);
    let Some(new) = new.unevaluated else { return };
    let old = old.unevaluated.map(|old| (old, judge.old_kind(old)));
    match (old, judge.new_kind(new)) {
        (Some((_, SchemaKind::Never)), _) | (Some(_), SchemaKind::Any) => {}
        (_, SchemaKind::Never) => judge.find(spot, removed),
        (None | Some((_, SchemaKind::Any)), _) => judge.find(spot, narrowed),
        (Some((old, _)), _) => drop(judge.compare(spot, old, new)),
    }
}

impl Others {
    /// Whether they may be anything.
    pub(super) fn are_open<'a>(self, kind: impl Fn(SchemaId) -> &'a SchemaKind) -> bool {
        let is_any = |schema| matches!(kind(schema), SchemaKind::Any);
        self.additional == Additional::Allowed && self.unevaluated.is_none_or(is_any)
    }

    /// `None` if they are refused, or may be anything.
    pub(super) fn schema<'a>(self, kind: impl Fn(SchemaId) -> &'a SchemaKind) -> Option<SchemaId> {
        let restricts = |id: &SchemaId| !matches!(kind(*id), SchemaKind::Any | SchemaKind::Never);
        match self.additional {
            Additional::Schema(schema) => Some(schema),
            Additional::Forbidden => None,
            Additional::Allowed => self.unevaluated.filter(restricts),
        }
    }
}
