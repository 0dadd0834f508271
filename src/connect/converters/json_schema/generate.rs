//! Makes a JSON schema from one of Kafka Connect's.

use super::special::Special;
use super::{ENUM, NAMESPACE, Options};
use crate::fault::{Converted, Fault};
use crate::json::write::{Decimals, Writer};
use crate::logical::{entry_fields, is_decimal, symbols};
use klamm_connect::{Field, Schema, Type};
use klamm_schema::json::JsonSchema;

pub fn generate(schema: &Schema, options: Options) -> Converted<JsonSchema> {
    let mut text = Vec::new();
    let out = options.writer(&mut text);
    Generator { out, options }.any(schema, None)?;
    let invalid = |error| {
        Fault::new(format!(
            "the schema has no valid form in JSON Schema: {error}"
        ))
    };
    JsonSchema::parse(&String::from_utf8_lossy(&text), &[]).map_err(invalid)
}

/// A comma follows each member, until [`Writer::close`] replaces the last.
struct Generator<'a> {
    out: Writer<'a>,
    options: Options,
}

impl Generator<'_> {
    /// `index` is the position of the field that has this schema.
    fn any(&mut self, schema: &Schema, index: Option<usize>) -> Converted<()> {
        let is_union = match Special::of(schema) {
            Some(Special::Union) => true,
            Some(Special::Any) => return self.required(schema, index),
            _ if schema.is_optional() => false,
            _ => return self.required(schema, index),
        };
        self.out.raw("{");
        self.index(index);
        self.out.raw(r#""oneOf":["#);
        if schema.is_optional() {
            self.out.raw(r#"{"type":"null"},"#);
        }
        if is_union {
            for (index, member) in schema.fields().iter().enumerate() {
                self.any(&member.schema.clone().required(), Some(index))?;
                self.out.raw(",");
            }
        } else {
            self.required(schema, None)?;
        }
        self.out.close(b']');
        self.out.raw("}");
        Ok(())
    }

    fn required(&mut self, schema: &Schema, index: Option<usize>) -> Converted<()> {
        let (json_type, connect_type) = self.types(schema);
        self.out.raw("{");
        self.text("type", json_type);
        if !matches!(Special::of(schema), Some(Special::Any)) {
            self.text("title", schema.name());
        }
        self.text("description", schema.doc());
        if let Some(default) = schema.default() {
            self.member("default", |it| it.out.value(Some(schema), default))?;
        }
        self.index(index);
        if let Some(version) = schema.version() {
            self.out.raw(&format!(r#""connect.version":{version},"#));
        }
        self.text("connect.type", connect_type);
        let mut parameters = (schema.parameters())
            .filter(|(name, _)| !name.starts_with(NAMESPACE))
            .peekable();
        if parameters.peek().is_some() {
            self.out.raw(r#""connect.parameters":{"#);
            parameters.for_each(|(name, value)| self.text(name, Some(value)));
            self.out.close(b'}');
            self.out.raw(",");
        }
        self.parts(schema)?;
        self.out.close(b'}');
        Ok(())
    }

    /// The values of `type` and `connect.type`.
    fn types(&self, schema: &Schema) -> (Option<&'static str>, Option<&'static str>) {
        let (json, connect) = match (schema.kind(), Special::of(schema)) {
            (_, Some(Special::Any)) => return (None, None),
            (_, Some(Special::Entries(..))) => ("array", Some("map")),
            (Type::String, _) if schema.parameter(ENUM).is_some() => return (None, None),
            (Type::Bytes, _)
                if is_decimal(schema) && self.options.decimals == Decimals::Numeric =>
            {
                ("number", Some("bytes"))
            }
            (Type::Boolean, _) => ("boolean", None),
            (Type::Int8, _) => ("integer", Some("int8")),
            (Type::Int16, _) => ("integer", Some("int16")),
            (Type::Int32, _) => ("integer", Some("int32")),
            (Type::Int64, _) => ("integer", Some("int64")),
            (Type::Float32, _) => ("number", Some("float32")),
            (Type::Float64, _) => ("number", Some("float64")),
            (Type::String, _) => ("string", None),
            (Type::Bytes, _) => ("string", Some("bytes")),
            (Type::Array(_), _) => ("array", None),
            (Type::Map(..), _) => ("object", Some("map")),
            (Type::Struct(_), _) => ("object", None),
        };
        (Some(json), connect)
    }

    fn parts(&mut self, schema: &Schema) -> Converted<()> {
        match (schema.kind(), Special::of(schema)) {
            (_, Some(Special::Entries(keys, values))) => self.member("items", |it| {
                it.out.raw(r#"{"type":"object","#);
                it.properties(&entry_fields(keys, values))?;
                it.out.close(b'}');
                Ok(())
            })?,
            (Type::Array(items), _) => self.member("items", |it| it.any(items, None))?,
            (Type::Map(_, values), _) => {
                self.member("additionalProperties", |it| it.any(values, None))?
            }
            (Type::Struct(fields), _) => {
                if !self.options.allows_other_properties {
                    self.out.raw(r#""additionalProperties":false,"#);
                }
                self.properties(fields)?;
            }
            (Type::String, None) if schema.parameter(ENUM).is_some() => {
                self.out.raw(r#""enum":["#);
                for (symbol, _) in symbols(schema, ENUM) {
                    self.out.string(symbol);
                    self.out.raw(",");
                }
                self.out.close(b']');
            }
            _ => {}
        }
        Ok(())
    }

    fn properties(&mut self, fields: &[Field]) -> Converted<()> {
        self.member("properties", |it| {
            it.out.raw("{");
            for (index, Field { name, schema }) in fields.iter().enumerate() {
                it.member(name, |it| it.any(schema, Some(index)))
                    .map_err(|fault| fault.in_field(name))?;
            }
            it.out.close(b'}');
            Ok(())
        })
    }

    fn member(
        &mut self,
        name: &str,
        write: impl FnOnce(&mut Self) -> Converted<()>,
    ) -> Converted<()> {
        self.out.name(name);
        write(self)?;
        self.out.raw(",");
        Ok(())
    }

    fn text(&mut self, name: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.out.name(name);
            self.out.string(text);
            self.out.raw(",");
        }
    }

    fn index(&mut self, index: Option<usize>) {
        if let Some(index) = index {
            self.out.raw(&format!(r#""connect.index":{index},"#));
        }
    }
}
