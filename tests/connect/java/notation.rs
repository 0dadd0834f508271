//! Kafka Connect's data as JSON, for files of cases that Java and Rust both read. `Notation.java` is Java's side.
//!
//! - Data is `[schema, value]`, with null for no schema.
//! - A schema is its type, such as `"int32"`, with `?` if it is optional. If there is more to say, it is an object with
//!   that `type`, and `name`, `version`, `doc`, `parameters`, `default`, `items`, `keys` and `values`, or `fields`.
//!   Parameters and fields are lists of pairs.
//! - A value is null, a boolean, a string, an int64, an array, or an object whose one key is the type: `{"int8": 1}`,
//!   `{"float32": "1.5"}`, `{"bytes": "00ff"}`, `{"decimal": "1.50"}`, `{"date": days}`, `{"time": ms}`,
//!   `{"timestamp": ms}`, `{"map": [[key, value]]}`, `{"struct": [value]}`.

use klamm_connect::{Data, Field, Schema, Struct, Type, Value, java, logical};
use serde_json::{Value as Json, json};

pub fn read_data(pair: &Json) -> Data {
    let schema = Some(&pair[0]).filter(|it| !it.is_null()).map(read_schema);
    Data {
        value: read_value(&pair[1], schema.as_ref()),
        schema,
    }
}

pub fn write_data(data: &Data) -> Json {
    json!([
        data.schema.as_ref().map(write_schema),
        write_value(&data.value, data.schema.as_ref())
    ])
}

fn text(json: &Json) -> &str {
    json.as_str().unwrap()
}

fn items(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().into_iter().flatten()
}

fn read_schema(json: &Json) -> Schema {
    let written = text(json.get("type").unwrap_or(json));
    let mut schema = Schema::of(match written.trim_end_matches('?') {
        "array" => Type::Array(read_schema(&json["items"])),
        "map" => Type::Map(read_schema(&json["keys"]), read_schema(&json["values"])),
        "struct" => Type::Struct(
            items(&json["fields"])
                .map(|it| Field::new(text(&it[0]), read_schema(&it[1])))
                .collect(),
        ),
        "boolean" => Type::Boolean,
        "int8" => Type::Int8,
        "int16" => Type::Int16,
        "int32" => Type::Int32,
        "int64" => Type::Int64,
        "float32" => Type::Float32,
        "float64" => Type::Float64,
        "string" => Type::String,
        "bytes" => Type::Bytes,
        other => panic!("unknown type {other}"),
    });
    if written.ends_with('?') {
        schema = schema.optional();
    }
    schema = json["name"]
        .as_str()
        .into_iter()
        .fold(schema, Schema::with_name);
    schema = json["version"]
        .as_i64()
        .into_iter()
        .fold(schema, |schema, it| schema.with_version(it as i32));
    schema = json["doc"]
        .as_str()
        .into_iter()
        .fold(schema, Schema::with_doc);
    schema = items(&json["parameters"]).fold(schema, |schema, it| {
        schema.with_parameter(text(&it[0]), text(&it[1]))
    });
    let default = read_value(&json["default"], Some(&schema));
    schema.with_default(default)
}

fn write_schema(schema: &Schema) -> Json {
    let kind = schema.kind().name().to_lowercase() + if schema.is_optional() { "?" } else { "" };
    let fields = schema
        .fields()
        .iter()
        .map(|it| json!([&*it.name, write_schema(&it.schema)]));
    let (keys, values) = contents(Some(schema));
    let mut json = json!({
        "type": kind,
        "name": schema.name(),
        "version": schema.version(),
        "doc": schema.doc(),
        "parameters": schema.parameters().collect::<Vec<_>>(),
        "fields": fields.collect::<Vec<_>>(),
        "keys": keys.map(write_schema),
    });
    json[if keys.is_some() { "values" } else { "items" }] = values.map(write_schema).into();
    let object = json.as_object_mut().unwrap();
    object.retain(|_, it| !it.is_null() && *it != json!([]));
    object.extend(
        schema
            .default()
            .map(|it| ("default".into(), write_value(it, Some(schema)))),
    );
    if object.len() == 1 { kind.into() } else { json }
}

/// The schemas of a map's keys, and of its values or an array's items.
fn contents(schema: Option<&Schema>) -> (Option<&Schema>, Option<&Schema>) {
    match schema.map(Schema::kind) {
        Some(Type::Array(items)) => (None, Some(items)),
        Some(Type::Map(keys, values)) => (Some(keys), Some(values)),
        _ => (None, None),
    }
}

fn read_value(json: &Json, schema: Option<&Schema>) -> Value {
    let (keys, values) = contents(schema);
    let (tag, content) = match json {
        Json::Null => return Value::Null,
        Json::Bool(flag) => return Value::Boolean(*flag),
        Json::Number(number) => return number.as_i64().unwrap().into(),
        Json::String(text) => return text.as_str().into(),
        Json::Array(items) => {
            return Value::Array(items.iter().map(|it| read_value(it, values)).collect());
        }
        Json::Object(object) => object.iter().next().unwrap(),
    };
    let number = || content.as_i64().unwrap();
    match tag.as_str() {
        "int8" => Value::Int8(number() as i8),
        "int16" => Value::Int16(number() as i16),
        "int32" => Value::Int32(number() as i32),
        "float32" => Value::Float32(text(content).parse().unwrap()),
        "float64" => Value::Float64(text(content).parse().unwrap()),
        "bytes" => {
            let byte = |at| u8::from_str_radix(&text(content)[at..at + 2], 16).unwrap();
            Value::Bytes((0..text(content).len()).step_by(2).map(byte).collect())
        }
        "decimal" => Value::Decimal(Box::new(text(content).parse().unwrap())),
        "date" => Value::Date(number() as i32),
        "time" => Value::Time(number() as i32),
        "timestamp" => Value::Timestamp(number()),
        "map" => Value::Map(
            items(content)
                .map(|it| (read_value(&it[0], keys), read_value(&it[1], values)))
                .collect(),
        ),
        "struct" => {
            let fields = schema.unwrap().fields().iter().zip(items(content));
            Struct::new(
                schema.unwrap(),
                fields
                    .map(|(field, it)| read_value(it, Some(&field.schema)))
                    .collect(),
            )
            .into()
        }
        other => panic!("unknown tag {other}"),
    }
}

fn write_value(value: &Value, schema: Option<&Schema>) -> Json {
    let (keys, values) = contents(schema);
    match (value, schema.and_then(Schema::name)) {
        (Value::Null, _) => Json::Null,
        (Value::Boolean(flag), _) => json!(flag),
        (Value::Int8(number), _) => json!({"int8": number}),
        (Value::Int16(number), _) => json!({"int16": number}),
        (Value::Int32(number), _) => json!({"int32": number}),
        (Value::Int64(number), _) => json!(number),
        (Value::Float32(_), _) => json!({"float32": java::to_text(value)}),
        (Value::Float64(_), _) => json!({"float64": java::to_text(value)}),
        (Value::String(text), _) => json!(&**text),
        (Value::Bytes(bytes), _) => {
            json!({"bytes": bytes.iter().map(|it| format!("{it:02x}")).collect::<String>()})
        }
        (Value::Decimal(_), _) => json!({"decimal": java::to_text(value)}),
        (Value::Date(days), Some(logical::DATE)) => json!({"date": days}),
        (Value::Time(millis), Some(logical::TIME)) => json!({"time": millis}),
        // In Java, only the schema tells the three apart.
        (Value::Date(days), _) => json!({"timestamp": i64::from(*days) * 86_400_000}),
        (Value::Time(millis), _) => json!({"timestamp": millis}),
        (Value::Timestamp(millis), _) => json!({"timestamp": millis}),
        (Value::Array(items), _) => items.iter().map(|it| write_value(it, values)).collect(),
        (Value::Map(entries), _) => {
            let pairs = entries
                .iter()
                .map(|(key, value)| json!([write_value(key, keys), write_value(value, values)]));
            json!({"map": pairs.collect::<Json>()})
        }
        (Value::Struct(it), _) => {
            assert_eq!(
                it.schema().fields(),
                schema.unwrap().fields(),
                "a struct doesn't match its schema"
            );
            json!({"struct": it.fields().map(|(field, value)| write_value(value, Some(&field.schema))).collect::<Json>()})
        }
    }
}
