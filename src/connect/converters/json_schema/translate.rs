//! Makes one of Kafka Connect's schemas from a JSON schema.
//!
//! Where the JSON schema doesn't say what a value is, that value becomes a string with its JSON, so that it isn't lost.

use std::collections::HashSet;

use super::{ANY, ENUM, ONE_OF, Options};
use crate::fault::Converted;
use crate::registry::expansion::{self, Expansion};
use klamm_connect::{Field, Losses, Schema, Type};
use klamm_schema::json::{JsonSchema, Part};

pub fn translate(source: &JsonSchema, version: Option<i32>, options: Options) -> Converted<Schema> {
    let outline = source.outline()?;
    Expansion::run(version, |path| {
        Translator(options).any(outline.root(), path)
    })
}

#[derive(Clone, Copy)]
struct Translator(Options);

type Path<'a> = Expansion<Part<'a>>;

/// The properties of an object's schema, and of those that it includes.
#[derive(Default)]
struct Properties<'a> {
    /// Whether any of them has the keyword, even without members.
    are_declared: bool,
    schemas: Vec<(&'a str, Part<'a>)>,
    names: HashSet<&'a str>,
    required: HashSet<&'a str>,
    visited: Vec<Part<'a>>,
}

impl Translator {
    fn any<'a>(self, part: Part<'a>, path: &mut Path<'a>) -> Converted<Schema> {
        if path.is_exhausted(&part) {
            return Ok(expansion::cut());
        }
        let schema = path.within(part, |path| self.structure(part, path))?;
        path.admit(self.with_metadata(schema, part))
    }

    fn structure<'a>(self, part: Part<'a>, path: &mut Path<'a>) -> Converted<Schema> {
        let has = |keyword| part.get(keyword).is_some();
        let alternatives = Vec::from_iter(items(part, "oneOf").chain(items(part, "anyOf")));
        let types = items(part, "type")
            .chain(part.get("type"))
            .filter_map(Part::as_str);
        let mut types = Vec::from_iter(types);
        if let Some(target) = part
            .target()
            .filter(|_| !has("properties") && !has("allOf"))
        {
            return self.any(target, path);
        }
        let is_typed = types.iter().any(|&name| name != "object");
        if !alternatives.is_empty() && !is_typed && !has("properties") {
            let is_null = |it: &Part<'_>| text(*it, "type") == Some("null");
            let members = alternatives
                .iter()
                .filter(|it| !is_null(it))
                .map(|&it| self.any(it, path));
            return Ok(union(
                members.collect::<Converted<_>>()?,
                alternatives.iter().any(is_null),
            ));
        }
        if types.is_empty() {
            if Properties::of(part, path)?.are_declared {
                types.push("object");
            } else {
                for included in part.target().into_iter().chain(items(part, "allOf")) {
                    let schema = self.any(included, path)?;
                    if schema.name() != Some(ANY) {
                        return Ok(schema);
                    }
                }
                types = implied_types(part);
            }
        }
        let members = types
            .iter()
            .filter(|&&name| name != "null")
            .map(|name| self.of_type(name, part, path));
        Ok(union(
            members.collect::<Converted<_>>()?,
            types.contains(&"null"),
        ))
    }

    fn of_type<'a>(self, name: &str, part: Part<'a>, path: &mut Path<'a>) -> Converted<Schema> {
        Ok(Schema::of(match (name, text(part, "connect.type")) {
            ("boolean", _) => Type::Boolean,
            ("string" | "number", Some("bytes")) => Type::Bytes,
            ("string", _) => return Ok(string(part)),
            ("integer" | "number", Some("int8")) => Type::Int8,
            ("integer" | "number", Some("int16")) => Type::Int16,
            ("integer" | "number", Some("int32")) => Type::Int32,
            ("integer", _) | ("number", Some("int64")) => Type::Int64,
            ("number", Some("float32")) => Type::Float32,
            ("number", _) => Type::Float64,
            ("array", connect_type) => {
                let items = part
                    .get("items")
                    .filter(|_| part.get("prefixItems").is_none());
                let entry = |name| items?.get("properties")?.get(name);
                match (entry("key").zip(entry("value")), items) {
                    (Some((key, value)), _) if connect_type == Some("map") => {
                        Type::Map(self.any(key, path)?, self.any(value, path)?)
                    }
                    (_, Some(items)) => Type::Array(self.any(items, path)?),
                    _ => Type::Array(anything()),
                }
            }
            _ => return self.object(part, path),
        }))
    }

    fn object<'a>(self, part: Part<'a>, path: &mut Path<'a>) -> Converted<Schema> {
        let Properties {
            are_declared,
            mut schemas,
            required,
            ..
        } = Properties::of(part, path)?;
        if !are_declared {
            let values = part
                .get("additionalProperties")
                .filter(|_| part.get("patternProperties").is_none());
            return Ok(match values.filter(|it| it.members().next().is_some()) {
                Some(values) => {
                    Schema::of(Type::Map(Schema::of(Type::String), self.any(values, path)?))
                }
                None => anything(),
            });
        }
        schemas
            .sort_by_cached_key(|&(_, schema)| number(schema, "connect.index").unwrap_or(i32::MAX));
        let mut fields = Vec::new();
        for (name, property) in schemas {
            let schema = self
                .any(property, path)
                .map_err(|fault| fault.in_field(name))?;
            // A converter lists no required properties. It marks the optional ones by allowing null.
            let is_generated =
                property.get("connect.index").is_some() && !self.0.is_optional_unless_required;
            let is_as_declared = is_generated || required.contains(name);
            fields.push(match is_as_declared {
                true => Field::new(name, schema),
                false => Field::new(name, schema.optional()),
            });
        }
        Ok(Schema::of_struct(fields))
    }

    fn with_metadata(self, mut schema: Schema, part: Part<'_>) -> Schema {
        if let (None, Some(title)) = (schema.name(), text(part, "title")) {
            schema = schema.with_name(title);
        }
        if let Some(description) = text(part, "description") {
            schema = schema.with_doc(description);
        }
        if let Some(version) = number(part, "connect.version") {
            schema = schema.with_version(version);
        }
        let parameters = part.get("connect.parameters").into_iter();
        for (name, value) in parameters.flat_map(Part::members) {
            let text = value.as_str().map_or_else(|| value.to_json(), String::from);
            schema = schema.with_parameter(name, text);
        }
        // JSON Schema doesn't require a default to be valid.
        let default = part.get("default").map(|default| default.to_json().into());
        let default =
            default.and_then(|json| self.0.reader(&json, Losses::IGNORED).value(&schema).ok());
        default.into_iter().fold(schema, Schema::with_default)
    }
}

impl<'a> Properties<'a> {
    fn of(part: Part<'a>, path: &mut Path<'a>) -> Converted<Properties<'a>> {
        let mut properties = Properties::default();
        properties.include(part, true, path)?;
        Ok(properties)
    }

    /// The properties of an alternative are included too, but none of them is required.
    fn include(&mut self, part: Part<'a>, is_certain: bool, path: &mut Path<'a>) -> Converted<()> {
        if self.visited.contains(&part) {
            return Ok(());
        }
        self.visited.push(part);
        self.are_declared |= part.get("properties").is_some();
        let declared = part.get("properties").into_iter().flat_map(Part::members);
        self.schemas
            .extend(declared.filter(|(name, _)| self.names.insert(name)));
        self.required.extend(
            items(part, "required")
                .filter_map(Part::as_str)
                .filter(|_| is_certain),
        );
        let certain = part.target().into_iter().chain(items(part, "allOf"));
        let conditional = ["then", "else"]
            .into_iter()
            .filter_map(|keyword| part.get(keyword));
        let possible = items(part, "oneOf")
            .chain(items(part, "anyOf"))
            .chain(conditional);
        let mut included = certain
            .map(|it| (it, is_certain))
            .chain(possible.map(|it| (it, false)));
        included.try_for_each(|(it, is_certain)| {
            path.within(it, |path| self.include(it, is_certain, path))
        })
    }
}

/// The types of a schema that names none.
fn implied_types(part: Part<'_>) -> Vec<&'static str> {
    let mut types = Vec::new();
    for value in symbols(part) {
        let name = match value.to_json().as_str() {
            "null" => "null",
            "true" | "false" => "boolean",
            json if json.starts_with('"') => "string",
            json if json.parse::<i64>().is_ok() => "integer",
            json if json.parse::<f64>().is_ok() => "number",
            _ => return Vec::new(),
        };
        if !types.contains(&name) {
            types.push(name);
        }
    }
    types.extend(
        part.get("items")
            .filter(|_| types.is_empty())
            .map(|_| "array"),
    );
    types
}

fn union(mut members: Vec<Schema>, is_optional: bool) -> Schema {
    let is_optional = is_optional || members.iter().any(Schema::is_optional);
    let schema = match members.len() {
        0 => anything(),
        1 => members.remove(0),
        _ => {
            let members = members.into_iter().enumerate();
            let fields = members
                .map(|(index, it)| Field::new(format!("{ONE_OF}.field.{index}"), it.optional()));
            Schema::of_struct(fields).with_name(ONE_OF)
        }
    };
    if is_optional {
        schema.optional()
    } else {
        schema
    }
}

fn string(part: Part<'_>) -> Schema {
    let symbols = symbols(part).filter_map(Part::as_str);
    symbols.fold(Schema::of(Type::String), |schema, symbol| {
        (schema.with_parameter(ENUM, "")).with_parameter(format!("{ENUM}.{symbol}"), symbol)
    })
}

fn anything() -> Schema {
    Schema::of(Type::String).with_name(ANY).optional()
}

fn symbols(part: Part<'_>) -> impl Iterator<Item = Part<'_>> {
    items(part, "enum").chain(part.get("const"))
}

fn items<'a>(part: Part<'a>, keyword: &str) -> impl Iterator<Item = Part<'a>> + use<'a> {
    part.get(keyword).into_iter().flat_map(Part::items)
}

fn text<'a>(part: Part<'a>, keyword: &str) -> Option<&'a str> {
    part.get(keyword)?.as_str()
}

fn number(part: Part<'_>, keyword: &str) -> Option<i32> {
    part.get(keyword)?.to_json().parse().ok()
}
