//! Compares the limits of lengths, numbers and counts.

use super::judge::{Judge, Spot};
use super::kinds::*;

/// A keyword, with the differences for a limit that is new and for one that is stricter than before.
pub(super) enum Limit {
    Upper(&'static str, &'static Kind, &'static Kind),
    Lower(&'static str, &'static Kind, &'static Kind),
}

use Limit::{Lower, Upper};

#[rustfmt::skip]
impl Limit {
    pub const MAX_LENGTH: Limit = Upper("maxLength", MAX_LENGTH_ADDED, MAX_LENGTH_DECREASED);
    pub const MIN_LENGTH: Limit = Lower("minLength", MIN_LENGTH_ADDED, MIN_LENGTH_INCREASED);
    pub const MAXIMUM: Limit = Upper("maximum", MAXIMUM_ADDED, MAXIMUM_DECREASED);
    pub const MINIMUM: Limit = Lower("minimum", MINIMUM_ADDED, MINIMUM_INCREASED);
    pub const EXCLUSIVE_MAXIMUM: Limit = Upper("exclusiveMaximum", EXCLUSIVE_MAXIMUM_ADDED, EXCLUSIVE_MAXIMUM_DECREASED);
    pub const EXCLUSIVE_MINIMUM: Limit = Lower("exclusiveMinimum", EXCLUSIVE_MINIMUM_ADDED, EXCLUSIVE_MINIMUM_INCREASED);
    pub const MAX_PROPERTIES: Limit = Upper("maxProperties", MAX_PROPERTIES_ADDED, MAX_PROPERTIES_DECREASED);
    pub const MIN_PROPERTIES: Limit = Lower("minProperties", MIN_PROPERTIES_ADDED, MIN_PROPERTIES_INCREASED);
    pub const MAX_ITEMS: Limit = Upper("maxItems", MAX_ITEMS_ADDED, MAX_ITEMS_DECREASED);
    pub const MIN_ITEMS: Limit = Lower("minItems", MIN_ITEMS_ADDED, MIN_ITEMS_INCREASED);
    pub const MAX_CONTAINS: Limit = Upper("maxContains", MAX_CONTAINS_ADDED, MAX_CONTAINS_DECREASED);
    pub const MIN_CONTAINS: Limit = Lower("minContains", MIN_CONTAINS_ADDED, MIN_CONTAINS_INCREASED);
}

impl Limit {
    pub fn compare<T: Ord>(self, judge: &mut Judge<'_, '_>, old: &Option<T>, new: &Option<T>) {
        let (Upper(keyword, added, stricter) | Lower(keyword, added, stricter)) = self;
        let kind = match (self, old, new) {
            (_, None, Some(_)) => added,
            (Upper(..), Some(old), Some(new)) if new < old => stricter,
            (Lower(..), Some(old), Some(new)) if new > old => stricter,
            _ => return,
        };
        judge.find(Spot::of(keyword), kind);
    }
}
