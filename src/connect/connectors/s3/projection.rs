//! `schema.compatibility`: converts records to one version of their schema, so that mixed versions can share a file.

use std::cmp::Ordering;

use klamm_connect::{Data, Schema, Settings, Struct, Type, Value};

/// How a record's version compares to the current one if the record is converted.
pub fn converted_versions(settings: &Settings) -> Option<Ordering> {
    match settings.text("schema.compatibility") {
        "NONE" => None,
        "FORWARD" => Some(Ordering::Greater),
        _ => Some(Ordering::Less),
    }
}

/// Converts the data to its partition's current schema. If that would lose a value, the data stays as it is.
pub fn conform(data: &mut Data, current: &mut Option<Schema>, converted: Ordering) {
    let Some(own) = data.schema.as_ref().filter(|_| !data.value.is_null()) else {
        return;
    };
    let is_target = |schema: &&Schema| {
        let versions = own.version().zip(schema.version());
        own.name() == schema.name()
            && versions.is_some_and(|(own, other)| own.cmp(&other) == converted)
    };
    let projected = current
        .as_ref()
        .filter(is_target)
        .and_then(|target| Some(Data::new(target, project(&data.value, own, target)?)));
    match projected {
        Some(projected) => *data = projected,
        None => *current = Some(own.clone()),
    }
}

fn project(value: &Value, from: &Schema, to: &Schema) -> Option<Value> {
    if from.name() != to.name() {
        return None;
    }
    Some(match (value, from.kind(), to.kind()) {
        (Value::Null, ..) => to.is_optional().then_some(Value::Null)?,
        (Value::Struct(record), _, Type::Struct(_)) => project_struct(record, to)?.into(),
        (Value::Array(items), Type::Array(from), Type::Array(to)) => Value::Array(
            items
                .iter()
                .map(|it| project(it, from, to))
                .collect::<Option<_>>()?,
        ),
        (Value::Map(entries), Type::Map(from_key, from), Type::Map(to_key, to)) => {
            let entries = entries
                .iter()
                .map(|(key, value)| project(key, from_key, to_key).zip(project(value, from, to)));
            Value::Map(entries.collect::<Option<_>>()?)
        }
        // Parameters have the scale of a decimal, and the symbols of an enum.
        _ if !from.parameters().eq(to.parameters()) => return None,
        (_, from, to) if from == to => value.clone(),
        (_, Type::Int8 | Type::Int16 | Type::Int32, Type::Int64) => value.as_i64()?.into(),
        (&Value::Float32(number), _, Type::Float64) => f64::from(number).into(),
        _ => return None,
    })
}

fn project_struct(record: &Struct, to: &Schema) -> Option<Struct> {
    if record
        .fields()
        .any(|(field, _)| to.field_index(&field.name).is_none())
    {
        return None;
    }
    let from = record.schema();
    let values = to
        .fields()
        .iter()
        .map(|field| match from.field_index(&field.name) {
            Some(index) => project(
                &record.values()[index],
                &from.fields()[index].schema,
                &field.schema,
            ),
            None => (field.schema.default().cloned())
                .or(field.schema.is_optional().then_some(Value::Null)),
        });
    Some(Struct::new(to, values.collect::<Option<_>>()?))
}
