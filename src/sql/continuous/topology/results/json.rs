//! Results as plain JSON, and their JSON Schema.

use std::collections::BTreeSet;
use std::io::Write;

use datafusion::arrow::datatypes::{Decimal128Type, DecimalType};
use klamm_connect::logical::DECIMAL;
use klamm_sql_data::{Field, Float, Type, Value, format_interval};
use klamm_sql_read::SQL_TYPE;
use serde_json::{Value as Json, json};

use super::civil_time;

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
        Type::Decimal(_, scale) => ("number", exact() + &connect_decimal(*scale)),
        Type::Date => ("string", r#","format":"date""#.into()),
        Type::Timestamp if !local_times.contains(field) => {
            ("string", r#","format":"date-time""#.into())
        }
        Type::Time | Type::Timestamp | Type::Interval => ("string", exact()),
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

/// Without these keywords, a sink would read the number as a double.
fn connect_decimal(scale: i8) -> String {
    format!(
        r#","title":"{DECIMAL}","connect.type":"bytes","connect.parameters":{{"scale":"{scale}"}}"#
    )
}

pub struct Writer<'a> {
    pub local_times: &'a BTreeSet<String>,
    pub out: &'a mut Vec<u8>,
}

impl Writer<'_> {
    pub fn object(&mut self, values: &[Value<'_>], fields: &[Field]) {
        self.each(
            *b"{}",
            values.iter().zip(fields),
            |this, (value, Field { name, kind, .. })| {
                this.name(&Value::text(name));
                this.value(name, value, kind);
            },
        );
    }

    fn each<T>(
        &mut self,
        [open, close]: [u8; 2],
        items: impl Iterator<Item = T>,
        write: impl Fn(&mut Self, T),
    ) {
        self.out.push(open);
        for (index, item) in items.enumerate() {
            self.out.extend((index > 0).then_some(b','));
            write(self, item);
        }
        self.out.push(close);
    }

    fn name(&mut self, name: &Value<'_>) {
        write_scalar(name, &Type::Text, self.out);
        self.out.push(b':');
    }

    fn value(&mut self, field: &str, value: &Value<'_>, kind: &Type) {
        match (value, kind) {
            (Value::List(values), Type::Struct(it)) => self.object(values, &it.fields),
            (Value::List(items), Type::List(kind)) => {
                self.each(*b"[]", items.iter(), |this, it| this.value(field, it, kind))
            }
            (Value::List(pairs), Type::Map(kind)) => {
                self.each(*b"{}", pairs.iter().map(Value::items), |this, pair| {
                    this.name(&pair[0]);
                    this.value(field, &pair[1], kind);
                })
            }
            (&Value::Integer(time), Type::Timestamp) if self.local_times.contains(field) => {
                _ = write!(self.out, "\"{}\"", civil_time(time, kind))
            }
            _ => write_scalar(value, kind, self.out),
        }
    }
}

fn write_scalar(value: &Value<'_>, kind: &Type, out: &mut Vec<u8>) {
    // Writing to memory can't fail.
    _ = match (value, kind) {
        (&Value::Integer(time), Type::Date) => write!(out, "\"{}\"", civil_time(time, kind).date()),
        (&Value::Integer(time), Type::Time) => write!(out, "\"{}\"", civil_time(time, kind).time()),
        (&Value::Integer(time), Type::Timestamp) => write!(out, "\"{}Z\"", civil_time(time, kind)),
        (&Value::Integer(micros), Type::Interval) => write!(out, "\"{}\"", format_interval(micros)),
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
