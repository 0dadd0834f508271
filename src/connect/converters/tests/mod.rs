//! Converters as a task uses them. They are described by a name and settings: `Json;schemas.enable=false`.

mod avro;
mod java;
mod json;
mod json_schema;
mod losses;
mod protobuf;
mod python;
mod random;
mod registry;
mod server;

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Arc;

use bytes::Bytes;

use crate::{Converter, Environment, LocalRegistry, Part, write_json};
use klamm_connect::{
    Config, ConfigError, Data, Decimal, Directories, Error, ErrorKind, Field, Result, Sandbox,
    Schema, Struct, Type, Value,
};

const TOPIC: &str = "orders";

fn try_converter(
    description: &str,
    part: Part,
    registry: Option<Arc<dyn LocalRegistry>>,
) -> Result<Converter, Vec<ConfigError>> {
    let mut parts = description.split(';');
    let class = parts.next().unwrap();
    let settings = parts.map(|setting| setting.split_once('=').unwrap());
    let config: Config = settings
        .map(|(key, value)| (key.into(), value.into()))
        .collect();
    let sandbox = Sandbox::new(Directories::new("files"));
    Converter::new(class, &config, part, &Environment { sandbox, registry })
}

fn converter(description: &str) -> Converter {
    let part = if description == "SimpleHeader" {
        Part::Header
    } else {
        Part::Value
    };
    try_converter(description, part, None).unwrap()
}

async fn encode(converter: &mut Converter, data: &Data) -> Result<Option<Bytes>> {
    let mut out = b"before".to_vec();
    let written = converter.encode(TOPIC, data, &mut out).await;
    assert!(out.starts_with(b"before") && (written == Ok(true) || out == b"before"));
    Ok(written?.then(|| Bytes::from(out).slice(6..)))
}

async fn decode(converter: &mut Converter, bytes: impl AsRef<[u8]>) -> Result<Data> {
    converter
        .decode(TOPIC, Some(Bytes::copy_from_slice(bytes.as_ref())))
        .await
}

async fn round_trip(converter: &mut Converter, data: &Data) -> Data {
    let bytes = encode(converter, data)
        .await
        .unwrap_or_else(|error| panic!("{error}: {data:?}"));
    converter
        .decode(TOPIC, bytes)
        .await
        .unwrap_or_else(|error| panic!("{error}: {data:?}"))
}

fn plain_json(data: &Data) -> String {
    let mut json = Vec::new();
    write_json(data, &mut json).unwrap();
    String::from_utf8(json).unwrap()
}

/// The message of an error that lets a task skip the record.
#[track_caller]
fn data_error<T: std::fmt::Debug>(result: Result<T>) -> String {
    let error: Error = result.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Data, "{error}");
    error.to_string()
}

fn record<const N: usize>(name: &str, fields: [(&str, Schema, Value); N]) -> Data {
    let schema = fields
        .iter()
        .map(|(name, schema, _)| Field::new(*name, schema.clone()));
    let schema = Schema::of_struct(schema).with_name(name);
    Struct::new(&schema, fields.map(|(.., value)| value).into()).into()
}

fn decimal(text: &str) -> Value {
    text.parse::<Decimal>().unwrap().into()
}

fn of(kind: Type) -> Schema {
    Schema::of(kind)
}

/// A record with most kinds of fields.
fn order() -> Data {
    let address = record(
        "shop.Address",
        [("city", of(Type::String), "Zürich".into())],
    );
    let address_schema = address.schema.unwrap().optional();
    let address = Struct::new(&address_schema, vec!["Zürich".into()]);
    record(
        "shop.Order",
        [
            ("id", of(Type::Int64), 7_i64.into()),
            ("count", of(Type::Int16), (-3_i16).into()),
            ("price", Schema::decimal(2), decimal("12.50")),
            ("day", Schema::date(), Value::Date(20_000)),
            (
                "at",
                Schema::timestamp(),
                Value::Timestamp(1_700_000_000_123),
            ),
            ("note", of(Type::String).optional(), Value::Null),
            (
                "tags",
                of(Type::Array(of(Type::String))),
                vec!["a".into(), "b".into()].into(),
            ),
            (
                "sizes",
                of(Type::Map(of(Type::Int32), of(Type::Float64))),
                Value::Map(vec![(1.into(), 0.5.into())]),
            ),
            ("billing", address_schema.clone(), address.into()),
            ("delivery", address_schema, Value::Null),
        ],
    )
}

/// What a script in `tests/connect` prints for these lines: one line for each.
fn ask(script: &str, argument: &str, lines: Vec<String>) -> Vec<String> {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/connect");
    let mut command = Command::new(format!("{folder}/{script}"));
    command
        .arg(argument)
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let mut child = command.spawn().expect(script);
    let (mut stdin, count) = (child.stdin.take().unwrap(), lines.len());
    std::thread::spawn(move || stdin.write_all((lines.join("\n") + "\n").as_bytes()));
    let output = child.wait_with_output().unwrap();
    let answers = Vec::from_iter(
        String::from_utf8(output.stdout)
            .unwrap()
            .lines()
            .map(String::from),
    );
    assert!(
        output.status.success() && answers.len() == count,
        "{script} failed at line {}",
        answers.len()
    );
    answers
}
