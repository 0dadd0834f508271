//! Compares what is said of arrays. The content model of a tuple is open or closed like that of an object.

use super::super::graph::{Arrays, Kind as SchemaKind};
use super::judge::{Judge, Spot, Step};
use super::limits::Limit;
use super::{kinds, others};

pub(super) fn arrays(judge: &mut Judge<'_, '_>, old: &Arrays, new: &Arrays) {
    judge.compare_optional(Spot::of("items"), old.items, new.items);
    for index in 0..old.tuple.len().max(new.tuple.len()) {
        item(judge, index, old, new);
    }
    others::compare(judge, others::OF_ARRAYS, old.others, new.others);
    Limit::MAX_ITEMS.compare(judge, &old.max_items, &new.max_items);
    Limit::MIN_ITEMS.compare(judge, &old.min_items, &new.min_items);
    Limit::MAX_CONTAINS.compare(judge, &old.max_contains, &new.max_contains);
    Limit::MIN_CONTAINS.compare(judge, &old.min_contains, &new.min_contains);
    if new.is_unique && !old.is_unique {
        judge.find(Spot::of("uniqueItems"), kinds::UNIQUE_ITEMS_ADDED);
    }
}

/// Compares one position of two tuples, of which one may be too short.
fn item(judge: &mut Judge<'_, '_>, index: usize, old: &Arrays, new: &Arrays) {
    let spot = Spot {
        keyword: "items",
        step: Step::Index(index),
    };
    match (old.tuple.get(index), new.tuple.get(index)) {
        (Some(old), Some(new)) => {
            judge.compare(spot, *old, *new);
        }
        (Some(schema), None) if !new.others.are_open(|id| judge.new_kind(id)) => {
            match new.others.schema(|id| judge.new_kind(id)) {
                Some(other) => {
                    if !judge.compare(spot, *schema, other) {
                        let kind = kinds::ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL;
                        judge.find(spot, kind);
                    }
                }
                None if matches!(judge.old_kind(*schema), SchemaKind::Never) => {}
                None => judge.find(spot, kinds::ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL),
            }
        }
        (None, Some(schema)) => match old.others.schema(|id| judge.old_kind(id)) {
            Some(other) => {
                if !judge.compare(spot, other, *schema) {
                    let kind = kinds::ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL;
                    judge.find(spot, kind);
                }
            }
            None if !old.others.are_open(|id| judge.old_kind(id)) => {}
            None if matches!(judge.new_kind(*schema), SchemaKind::Any) => {}
            None => judge.find(spot, kinds::ITEM_ADDED_TO_OPEN_CONTENT_MODEL),
        },
        _ => {}
    }
}
