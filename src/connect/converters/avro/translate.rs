//! Makes one of Kafka Connect's schemas from an Avro schema.

use std::collections::HashSet;

use super::plan::{key_and_value, text};
use super::{AvroOptions, DEFAULT_PRECISION, MAP_ENTRY, UNION, UNNAMED, decode, parameter};
use crate::fault::Converted;
use crate::registry::expansion::{self, Expansion};
use crate::registry::names::{PRECISION, last_part};
use klamm_connect::{Field, Losses, Schema, Type, Value};
use klamm_schema::avro::AvroSchema;
use klamm_schema::avro::model::{self as avro, Json, Kind, Primitive, Record, TypeId};

pub fn translate(
    avro: &AvroSchema,
    version: Option<i32>,
    options: AvroOptions,
) -> Converted<Schema> {
    let translator = Translator { avro, options };
    Expansion::run(version, |path| translator.any(avro.root(), path))
}

/// Whether a union becomes a struct, rather than its only type besides null.
pub fn is_struct(types: &avro::Types, branches: &[TypeId]) -> bool {
    branches.iter().filter(|&&id| !types.is_null(id)).count() != 1
}

struct Translator<'a> {
    avro: &'a AvroSchema,
    options: AvroOptions,
}

type Path = Expansion<TypeId>;

impl Translator<'_> {
    fn any(&self, id: TypeId, path: &mut Path) -> Converted<Schema> {
        let source = self.avro.types().get(id);
        if source.named.is_some() && path.is_exhausted(&id) {
            return Ok(expansion::cut());
        }
        let schema = path.within(id, |path| self.structure(source, path))?;
        let schema = self.with_metadata(schema, source);
        path.admit(match source.properties.get("connect.default") {
            Some(default) => self.with_default(schema, id, default),
            None => schema,
        })
    }

    fn structure(&self, source: &avro::Type, path: &mut Path) -> Converted<Schema> {
        Ok(match &source.kind {
            Kind::Primitive(primitive) => primitive_schema(*primitive, source),
            Kind::Fixed(size) => {
                bytes(source).with_parameter(parameter::FIXED_SIZE, size.to_string())
            }
            Kind::Enum(symbols) => self.enumeration(source, symbols),
            Kind::Map(values) => Schema::of(Type::Map(
                Schema::of(Type::String),
                self.any(*values, path)?,
            )),
            Kind::Array(items) => Schema::of(match map_entry(self.avro.types().get(*items)) {
                Some((key, value)) => Type::Map(self.any(key, path)?, self.any(value, path)?),
                None => Type::Array(self.any(*items, path)?),
            }),
            Kind::Union(branches) => self.union(branches, path)?,
            Kind::Record(record) => self.record(source, record, path)?,
        })
    }

    fn enumeration(&self, source: &avro::Type, known: &avro::Enum) -> Schema {
        let mut schema = Schema::of(Type::String);
        if let Some(named) = source.named.as_ref().filter(|_| self.options.has_metadata) {
            for (prefix, text) in [
                (parameter::ENUM_DOC, &named.doc),
                (parameter::ENUM_DEFAULT, &known.default),
            ] {
                if let Some(text) = text {
                    schema = schema.with_parameter(format!("{prefix}{}", named.name.short()), text);
                }
            }
        }
        schema = schema.with_parameter(parameter::ENUM, source.full_name());
        for symbol in &known.symbols {
            schema = schema.with_parameter(format!("{}.{symbol}", parameter::ENUM), symbol);
        }
        schema
    }

    fn union(&self, branches: &[TypeId], path: &mut Path) -> Converted<Schema> {
        let types = self.avro.types();
        let members = Vec::from_iter(branches.iter().copied().filter(|&id| !types.is_null(id)));
        let schema = if let [only] = members[..] {
            self.any(only, path)?
        } else {
            let short = |id| last_part(types.get(id).full_name());
            let is_ambiguous =
                HashSet::<_>::from_iter(members.iter().copied().map(short)).len() < members.len();
            let mut fields = Vec::new();
            for &id in &members {
                let name = match self.options.is_enhanced || is_ambiguous {
                    true => types.get(id).full_name(),
                    false => short(id),
                };
                fields.push(Field::new(name, self.any(id, path)?.optional()));
            }
            Schema::of_struct(fields).with_name(UNION)
        };
        Ok(if members.len() < branches.len() {
            schema.optional()
        } else {
            schema
        })
    }

    fn record(&self, source: &avro::Type, record: &Record, path: &mut Path) -> Converted<Schema> {
        let mut fields = Vec::new();
        for (name, field) in &record.fields {
            let schema = self
                .any(field.field_type, path)
                .map_err(|fault| fault.in_field(name))?;
            fields.push(Field::new(
                name.as_str(),
                path.admit(self.with_field_default(schema, field))?,
            ));
        }
        let mut schema = Schema::of_struct(fields);
        if self.options.has_metadata {
            if let Some(doc) = source.named.as_ref().and_then(|named| named.doc.as_ref()) {
                schema = schema.with_parameter(parameter::RECORD_DOC, doc);
            }
            for (name, doc) in
                (record.fields.iter()).filter_map(|(name, it)| Some((name, it.doc.as_ref()?)))
            {
                schema = schema.with_parameter(format!("{}{name}", parameter::FIELD_DOC), doc);
            }
        }
        Ok(schema)
    }

    /// An optional field's default isn't taken over, since Kafka Connect would put it in the place of each null.
    fn with_field_default(&self, schema: Schema, field: &avro::Field) -> Schema {
        let source = self.avro.types().get(field.field_type);
        let is_plain_union =
            matches!(&source.kind, Kind::Union(all) if !is_struct(self.avro.types(), all));
        let Some(default) = field.default.as_ref().filter(|_| !is_plain_union) else {
            return schema;
        };
        let is_flagged =
            self.options.has_metadata && !source.properties.contains_key("connect.default");
        let schema = match is_flagged {
            true => schema.with_parameter(parameter::FIELD_DEFAULT, "true"),
            false => schema,
        };
        self.with_default(schema, field.field_type, default)
    }

    /// As in Confluent's converter, an invalid default is ignored.
    fn with_default(&self, schema: Schema, id: TypeId, default: &Json) -> Schema {
        let encoded = self.avro.encode_default(id, default).ok();
        let value = encoded.and_then(|it| {
            decode::read(self.avro.types(), id, &schema, &it.into(), Losses::IGNORED).ok()
        });
        schema.with_default(value.unwrap_or(Value::Null))
    }

    fn with_metadata(&self, mut schema: Schema, source: &avro::Type) -> Schema {
        if self.options.has_metadata {
            schema = text(source, "connect.doc")
                .into_iter()
                .fold(schema, Schema::with_doc);
            if let Some(Json::Object(parameters)) = source.properties.get("connect.parameters") {
                schema = with_parameters(schema, parameters.iter());
            }
        }
        let properties = source.properties.iter();
        schema = with_parameters(
            schema,
            properties.filter(|(name, _)| name.starts_with("avro")),
        );
        if let Some(version) = source
            .properties
            .get("connect.version")
            .and_then(Json::as_i32)
        {
            schema = schema.with_version(version);
        }
        let name = text(source, "connect.name").or(source.named.as_ref().map(|it| it.name.full()));
        match name {
            Some(name) if schema.name().is_none() && !name.starts_with(UNNAMED) => {
                schema.with_name(name)
            }
            _ => schema,
        }
    }
}

fn with_parameters<'a>(
    schema: Schema,
    parameters: impl Iterator<Item = (&'a String, &'a Json)>,
) -> Schema {
    parameters.fold(schema, |schema, (name, value)| {
        let text = value.as_text().map(String::from);
        schema.with_parameter(name, text.unwrap_or_else(|| value.to_text()))
    })
}

fn primitive_schema(primitive: Primitive, source: &avro::Type) -> Schema {
    let refinement = text(source, "logicalType").or(text(source, "connect.type"));
    Schema::of(
        match (primitive, refinement.map(str::to_lowercase).as_deref()) {
            (Primitive::Int, Some("date")) => return Schema::date(),
            (Primitive::Int, Some("time-millis")) => return Schema::time(),
            (Primitive::Long, Some("timestamp-millis")) => return Schema::timestamp(),
            // Kafka Connect has no types for Avro's other times. The parameter tells a sink what the number means.
            (Primitive::Long, Some(name)) if name.contains("time") => {
                return Schema::of(Type::Int64).with_parameter("logicalType", name);
            }
            (Primitive::Bytes, _) => return bytes(source),
            // Kafka Connect has no type for it.
            (Primitive::Null, _) => return Schema::of(Type::String).optional(),
            (Primitive::Int, Some("int8")) => Type::Int8,
            (Primitive::Int, Some("int16")) => Type::Int16,
            (Primitive::Int, _) => Type::Int32,
            (Primitive::Long, _) => Type::Int64,
            (Primitive::Boolean, _) => Type::Boolean,
            (Primitive::Float, _) => Type::Float32,
            (Primitive::Double, _) => Type::Float64,
            (Primitive::String, _) => Type::String,
        },
    )
}

fn bytes(source: &avro::Type) -> Schema {
    if !text(source, "logicalType").is_some_and(|it| it.eq_ignore_ascii_case("decimal")) {
        return Schema::of(Type::Bytes);
    }
    let number = |name| source.properties.get(name).and_then(Json::as_i32);
    let schema = Schema::decimal(number("scale").unwrap_or(0));
    match number("precision") {
        None | Some(DEFAULT_PRECISION) => schema,
        Some(precision) => schema.with_parameter(PRECISION, precision.to_string()),
    }
}

/// The types of the key and the value, if the record stands for an entry of a map.
fn map_entry(item: &avro::Type) -> Option<(TypeId, TypeId)> {
    let is_entry =
        item.full_name() == MAP_ENTRY || text(item, "connect.internal.type") == Some("MapEntry");
    key_and_value(item).filter(|_| is_entry)
}
