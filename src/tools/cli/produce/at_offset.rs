//! `klamm produce --expect-offset`: all lines in one batch, at this offset or not at all.

use std::io::Read;

use super::{Args, Encoding, Limits, Placement, read_entries, refused, source_name, watched};
use crate::error::CliError;
use crate::output::{counted, inform, warn};
use klamm_client::ProducerRecord;
use klamm_model::{ErrorCode, Offset};

pub async fn append(
    args: &Args,
    encoding: &Encoding,
    source: Box<dyn Read + Send>,
    expected: i64,
) -> Result<(), CliError> {
    let mut entries = Vec::new();
    let mut chunks = read_entries(args, encoding, source)?;
    while let Some(chunk) = chunks.recv().await {
        for entry in chunk.map_err(|error| CliError::io(source_name(args), error))? {
            let line = entry.line;
            entries.push((encoding.apply(entry)).map_err(|reason| refused(args, line, &reason))?);
        }
    }
    if entries.is_empty() {
        return Err(CliError::failed(format!("{} is empty", source_name(args))));
    }
    let headers = Vec::from_iter(entries.iter().map(|entry| entry.headers(args)));
    let records = entries
        .iter()
        .zip(&headers)
        .map(|(entry, headers)| ProducerRecord {
            partition: None,
            ..entry.record(args, headers)
        });
    let records: Vec<_> = records.collect();

    let client = args.bootstrap.connect().await?;
    if let Some(oldest) = entries
        .iter()
        .filter(|it| it.timestamp.is_some())
        .min_by_key(|it| it.timestamp)
    {
        Limits::of_topic(args, &client)
            .await
            .warn_if_expired(args, oldest);
    }
    if !args.tombstones.is_empty() {
        let placement = Placement::new(args, encoding, &client).await?;
        for (record, key) in records.iter().zip(&args.tombstones) {
            if let Some(other) = placement
                .partitions(record)
                .await?
                .flatten()
                .find(|it| *it != 0)
            {
                warn(&format!(
                    "the key {key} stays in partition {other}, since --expect-offset writes to partition 0 unless --partition names another"
                ));
            }
        }
    }
    let mut appender = client.appender(&args.topic, args.partition.unwrap_or(0));
    let appended = appender.append(Offset(expected), &records);
    match watched(args, &client, || Some(0), appended).await {
        Ok(next) => {
            let records = counted(records.len() as u64, "record");
            inform(&format!("{records} appended, the next offset is {next}"));
            Ok(())
        }
        Err(error) if error.code() == Some(ErrorCode::UnexpectedOffset) => {
            Err(CliError::failed(format!("nothing was appended: {error}")))
        }
        Err(error) => Err(error.into()),
    }
}
