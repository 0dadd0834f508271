//! Results as plain JSON, and their JSON Schema.

use std::collections::BTreeSet;
use std::io::Write;

use datafusion::arrow::datatypes::{Decimal128Type, DecimalType};
use serde_json::{json, Value as Json};

use super::civil_time;
use crate::data::{Field, Float, Type, Value};

/// The keyword with a [`Type`] that JSON Schema lacks. A timestamp with it is a local time.
pub const SQL_TYPE: &str = "klamm.sql.type";

pub fn schema(fields: &[Field], title: &str, local_times: &BTreeSet<String>) -> String {
    format!(
        r#"{{"title":"{title}","type":"object",{}}}"#,
        properties(fields, local_times)
    )
}

/// As text, which keeps their order. Only an object that allows no others can get more in a compatible version.
fn properties(fields: &[Field], local_times: &BTreeSet<String>) -> String {
    let members = fields.iter().map(|it| {
        format!(
            "{}:{}",
            json!(it.name),
            nullable_schema(&it.name, &it.kind, local_times)
        )
    });
    format!(
        r#""properties":{{{}}},"additionalProperties":false"#,
        Vec::from_iter(members).join(",")
    )
}

fn nullable_schema(field: &str, kind: &Type, local_times: &BTreeSet<String>) -> String {
    let inner = |kind| nullable_schema(field, kind, local_times);
    let exact = || format!(r#","{SQL_TYPE}":{}"#, json!(kind));
    let (name, details) = match kind {
        Type::Boolean => ("boolean", String::new()),
        Type::Bigint => ("integer", String::new()),
        Type::Double => ("number", String::new()),
        Type::Text | Type::Unknown | Type::Bytes => ("string", String::new()),
        Type::Decimal(..) => ("number", exact()),
        Type::Date => ("string", r#","format":"date""#.into()),
        Type::Timestamp if !local_times.contains(field) => {
            ("string", r#","format":"date-time""#.into())
        }
        Type::Time | Type::Timestamp => ("string", exact()),
        Type::List(item) => ("array", format!(r#","items":{}"#, inner(item))),
        Type::Map(value) => (
            "object",
            format!(r#","additionalProperties":{}"#, inner(value)),
        ),
        Type::Struct(it) => (
            "object",
            format!(",{}", properties(&it.fields, local_times)),
        ),
    };
    format!(r#"{{"type":["null","{name}"]{details}}}"#)
}

pub fn write_object(values: &[Value<'_>], fields: &[Field], out: &mut Vec<u8>) {
    write_all(
        *b"{}",
        values
            .iter()
            .zip(fields)
            .map(|(value, it)| (Some(&*it.name), value, &it.kind)),
        out,
    );
}

fn write_all<'a>(
    [open, close]: [u8; 2],
    members: impl Iterator<Item = (Option<&'a str>, &'a Value<'a>, &'a Type)>,
    out: &mut Vec<u8>,
) {
    out.push(open);
    for (index, (name, value, kind)) in members.enumerate() {
        out.extend((index > 0).then_some(b','));
        if let Some(name) = name {
            write(&Value::text(name), &Type::Text, out);
            out.push(b':');
        }
        write(value, kind, out);
    }
    out.push(close);
}

fn write(value: &Value<'_>, kind: &Type, out: &mut Vec<u8>) {
    // Writing to memory can't fail.
    _ = match (value, kind) {
        (Value::List(values), Type::Struct(it)) => return write_object(values, &it.fields, out),
        (Value::List(items), Type::List(kind)) => {
            return write_all(*b"[]", items.iter().map(|it| (None, it, &**kind)), out)
        }
        (Value::List(pairs), Type::Map(kind)) => {
            let members = pairs
                .iter()
                .map(Value::items)
                .map(|it| (it[0].as_text(), &it[1], &**kind));
            return write_all(*b"{}", members, out);
        }
        (&Value::Integer(time), Type::Date) => write!(out, "\"{}\"", civil_time(time, kind).date()),
        (&Value::Integer(time), Type::Time) => write!(out, "\"{}\"", civil_time(time, kind).time()),
        (&Value::Integer(time), Type::Timestamp) => write!(out, "\"{}Z\"", civil_time(time, kind)),
        (&Value::Decimal(it), &Type::Decimal(_, scale)) => {
            out.write_all(Decimal128Type::format_decimal(it, u8::MAX, scale).as_bytes())
        }
        (Value::Float(Float(it)), _) if !it.is_finite() => write!(
            out,
            "{}",
            Json::from(it.to_string().replace("inf", "Infinity"))
        ),
        (Value::Text(text), _) => serde_json::to_writer(out, text).map_err(Into::into),
        _ => write!(out, "{}", value.to_json()),
    };
}
