//! Brings a [tree](super::tree) into the form that schemas with the same meaning share.
//!
//! Fields and enum values are in the order of their numbers, names are full, and options are sorted. Messages keep
//! their order, because records name a message by its place.

mod options;

pub use options::normalize_options;

use std::collections::HashMap;

use indexmap::IndexMap;

use super::map_entry::{is_map_entry, map_type};
use super::names::{Names, Scope};
use super::tree::{
    Enum, Extend, Extensions, Field, FieldType, File, Group, Message, Numbers, Oneof, Reserved,
    ReservedItem, Service, Setting,
};

/// Changes a whole file.
pub fn normalize(file: &mut File, names: &Names) {
    let normalizer = Normalizer { names };
    file.syntax = file.syntax.take().filter(|syntax| syntax != "proto2");
    file.imports.sort();
    file.imports.dedup();
    normalizer.options(&mut file.options, &[]);
    normalizer.extends(&mut file.extends, &[]);
    normalizer.messages(&mut file.messages, &[]);
    for item in &mut file.enums {
        normalizer.enumeration(item, &[]);
    }
    for service in &mut file.services {
        normalizer.service(service);
    }
}

/// By the full name of the message that a map's entries are.
type Maps = HashMap<String, FieldType>;

struct Normalizer<'a> {
    names: &'a Names<'a>,
}

impl Normalizer<'_> {
    fn options(&self, options: &mut Vec<Setting>, scope: &Scope) {
        normalize_options(options, self.names, scope);
    }

    /// Leaves out those that a map stands for.
    fn messages(&self, messages: &mut Vec<Message>, scope: &Scope) {
        messages.retain(|message| !is_map_entry(message));
        for message in messages {
            self.message(message, scope);
        }
    }

    fn message(&self, message: &mut Message, outer: &Scope) {
        let name = message.name.clone();
        let scope = &[outer, &[name.as_str()]].concat()[..];
        let entries = message.messages.iter().filter(|it| is_map_entry(it));
        let maps = entries.filter_map(|entry| {
            let name = self.names.of_type(&entry.name, scope);
            Some((name, map_type(entry)?))
        });
        let maps = maps.collect();
        self.fields(&mut message.fields, &maps, scope);
        for oneof in &mut message.oneofs {
            self.oneof(oneof, scope);
        }
        message.oneofs.sort_by_key(first_number);
        self.groups(&mut message.groups, scope);
        normalize_reserved(&mut message.reserved);
        self.options(&mut message.options, scope);
        self.extensions(&mut message.extensions, scope);
        self.extends(&mut message.extends, scope);
        self.messages(&mut message.messages, scope);
        for item in &mut message.enums {
            self.enumeration(item, scope);
        }
    }

    fn fields(&self, fields: &mut [Field], maps: &Maps, scope: &Scope) {
        for field in fields.iter_mut() {
            if let FieldType::Named(name) = &mut field.kind {
                *name = self.names.of_type(name, scope);
                if let Some(map) = maps.get(name) {
                    field.kind = map.clone();
                }
            }
            if let FieldType::Map { value, .. } = &mut field.kind {
                field.label = None;
                *value = self.names.of_type(value, scope);
            }
            self.options(&mut field.options, scope);
        }
        fields.sort_by_key(|field| field.number);
    }

    fn oneof(&self, oneof: &mut Oneof, scope: &Scope) {
        self.options(&mut oneof.options, scope);
        self.fields(&mut oneof.fields, &Maps::new(), scope);
        self.groups(&mut oneof.groups, scope);
    }

    fn groups(&self, groups: &mut [Group], scope: &Scope) {
        for group in groups.iter_mut() {
            self.options(&mut group.options, scope);
            self.message(&mut group.body, scope);
        }
        groups.sort_by_key(|group| group.number);
    }

    /// One for each extended message.
    fn extends(&self, extends: &mut Vec<Extend>, scope: &Scope) {
        let mut merged: IndexMap<String, Extend> = IndexMap::new();
        for extend in extends.drain(..) {
            let message = self.names.of_type(&extend.message, scope);
            let all = merged.entry(message).or_default();
            all.fields.extend(extend.fields);
            all.groups.extend(extend.groups);
        }
        for (message, mut extend) in merged {
            self.fields(&mut extend.fields, &Maps::new(), scope);
            self.groups(&mut extend.groups, scope);
            extends.push(Extend { message, ..extend });
        }
    }

    fn extensions(&self, extensions: &mut Vec<Extensions>, scope: &Scope) {
        let mut split = Vec::new();
        for mut statement in extensions.drain(..) {
            self.options(&mut statement.options, scope);
            split.extend(statement.ranges.iter().map(|&range| Extensions {
                ranges: vec![shortest(range)],
                options: statement.options.clone(),
            }));
        }
        split.sort_by_key(|statement| statement.ranges[0].first);
        *extensions = split;
    }

    /// Negative numbers come last, because the first value must be zero in proto3.
    fn enumeration(&self, item: &mut Enum, scope: &Scope) {
        normalize_reserved(&mut item.reserved);
        self.options(&mut item.options, scope);
        for value in &mut item.values {
            self.options(&mut value.options, scope);
        }
        item.values.sort_by(|left, right| {
            let number = (left.number as u32).cmp(&(right.number as u32));
            number.then_with(|| left.name.cmp(&right.name))
        });
    }

    fn service(&self, service: &mut Service) {
        self.options(&mut service.options, &[]);
        for method in &mut service.methods {
            method.input.message = self.names.of_type(&method.input.message, &[]);
            method.output.message = self.names.of_type(&method.output.message, &[]);
            self.options(&mut method.options, &[]);
        }
    }
}

fn first_number(oneof: &Oneof) -> i32 {
    let fields = oneof.fields.iter().map(|field| field.number);
    let groups = oneof.groups.iter().map(|group| group.number);
    fields.chain(groups).min().unwrap_or_default()
}

/// One statement for each number, range and name.
fn normalize_reserved(reserved: &mut Vec<Reserved>) {
    let mut items = Vec::new();
    for item in reserved.drain(..).flat_map(|statement| statement.items) {
        items.push(match item {
            ReservedItem::Numbers(range) => ReservedItem::Numbers(shortest(range)),
            name => name,
        });
    }
    items.sort();
    reserved.extend(items.into_iter().map(|item| Reserved { items: vec![item] }));
}

fn shortest(range: Numbers) -> Numbers {
    Numbers::shortest(range.first, range.last)
}
