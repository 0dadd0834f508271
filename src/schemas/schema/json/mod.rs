//! JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12. A schema without a known `$schema` is read as draft 7, as in Confluent's
//! registry.
//!
//! A text becomes a flat `document`, then a `graph` of subschemas, which `compare` judges. Records are checked by `validate`.
//!
//! The verdicts are those of Confluent's registry with its default policy. So these changes count for nothing here too, although
//! the reader can refuse some values because of them:
//! - `propertyNames`, `format`, `if` with `then` and `else`, and draft 4's boolean limits
//! - `patternProperties`, except for the names of listed properties
//! - `contains`, except for its counts since draft 2019-09
//! - names in `required` that aren't listed as properties, or whose properties are new and accept anything, or have a default
//! - a `type` beside keywords for values of the same type
//! - subschemas of `oneOf` that accept the same value

mod compare;
mod data;
mod dialect;
pub(crate) mod document;
mod graph;
mod keywords;
mod library;
mod load;
mod outline;
pub(crate) mod parse;
mod pattern;
mod tags;
mod types;
mod uri;
mod validate;

#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use crate::{Checks, Difference, Reference, SchemaError};
use document::{Form, ROOT, Value, escape_step, shorten};
use graph::{Graph, Kind};
use library::{Library, Place};
use validate::Validator;

pub(crate) use data::compact;
pub use outline::{Outline, Part};

/// A valid schema with its references.
#[derive(Clone, Debug)]
pub struct JsonSchema {
    text: Arc<str>,
    title: Option<Box<str>>,
    graph: Arc<Graph>,
    /// Direct and indirect ones, kept to build the validator.
    references: Box<[Reference]>,
    /// Built for the first record.
    validator: OnceLock<Arc<Validator>>,
}

impl JsonSchema {
    /// See [`Schema::parse`](crate::Schema::parse).
    pub fn parse(text: &str, references: &[Reference]) -> Result<JsonSchema, SchemaError> {
        JsonSchema::parse_with(Checks::New, text, references)
    }

    /// Parses what a registry has stored. Confluent's accepts references to any URL and fetches the schema from there. Here
    /// such a schema accepts anything.
    pub fn parse_stored(text: &str, references: &[Reference]) -> Result<JsonSchema, SchemaError> {
        JsonSchema::parse_with(Checks::Stored, text, references)
    }

    /// Takes any JSON, as a schema that accepts anything.
    pub fn unchecked(text: &str) -> Result<JsonSchema, SchemaError> {
        let anything = Graph {
            schemas: vec![graph::Schema::default()],
        };
        Ok(JsonSchema {
            text: parse::parse(text)?.write(ROOT, Form::Stored).into(),
            title: None,
            graph: anything.into(),
            references: Box::default(),
            validator: Arc::new(Validator::for_anything()).into(),
        })
    }

    fn parse_with(
        checks: Checks,
        text: &str,
        references: &[Reference],
    ) -> Result<JsonSchema, SchemaError> {
        let library = Library::new(text, references)?;
        let graph = load::load(&library, checks)?;
        let document = &library.text(Place::ROOT).document;
        let title = document.member(ROOT, "title").and_then(Value::as_str);
        let alone = |reference: &Reference| Reference {
            name: reference.name.clone(),
            text: reference.text.clone(),
            references: Vec::new(),
        };
        Ok(JsonSchema {
            text: document.write(ROOT, Form::Stored).into(),
            title: title.map(Box::from),
            graph: graph.into(),
            references: library::flatten(references).map(alone).collect(),
            validator: OnceLock::new(),
        })
    }

    /// Refuses outermost properties whose names begin with `$$`.
    pub fn check_names(&self) -> Result<(), SchemaError> {
        let reserved = match &self.graph.schemas[0].kind {
            Kind::Object(object) => object.properties.keys().find(|name| name.starts_with("$$")),
            _ => None,
        };
        let Some(name) = reserved else {
            return Ok(());
        };
        let name = shorten(name);
        Err(SchemaError::new(
            format!("the name {name:?} begins with $$, which the registry reserves"),
            format!("/properties/{}", escape_step(&name)),
        ))
    }

    /// See [`Schema::text`](crate::Schema::text).
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The `title` of the outermost schema.
    pub fn title(&self) -> Option<&str> {
        self.title.as_deref()
    }

    /// See [`Schema::validate`](crate::Schema::validate). If the value doesn't match, the error's place is a JSON pointer into it.
    pub fn validate(&self, data: &[u8]) -> Result<(), SchemaError> {
        let build = || Arc::new(Validator::new(&self.text, &self.references));
        self.validator.get_or_init(build).validate(data)
    }

    /// Its text as a tree.
    pub fn outline(&self) -> Result<Outline, SchemaError> {
        Library::new(&self.text, &self.references).map(Outline)
    }

    /// See [`Schema::encode`](crate::Schema::encode).
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, SchemaError> {
        let data = compact(json.as_bytes())?.into_bytes();
        self.validate(&data)?;
        Ok(data)
    }

    /// See [`Schema::normalized_text`](crate::Schema::normalized_text).
    pub fn normalized_text(&self) -> String {
        match parse::parse(&self.text) {
            Ok(document) => document.write(ROOT, Form::Sorted),
            // Never: the text was written by a document.
            Err(_) => self.text.to_string(),
        }
    }

    /// See [`Schema::differences_from`](crate::Schema::differences_from).
    pub fn differences_from(&self, writer: &JsonSchema) -> Vec<Difference> {
        compare::differences(&writer.graph, &self.graph)
    }
}
