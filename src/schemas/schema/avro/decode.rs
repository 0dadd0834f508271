//! Turns records in Avro's binary encoding into JSON.
//!
//! Bytes are strings with a character for each byte, as in Avro's specification. [`AvroJson`] says how logical types and
//! the values of unions are written.

use std::fmt::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use klamm_value::{Logical, Scalar};

use super::AvroJson;
use super::binary::{Items, Reader, Token};
use super::json::Json;
use super::place::Place;
use super::readable;
use super::types::{Origin, Record, TypeId, Types};
use crate::SchemaError;
use crate::json::document::write_string;

/// A few bytes can say that an array has billions of `null`. This many values may take no byte.
const EMPTY_VALUES_MAX: usize = 1_000_000;
const INVALID_DECIMAL: &str = "a VariableScaleDecimal must consist of a scale and a value";
const USUAL_JSON_BYTES: usize = 256;

/// Returns the JSON text, without white space. With `interprets`, Kafka Connect's types count as logical types too.
pub fn decode(
    types: &Types,
    root: TypeId,
    bytes: &[u8],
    form: AvroJson,
    interprets: bool,
) -> Result<String, SchemaError> {
    let mut reader = Reader::new(bytes, bytes.len() + EMPTY_VALUES_MAX);
    let mut decoder = Decoder::new(types, &mut reader, form);
    decoder.interprets = interprets;
    decoder.value(root, &Place::ROOT)?;
    let json = decoder.json;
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
    let mut decoder = Decoder::new(types, reader, form);
    decoder.unnamed(id, &Place::ROOT)?;
    Ok(decoder.json)
}

struct Decoder<'a, 'data> {
    types: &'a Types,
    form: AvroJson,
    interprets: bool,
    reader: &'a mut Reader<'data>,
    json: String,
    /// How many members the last object had.
    members: usize,
}

type Done = Result<(), SchemaError>;

impl<'a, 'data> Decoder<'a, 'data> {
    fn new(types: &'a Types, reader: &'a mut Reader<'data>, form: AvroJson) -> Self {
        Decoder {
            types,
            form,
            interprets: false,
            reader,
            json: String::with_capacity(USUAL_JSON_BYTES),
            members: 0,
        }
    }

    fn value(&mut self, id: TypeId, place: &Place<'_>) -> Done {
        let Some(branch) = &self.types.get(id).branch else {
            return self.unnamed(id, place);
        };
        self.json.push('{');
        write_string(branch, &mut self.json);
        self.json.push(':');
        self.unnamed(id, place).map(|()| self.json.push('}'))
    }

    /// Without the name that it has in a reader's union.
    fn unnamed(&mut self, id: TypeId, place: &Place<'_>) -> Done {
        self.reader.begin_value(place)?;
        let known = self.types.get(id);
        match self.reader.token(known, place)? {
            Token::Scalar(value) if self.interprets => self.scalar(value, known.meaning()),
            Token::Record(record)
                if self.interprets && known.meaning() == Some(Logical::BigDecimal) =>
            {
                self.variable_decimal(record, place)?
            }
            Token::Scalar(value) => self.scalar(
                value,
                known.logical().filter(|_| self.form == AvroJson::Readable),
            ),
            Token::Symbol(symbol) => write_string(symbol, &mut self.json),
            Token::Array(part) => self.array(part, place)?,
            Token::Map(part) => self.map(part, place)?,
            Token::Union(branch, branches) => self.union(branch, branches, place)?,
            Token::Record(record) => self.record(record, place)?,
        }
        self.reader.end_value();
        Ok(())
    }

    /// A value that its logical type can't have is still shown, in a form that isn't mistaken for another value.
    fn scalar(&mut self, value: Scalar<'_>, logical: Option<Logical>) {
        if let Some(text) = logical.and_then(|it| readable::print(it, value)) {
            return write_string(&text, &mut self.json);
        }
        match value {
            Scalar::Null => self.json.push_str("null"),
            Scalar::Boolean(is_true) => self.display(is_true),
            Scalar::Integer(number) => self.display(number),
            Scalar::Float(number) => self.float(number, number.into()),
            Scalar::Double(number) => self.float(number, number),
            Scalar::Bytes(bytes) if logical.is_some() => {
                let base64 = BASE64_STANDARD.encode(bytes);
                self.display(format_args!(r#"{{"base64":"{base64}"}}"#));
            }
            Scalar::Bytes(bytes) => self.bytes(bytes),
            Scalar::String(text) => write_string(text, &mut self.json),
        }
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
        let mut items = Items::default();
        while let Some(index) = self.reader.next_item(&mut items, place)? {
            if index > 0 {
                self.json.push(',');
            }
            read(self, index)?;
        }
        Ok(items.count)
    }

    fn record(&mut self, record: &Record, place: &Place<'_>) -> Done {
        self.json.push('{');
        for (index, (name, field)) in record.fields.iter().enumerate() {
            if index > 0 {
                self.json.push(',');
            }
            write_string(name, &mut self.json);
            self.json.push(':');
            match &field.origin {
                Origin::Default(encoded) => {
                    let mut reader = self.reader.of_default(encoded, place)?;
                    let mut inner = Decoder::new(self.types, &mut reader, self.form);
                    inner.interprets = self.interprets;
                    inner.unnamed(field.field_type, place)?;
                    self.json += &inner.json;
                }
                _ => self.value(field.field_type, &place.key(name))?,
            }
        }
        self.json.push('}');
        self.members = record.fields.len();
        Ok(())
    }

    /// Debezium's `VariableScaleDecimal`.
    fn variable_decimal(&mut self, record: &Record, place: &Place<'_>) -> Done {
        let (mut scale, mut unscaled) = (None, None);
        for field in record.fields.values() {
            match self.reader.token(self.types.get(field.field_type), place)? {
                Token::Scalar(Scalar::Integer(number)) => scale = i32::try_from(number).ok(),
                Token::Scalar(bytes @ Scalar::Bytes(_)) => unscaled = Some(bytes),
                _ => return Err(SchemaError::new(INVALID_DECIMAL, "/")),
            }
        }
        let (scale, unscaled) = scale
            .zip(unscaled)
            .ok_or_else(|| SchemaError::new(INVALID_DECIMAL, "/"))?;
        let precision = i32::MAX;
        self.scalar(unscaled, Some(Logical::Decimal { precision, scale }));
        Ok(())
    }

    fn union(&mut self, branch: TypeId, branches: &[TypeId], place: &Place<'_>) -> Done {
        let is_null = |id: &&TypeId| self.types.is_null(**id);
        if self.types.is_null(branch) || self.types.get(branch).branch.is_some() {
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
