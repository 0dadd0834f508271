//! Chooses the member of a union as which a JSON value is read.

use std::borrow::Cow;

use foldhash::HashMap;

use super::ENUM;
use super::special::Special;
use crate::fault::{Converted, Fault};
use crate::logical;
use klamm_connect::{Field, Schema, Type};
use klamm_value::json::Lexer;

/// The first of the members that skip the least of the next value. One that allows anything comes after the others.
pub fn choose_member(mut lexer: Lexer<'_>, members: &[Field]) -> Converted<usize> {
    let sample = Sample::read(&mut lexer)?;
    let ranks = members.iter().enumerate().filter_map(|(index, member)| {
        let is_untyped = matches!(
            Special::of(&member.schema),
            Some(Special::Any | Special::Cut)
        );
        Some((sample.skipped_by(&member.schema)?, is_untyped, index))
    });
    let best = ranks.min().map(|(.., index)| index);
    best.ok_or_else(|| Fault::new("the value fits no member of the union"))
}

/// A value with its nested objects. It is parsed once, however many members the union has.
struct Sample<'a> {
    /// Its JSON, or just the brace for an object.
    text: &'a str,
    members: HashMap<Cow<'a, str>, Sample<'a>>,
    /// The number of members at all levels.
    size: usize,
}

impl<'a> Sample<'a> {
    fn read(lexer: &mut Lexer<'a>) -> Converted<Sample<'a>> {
        let mut members = HashMap::default();
        let text = if lexer.peek() == b'{' {
            let mut object = lexer.open()?;
            while let Some(name) = lexer.next_member(&mut object)? {
                members.insert(name, Sample::read(lexer)?);
            }
            "{"
        } else {
            lexer.skip_value()?
        };
        let size = members.values().map(|member| 1 + member.size).sum();
        Ok(Sample {
            text,
            members,
            size,
        })
    }

    /// How many members are lost if it is read with this schema. `None` if it can't be.
    fn skipped_by(&self, schema: &Schema) -> Option<usize> {
        match (Special::of(schema), schema.kind()) {
            _ if self.text == "null" => Some(0),
            (Some(Special::Union), _) => {
                let members = schema.fields().iter();
                members.filter_map(|it| self.skipped_by(&it.schema)).min()
            }
            _ if !is_possible(schema, self.text) => None,
            (None, Type::Struct(fields)) => {
                let mut skipped = self.size;
                for Field { name, schema } in fields {
                    match self.members.get(&**name) {
                        Some(member) => skipped -= 1 + member.size - member.skipped_by(schema)?,
                        None if schema.is_optional() || schema.default().is_some() => {}
                        None => return None,
                    }
                }
                Some(skipped)
            }
            _ => Some(0),
        }
    }
}

/// Judges by the kind of the JSON value, and by an enum's symbols.
fn is_possible(schema: &Schema, json: &str) -> bool {
    let is_number = json.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    match (Special::of(schema), schema.kind()) {
        (Some(Special::Entries(..)), _) | (None, Type::Array(_)) => json.starts_with('['),
        (Some(_), _) => true,
        (_, Type::Boolean) => json.starts_with(['t', 'f']),
        (_, Type::Float32 | Type::Float64) => is_number,
        (_, Type::Map(..) | Type::Struct(_)) => json.starts_with('{'),
        (_, Type::Bytes) => json.starts_with('"') || (is_number && logical::is_decimal(schema)),
        (_, Type::String) => Lexer::new(json).string().is_ok_and(|text| {
            schema.parameter(ENUM).is_none()
                || schema.parameter(&format!("{ENUM}.{text}")).is_some()
        }),
        _ => json
            .parse()
            .is_ok_and(|number| logical::from_integer(schema, number).is_ok()),
    }
}
