//! Compares what is said of strings and numbers.

use super::super::graph::{Numbers, Strings};
use super::judge::{Judge, Spot};
use super::kinds;
use super::limits::Limit;

pub(super) fn strings(judge: &mut Judge<'_, '_>, old: &Strings, new: &Strings) {
    Limit::MAX_LENGTH.compare(judge, &old.max_length, &new.max_length);
    Limit::MIN_LENGTH.compare(judge, &old.min_length, &new.min_length);
    if new.pattern.is_some() && old.pattern != new.pattern {
        let kind = match old.pattern {
            None => kinds::PATTERN_ADDED,
            Some(_) => kinds::PATTERN_CHANGED,
        };
        judge.find(Spot::of("pattern"), kind);
    }
}

pub(super) fn numbers(judge: &mut Judge<'_, '_>, old: &Numbers, new: &Numbers) {
    Limit::MAXIMUM.compare(judge, &old.maximum, &new.maximum);
    Limit::MINIMUM.compare(judge, &old.minimum, &new.minimum);
    Limit::EXCLUSIVE_MAXIMUM.compare(judge, &old.exclusive_maximum, &new.exclusive_maximum);
    Limit::EXCLUSIVE_MINIMUM.compare(judge, &old.exclusive_minimum, &new.exclusive_minimum);
    let kind = match (&old.multiple_of, &new.multiple_of) {
        (None, Some(_)) => Some(kinds::MULTIPLE_OF_ADDED),
        (Some(old), Some(new)) if old.is_multiple_of(new) => None,
        (Some(old), Some(new)) if new.is_multiple_of(old) => Some(kinds::MULTIPLE_OF_EXPANDED),
        (Some(_), Some(_)) => Some(kinds::MULTIPLE_OF_CHANGED),
        (_, None) => None,
    };
    if let Some(kind) = kind {
        judge.find(Spot::of("multipleOf"), kind);
    }
    if new.is_integer && !old.is_integer {
        judge.find(Spot::HERE, kinds::TYPE_NARROWED);
    }
}
