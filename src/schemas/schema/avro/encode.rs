//! Turns JSON into Avro's binary encoding.
//!
//! It takes the forms that [`super::decode`] writes, and those that people write by hand: the type of a union's value may
//! be left out, and so may fields with a default.

use std::mem;

use super::AvroJson;
use super::defaults::fits_primitive;
use super::json::{Json, Properties};
use super::logical;
use super::place::Place;
use super::readable::{self, Underlying};
use super::types::{Kind, Primitive, Record, Type, TypeId, Types};
use crate::SchemaError;
use klamm_model::plural;
use klamm_wire::varint;

/// Defaults of a recursive type may contain each other without end.
const MAX_DEPTH: usize = 500;

/// Defaults that contain each other may double with each level. These limits apply while one is written.
const MAX_DEFAULT_VALUES: usize = 2_000_000;
const MAX_BYTES_WITH_DEFAULTS: usize = 128 << 20;

/// Returns the bytes of a value that fits the type.
pub fn encode(
    types: &Types,
    root: TypeId,
    value: &Json,
    form: AvroJson,
) -> Result<Vec<u8>, SchemaError> {
    let mut encoder = Encoder {
        types,
        form,
        bytes: Vec::new(),
        depth: 0,
        is_in_default: false,
        default_values: 0,
    };
    encoder.value(root, value, &Place::ROOT)?;
    Ok(encoder.bytes)
}

struct Encoder<'a> {
    types: &'a Types,
    form: AvroJson,
    bytes: Vec<u8>,
    depth: usize,
    is_in_default: bool,
    default_values: usize,
}

type Done = Result<(), SchemaError>;

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, value: &Json, place: &Place<'_>) -> Done {
        if self.depth == MAX_DEPTH {
            return Err(place.error(format!(
                "values are nested more than {MAX_DEPTH} levels deep"
            )));
        }
        if self.is_in_default {
            self.default_values += 1;
            if self.default_values > MAX_DEFAULT_VALUES
                || self.bytes.len() > MAX_BYTES_WITH_DEFAULTS
            {
                return Err(place.error("the defaults expand to too many values".to_owned()));
            }
        }
        self.depth += 1;
        let known = self.types.get(id);
        match self.logical(known, value) {
            Some(parsed) => match (parsed.map_err(|reason| place.error(reason))?, &known.kind) {
                (Underlying::Number(number), _) => varint::append(&mut self.bytes, number),
                (Underlying::Bytes(bytes), Kind::Fixed(_)) => self.bytes.extend(&*bytes),
                (Underlying::Bytes(bytes), _) => self.sized(&bytes),
            },
            None => self.underlying(id, value, place)?,
        }
        self.depth -= 1;
        Ok(())
    }

    /// What is stored for a value of a logical type, or why it doesn't fit. `None` if no logical type applies.
    fn logical(&self, known: &Type, value: &Json) -> Option<Result<Underlying<'static>, String>> {
        if self.form != AvroJson::Readable {
            return None;
        }
        if logical::is_invalid_decimal(known) {
            let reason = "the schema's precision or scale isn't valid for this decimal, so readers see only bytes";
            return Some(Err(reason.to_owned()));
        }
        Some(readable::parse(known.logical()?, &known.kind, value))
    }

    fn underlying(&mut self, id: TypeId, value: &Json, place: &Place<'_>) -> Done {
        let types = self.types;
        match (&types.get(id).kind, value) {
            (Kind::Primitive(primitive), _) => {
                let written = self.primitive(*primitive, value);
                written.ok_or_else(|| self.mismatch(id, value, place))?;
            }
            (Kind::Fixed(size), Json::Text(text)) => {
                let bytes = latin1(text).ok_or_else(|| self.mismatch(id, value, place))?;
                if i32::try_from(bytes.len()) != Ok(*size) {
                    let (size, has) = (plural(size, "byte"), bytes.len());
                    return Err(place.error(format!("expected {size}, found {has}")));
                }
                self.bytes.extend(bytes);
            }
            (Kind::Enum(symbols), Json::Text(symbol)) => {
                let index = symbols.symbols.get_index_of(symbol);
                let index =
                    index.ok_or_else(|| place.error(format!("there is no symbol {symbol:?}")))?;
                varint::append(&mut self.bytes, index as i64);
            }
            (Kind::Array(part), Json::Array(elements)) => {
                self.block(elements.len());
                for (index, element) in elements.iter().enumerate() {
                    self.value(*part, element, &place.index(index))?;
                }
                self.end(elements.len());
            }
            (Kind::Map(part), Json::Object(members)) => {
                self.block(members.len());
                for (key, member) in members.iter() {
                    self.sized(key.as_bytes());
                    self.value(*part, member, &place.key(key))?;
                }
                self.end(members.len());
            }
            (Kind::Record(record), Json::Object(members)) => self.record(record, members, place)?,
            (Kind::Union(branches), _) => {
                let (index, value) = self
                    .branch(branches, value)
                    .ok_or_else(|| self.mismatch(id, value, place))?;
                varint::append(&mut self.bytes, index as i64);
                self.value(branches[index], value, place)?;
            }
            _ => return Err(self.mismatch(id, value, place)),
        }
        Ok(())
    }

    fn mismatch(&self, id: TypeId, value: &Json, place: &Place<'_>) -> SchemaError {
        let expected = match &self.types.get(id).kind {
            Kind::Union(branches) => {
                let names = branches.iter().map(|id| self.types.get(*id).full_name());
                format!("one of {}", names.collect::<Vec<_>>().join(", "))
            }
            _ => self.types.get(id).full_name().to_owned(),
        };
        let found = match (&self.types.get(id).kind, value) {
            (Kind::Primitive(Primitive::Float | Primitive::Double), _) if value.is_number() => {
                "a number out of range"
            }
            (
                Kind::Primitive(Primitive::Int | Primitive::Long),
                Json::Integer(_) | Json::BigInteger(_),
            ) => "an integer out of range",
            (Kind::Primitive(Primitive::Bytes) | Kind::Fixed(_), Json::Text(_)) => {
                "a character above U+00FF, which doesn't fit in a byte"
            }
            _ => value.kind(),
        };
        place.error(format!("expected {expected}, found {found}"))
    }

    /// `None` if the value doesn't fit.
    fn primitive(&mut self, primitive: Primitive, value: &Json) -> Option<()> {
        match (primitive, value) {
            (Primitive::Null, Json::Null) => {}
            (Primitive::Boolean, Json::Bool(value)) => self.bytes.push(u8::from(*value)),
            (Primitive::Int, _) => varint::append(&mut self.bytes, value.as_i32()?.into()),
            (Primitive::Long, Json::Integer(number)) => varint::append(&mut self.bytes, *number),
            (Primitive::Float, _) => self.bytes.extend(float(value)?.to_le_bytes()),
            (Primitive::Double, _) => self.bytes.extend(double(value)?.to_le_bytes()),
            (Primitive::Bytes, Json::Text(text)) => self.sized(&latin1(text)?),
            (Primitive::String, Json::Text(text)) => self.sized(text.as_bytes()),
            _ => return None,
        }
        Some(())
    }

    fn record(&mut self, record: &Record, members: &Properties, place: &Place<'_>) -> Done {
        if let Some(unknown) = members.keys().find(|key| !record.fields.contains_key(*key)) {
            return Err(place.error(format!("there is no field {unknown:?}")));
        }
        for (name, field) in &record.fields {
            match (members.get(name), &field.default) {
                (Some(value), _) => self.value(field.field_type, value, &place.key(name))?,
                (None, Some(default)) => {
                    // Schemas give the defaults of logical types as they are stored.
                    let form = mem::replace(&mut self.form, AvroJson::Standard);
                    let was_in_default = mem::replace(&mut self.is_in_default, true);
                    self.value(field.field_type, default, &place.key(name))?;
                    (self.form, self.is_in_default) = (form, was_in_default);
                }
                (None, None) => return Err(place.error(format!("the field {name:?} is missing"))),
            }
        }
        Ok(())
    }

    /// The branch that the value names, or else the first that holds it unchanged, or else the first that it fits. With it
    /// the value without the name.
    fn branch<'v>(&self, branches: &[TypeId], value: &'v Json) -> Option<(usize, &'v Json)> {
        if let Json::Object(members) = value
            && let (1, Some((name, inner))) = (members.len(), members.first())
        {
            let is_named = |id: &TypeId| self.types.get(*id).full_name() == name;
            if let Some(index) = branches.iter().position(is_named) {
                return Some((index, inner));
            }
        }
        let fits = |id: &TypeId| self.may_fit(*id, value);
        let keeps = |id: &TypeId| fits(id) && !is_changed_by(&self.types.get(*id).kind, value);
        let index = (branches.iter().position(keeps))
            .or_else(|| branches.iter().position(fits))
            .or_else(|| self.only_candidate(branches, value))?;
        Some((index, value))
    }

    /// The only type of a union besides `null`. Its own error says best why a value doesn't fit.
    fn only_candidate(&self, branches: &[TypeId], value: &Json) -> Option<usize> {
        let mut others = (0..branches.len()).filter(|index| !self.types.is_null(branches[*index]));
        others
            .next()
            .filter(|_| others.next().is_none() && *value != Json::Null)
    }

    /// Whether the value has the form of this type, without a look at what it contains.
    fn may_fit(&self, id: TypeId, value: &Json) -> bool {
        let known = self.types.get(id);
        if let Some(parsed) = self.logical(known, value) {
            return parsed.is_ok();
        }
        match (&known.kind, value) {
            (Kind::Primitive(Primitive::Float), _) => float(value).is_some(),
            (Kind::Primitive(Primitive::Double), _) => double(value).is_some(),
            (Kind::Primitive(Primitive::Bytes), Json::Text(text)) => latin1(text).is_some(),
            (Kind::Primitive(primitive), _) => fits_primitive(value, *primitive),
            (Kind::Fixed(size), Json::Text(text)) => {
                latin1(text).is_some_and(|bytes| i32::try_from(bytes.len()) == Ok(*size))
            }
            (Kind::Enum(known), Json::Text(symbol)) => known.symbols.contains(symbol),
            (Kind::Array(_), Json::Array(_)) | (Kind::Map(_), Json::Object(_)) => true,
            (Kind::Record(record), Json::Object(members)) => {
                let is_given = |(name, field): (&String, &super::types::Field)| {
                    members.contains_key(name) || field.default.is_some()
                };
                members.keys().all(|key| record.fields.contains_key(key))
                    && record.fields.iter().all(is_given)
            }
            _ => false,
        }
    }

    fn sized(&mut self, bytes: &[u8]) {
        varint::append(&mut self.bytes, bytes.len() as i64);
        self.bytes.extend(bytes);
    }

    fn block(&mut self, count: usize) {
        varint::append(&mut self.bytes, count as i64);
    }

    /// After the last block comes an empty one.
    fn end(&mut self, count: usize) {
        if count > 0 {
            self.block(0);
        }
    }
}

/// Whether this type would round a number, or turn a word such as "NaN" into one.
fn is_changed_by(kind: &Kind, value: &Json) -> bool {
    let stored = match kind {
        // By the digits that it is printed with.
        Kind::Primitive(Primitive::Float) => {
            float(value).and_then(|it| it.to_string().parse().ok())
        }
        Kind::Primitive(Primitive::Double) => double(value),
        _ => return false,
    };
    match value {
        Json::Text(_) => true,
        Json::Integer(number) => stored.map(|it: f64| it as i128) != Some((*number).into()),
        _ => stored != double(value),
    }
}

/// `None` also for a number that would become infinite.
fn float(value: &Json) -> Option<f32> {
    let wide = double(value)?;
    let narrow = match value {
        // Rounding twice can give another number.
        Json::Fraction(digits) => digits.parse().ok()?,
        _ => wide as f32,
    };
    (narrow.is_finite() == wide.is_finite()).then_some(narrow)
}

/// `None` also for a number that would become infinite.
fn double(value: &Json) -> Option<f64> {
    match value {
        Json::Integer(number) => Some(*number as f64),
        Json::BigInteger(digits) | Json::Fraction(digits) => digits
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite()),
        Json::Double(number) => Some(*number),
        Json::Text(word) => match &**word {
            "NaN" => Some(f64::NAN),
            "Infinity" => Some(f64::INFINITY),
            "-Infinity" => Some(f64::NEG_INFINITY),
            _ => None,
        },
        _ => None,
    }
}

/// The bytes that a string stands for, with a character for each.
fn latin1(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|c| u8::try_from(c).ok()).collect()
}
