//! [`Results`]: the records that a continuous query writes, and their Avro schema.

use std::collections::BTreeSet;

use anyhow::{ensure, Context, Result};
use datafusion::common::DFSchema;
use datafusion::logical_expr::{Expr, ExprSchemable};
use klamm_schema::SchemaIdentifier;
use klamm_wire::varint;
use serde_json::{json, Value as Json};

use super::input::InputRecord;
use super::Change;
use crate::data::{Field, Float, Type, Value};
use crate::language::{Kind, Select};
use crate::read::Metadata;

/// Tells queries that the topic is read as its latest values.
pub const TABLE_NAMESPACE: &str = "klamm.sql.table.";
const STREAM_NAMESPACE: &str = "klamm.sql.stream.";
/// The property with a column's name, if Avro doesn't allow that.
pub const ORIGINAL_NAME: &str = "klamm.sql.name";

#[derive(Clone)]
pub struct Results {
    pub kind: Kind,
    pub schema: String,
    /// Whether the key is the column `_key`, which rows have after their fields.
    pub(super) has_key: bool,
    fields: Vec<Field>,
}

impl Results {
    /// Also returns the expressions that give rows the types of the fields.
    pub(super) fn new(
        kind: Kind,
        selected: &DFSchema,
        select: &Select,
        local_times: &BTreeSet<String>,
    ) -> Result<(Results, Vec<Expr>)> {
        let (mut fields, mut columns, mut key) = (Vec::<Field>::new(), Vec::new(), None);
        for (table, field) in selected.iter() {
            let (name, column) = (field.name(), Expr::from((table, field)));
            if (Metadata::named(name), kind, &key) == (Some(Metadata::Key), Kind::Stream, &None) {
                let kind = Type::from_arrow(field.data_type()).filter(|it| *it == Type::Bytes);
                key = Some(column.cast_to(&kind.unwrap_or(Type::Text).to_arrow(), selected)?);
                continue;
            }
            // `_value` may be all that a record has.
            if Metadata::named(name).is_some_and(|it| it != Metadata::Value)
                && select.is_implicit(name)
            {
                continue;
            }
            let is_reserved =
                Metadata::named(name).is_some_and(|it| it != Metadata::Key || kind == Kind::Stream);
            let is_free = !is_reserved && fields.iter().all(|it| it.name != *name);
            ensure!(
                select.uses.has_wildcard || is_avro_name(name) || !select.is_implicit(name),
                "{name} needs a name: use AS"
            );
            ensure!(
                is_free,
                "the result would have two columns {name}: give this one another name with AS"
            );
            let kind = Type::from_arrow(field.data_type());
            let kind = kind.with_context(|| {
                format!(
                    "Avro has no type for {name}, which is {}: cast it",
                    field.data_type()
                )
            })?;
            columns.push(column.cast_to(&kind.to_arrow(), selected)?);
            fields.push(Field::new(name, kind));
        }
        let namespace = match kind {
            Kind::Stream => STREAM_NAMESPACE,
            Kind::Table => TABLE_NAMESPACE,
        };
        let schema = record_schema(&fields, &format!("{namespace}Row"), local_times).to_string();
        let results = Results {
            kind,
            schema,
            has_key: key.is_some(),
            fields,
        };
        columns.extend(key);
        Ok((results, columns))
    }

    /// The key and the value of a change's record. `input` is the record that it comes from, unless it has passed state.
    pub(super) fn record(
        &self,
        schema_id: u32,
        input: Option<InputRecord>,
        Change { id, new, .. }: Change,
    ) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        let input = input.filter(|_| self.kind == Kind::Stream);
        let is_tombstone = input.as_ref().is_some_and(|it| it.is_tombstone);
        let key = match (new.iter().flatten().last().filter(|_| self.has_key), input) {
            (Some(Value::Text(selected)), _) => Some(selected.as_bytes().into()),
            (Some(Value::Bytes(selected)), _) => Some(selected.to_vec()),
            (Some(_), _) => None,
            (None, Some(input)) => input.key,
            (None, None) => {
                let mut key = Vec::with_capacity(Value::size_of_all(&id));
                Value::List(id).write_json(&mut key);
                Some(key)
            }
        };
        // A tombstone is read as a row of nulls, so it stays one unless the query has computed something for it.
        let row =
            new.filter(|row| !is_tombstone || !row[..self.fields.len()].iter().all(Value::is_null));
        (key, row.map(|row| self.encode(schema_id, &row)))
    }

    fn encode(&self, schema_id: u32, row: &[Value<'_>]) -> Vec<u8> {
        let mut out = SchemaIdentifier::Id(schema_id).frame(&[]);
        out.reserve(Value::size_of_all(row));
        write_fields(row, &self.fields, &mut out);
        out
    }
}

/// Whether a record of this name is a continuous query's result.
pub fn is_result(record_name: &str) -> bool {
    record_name.starts_with(STREAM_NAMESPACE) || record_name.starts_with(TABLE_NAMESPACE)
}

fn is_avro_name(name: &str) -> bool {
    avro_name(name) == name
}

fn avro_name(name: &str) -> String {
    let prefix = if name.starts_with(|it: char| !it.is_ascii_digit()) {
        ""
    } else {
        "_"
    };
    format!(
        "{prefix}{}",
        name.replace(|it: char| !it.is_ascii_alphanumeric(), "_")
    )
}

fn record_schema(fields: &[Field], record: &str, local_times: &BTreeSet<String>) -> Json {
    let mut taken = BTreeSet::from_iter(fields.iter().map(|it| it.name.clone()));
    let field = |(index, Field { name, kind, .. }): (_, &Field)| {
        let kind = nullable_schema(name, kind, &format!("{record}_{index}"), local_times);
        if is_avro_name(name) {
            return json!({"name": name, "type": kind, "default": null});
        }
        let numbered = (2..).map(|number| format!("{}_{number}", avro_name(name)));
        let allowed = [avro_name(name)]
            .into_iter()
            .chain(numbered)
            .find(|it| taken.insert(it.clone()));
        json!({"name": allowed, "type": kind, "default": null, ORIGINAL_NAME: name})
    };
    json!({"type": "record", "name": record, "fields": Vec::from_iter(fields.iter().enumerate().map(field))})
}

/// `record` is its name, if it needs one.
fn nullable_schema(field: &str, kind: &Type, record: &str, local_times: &BTreeSet<String>) -> Json {
    let inner = |kind| nullable_schema(field, kind, record, local_times);
    let schema = match kind {
        Type::Boolean => json!("boolean"),
        Type::Bigint => json!("long"),
        Type::Double => json!("double"),
        Type::Text | Type::Unknown => json!("string"),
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

fn write_fields(values: &[Value<'_>], fields: &[Field], out: &mut Vec<u8>) {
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
        (Value::Integer(it), _) => varint::append(out, *it),
        (Value::Float(Float(it)), _) => out.extend(it.to_le_bytes()),
        (Value::Decimal(it), _) => {
            let sign_bits = it.leading_zeros().max(it.leading_ones()) as usize;
            varint::append_bytes(out, &it.to_be_bytes()[(sign_bits - 1) / 8..]);
        }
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
