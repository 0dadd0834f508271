//! Results in Protobuf, with the messages for times and decimals that Kafka Connect uses.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use klamm_sql_data::{Field, Float, Type, Value};
use prost_reflect::prost::encoding::{self as wire, WireType, encode_key, encode_varint};

use super::{civil_time, decimal_bytes, identifiers};

pub fn schema(fields: &[Field], full_name: &str) -> Result<String> {
    let (package, name) = full_name.rsplit_once('.').unwrap_or_default();
    let mut file = File::default();
    file.add_message(name, fields)?;
    let imports = String::from_iter(
        file.imports
            .iter()
            .map(|it| format!("import \"{it}.proto\";\n")),
    );
    Ok(format!(
        "syntax = \"proto3\";\npackage {package};\n{imports}{}",
        String::from_iter(file.messages)
    ))
}

#[derive(Default)]
struct File {
    imports: BTreeSet<&'static str>,
    messages: Vec<String>,
}

impl File {
    fn add_message(&mut self, name: &str, fields: &[Field]) -> Result<()> {
        let (position, mut lines) = (self.messages.len(), String::new());
        for ((field, identifier), number) in fields.iter().zip(identifiers(fields)).zip(1..) {
            let (before, item, after) = match &field.kind {
                Type::List(item) => ("repeated ", &**item, ""),
                Type::Map(value) => ("map<string, ", &**value, ">"),
                single => ("optional ", single, ""),
            };
            let kind = self.type_name(&identifier, item, format!("{name}_{number}"))?;
            lines += &format!(
                "  {before}{kind}{after} {identifier} = {number}{};\n",
                self.options(item)
            );
        }
        self.messages
            .insert(position, format!("\nmessage {name} {{\n{lines}}}\n"));
        Ok(())
    }

    /// `message` is its name, if it needs one.
    fn type_name(&mut self, field: &str, kind: &Type, message: String) -> Result<String> {
        let (name, import) = match kind {
            Type::Boolean => ("bool", None),
            Type::Bigint => ("int64", None),
            Type::Double => ("double", None),
            Type::Text | Type::Unknown => ("string", None),
            Type::Bytes => ("bytes", None),
            Type::Decimal(..) => (".confluent.type.Decimal", Some("confluent/type/decimal")),
            Type::Date => (".google.type.Date", Some("google/type/date")),
            Type::Time => (".google.type.TimeOfDay", Some("google/type/timeofday")),
            Type::Timestamp => (
                ".google.protobuf.Timestamp",
                Some("google/protobuf/timestamp"),
            ),
            Type::Struct(it) => return self.add_message(&message, &it.fields).map(|()| message),
            Type::Interval => {
                bail!(
                    "{field} is an interval, which needs Avro or JSON: for its seconds, select extract(epoch FROM …)"
                )
            }
            Type::List(_) | Type::Map(_) => {
                bail!("{field} has a list or a map directly in another, which Protobuf can't hold")
            }
        };
        self.imports.extend(import);
        Ok(name.into())
    }

    fn options(&mut self, kind: &Type) -> String {
        let Type::Decimal(precision, scale) = kind else {
            return String::new();
        };
        self.imports.insert("confluent/meta");
        format!(
            r#" [(confluent.field_meta) = {{ params: [{{ key: "precision", value: "{precision}" }}, {{ key: "scale", value: "{scale}" }}] }}]"#
        )
    }
}

/// With the index by which a record chooses among its schema's messages.
pub fn write_first_message(values: &[Value<'_>], fields: &[Field], out: &mut Vec<u8>) {
    out.push(0);
    write_fields(values, fields.iter().map(|it| &it.kind), out);
}

fn write_fields<'a>(
    values: &[Value<'_>],
    kinds: impl IntoIterator<Item = &'a Type>,
    out: &mut Vec<u8>,
) {
    for ((value, kind), number) in values.iter().zip(kinds).zip(1..) {
        write(number, value, kind, out);
    }
}

fn write(number: u32, value: &Value<'_>, kind: &Type, out: &mut Vec<u8>) {
    let mut write_parts =
        |parts: &[Value<'_>]| write_message(number, parts, std::iter::repeat(&Type::Bigint), out);
    match (value, kind) {
        (&Value::Integer(days), Type::Date) => {
            let date = civil_time(days, kind);
            write_parts(
                &[date.year().into(), date.month().into(), date.day().into()].map(Value::Integer),
            );
        }
        (&Value::Integer(micros), Type::Time) => {
            let time = civil_time(micros, kind);
            write_parts(
                &[
                    time.hour().into(),
                    time.minute().into(),
                    time.second().into(),
                    time.subsec_nanosecond().into(),
                ]
                .map(Value::Integer),
            );
        }
        (Value::Integer(micros), Type::Timestamp) => write_parts(
            &[
                micros.div_euclid(1_000_000),
                micros.rem_euclid(1_000_000) * 1000,
            ]
            .map(Value::Integer),
        ),
        (&Value::Decimal(it), &Type::Decimal(precision, scale)) => {
            write_parts(&[
                Value::bytes(&decimal_bytes(it)),
                Value::Integer(precision.into()),
                Value::Integer(scale.into()),
            ]);
        }
        (Value::Null, _) => {}
        (Value::Boolean(it), _) => wire::bool::encode(number, it, out),
        (Value::Integer(it), _) => wire::int64::encode(number, it, out),
        (Value::Float(Float(it)), _) => wire::double::encode(number, it, out),
        (Value::Text(it), _) => write_bytes(number, it.as_bytes(), out),
        (Value::Bytes(it), _) => write_bytes(number, it, out),
        (Value::List(items), Type::List(kind)) => {
            items.iter().for_each(|it| write(number, it, kind, out))
        }
        (Value::List(pairs), Type::Map(kind)) => pairs
            .iter()
            .for_each(|it| write_message(number, it.items(), [&Type::Text, kind], out)),
        (Value::List(values), Type::Struct(it)) => {
            write_message(number, values, it.fields.iter().map(|it| &it.kind), out)
        }
        (Value::List(_) | Value::Decimal(_), _) => unreachable!("the value was cast to its type"),
    }
}

fn write_message<'a>(
    number: u32,
    values: &[Value<'_>],
    kinds: impl IntoIterator<Item = &'a Type>,
    out: &mut Vec<u8>,
) {
    let mut message = Vec::new();
    write_fields(values, kinds, &mut message);
    write_bytes(number, &message, out);
}

fn write_bytes(number: u32, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend(bytes);
}
