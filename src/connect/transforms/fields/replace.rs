//! [`ReplaceField`]: removes and renames fields.

use std::collections::{HashMap, HashSet};

use klamm_connect::{
    ConfigError, Data, Field, Key, Losses, Record, Result, Schema, Settings, Text, Value, Warnings,
};

use super::PartTransform;
use super::maps::{self, Object};
use super::structs::{self, Nulls, Selection};
use crate::cache::Cache;

pub struct ReplaceField {
    rules: Rules,
    nulls: Nulls,
    warnings: Warnings,
    selections: Cache<Schema, Selection>,
}

struct Rules {
    excluded: HashSet<Text>,
    /// Empty for all fields.
    included: HashSet<Text>,
    renames: HashMap<Text, Text>,
}

impl ReplaceField {
    pub const KEYS: &[Key] = &[
        Key::list("exclude", "The fields to remove."),
        Key::list("include", "If set, the only fields to keep."),
        Key::list("renames", "Old and new names, such as a:b,c:d."),
        Key::list("blacklist", "The former name of exclude."),
        Key::list("whitelist", "The former name of include."),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        let renames = settings
            .list("renames")
            .map(|item| match item.split_once(':') {
                Some((old, new)) if !new.is_empty() && !new.contains(':') => {
                    Ok((old.into(), new.into()))
                }
                _ => Err(ConfigError::new(
                    "renames",
                    format!("{item:?} must have the form old:new"),
                )),
            });
        let names = |key, former| match (settings.get(key), settings.get(former)) {
            (Some(new), Some(old)) if new != old => Err(ConfigError::new(
                former,
                format!("differs from {key}, which has replaced it"),
            )),
            _ => Ok(settings
                .list(key)
                .chain(settings.list(former))
                .map(Text::from)
                .collect()),
        };
        let rules = Rules {
            excluded: names("exclude", "blacklist")?,
            included: names("include", "whitelist")?,
            renames: renames.collect::<Result<_, _>>()?,
        };
        Ok(Box::new(ReplaceField {
            rules,
            nulls: Nulls::of(settings),
            warnings: Warnings::default(),
            selections: Cache::default(),
        }))
    }
}

impl Rules {
    /// `None` for a field that is removed.
    fn new_name(&self, name: Text) -> Option<Text> {
        let is_kept = !self.excluded.contains(&name)
            && (self.included.is_empty() || self.included.contains(&name));
        is_kept.then(|| self.renames.get(&name).cloned().unwrap_or(name))
    }

    fn apply_to_map(&self, entries: Vec<(Value, Value)>, losses: Losses<'_>) -> Result<Data> {
        let mut object = Object::with_capacity(entries.len());
        for (key, value) in entries {
            object.entries.extend(
                self.new_name(maps::name(key)?)
                    .map(|name| (name.into(), value)),
            );
        }
        let (kept, data) = (object.entries.len(), object.close());
        if matches!(&data.value, Value::Map(entries) if entries.len() < kept) {
            losses.report("ReplaceField gives two fields the same name, so one is lost");
        }
        Ok(data)
    }
}

impl PartTransform for ReplaceField {
    fn apply(&mut self, data: Data, record: &mut Record) -> Result<Data> {
        if data.value.is_null() {
            return Ok(data);
        }
        if data.schema.is_none() {
            let losses = self.warnings.about(&record.topic);
            return self.rules.apply_to_map(maps::entries(data.value)?, losses);
        }
        let (source, values) = structs::open(data.value)?;
        let choose = |field: &Field| {
            Some(Field::new(
                self.rules.new_name(field.name.clone())?,
                field.schema.clone(),
            ))
        };
        let selection = self
            .selections
            .get(&source, || Selection::new(&source, choose))?;
        Ok(selection.apply(values, self.nulls)?.into())
    }

    fn set_warnings(&mut self, warnings: Warnings) {
        self.warnings = warnings;
    }
}
