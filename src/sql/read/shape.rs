//! [`Shape`]: infers types from JSON that has no schema.

use indexmap::IndexMap;
use klamm_converters::Converted;
use klamm_sql_data::{DECIMAL_DIGITS_MAX, Field, TimeKind, Type};
use klamm_value::json::Lexer;

use super::json::{EXACT_INTEGER_MAX, iso_timestamp};
use super::{DEPTH_MAX, FIELDS_MAX};

pub type Members = IndexMap<String, Shape>;

/// What the JSON values in one place have in common.
#[derive(Default)]
pub enum Shape {
    #[default]
    Null,
    Boolean,
    Number {
        largest_integer: u128,
        has_fraction: bool,
    },
    /// Its kind is `None` if only some have an offset.
    Timestamp(Option<TimeKind>),
    Array(Box<Shape>),
    Object(Members),
    Anything,
}

pub fn add_members(members: &mut Members, lexer: &mut Lexer<'_>, depth: usize) -> Converted<()> {
    let mut object = lexer.open()?;
    while let Some(name) = lexer.next_member(&mut object)? {
        match members.get_mut(&*name) {
            Some(shape) => shape.add(lexer, depth + 1)?,
            None => members
                .entry(name.into())
                .or_default()
                .add(lexer, depth + 1)?,
        }
    }
    Ok(())
}

impl Shape {
    fn add(&mut self, lexer: &mut Lexer<'_>, depth: usize) -> Converted<()> {
        if lexer.skip_word("null") {
            return Ok(());
        }
        if let Shape::Null = self {
            *self = match lexer.peek() {
                b't' | b'f' => Shape::Boolean,
                b'-' | b'0'..=b'9' => Shape::Number {
                    largest_integer: 0,
                    has_fraction: false,
                },
                b'"' => Shape::Timestamp(Some(time_kind(&lexer.clone().string()?))),
                b'[' if depth < DEPTH_MAX => Shape::Array(Box::default()),
                b'{' if depth < DEPTH_MAX => Shape::Object(Members::new()),
                _ => Shape::Anything,
            };
        }
        match (&mut *self, lexer.peek()) {
            (Shape::Boolean, b't' | b'f') => _ = lexer.boolean()?,
            (
                Shape::Number {
                    largest_integer,
                    has_fraction,
                },
                b'-' | b'0'..=b'9',
            ) => match lexer.number()? {
                number if number.is_integer => {
                    // One less for a negative number, since types hold one more of those.
                    let size = number
                        .text
                        .parse()
                        .map_or(u128::MAX, |it: i128| it.max(!it) as u128);
                    *largest_integer = size.max(*largest_integer);
                }
                _ => *has_fraction = true,
            },
            (Shape::Timestamp(kind), b'"') if iso_timestamp(&lexer.clone().string()?).is_some() => {
                let found = time_kind(&lexer.string()?);
                *kind = kind.filter(|it| *it == found);
            }
            (Shape::Array(item), b'[') => {
                let mut array = lexer.open()?;
                while lexer.next_item(&mut array)? {
                    item.add(lexer, depth + 1)?;
                }
            }
            (Shape::Object(members), b'{') if members.len() <= FIELDS_MAX => {
                add_members(members, lexer, depth)?
            }
            _ => {
                *self = Shape::Anything;
                lexer.skip_value()?;
            }
        }
        Ok(())
    }

    fn has_large_integers(&self) -> bool {
        match self {
            Shape::Number {
                largest_integer, ..
            } => *largest_integer >= EXACT_INTEGER_MAX,
            Shape::Array(item) => item.has_large_integers(),
            _ => false,
        }
    }

    pub fn into_type(self) -> Type {
        match self {
            Shape::Null => Type::Unknown,
            Shape::Timestamp(_) => Type::Timestamp,
            Shape::Boolean => Type::Boolean,
            Shape::Number {
                largest_integer,
                has_fraction,
            } => match has_fraction {
                true if largest_integer < EXACT_INTEGER_MAX => Type::Double,
                false if largest_integer <= i64::MAX as u128 => Type::Bigint,
                false if largest_integer < 10_u128.pow(DECIMAL_DIGITS_MAX.into()) - 1 => {
                    Type::Decimal(DECIMAL_DIGITS_MAX, 0)
                }
                _ => Type::Text,
            },
            Shape::Array(item) => Type::List(item.into_type().into()),
            Shape::Object(members) if members.len() <= FIELDS_MAX => {
                Type::of_fields(members.into_iter().map(|(name, shape)| Field {
                    is_inferred: true,
                    has_large_integers: shape.has_large_integers(),
                    time_kind: match shape {
                        Shape::Timestamp(kind) => kind,
                        _ => None,
                    },
                    ..Field::new(name, shape.into_type())
                }))
            }
            _ => Type::Text,
        }
    }
}

fn time_kind(text: &str) -> TimeKind {
    let mut time = text.bytes().skip("2026-01-31T".len());
    match time.all(|it| it.is_ascii_digit() || b":.,".contains(&it)) {
        true => TimeKind::Local,
        false => TimeKind::Instant,
    }
}
