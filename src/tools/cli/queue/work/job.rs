//! What a job's command gets of its record: the input and the environment.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use crate::output::warn;
use klamm_client::QueueRecord;
use klamm_platform::platform;
use klamm_record::{Batch, BatchBuilder, Codec, Header, ProducerStamp, RecordError};
use klamm_serdes::{Decoder, RecordPart, RegistryClient, SerdesError};

const KEY_VARIABLE: &str = "KLAMM_RECORD_KEY";
const HEADER_PREFIX: &str = "KLAMM_HEADER_";
/// More could keep the command from starting.
const KEY_BYTES_MAX: usize = 32 * 1024;
const HEADERS_BYTES_MAX: usize = 64 * 1024;

/// How messages call the record.
pub fn name(record: &QueueRecord) -> String {
    format!(
        "offset {} of {}-{}",
        record.offset, record.topic, record.partition
    )
}

pub fn command(words: &[OsString], record: &QueueRecord, input: &[u8]) -> io::Result<Command> {
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .stdin(file_with(input)?)
        .env("KLAMM_TOPIC", &*record.topic)
        .env("KLAMM_PARTITION", record.partition.to_string())
        .env("KLAMM_OFFSET", record.offset.to_string())
        .env("KLAMM_TIMESTAMP", record.timestamp.0.to_string())
        .env("KLAMM_DELIVERY_COUNT", record.delivery_count.to_string())
        .env_remove(KEY_VARIABLE);
    // A job may have started this worker.
    for (variable, _) in env::vars_os()
        .filter(|(variable, _)| variable.as_bytes().starts_with(HEADER_PREFIX.as_bytes()))
    {
        command.env_remove(variable);
    }
    let mut left_out = Vec::new();
    let mut set = |variable: &str, value: &[u8], fits: bool| match fits && !value.contains(&0) {
        true => _ = command.env(variable, OsStr::from_bytes(value)),
        false => left_out.push(variable.to_owned()),
    };
    if let Some(key) = &record.key {
        set(KEY_VARIABLE, key, key.len() <= KEY_BYTES_MAX);
    }
    let mut room = HEADERS_BYTES_MAX;
    for (header, value) in &record.headers {
        let (variable, value) = (variable_of(header), value.as_deref().unwrap_or_default());
        let left = room.checked_sub(variable.len() + value.len());
        room = left.unwrap_or(room);
        set(&variable, value, left.is_some());
    }
    if let Some(first) = left_out.first() {
        let others = if left_out.len() > 1 {
            " and other headers"
        } else {
            ""
        };
        warn(&format!(
            "{} runs without {first:.80}{others}: an environment can't have NUL bytes, or that much",
            name(record)
        ));
    }
    Ok(command)
}

fn variable_of(header: &str) -> String {
    let name = header.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    format!("{HEADER_PREFIX}{}", name.to_ascii_uppercase())
}

/// Unlike a pipe, a file is whole even if the worker dies.
fn file_with(content: &[u8]) -> io::Result<File> {
    let mut file = platform()
        .memory_file()
        .map_or_else(tempfile::tempfile, Ok)?;
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}

/// The value as JSON, or `None` if it names no schema.
pub async fn decode(
    decoder: &mut Decoder<RegistryClient>,
    record: &QueueRecord,
) -> Result<Result<Option<String>, SerdesError>, RecordError> {
    // A header may name the schema.
    let headers = record.headers.iter().map(|(key, value)| Header {
        key,
        value: value.as_deref(),
    });
    let mut builder = BatchBuilder::default();
    builder.append(
        record.timestamp,
        None,
        record.value.as_deref(),
        &Vec::from_iter(headers),
    );
    let records =
        Batch::parse(builder.build(Codec::None, ProducerStamp::NONE)?)?.records(usize::MAX)?;
    let view = records.into_iter().next().expect("it has a record")?;
    Ok(decoder.decode(&view, RecordPart::Value).await)
}
