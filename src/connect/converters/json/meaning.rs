//! What the numbers and the base64 in a connector's JSON mean, for readers that aren't connectors.

use std::ops::Range;

use klamm_connect::{Schema, Type};
use klamm_value::json::Lexer;
use klamm_value::{Decimal, Logical, Scalar, Typed};

use super::read::base64;
use crate::Converted;

/// The schema of a struct's field with this name, or of the items of an array or a map.
pub fn part_of<'a>(schema: &'a Schema, name: &str) -> Option<&'a Schema> {
    match schema.kind() {
        Type::Array(items) | Type::Map(_, items) => Some(items),
        _ => Some(&schema.fields()[schema.field_index(name)?].schema),
    }
}

/// Reads the next value, which has this logical type. `None` unless it is a valid decimal or a finite time.
pub fn read_logical(lexer: &mut Lexer<'_>, logical: Logical) -> Converted<Option<Typed>> {
    Ok(match (lexer.peek(), logical) {
        (b'"', Logical::Decimal { .. }) => logical.read(Scalar::Bytes(&base64(&lexer.string()?)?)),
        (b'"', _) => logical.read(Scalar::String(&lexer.string()?)),
        (b'{', Logical::BigDecimal) => read_variable_decimal(lexer)?.map(Typed::Decimal),
        (_, Logical::Decimal { .. }) => lexer.skip_value()?.parse().ok().map(Typed::Decimal),
        _ => (lexer.skip_value()?.parse().ok()).and_then(|it| logical.read(Scalar::Integer(it))),
    })
}

fn read_variable_decimal(lexer: &mut Lexer<'_>) -> Converted<Option<Decimal>> {
    let (mut object, mut scale, mut unscaled) = (lexer.open()?, None, Vec::new());
    while let Some(name) = lexer.next_member(&mut object)? {
        match (&*name, lexer.peek()) {
            ("scale", _) => scale = lexer.skip_value()?.parse().ok(),
            ("value", b'"') => unscaled = base64(&lexer.string()?)?,
            _ => lexer.discard_value()?,
        }
    }
    Ok(scale
        .filter(|_| !unscaled.is_empty())
        .and_then(|it| Decimal::from_bytes(&unscaled, it).ok()))
}

/// The JSON with each decimal and time as a string that people can read.
pub fn interpret_json(json: &str, schema: &Schema) -> Converted<String> {
    let (mut interpreted, mut copied_to) = (String::with_capacity(json.len()), 0);
    find_logical(&mut Lexer::new(json), Some(schema), &mut |place, text| {
        interpreted.extend([&json[copied_to..place.start], "\"", text, "\""]);
        copied_to = place.end;
    })?;
    Ok(interpreted + &json[copied_to..])
}

fn find_logical(
    lexer: &mut Lexer<'_>,
    schema: Option<&Schema>,
    found: &mut impl FnMut(Range<usize>, &str),
) -> Converted<()> {
    let Some(schema) = schema else {
        return Ok(lexer.discard_value()?);
    };
    match (lexer.peek(), schema.kind(), schema.meaning()) {
        (_, _, Some(logical)) => {
            let start = lexer.position();
            if let Some(text) = read_logical(lexer, logical)?.and_then(|it| logical.print(&it)) {
                found(start..lexer.position(), &text);
            }
        }
        (b'{', ..) => {
            let mut object = lexer.open()?;
            while let Some(name) = lexer.next_member(&mut object)? {
                find_logical(lexer, part_of(schema, &name), found)?;
            }
        }
        (b'[', Type::Array(items), _) => {
            let mut array = lexer.open()?;
            while lexer.next_item(&mut array)? {
                find_logical(lexer, Some(items), found)?;
            }
        }
        _ => lexer.discard_value()?,
    }
    Ok(())
}
