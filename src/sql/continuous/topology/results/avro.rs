//! Results in Avro.

use std::collections::BTreeSet;

use klamm_sql_data::{Field, Float, Type, Value, format_interval};
use klamm_sql_read::{ORIGINAL_NAME, SQL_TYPE};
use klamm_wire::varint;
use serde_json::{Value as Json, json};

use super::{decimal_bytes, identifiers};

pub fn record_schema(fields: &[Field], record: &str, local_times: &BTreeSet<String>) -> Json {
    let field = |(index, (Field { name, kind, .. }, allowed)): (_, (&Field, String))| {
        let schema = nullable_schema(name, kind, &format!("{record}_{index}"), local_times);
        let mut field = json!({"name": allowed, "type": schema, "default": null});
        if allowed != *name {
            field[ORIGINAL_NAME] = json!(name);
        }
        if *kind == Type::Interval {
            field[SQL_TYPE] = json!(kind);
        }
        field
    };
    let fields = Vec::from_iter(
        fields
            .iter()
            .zip(identifiers(fields))
            .enumerate()
            .map(field),
    );
    json!({"type": "record", "name": record, "fields": fields})
}

/// `record` is its name, if it needs one.
fn nullable_schema(field: &str, kind: &Type, record: &str, local_times: &BTreeSet<String>) -> Json {
    let inner = |kind| nullable_schema(field, kind, record, local_times);
    let schema = match kind {
        Type::Boolean => json!("boolean"),
        Type::Bigint => json!("long"),
        Type::Double => json!("double"),
        Type::Text | Type::Unknown | Type::Interval => json!("string"),
        Type::Bytes => json!("bytes"),
        Type::Decimal(precision, scale) => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
        Type::Date => json!({"type": "int", "logicalType": "date"}),
        Type::Time => json!({"type": "long", "logicalType": "time-micros"}),
        Type::Timestamp if local_times.contains(field) => {
            json!({"type": "long", "logicalType": "local-timestamp-micros"})
        }
        Type::Timestamp => json!({"type": "long", "logicalType": "timestamp-micros"}),
        Type::List(item) => json!({"type": "array", "items": inner(item)}),
        Type::Map(value) => json!({"type": "map", "values": inner(value)}),
        Type::Struct(it) => record_schema(&it.fields, record, local_times),
    };
    json!(["null", schema])
}

pub fn write_fields(values: &[Value<'_>], fields: &[Field], out: &mut Vec<u8>) {
    values
        .iter()
        .zip(fields)
        .for_each(|(value, field)| write_nullable(value, &field.kind, out));
}

fn write_nullable(value: &Value<'_>, kind: &Type, out: &mut Vec<u8>) {
    varint::append(out, (!value.is_null()).into());
    write(value, kind, out);
}

fn write(value: &Value<'_>, kind: &Type, out: &mut Vec<u8>) {
    match (value, kind) {
        (Value::Null, _) => {}
        (Value::Boolean(it), _) => out.push((*it).into()),
        (&Value::Integer(micros), Type::Interval) => {
            varint::append_bytes(out, format_interval(micros).as_bytes())
        }
        (Value::Integer(it), _) => varint::append(out, *it),
        (Value::Float(Float(it)), _) => out.extend(it.to_le_bytes()),
        (Value::Decimal(it), _) => varint::append_bytes(out, &decimal_bytes(*it)),
        (Value::Text(it), _) => varint::append_bytes(out, it.as_bytes()),
        (Value::Bytes(it), _) => varint::append_bytes(out, it),
        (Value::List(values), Type::Struct(it)) => write_fields(values, &it.fields, out),
        (Value::List(items), _) => {
            varint::append(out, items.len() as i64);
            for item in items {
                match (kind, item.items()) {
                    (Type::List(kind), _) => write_nullable(item, kind, out),
                    (Type::Map(kind), [key, value]) => {
                        write(key, &Type::Text, out);
                        write_nullable(value, kind, out);
                    }
                    _ => unreachable!("the value was cast to its type"),
                }
            }
            out.extend((!items.is_empty()).then_some(0));
        }
    }
}
