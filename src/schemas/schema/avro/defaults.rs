//! Checks that the defaults of fields fit their types.

use super::json::Json;
use super::place::shorten;
use super::types::{Kind, Primitive, Type, TypeId, Types};
use crate::SchemaError;
use std::collections::HashMap;

/// A field with a default.
pub struct Place {
    pub record: TypeId,
    /// The position of the field in the record.
    pub field: usize,
    /// Where the default is in the text.
    pub place: String,
}

/// Values are compared with types so many times for a text of any kind that people write. Unions of similar records within
/// each other could need a time that doubles with each level.
const MAX_STEPS: usize = 5_000_000;

/// A default can need those of other records. Java's stack ends at some thousand of them.
const MAX_DEPTH: usize = 1000;

/// Checks the defaults at these places.
pub fn check(types: &Types, places: &[Place]) -> Result<(), SchemaError> {
    let mut checker = Checker {
        types,
        known: HashMap::new(),
        steps: 0,
        depth: 0,
    };
    for it in places {
        let message = match checker.field_fits(it.record, it.field) {
            Ok(true) => continue,
            Ok(false) => does_not_fit(types, it.record, it.field),
            Err(message) => message.to_owned(),
        };
        return Err(SchemaError::new(message, &it.place));
    }
    Ok(())
}

/// Java takes strings such as `"NaN"` for the numbers that JSON doesn't have, and for others too.
pub fn as_number(default: Json, field_type: &Type) -> Json {
    let is_float = matches!(
        field_type.kind,
        Kind::Primitive(Primitive::Float | Primitive::Double)
    );
    let number = default.as_text().filter(|_| is_float).and_then(|text| {
        let text = text.trim();
        let is_word = text.ends_with("NaN") || text.ends_with("Infinity");
        let has_digits = text.contains(|c: char| c.is_ascii_digit());
        (is_word || has_digits).then(|| text.parse().ok()).flatten()
    });
    number.map_or(default, Json::Double)
}

/// The name, the type and the default of a record's field, if it has a default.
fn default_of(types: &Types, record: TypeId, index: usize) -> Option<(&str, TypeId, &Json)> {
    let Kind::Record(record) = &types.get(record).kind else {
        return None;
    };
    let (name, field) = record.fields.get_index(index)?;
    Some((name, field.field_type, field.default.as_ref()?))
}

fn does_not_fit(types: &Types, record: TypeId, index: usize) -> String {
    let Some((name, field_type, default)) = default_of(types, record, index) else {
        return String::new();
    };
    let (field_type, default) = (types.get(field_type).full_name(), default.kind());
    shorten(format!(
        "the default of the field {name:?} is {default}, which doesn't match its type, {field_type}"
    ))
}

struct Checker<'t> {
    types: &'t Types,
    /// The fields whose defaults fit or don't. `None` while that is found out.
    known: HashMap<(TypeId, usize), Option<bool>>,
    steps: usize,
    depth: usize,
}

type Fits = Result<bool, &'static str>;

impl Checker<'_> {
    /// False also for a field without a default.
    fn field_fits(&mut self, record: TypeId, index: usize) -> Fits {
        match self.known.get(&(record, index)) {
            Some(Some(fits)) => return Ok(*fits),
            Some(None) => return Err("the default is infinitely recursive"),
            None => {}
        }
        let Some((_, field_type, default)) = default_of(self.types, record, index) else {
            return Ok(false);
        };
        self.known.insert((record, index), None);
        let fits = self.fits(default, field_type)?;
        self.known.insert((record, index), Some(fits));
        Ok(fits)
    }

    fn fits(&mut self, value: &Json, id: TypeId) -> Fits {
        self.steps += 1;
        if self.steps > MAX_STEPS || self.depth > MAX_DEPTH {
            return Err("the default is too complex");
        }
        self.depth += 1;
        let fits = self.fits_kind(value, id);
        self.depth -= 1;
        fits
    }

    fn fits_kind(&mut self, value: &Json, id: TypeId) -> Fits {
        match (&self.types.get(id).kind, value) {
            (Kind::Primitive(primitive), _) => Ok(fits_primitive(value, *primitive)),
            // Java checks neither the length nor the symbol.
            (Kind::Fixed(_) | Kind::Enum(_), Json::Text(_)) => Ok(true),
            (Kind::Array(part), Json::Array(elements)) => self.all_fit(elements, *part),
            (Kind::Map(part), Json::Object(members)) => self.all_fit(members.values(), *part),
            (Kind::Union(branches), _) => {
                for branch in branches {
                    if self.fits(value, *branch)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            (Kind::Record(record), Json::Object(members)) => {
                for (index, (name, field)) in record.fields.iter().enumerate() {
                    let fits = match members.get(name) {
                        Some(value) => self.fits(value, field.field_type)?,
                        None => self.field_fits(id, index)?,
                    };
                    if !fits {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    fn all_fit<'v>(&mut self, values: impl IntoIterator<Item = &'v Json>, part: TypeId) -> Fits {
        for value in values {
            if !self.fits(value, part)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

pub fn fits_primitive(value: &Json, primitive: Primitive) -> bool {
    match primitive {
        Primitive::Null => matches!(value, Json::Null),
        Primitive::Boolean => matches!(value, Json::Bool(_)),
        Primitive::Int => value.as_i32().is_some(),
        Primitive::Long => matches!(value, Json::Integer(_)),
        Primitive::Float | Primitive::Double => value.is_number(),
        Primitive::Bytes | Primitive::String => value.as_text().is_some(),
    }
}
