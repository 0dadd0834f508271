//! The schema in JsonConverter's envelope.

use std::collections::HashSet;

use super::read::Reader;
use super::write::Writer;
use crate::allowance::Allowance;
use crate::fault::{Converted, Fault, shorten};
use crate::nulls::Nulls;
use klamm_connect::{Field, Losses, Schema, Text, Type};
use klamm_value::json::Lexer;

const PRIMITIVES: &[(&str, Type)] = &[
    ("boolean", Type::Boolean),
    ("int8", Type::Int8),
    ("int16", Type::Int16),
    ("int32", Type::Int32),
    ("int64", Type::Int64),
    ("float", Type::Float32),
    ("double", Type::Float64),
    ("string", Type::String),
    ("bytes", Type::Bytes),
];

/// `field` is the name of the field that has this schema, if there is one.
pub fn write(schema: &Schema, field: Option<&str>, out: &mut Writer<'_>) -> Converted<()> {
    out.raw(r#"{"type":"#);
    write_type(schema.kind(), out)?;
    out.raw(&format!(r#","optional":{}"#, schema.is_optional()));
    write_text("name", schema.name(), out);
    if let Some(version) = schema.version() {
        out.raw(&format!(r#","version":{version}"#));
    }
    write_text("doc", schema.doc(), out);
    if schema.parameters().len() > 0 {
        out.raw(r#","parameters":{"#);
        for (name, value) in schema.parameters() {
            out.name(name);
            out.string(value);
            out.raw(",");
        }
        out.close(b'}');
    }
    if let Some(default) = schema.default() {
        out.raw(r#","default":"#);
        out.value(Some(schema), default)?;
    }
    write_text("field", field, out);
    out.raw("}");
    Ok(())
}

fn write_type(kind: &Type, out: &mut Writer<'_>) -> Converted<()> {
    match kind {
        Type::Array(items) => {
            out.raw(r#""array","items":"#);
            write(items, None, out)?;
        }
        Type::Map(keys, values) => {
            out.raw(r#""map","keys":"#);
            write(keys, None, out)?;
            out.raw(r#","values":"#);
            write(values, None, out)?;
        }
        Type::Struct(fields) => {
            out.raw(r#""struct","fields":["#);
            for Field { name, schema } in fields {
                write(schema, Some(name), out).map_err(|fault| fault.in_field(name))?;
                out.raw(",");
            }
            out.close(b']');
        }
        _ => {
            let named = PRIMITIVES.iter().find(|(_, primitive)| primitive == kind);
            out.string(named.expect("the other types are primitive").0);
        }
    }
    Ok(())
}

fn write_text(name: &str, text: Option<&str>, out: &mut Writer<'_>) {
    if let Some(text) = text {
        out.raw(",");
        out.name(name);
        out.string(text);
    }
}

/// The schema shares no buffer with the text, since it outlives the record.
pub fn parse(text: &str, nulls: Nulls) -> Converted<Schema> {
    let text = text.into();
    let mut reader = Reader::new(&text, nulls, Losses::IGNORED);
    reader.allowance = Allowance::for_schema(text.len());
    reader.whole(read)
}

fn read(reader: &mut Reader<'_>) -> Converted<Schema> {
    Members::read(reader)?.into_schema(reader)
}

/// The members of a schema's object, which may come in any order.
#[derive(Default)]
struct Members<'a> {
    kind: Option<Text>,
    items: Option<Schema>,
    keys: Option<Schema>,
    values: Option<Schema>,
    fields: Option<Vec<Field>>,
    is_optional: bool,
    name: Option<Text>,
    version: Option<i32>,
    doc: Option<Text>,
    parameters: Vec<(String, String)>,
    /// Where the default begins, which can't be read until the type is known.
    default: Option<Lexer<'a>>,
    field: Option<Text>,
}

impl<'a> Members<'a> {
    /// As in Java, unknown members and those of a wrong type are skipped.
    fn read(reader: &mut Reader<'a>) -> Converted<Box<Members<'a>>> {
        if reader.lexer.peek() != b'{' {
            return Err(Fault::new("a schema must be an object"));
        }
        let (mut object, mut it) = (reader.lexer.open()?, Box::<Members>::default());
        while let Some(name) = reader.lexer.next_member(&mut object)? {
            match (&*name, reader.lexer.peek()) {
                ("items", b'{') => it.items = Some(read(reader)?),
                ("keys", b'{') => it.keys = Some(read(reader)?),
                ("values", b'{') => it.values = Some(read(reader)?),
                ("fields", b'[') => it.fields = Some(read_fields(reader)?),
                _ => it.read_attribute(&name, reader)?,
            }
        }
        Ok(it)
    }

    fn read_attribute(&mut self, name: &str, reader: &mut Reader<'a>) -> Converted<()> {
        match (name, reader.lexer.peek()) {
            ("type", b'"') => self.kind = Some(reader.string()?),
            ("name", b'"') => self.name = Some(reader.string()?),
            ("doc", b'"') => self.doc = Some(reader.string()?),
            ("field", b'"') => self.field = Some(reader.string()?),
            ("optional", _) => self.is_optional = reader.lexer.skip_value()? == "true",
            ("version", _) => self.version = reader.lexer.skip_value()?.parse().ok(),
            ("parameters", b'{') => {
                let mut object = reader.lexer.open()?;
                while let Some(name) = reader.lexer.next_member(&mut object)? {
                    if reader.lexer.peek() != b'"' {
                        return Err(Fault::new("the values of parameters must be strings"));
                    }
                    (self.parameters).push((name.into(), reader.lexer.string()?.into()));
                }
            }
            ("default", _) => self.default = Some(reader.postpone()?),
            _ => drop(reader.lexer.skip_value()?),
        }
        Ok(())
    }

    fn take_type(&mut self) -> Converted<Type> {
        let missing = |member| Fault::new(format!("\"{member}\" is missing or has a wrong type"));
        Ok(match &*self.kind.take().ok_or_else(|| missing("type"))? {
            "array" => Type::Array(self.items.take().ok_or_else(|| missing("items"))?),
            "map" => Type::Map(
                self.keys.take().ok_or_else(|| missing("keys"))?,
                self.values.take().ok_or_else(|| missing("values"))?,
            ),
            "struct" => Type::Struct(self.fields.take().ok_or_else(|| missing("fields"))?),
            word => match PRIMITIVES.iter().find(|(name, _)| *name == word) {
                Some((_, primitive)) => primitive.clone(),
                None => {
                    let words = Vec::from_iter(PRIMITIVES.iter().map(|(name, _)| *name)).join(", ");
                    let word = shorten(word);
                    return Err(Fault::new(format!(
                        "the type {word:?} isn't one of: {words}, array, map, struct"
                    )));
                }
            },
        })
    }

    fn into_schema(mut self, reader: &mut Reader<'a>) -> Converted<Schema> {
        let mut schema = Schema::of(self.take_type()?);
        if self.is_optional {
            schema = schema.optional();
        }
        schema = self.name.into_iter().fold(schema, Schema::with_name);
        schema = self.version.into_iter().fold(schema, Schema::with_version);
        schema = self.doc.into_iter().fold(schema, Schema::with_doc);
        for (name, value) in self.parameters {
            schema = schema.with_parameter(name, value);
        }
        let Some(default) = self.default else {
            return Ok(schema);
        };
        let default = reader
            .resume(default, Some(&schema))
            .map_err(|fault| fault.in_field("default"))?;
        Ok(schema.with_default(default))
    }
}

fn read_fields(reader: &mut Reader<'_>) -> Converted<Vec<Field>> {
    let (mut array, mut fields, mut names) = (reader.lexer.open()?, Vec::new(), HashSet::new());
    while reader.lexer.next_item(&mut array)? {
        let mut members = Members::read(reader)?;
        let name = members.field.take();
        let name = name.ok_or_else(|| Fault::new("each field needs its name in \"field\""))?;
        let schema = match names.insert(name.to_string()) {
            true => members.into_schema(reader),
            false => Err(Fault::new("the struct has two fields of this name")),
        };
        let schema = schema.map_err(|fault| fault.in_field(&name))?;
        fields.push(Field { name, schema });
    }
    Ok(fields)
}
