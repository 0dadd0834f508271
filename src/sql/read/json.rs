//! Reads JSON objects as rows.

use std::sync::LazyLock;

use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::compute::kernels::cast_utils::{Parser, parse_decimal, string_to_datetime};
use datafusion::arrow::datatypes::{Date32Type, Decimal128Type, Time64MicrosecondType};
use indexmap::IndexMap;
use klamm_connect::{Schema, Type as Stored};
use klamm_converters::{Converted, Fault, base64, part_of, read_logical};
use klamm_sql_data::{Field, Struct, Type, Value, parse_interval};
use klamm_value::json::Lexer;

use super::logical;

/// A double holds all integers up to here.
pub const EXACT_INTEGER_MAX: u128 = 1 << 53;
const ADVICE: &str = "use --sample all, or declare the column as in FROM topic AS t (name TYPE)";

/// The members that a topic's records are known to have, in their usual order. Comparing the text with the name that should be next
/// is much faster than reading a name and looking it up.
pub struct KnownMembers(IndexMap<String, Member, foldhash::fast::RandomState>);

struct Member {
    name_and_colon: Vec<u8>,
    /// `None` if the query doesn't read it.
    column: Option<usize>,
}

impl KnownMembers {
    pub fn new(all: &Struct, read: &Struct) -> KnownMembers {
        let member = |Field { name, .. }: &Field| {
            let member = Member {
                name_and_colon: format!("{}:", serde_json::json!(name)).into(),
                column: read.find(name, 0),
            };
            (name.clone(), member)
        };
        KnownMembers(all.fields.iter().map(member).collect())
    }
}

/// With `has_schema`, unknown members are skipped, even for `SELECT *`. `connect` is the schema of a connector's record.
pub fn read<'a>(
    text: &'a str,
    fields: &Struct,
    members: &KnownMembers,
    has_schema: bool,
    connect: Option<&Schema>,
    row: &mut [Value<'a>],
) -> Converted<()> {
    let mut reader = Reader {
        lexer: Lexer::new(text),
        allows_unknown: has_schema,
    };
    match reader.lexer.peek() {
        b'{' => reader.record(fields, members, connect, row)?,
        // An empty line, or a tombstone as some serialisers write it.
        _ if reader.lexer.rest().is_empty() || reader.lexer.skip_word("null") => {}
        _ => return Err(Fault::new("the value isn't a JSON object")),
    }
    Ok(reader.lexer.end()?)
}

/// Whether a row has an integer that a double can't hold, in a field that isn't known to have any.
pub fn has_new_large_integer(values: &[Value<'_>], of: &Struct) -> bool {
    fn is_in(value: &Value<'_>, kind: &Type) -> bool {
        match (value, kind) {
            (Value::Integer(it), Type::Bigint) => u128::from(it.unsigned_abs()) > EXACT_INTEGER_MAX,
            (Value::List(items), Type::List(kind)) => items.iter().any(|it| is_in(it, kind)),
            (Value::List(values), Type::Struct(of)) => has_new_large_integer(values, of),
            _ => false,
        }
    }
    let mut fields = values.iter().zip(&of.fields);
    fields.any(|(value, it)| it.is_inferred && !it.has_large_integers && is_in(value, &it.kind))
}

/// JSON as a value of [`Type::Text`], in which a string has no quotes.
pub fn unquoted(json: String) -> Value<'static> {
    without_quotes(json).map_or(Value::Null, Value::text)
}

/// `None` for null.
pub fn without_quotes(json: String) -> Option<String> {
    serde_json::from_str(&json).unwrap_or(Some(json))
}

struct Reader<'a> {
    lexer: Lexer<'a>,
    allows_unknown: bool,
}

impl<'a> Reader<'a> {
    fn record(
        &mut self,
        of: &Struct,
        KnownMembers(known): &KnownMembers,
        connect: Option<&Schema>,
        row: &mut [Value<'a>],
    ) -> Converted<()> {
        let (mut object, mut next) = (self.lexer.open()?, 0);
        loop {
            for (name, member) in &known[next..] {
                if !self.lexer.skip_name(&mut object, &member.name_and_colon) {
                    break;
                }
                self.member(of, member.column, name, connect, row)?;
                next += 1;
            }
            let Some(name) = self.lexer.next_member(&mut object)? else {
                return Ok(());
            };
            let column = match known.get_full(&*name) {
                Some((index, _, member)) => {
                    next = index + 1;
                    member.column
                }
                None => self.find(of, &name, 0)?,
            };
            self.member(of, column, &name, connect, row)?;
        }
    }

    fn object(
        &mut self,
        of: &Struct,
        connect: Option<&Schema>,
        row: &mut [Value<'a>],
    ) -> Converted<()> {
        let (mut object, mut next) = (self.lexer.open()?, 0);
        while let Some(name) = self.lexer.next_member(&mut object)? {
            let column = self.find(of, &name, next)?;
            self.member(of, column, &name, connect, row)?;
            next = column.map_or(next, |index| index + 1);
        }
        Ok(())
    }

    /// Fails if there is no such field, and the result would silently lack its value.
    fn find(&mut self, of: &Struct, name: &str, expected: usize) -> Converted<Option<usize>> {
        match of.find(name, expected) {
            None if of.is_closed && !self.allows_unknown && self.lexer.peek() != b'n' => {
                let reason =
                    format!("it isn't among the columns: name those that you need, {ADVICE}");
                Err(Fault::new(reason).in_field(name))
            }
            column => Ok(column),
        }
    }

    #[inline(always)]
    fn member(
        &mut self,
        of: &Struct,
        column: Option<usize>,
        name: &str,
        parent: Option<&Schema>,
        row: &mut [Value<'a>],
    ) -> Converted<()> {
        let Some(index) = column else {
            return Ok(self.lexer.discard_value()?);
        };
        let field = &of.fields[index];
        if parent.is_none() {
            match field.kind {
                Type::Text if let Some(text) = self.lexer.plain_string() => {
                    row[index] = Value::text(text);
                    return Ok(());
                }
                Type::Bigint if let Some(number) = self.lexer.natural_number() => {
                    row[index] = Value::Integer(number);
                    return Ok(());
                }
                _ => {}
            }
        }
        let connect = parent.and_then(|it| part_of(it, name));
        row[index] = (self.value(&field.kind, field.is_inferred, connect))
            .map_err(|it| it.in_field(&field.name))?;
        Ok(())
    }

    /// Reads the next value if the connector's schema gives it a meaning that plain JSON lacks.
    fn encoded(&mut self, kind: &Type, schema: &Schema) -> Converted<Option<Value<'a>>> {
        let meaning = schema.meaning().filter(|it| logical::applies(*it, kind));
        Ok(match (self.lexer.peek(), schema.kind(), meaning) {
            (b'"', Stored::Bytes, _) if *kind == Type::Bytes => {
                Some(Value::bytes(&base64(&self.lexer.string()?)?))
            }
            (b'n', ..) | (.., None) => None,
            (.., Some(meaning)) => Some(logical::convert(
                read_logical(&mut self.lexer, meaning)?,
                kind,
            )?),
        })
    }

    fn value(
        &mut self,
        kind: &Type,
        is_inferred: bool,
        connect: Option<&Schema>,
    ) -> Converted<Value<'a>> {
        if let Some(schema) = connect
            && let Some(value) = self.encoded(kind, schema)?
        {
            return Ok(value);
        }
        let misfit = |found: &str| match is_inferred {
            true => Fault::new(format!(
                "the sample suggested {kind}, but this is {found}: {ADVICE}"
            )),
            false => Fault::new(format!("expected {kind}, but this is {found}")),
        };
        Ok(match (self.lexer.peek(), kind) {
            (b'n', _) if self.lexer.skip_word("null") => Value::Null,
            (b'"', Type::Text | Type::Unknown) => Value::Text(self.lexer.string()?),
            (_, Type::Text) => Value::text(self.lexer.skip_value()?),
            (b't' | b'f', Type::Boolean) => Value::Boolean(self.lexer.boolean()?),
            (b'"', Type::Timestamp) if is_inferred => Value::Integer(
                iso_timestamp(&self.lexer.string()?).ok_or_else(|| misfit("another string"))?,
            ),
            (b'-' | b'0'..=b'9', _) => {
                let number = self.lexer.number()?;
                let is_altered = is_inferred
                    && match kind {
                        Type::Double => {
                            number.is_integer
                                && !number
                                    .text
                                    .parse()
                                    .is_ok_and(|it: i128| it.unsigned_abs() <= EXACT_INTEGER_MAX)
                        }
                        Type::Timestamp => true,
                        _ => !number.is_integer,
                    };
                (parse_number(number.text, kind).filter(|_| !is_altered))
                    .ok_or_else(|| misfit("a number that doesn't fit"))?
            }
            (b'"', _) if !is_inferred => parse_string(&self.lexer.string()?, kind)
                .ok_or_else(|| misfit("a string that doesn't fit"))?,
            (b'{', Type::Struct(of)) => {
                let mut fields = vec![Value::Null; of.fields.len()];
                self.object(of, connect, &mut fields)?;
                Value::List(fields)
            }
            (b'{', Type::Map(item)) => {
                let (mut object, mut pairs) = (self.lexer.open()?, Vec::new());
                while let Some(name) = self.lexer.next_member(&mut object)? {
                    let value = self
                        .value(item, is_inferred, connect.and_then(|it| part_of(it, "")))
                        .map_err(|it| it.in_field(&name))?;
                    pairs.push(Value::List(vec![Value::Text(name), value]));
                }
                Value::List(pairs)
            }
            (b'[', Type::List(item)) => {
                let (mut array, mut items) = (self.lexer.open()?, Vec::new());
                while self.lexer.next_item(&mut array)? {
                    items.push(
                        self.value(item, is_inferred, connect.and_then(|it| part_of(it, "")))
                            .map_err(|it| it.in_item(items.len()))?,
                    );
                }
                Value::List(items)
            }
            _ => return Err(misfit(self.lexer.describe_value()?)),
        })
    }
}

/// Reads another format's value by its JSON, where the column has another type than the record's schema.
pub fn convert(json: &str, kind: &Type) -> Converted<Value<'static>> {
    let mut reader = Reader {
        lexer: Lexer::new(json),
        allows_unknown: true,
    };
    reader.value(kind, false, None).map(Value::into_owned)
}

#[inline]
fn parse_number(text: &str, kind: &Type) -> Option<Value<'static>> {
    Some(match *kind {
        Type::Bigint => Value::Integer(text.strip_suffix(".0").unwrap_or(text).parse().ok()?),
        Type::Double => Value::float(text.parse().ok().filter(|it: &f64| it.is_finite())?),
        Type::Decimal(precision, scale) => {
            Value::Decimal(parse_decimal::<Decimal128Type>(text, precision, scale).ok()?)
        }
        Type::Timestamp => Value::Integer(text.parse::<i64>().ok()?.checked_mul(1000)?),
        _ => return None,
    })
}

fn parse_string(text: &str, kind: &Type) -> Option<Value<'static>> {
    Some(match kind {
        Type::Boolean => Value::Boolean(text.to_ascii_lowercase().parse().ok()?),
        Type::Double => Value::float(text.trim().parse().ok()?),
        Type::Bytes => Value::bytes(text.as_bytes()),
        Type::Date => Value::Integer(Date32Type::parse(text)?.into()),
        Type::Time => Value::Integer(Time64MicrosecondType::parse(text)?),
        Type::Interval => Value::Integer(parse_interval(text)?),
        Type::Timestamp => parse_timestamp(text)
            .map(Value::Integer)
            .or_else(|| parse_number(text, kind))?,
        _ => parse_number(text.trim(), kind)?,
    })
}

/// Only for a date with a time of day in ISO 8601.
pub fn iso_timestamp(text: &str) -> Option<i64> {
    let has_seconds = text.len() >= "2026-01-31T14:30:00".len();
    (has_seconds && text.as_bytes()[4] == b'-').then(|| parse_timestamp(text))?
}

/// Text without an offset is in UTC. Many loggers write a comma before the fraction.
fn parse_timestamp(text: &str) -> Option<i64> {
    static UTC: LazyLock<Tz> = LazyLock::new(|| "+00:00".parse().expect("it is an offset"));
    let time = string_to_datetime(&*UTC, text)
        .or_else(|_| string_to_datetime(&*UTC, &text.replacen(',', ".", 1)));
    Some(time.ok()?.timestamp_micros())
}
