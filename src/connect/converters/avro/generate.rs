//! Makes an Avro schema from one of Kafka Connect's.
//!
//! Properties are in the order in which Confluent's converter adds them. So a registry recognises the schema and gives
//! it the same id, which is a part of each key.

use std::collections::{HashMap, HashSet};

use super::{AvroOptions, DEFAULT_PRECISION, MAP_ENTRY, UNION, UNNAMED, anything, parameter};
use crate::fault::{Converted, Fault};
use crate::logical;
use crate::registry::names::{self, PRECISION, last_part};
use klamm_connect::logical::{DATE, TIME, TIMESTAMP};
use klamm_connect::{Field, Schema, Type, Value, java};
use klamm_schema::avro::AvroSchema;
use klamm_schema::avro::model::{Json, Properties};

pub fn generate(schema: Option<&Schema>, options: AvroOptions) -> Converted<AvroSchema> {
    let mut generator = Generator {
        options,
        names: HashSet::new(),
        defined: HashMap::new(),
    };
    let text = match schema {
        Some(schema) => generator.any(schema)?.to_text(),
        None => anything::SCHEMA.to_owned(),
    };
    let invalid = |error| Fault::new(format!("the schema has no valid form in Avro: {error}"));
    AvroSchema::parse(&text, &[]).map_err(invalid)
}

struct Generator {
    options: AvroOptions,
    names: HashSet<String>,
    /// The names that schemas have got. The parser reduces a repeated definition to its name.
    defined: HashMap<Schema, String>,
}

impl Generator {
    fn any(&mut self, schema: &Schema) -> Converted<Json> {
        let mut branches = Vec::new();
        if is_union(schema) {
            for Field { name, schema } in schema.fields() {
                branches.push(
                    self.required(schema)
                        .map_err(|fault| fault.in_field(name))?,
                );
            }
        } else if schema.is_optional() {
            branches.push(self.required(schema)?);
        } else {
            return self.required(schema);
        }
        // The type of the default comes first, but Confluent's converter makes an exception for structs.
        if schema.default().is_some() && !matches!(schema.kind(), Type::Struct(_)) {
            branches.push("null".into());
        } else if schema.is_optional() {
            branches.insert(0, "null".into());
        }
        Ok(Json::Array(branches))
    }

    fn required(&mut self, schema: &Schema) -> Converted<Json> {
        let mut avro = match schema.kind() {
            Type::Boolean => of_type("boolean"),
            Type::Int8 | Type::Int16 | Type::Int32 => of_type("int"),
            Type::Int64 => of_type("long"),
            Type::Float32 => of_type("float"),
            Type::Float64 => of_type("double"),
            Type::String => self.string(schema)?,
            Type::Bytes => self.bytes(schema)?,
            Type::Array(items) => with(of_type("array"), "items", self.any(items)?),
            Type::Map(keys, values) if is_avro_key(keys) => {
                with(of_type("map"), "values", self.any(values)?)
            }
            Type::Map(keys, values) => {
                with(of_type("array"), "items", self.entry(schema, keys, values)?)
            }
            Type::Struct(fields) => {
                let record = self.named("record", schema.name(), schema)?;
                let record = with_text(record, "doc", schema.parameter(parameter::RECORD_DOC));
                with(record, "fields", self.fields(fields, schema)?)
            }
        };
        if self.options.has_metadata {
            avro = self.with_metadata(avro, schema)?;
        }
        avro = with_text(avro, "logicalType", logical_type(schema));
        for (name, value) in schema
            .parameters()
            .filter(|(name, _)| name.starts_with("avro"))
        {
            avro = with(avro, name, value);
        }
        Ok(object(avro))
    }

    fn string(&mut self, schema: &Schema) -> Converted<Properties> {
        let Some(name) = (schema.parameter(parameter::ENUM)).filter(|_| self.options.is_enhanced)
        else {
            return Ok(of_type("string"));
        };
        let short = last_part(name);
        let about = |prefix| schema.parameter(&format!("{prefix}{short}"));
        let symbols = logical::symbols(schema, parameter::ENUM).map(|(symbol, _)| symbol.into());
        let avro = self.named("enum", Some(name), schema)?;
        let avro = with_text(avro, "doc", about(parameter::ENUM_DOC));
        let avro = with(avro, "symbols", Json::Array(symbols.collect()));
        Ok(with_text(avro, "default", about(parameter::ENUM_DEFAULT)))
    }

    fn bytes(&mut self, schema: &Schema) -> Converted<Properties> {
        let number = |name| schema.parameter(name).and_then(|it| it.parse().ok());
        let avro = match schema.name().and(number(parameter::FIXED_SIZE)) {
            Some(size) => with(
                self.named("fixed", schema.name(), schema)?,
                "size",
                Json::Integer(size),
            ),
            None => of_type("bytes"),
        };
        if !logical::is_decimal(schema) {
            return Ok(avro);
        }
        let avro = with(avro, "scale", Json::Integer(logical::scale(schema)?.into()));
        let precision = number(PRECISION).unwrap_or(DEFAULT_PRECISION.into());
        Ok(with(avro, "precision", Json::Integer(precision)))
    }

    fn entry(&mut self, map: &Schema, keys: &Schema, values: &Schema) -> Converted<Json> {
        let record = self.named("record", map.name().or(Some(MAP_ENTRY)), map)?;
        let is_renamed = self
            .defined
            .get(&identity(map))
            .is_none_or(|name| name != MAP_ENTRY);
        let fields = logical::entry_fields(keys, values);
        let record = with(record, "fields", self.fields(&fields, map)?);
        let mark = is_renamed.then_some("MapEntry");
        Ok(object(with_text(record, "connect.internal.type", mark)))
    }

    /// Avro allows one definition for each name, so a second schema of the same name gets a number.
    fn named(&mut self, word: &str, name: Option<&str>, schema: &Schema) -> Converted<Properties> {
        let identity = identity(schema);
        if !self.defined.contains_key(&identity) {
            let parts = name.unwrap_or(UNNAMED).split('.');
            let parts = parts.map(|part| names::checked(self.options.name(part)));
            let wanted = parts.collect::<Converted<Vec<_>>>()?.join(".");
            let name = names::unique(&wanted, |name| self.is_taken(name));
            self.names.insert(name.clone());
            self.defined.insert(identity.clone(), name);
        }
        let name = &self.defined[&identity];
        let (namespace, name) = name.rsplit_once('.').unwrap_or(("", name));
        let avro = with(of_type(word), "name", name);
        Ok(with(avro, "namespace", namespace))
    }

    /// Within the namespace `a`, the name `B` means `a.B` if that exists, and otherwise the `B` without a namespace.
    fn is_taken(&self, name: &str) -> bool {
        match name.rsplit_once('.') {
            Some((_, short)) => self.names.contains(name) || self.names.contains(short),
            None => self.names.iter().any(|other| last_part(other) == name),
        }
    }

    fn fields(&mut self, fields: &[Field], parent: &Schema) -> Converted<Json> {
        let mut field = |Field { name, schema }: &Field| {
            let (written_name, kind) =
                (names::checked(self.options.name(name))?, self.any(schema)?);
            let doc = parent.parameter(&format!("{}{name}", parameter::FIELD_DOC));
            let avro = with(Properties::new(), "name", &*written_name);
            let avro = with_text(with(avro, "type", kind), "doc", doc);
            let avro = match schema.default().filter(|_| !is_union(schema)) {
                Some(default) => with(avro, "default", self.default(schema, default)?),
                None if schema.is_optional() => with(avro, "default", Json::Null),
                None => avro,
            };
            Ok(object(avro))
        };
        let fields = fields
            .iter()
            .map(|it| field(it).map_err(|fault: Fault| fault.in_field(&it.name)));
        fields.collect::<Converted<_>>().map(Json::Array)
    }

    fn with_metadata(&self, avro: Properties, schema: &Schema) -> Converted<Properties> {
        let mut avro = with_text(avro, "connect.doc", schema.doc());
        if let Some(version) = schema.version() {
            avro = with(avro, "connect.version", Json::Integer(version.into()));
        }
        let parameters = schema
            .parameters()
            .filter(|(name, _)| *name != parameter::FIELD_DEFAULT);
        let parameters = parameters.fold(Properties::new(), |all, (name, value)| {
            with(all, name, value)
        });
        if !parameters.is_empty() {
            avro = with(avro, "connect.parameters", object(parameters));
        }
        if let (Some(default), None) =
            (schema.default(), schema.parameter(parameter::FIELD_DEFAULT))
        {
            avro = with(avro, "connect.default", self.default(schema, default)?);
        }
        let small_integer = match schema.kind() {
            Type::Int8 => Some("int8"),
            Type::Int16 => Some("int16"),
            _ => None,
        };
        let avro = with_text(avro, "connect.name", schema.name());
        Ok(with_text(avro, "connect.type", small_integer))
    }

    fn default(&self, schema: &Schema, value: &Value) -> Converted<Json> {
        Ok(match (schema.kind(), value) {
            (_, Value::Null) => Json::Null,
            (Type::Boolean, &Value::Boolean(value)) => Json::Bool(value),
            (Type::Float32 | Type::Float64, Value::Float32(_) | Value::Float64(_)) => {
                Json::Double(java::to_text(value).parse().unwrap_or(f64::NAN))
            }
            (Type::String, Value::String(text)) => Json::Text(text.to_string()),
            (Type::Bytes, _) => {
                let bytes = logical::to_bytes(schema, value)?;
                Json::Text(bytes.iter().map(|&it| char::from(it)).collect())
            }
            (Type::Array(items), Value::Array(values)) => {
                let values = values.iter().map(|it| self.default(items, it));
                Json::Array(values.collect::<Converted<_>>()?)
            }
            (Type::Map(keys, values), Value::Map(entries)) => {
                self.default_map(keys, values, entries)?
            }
            (Type::Struct(_), _) => {
                let mut members = Properties::new();
                for (Field { name, schema: part }, value) in
                    logical::to_struct(schema, value)?.fields()
                {
                    let value = part.default().filter(|_| value.is_null()).unwrap_or(value);
                    if is_union(schema) && !value.is_null() {
                        return self.default(part, value);
                    }
                    members = with(
                        members,
                        &self.options.name(name),
                        self.default(part, value)?,
                    );
                }
                object(members)
            }
            (kind, _) => Json::Integer(
                logical::to_integer(kind, value).ok_or_else(|| Fault::mismatch(schema, value))?,
            ),
        })
    }

    fn default_map(
        &self,
        keys: &Schema,
        values: &Schema,
        entries: &[(Value, Value)],
    ) -> Converted<Json> {
        let (mut members, mut pairs) = (Properties::new(), Vec::new());
        for (key, value) in entries {
            let (key, value) = (self.default(keys, key)?, self.default(values, value)?);
            match key.as_text().filter(|_| is_avro_key(keys)) {
                Some(key) => members = with(members, key, value),
                None => {
                    let pair = with(Properties::new(), "key", key);
                    pairs.push(object(with(pair, "value", value)));
                }
            }
        }
        Ok(if is_avro_key(keys) {
            object(members)
        } else {
            Json::Array(pairs)
        })
    }
}

/// What makes two uses of a named type the same type.
fn identity(schema: &Schema) -> Schema {
    schema.clone().required()
}

pub fn is_union(schema: &Schema) -> bool {
    schema.name() == Some(UNION) && matches!(schema.kind(), Type::Struct(_))
}

fn is_avro_key(keys: &Schema) -> bool {
    matches!(keys.kind(), Type::String) && !keys.is_optional()
}

pub fn logical_type(schema: &Schema) -> Option<&'static str> {
    match schema.name()? {
        DATE => Some("date"),
        TIME => Some("time-millis"),
        TIMESTAMP => Some("timestamp-millis"),
        _ => logical::is_decimal(schema).then_some("decimal"),
    }
}

fn of_type(word: &str) -> Properties {
    with(Properties::new(), "type", word)
}

fn with(mut members: Properties, name: &str, value: impl Into<Json>) -> Properties {
    members.insert(name.to_owned(), value.into());
    members
}

fn with_text(members: Properties, name: &str, text: Option<&str>) -> Properties {
    match text {
        Some(text) => with(members, name, text),
        None => members,
    }
}

fn object(members: Properties) -> Json {
    Json::Object(Box::new(members))
}
