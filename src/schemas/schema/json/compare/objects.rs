//! Compares what is said of objects.
//!
//! An object's content model is open if it says nothing of properties that it doesn't list, closed if it refuses them, and
//! partially open if it has a schema for some or all of them.

use super::super::graph::{Kind as SchemaKind, Objects, SchemaId};
use super::judge::{Judge, Spot, Step};
use super::limits::Limit;
use super::{kinds, others};

pub(super) fn objects<'a>(judge: &mut Judge<'a, '_>, old: &'a Objects, new: &'a Objects) {
    required(judge, old, new);
    properties(judge, old, new);
    dependencies(judge, old, new);
    others::compare(judge, others::OF_OBJECTS, old.others, new.others);
    Limit::MAX_PROPERTIES.compare(judge, &old.max_properties, &new.max_properties);
    Limit::MIN_PROPERTIES.compare(judge, &old.min_properties, &new.min_properties);
}

fn spot<'a>(keyword: &'static str, name: &'a str) -> Spot<'a> {
    Spot {
        keyword,
        step: Step::Name(name),
    }
}

/// Only of properties that both schemas list.
fn required<'a>(judge: &mut Judge<'a, '_>, old: &'a Objects, new: &'a Objects) {
    for name in new.required.difference(&old.required) {
        if let (true, Some(schema)) = (old.properties.contains_key(name), new.properties.get(name))
            && !judge.new_has_default(*schema)
        {
            judge.find(spot("required", name), kinds::REQUIRED_ATTRIBUTE_ADDED);
        }
    }
}

fn properties<'a>(judge: &mut Judge<'a, '_>, old: &'a Objects, new: &'a Objects) {
    for (name, schema) in &old.properties {
        match new.properties.get(name) {
            Some(new) => {
                judge.compare(spot("properties", name), *schema, *new);
            }
            None => removed(judge, name, *schema, new),
        }
    }
    for (name, schema) in &new.properties {
        if !old.properties.contains_key(name) {
            added(judge, name, *schema, old, new);
        }
    }
}

fn removed<'a>(judge: &mut Judge<'a, '_>, name: &'a str, schema: SchemaId, new: &'a Objects) {
    let spot = spot("properties", name);
    if is_open(new, |id| judge.new_kind(id)) {
        return;
    }
    match schema_for_others(judge, new, name, |id| judge.new_kind(id)) {
        Some(other) => {
            if !judge.compare(spot, schema, other) {
                let kind = kinds::PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL;
                judge.find(spot, kind);
            }
        }
        None if matches!(judge.old_kind(schema), SchemaKind::Never) => {}
        None => judge.find(spot, kinds::PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL),
    }
}

fn added<'a>(
    judge: &mut Judge<'a, '_>,
    name: &'a str,
    schema: SchemaId,
    old: &'a Objects,
    new: &'a Objects,
) {
    let spot = spot("properties", name);
    let (is_required, has_default) = (new.required.contains(name), judge.new_has_default(schema));
    if is_open(old, |id| judge.old_kind(id)) {
        if !matches!(judge.new_kind(schema), SchemaKind::Any) {
            let kind = match (is_required, has_default) {
                (false, _) => kinds::OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL,
                (true, false) => kinds::REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL,
                (true, true) => kinds::REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL,
            };
            judge.find(spot, kind);
        }
        return;
    }
    if let Some(other) = schema_for_others(judge, old, name, |id| judge.old_kind(id))
        && !judge.compare(spot, other, schema)
    {
        let kind = kinds::PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL;
        judge.find(spot, kind);
    }
    if is_required && !has_default {
        judge.find(spot, kinds::REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL);
    }
}

fn is_open<'a>(object: &Objects, kind: impl Fn(SchemaId) -> &'a SchemaKind) -> bool {
    object.patterns.is_empty() && object.others.are_open(kind)
}

/// The schema for a property that the object doesn't list.
fn schema_for_others<'a>(
    judge: &Judge<'_, '_>,
    object: &Objects,
    name: &str,
    kind: impl Fn(SchemaId) -> &'a SchemaKind,
) -> Option<SchemaId> {
    let mut patterns = object.patterns.iter();
    if let Some((_, schema)) = patterns.find(|(pattern, _)| judge.matches(pattern, name)) {
        return Some(*schema);
    }
    object.others.schema(kind)
}

fn dependencies<'a>(judge: &mut Judge<'a, '_>, old: &'a Objects, new: &'a Objects) {
    for (name, names) in &new.dependent_names {
        let kind = match old.dependent_names.get(name) {
            None => kinds::DEPENDENCY_ARRAY_ADDED,
            Some(old) if names.is_subset(old) => continue,
            Some(old) if old.is_subset(names) => kinds::DEPENDENCY_ARRAY_EXTENDED,
            Some(_) => kinds::DEPENDENCY_ARRAY_CHANGED,
        };
        judge.find(spot("dependencies", name), kind);
    }
    for (name, schema) in &new.dependent_schemas {
        let spot = spot("dependencies", name);
        match old.dependent_schemas.get(name) {
            None => judge.find(spot, kinds::DEPENDENCY_SCHEMA_ADDED),
            Some(old) => {
                judge.compare(spot, *old, *schema);
            }
        }
    }
}
