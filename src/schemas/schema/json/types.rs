//! Loads the keywords that apply to values of one type, and checks the values of keywords.

use std::collections::{BTreeMap, BTreeSet};

use super::document::{NodeId, Value};
use super::graph::{Additional, Arrays, Numbers, Objects, Others, SchemaId, Strings};
use super::keywords::{Draft, Keyword};
use super::library::Place;
use super::load::{Loaded, Loader, Source};
use super::pattern::{self, Pattern};
use crate::SchemaError;
use klamm_model::Collect;
use klamm_value::Digits;

impl<'a> Loader<'a> {
    pub(super) fn strings(&mut self, source: &Source) -> Loaded<Strings> {
        self.string(source, Keyword::Format)?;
        let pattern = self.string(source, Keyword::Pattern)?;
        if let Some(text) = pattern {
            let node = source.node_of(Keyword::Pattern);
            pattern::check(text).map_err(|reason| self.bad_pattern(source, node, &reason))?;
        }
        Ok(Strings {
            max_length: self.count(source, Keyword::MaxLength)?,
            min_length: self.count(source, Keyword::MinLength)?,
            pattern: pattern.map(Box::from),
        })
    }

    pub(super) fn numbers(&mut self, source: &Source, is_integer: bool) -> Loaded<Numbers> {
        let mut numbers = Numbers {
            is_integer,
            maximum: self.number(source, Keyword::Maximum)?,
            minimum: self.number(source, Keyword::Minimum)?,
            multiple_of: self.number(source, Keyword::MultipleOf)?,
            ..Numbers::default()
        };
        if numbers.multiple_of.as_ref().is_some_and(Digits::is_zero) {
            let node = source.node_of(Keyword::MultipleOf);
            return Err(self.error(source, node, "multipleOf must not be 0"));
        }
        if source.draft == Draft::V4 {
            // Booleans there, which Confluent's rules pass over.
            self.flag(source, Keyword::ExclusiveMaximum)?;
            self.flag(source, Keyword::ExclusiveMinimum)?;
        } else {
            numbers.exclusive_maximum = self.number(source, Keyword::ExclusiveMaximum)?;
            numbers.exclusive_minimum = self.number(source, Keyword::ExclusiveMinimum)?;
        }
        Ok(numbers)
    }

    pub(super) fn arrays(&mut self, source: &Source) -> Loaded<Arrays> {
        let contains = self.schema(source, Keyword::Contains).is_some();
        let mut arrays = Arrays {
            others: self.others(source, Keyword::AdditionalItems, Keyword::UnevaluatedItems),
            max_items: self.count(source, Keyword::MaxItems)?,
            min_items: self.count(source, Keyword::MinItems)?,
            max_contains: self
                .count(source, Keyword::MaxContains)?
                .filter(|_| contains),
            min_contains: self.count(source, Keyword::MinContains)?,
            is_unique: self.flag(source, Keyword::UniqueItems)?,
            ..Arrays::default()
        };
        arrays.min_contains = match arrays.min_contains {
            _ if !contains || source.draft < Draft::V2019 => None,
            count => count.or(Some(1)),
        };
        let tuple = if source.draft == Draft::V2020 {
            self.items(source, Keyword::PrefixItems)?
        } else {
            let items = source.keywords.get(Keyword::Items);
            items.and_then(|node| self.value(source, node).as_array())
        };
        let is_tuple = tuple.is_some();
        for node in tuple.unwrap_or_default() {
            arrays.tuple.push(self.schema_at(source.at(*node)));
        }
        if source.draft == Draft::V2020 && is_tuple {
            arrays.others.additional = self.additional(source, Keyword::Items);
        } else if source.draft >= Draft::V2019 && !is_tuple {
            // Confluent's registry takes `false` for all items as a limit on further ones.
            match self.additional(source, Keyword::Items) {
                Additional::Schema(id) => arrays.items = Some(id),
                Additional::Forbidden => arrays.others.additional = Additional::Forbidden,
                Additional::Allowed => {}
            }
        } else if !is_tuple {
            arrays.items = self.schema(source, Keyword::Items);
        }
        Ok(arrays)
    }

    pub(super) fn objects(&mut self, source: &Source) -> Loaded<Objects> {
        use Keyword::{AdditionalProperties, UnevaluatedProperties};
        let mut objects = Objects {
            properties: self.schemas(source, Keyword::Properties)?,
            others: self.others(source, AdditionalProperties, UnevaluatedProperties),
            dependent_schemas: self.schemas(source, Keyword::DependentSchemas)?,
            max_properties: self.count(source, Keyword::MaxProperties)?,
            min_properties: self.count(source, Keyword::MinProperties)?,
            ..Objects::default()
        };
        if let Some(node) = source.keywords.get(Keyword::Required) {
            objects.required = self.names(source, node)?;
        }
        for (text, node) in self.members(source, Keyword::PatternProperties)? {
            let pattern = Pattern::new(text);
            let pattern = pattern.map_err(|reason| self.bad_pattern(source, *node, &reason))?;
            let schema = self.schema_at(source.at(*node));
            objects.patterns.push((pattern, schema));
        }
        self.schema(source, Keyword::PropertyNames);
        for (name, node) in self.members(source, Keyword::DependentRequired)? {
            let names = self.names(source, *node)?;
            objects.dependent_names.insert(name.clone(), names);
        }
        for (name, node) in self.members(source, Keyword::Dependencies)? {
            if let Value::Array(_) = self.value(source, *node) {
                let names = self.names(source, *node)?;
                objects.dependent_names.insert(name.clone(), names);
            } else {
                let schema = self.schema_at(source.at(*node));
                objects.dependent_schemas.insert(name.clone(), schema);
            }
        }
        Ok(objects)
    }
}

/// The values of keywords. `None` or nothing for a keyword that is absent.
impl<'a> Loader<'a> {
    pub(super) fn value(&self, source: &Source, node: NodeId) -> &'a Value {
        self.library.value(source.at(node))
    }

    pub(super) fn error(
        &self,
        source: &Source,
        node: NodeId,
        message: impl Into<String>,
    ) -> SchemaError {
        self.library.error(source.at(node), message)
    }

    fn bad_pattern(&self, source: &Source, node: NodeId, reason: &str) -> SchemaError {
        let message = format!("invalid regular expression: {reason}");
        self.error(source, node, message)
    }

    fn bad_type(&self, source: &Source, node: NodeId, expected: &str) -> SchemaError {
        let found = self.value(source, node).type_name();
        self.error(source, node, format!("expected {expected}, not {found}"))
    }

    /// A keyword's value, which `read` refuses unless it has the `expected` type.
    fn typed<T>(
        &self,
        source: &Source,
        keyword: Keyword,
        expected: &str,
        read: fn(&'a Value) -> Option<T>,
    ) -> Loaded<Option<T>> {
        let Some(node) = source.keywords.get(keyword) else {
            return Ok(None);
        };
        let value = read(self.value(source, node)).map(Some);
        value.ok_or_else(|| self.bad_type(source, node, expected))
    }

    pub(super) fn string(&self, source: &Source, keyword: Keyword) -> Loaded<Option<&'a str>> {
        self.typed(source, keyword, "a string", Value::as_str)
    }

    pub(super) fn flag(&self, source: &Source, keyword: Keyword) -> Loaded<bool> {
        let flag = self.typed(source, keyword, "a boolean", |value| match value {
            Value::Bool(flag) => Some(*flag),
            _ => None,
        });
        Ok(flag? == Some(true))
    }

    fn number(&self, source: &Source, keyword: Keyword) -> Loaded<Option<Digits>> {
        self.typed(source, keyword, "a number", |value| match value {
            Value::Number(text) => Some(Digits::of(text)),
            _ => None,
        })
    }

    fn count(&self, source: &Source, keyword: Keyword) -> Loaded<Option<i64>> {
        let Some(number) = self.number(source, keyword)? else {
            return Ok(None);
        };
        let error = || self.error(source, source.node_of(keyword), "expected an integer");
        number.to_whole().ok_or_else(error).map(Some)
    }

    fn names(&self, source: &Source, node: NodeId) -> Loaded<BTreeSet<Box<str>>> {
        let Value::Array(items) = self.value(source, node) else {
            return Err(self.bad_type(source, node, "an array of names"));
        };
        let name = |node: &NodeId| match self.value(source, *node) {
            Value::String(name) => Ok(name.clone()),
            _ => Err(self.bad_type(source, *node, "a name")),
        };
        items.iter().map(name).collect()
    }

    pub(super) fn items(&self, source: &Source, keyword: Keyword) -> Loaded<Option<&'a [NodeId]>> {
        self.typed(source, keyword, "an array", Value::as_array)
    }

    fn members(&self, source: &Source, keyword: Keyword) -> Loaded<&'a [(Box<str>, NodeId)]> {
        let object = self.typed(source, keyword, "an object", Value::as_object)?;
        Ok(object.map_or(&[], |object| &object.members))
    }

    pub(super) fn schema(&mut self, source: &Source, keyword: Keyword) -> Option<SchemaId> {
        let node = source.keywords.get(keyword)?;
        Some(self.schema_at(source.at(node)))
    }

    pub(super) fn schemas(
        &mut self,
        source: &Source,
        keyword: Keyword,
    ) -> Loaded<BTreeMap<Box<str>, SchemaId>> {
        let members = self.members(source, keyword)?.iter();
        let schema =
            |(name, node): &(Box<str>, NodeId)| (name.clone(), self.schema_at(source.at(*node)));
        Ok(members.map(schema).collect_map())
    }

    fn others(&mut self, source: &Source, additional: Keyword, unevaluated: Keyword) -> Others {
        Others {
            additional: self.additional(source, additional),
            unevaluated: self.schema(source, unevaluated),
        }
    }

    fn additional(&mut self, source: &Source, keyword: Keyword) -> Additional {
        let Some(node) = source.keywords.get(keyword) else {
            return Additional::Allowed;
        };
        match self.value(source, node) {
            Value::Bool(true) => Additional::Allowed,
            Value::Bool(false) => Additional::Forbidden,
            _ => Additional::Schema(self.schema_at(source.at(node))),
        }
    }
}

impl Source {
    /// The value of a keyword, or else the subschema itself.
    pub(super) fn node_of(&self, keyword: Keyword) -> NodeId {
        self.keywords.get(keyword).unwrap_or(self.place.node)
    }

    pub(super) fn at(&self, node: NodeId) -> Place {
        Place { node, ..self.place }
    }
}
