//! Turns records in Avro's binary encoding into JSON.
//!
//! Bytes are strings with a character for each byte, as in Avro's specification. [`AvroJson`] says how logical types and
//! the values of unions are written.

use std::fmt::Write;

use base64::prelude::{Engine, BASE64_STANDARD};

use super::binary::Reader;
use super::json::Json;
use super::logical::Logical;
use super::place::Place;
use super::readable::{self, Underlying};
use super::types::{Kind, Primitive, Record, TypeId, Types};
use super::AvroJson;
use crate::json::document::write_string;
use crate::SchemaError;

/// A few bytes can say that an array has billions of `null`. This many values may take no byte.
const EMPTY_VALUES_MAX: usize = 1_000_000;
const USUAL_JSON_BYTES: usize = 256;

/// Returns the JSON text, without white space.
pub fn decode(
    types: &Types,
    root: TypeId,
    bytes: &[u8],
    form: AvroJson,
) -> Result<String, SchemaError> {
    let mut reader = Reader::new(bytes, bytes.len() + EMPTY_VALUES_MAX);
    let json = next_as_json(types, root, &mut reader, form)?;
    reader.finish()?;
    Ok(json)
}

/// Reads the next value as JSON text.
pub fn next_as_json(
    types: &Types,
    id: TypeId,
    reader: &mut Reader<'_>,
    form: AvroJson,
) -> Result<String, SchemaError> {
    let mut decoder = Decoder {
        types,
        form,
        reader,
        json: String::with_capacity(USUAL_JSON_BYTES),
        members: 0,
    };
    decoder.value(id, &Place::ROOT)?;
    Ok(decoder.json)
}

struct Decoder<'a, 'data> {
    types: &'a Types,
    form: AvroJson,
    reader: &'a mut Reader<'data>,
    json: String,
    /// How many members the last object had.
    members: usize,
}

type Done = Result<(), SchemaError>;

impl Decoder<'_, '_> {
    fn value(&mut self, id: TypeId, place: &Place<'_>) -> Done {
        self.reader.begin_value(place)?;
        let known = self.types.get(id);
        match Logical::of(known).filter(|_| self.form == AvroJson::Readable) {
            Some(logical) => self.logical(logical, &known.kind, place)?,
            None => self.underlying(&known.kind, place)?,
        }
        self.reader.end_value();
        Ok(())
    }

    /// A value that its logical type can't have is still shown, in a form that isn't mistaken for another value.
    fn logical(&mut self, logical: Logical, kind: &Kind, place: &Place<'_>) -> Done {
        let value = match kind {
            Kind::Primitive(Primitive::Int) => Underlying::Number(self.reader.int(place)?.into()),
            Kind::Primitive(Primitive::Long) => Underlying::Number(self.reader.long(place)?),
            Kind::Primitive(Primitive::Bytes) => {
                Underlying::Bytes(self.reader.bytes(place)?.into())
            }
            Kind::Fixed(size) => {
                Underlying::Bytes(self.reader.fixed((*size).into(), place)?.into())
            }
            _ => return self.underlying(kind, place),
        };
        match (readable::print(logical, &value), value) {
            (Some(text), _) => write_string(&text, &mut self.json),
            (None, Underlying::Number(number)) => self.display(number),
            (None, Underlying::Bytes(bytes)) => {
                let base64 = BASE64_STANDARD.encode(bytes);
                self.display(format_args!(r#"{{"base64":"{base64}"}}"#));
            }
        }
        Ok(())
    }

    fn underlying(&mut self, kind: &Kind, place: &Place<'_>) -> Done {
        match kind {
            Kind::Primitive(primitive) => self.primitive(*primitive, place)?,
            Kind::Fixed(size) => {
                let bytes = self.reader.fixed((*size).into(), place)?;
                self.bytes(bytes);
            }
            Kind::Enum(known) => write_string(self.reader.symbol(known, place)?, &mut self.json),
            Kind::Array(part) => self.array(*part, place)?,
            Kind::Map(part) => self.map(*part, place)?,
            Kind::Union(branches) => self.union(branches, place)?,
            Kind::Record(record) => self.record(record, place)?,
        }
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive, place: &Place<'_>) -> Done {
        match primitive {
            Primitive::Null => self.json.push_str("null"),
            Primitive::Boolean => {
                let is_true = self.reader.boolean(place)?;
                self.display(is_true);
            }
            Primitive::Int => {
                let number = self.reader.int(place)?;
                self.display(number);
            }
            Primitive::Long => {
                let number = self.reader.long(place)?;
                self.display(number);
            }
            Primitive::Float => {
                let number = self.reader.float(place)?;
                self.float(number, number.into());
            }
            Primitive::Double => {
                let number = self.reader.double(place)?;
                self.float(number, number);
            }
            Primitive::Bytes => {
                let bytes = self.reader.bytes(place)?;
                self.bytes(bytes);
            }
            Primitive::String => {
                let text = self.reader.string(place)?;
                write_string(text, &mut self.json);
            }
        }
        Ok(())
    }

    fn array(&mut self, part: TypeId, place: &Place<'_>) -> Done {
        self.json.push('[');
        self.blocks(place, |decoder, index| {
            decoder.value(part, &place.index(index))
        })?;
        self.json.push(']');
        Ok(())
    }

    fn map(&mut self, part: TypeId, place: &Place<'_>) -> Done {
        self.json.push('{');
        let members = self.blocks(place, |decoder, _| {
            let key = decoder.reader.string(place)?;
            write_string(key, &mut decoder.json);
            decoder.json.push(':');
            decoder.value(part, &place.key(key))
        })?;
        self.json.push('}');
        self.members = members;
        Ok(())
    }

    /// Reads the parts of an array or a map, which come in blocks. Returns how many there are.
    fn blocks(
        &mut self,
        place: &Place<'_>,
        mut read: impl FnMut(&mut Self, usize) -> Done,
    ) -> Result<usize, SchemaError> {
        let mut index = 0;
        while let Some(count) = self.reader.block(place)? {
            for _ in 0..count {
                if index > 0 {
                    self.json.push(',');
                }
                read(self, index)?;
                index += 1;
            }
        }
        Ok(index)
    }

    fn record(&mut self, record: &Record, place: &Place<'_>) -> Done {
        self.json.push('{');
        for (index, (name, field)) in record.fields.iter().enumerate() {
            if index > 0 {
                self.json.push(',');
            }
            write_string(name, &mut self.json);
            self.json.push(':');
            self.value(field.field_type, &place.key(name))?;
        }
        self.json.push('}');
        self.members = record.fields.len();
        Ok(())
    }

    fn union(&mut self, branches: &[TypeId], place: &Place<'_>) -> Done {
        let branch = self.reader.branch(branches, place)?;
        let is_null = |id: &&TypeId| self.types.is_null(**id);
        if self.types.is_null(branch) {
            return self.value(branch, place);
        }
        let nulls = branches.iter().filter(is_null).count();
        let mut name = String::from("{");
        write_string(self.types.get(branch).full_name(), &mut name);
        name.push(':');
        let start = self.json.len();
        self.value(branch, place)?;
        // An object with this name as its only key would be mistaken for the form with the name.
        let looks_named = || self.members == 1 && self.json[start..].starts_with(&name);
        if self.form == AvroJson::Standard || branches.len() > nulls + 1 || looks_named() {
            self.json.insert_str(start, &name);
            self.json.push('}');
        }
        Ok(())
    }

    fn display(&mut self, number: impl std::fmt::Display) {
        // Writing to a string never fails.
        let _ = write!(self.json, "{number}");
    }

    /// JSON has no words for the numbers that aren't finite, so Avro uses strings.
    fn float(&mut self, number: impl std::fmt::Debug, value: f64) {
        match value.is_finite() {
            true => self.display(format_args!("{number:?}")),
            false => Json::Double(value).write(&mut self.json),
        }
    }

    fn bytes(&mut self, bytes: &[u8]) {
        let text: String = bytes.iter().copied().map(char::from).collect();
        write_string(&text, &mut self.json);
    }
}
