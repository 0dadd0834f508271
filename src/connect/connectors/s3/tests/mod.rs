//! The sink, called directly, with a bucket in memory and with MinIO.

mod bucket;
mod exactly_once;
mod files;
#[path = "../../../../../tests/connect/servers/minio.rs"]
mod minio;
mod real_store;
mod requests;

use std::sync::Arc;

use klamm_connect::{Data, Value};

use super::keys::*;
use super::*;
use crate::sink_fixtures::{Reports, config, context, partition, record_at, row};
use bucket::Bucket;

/// A config for JSON files of three records, with these changes.
fn settings(changes: &str) -> Settings {
    let text = format!(
        "store.url=http://127.0.0.1:1 s3.bucket.name=archive aws.access.key.id=a aws.secret.access.key=b \
         format.class={JSON} flush.size=3 {changes}"
    );
    SINK.plugin.settings(&config(&text)).unwrap()
}

/// A schemaless object.
fn object<const N: usize>(entries: [(&str, Value); N]) -> Data {
    Data::schemaless(Value::Map(
        entries.map(|(name, value)| (name.into(), value)).into(),
    ))
}

/// Records whose values are their offsets.
fn numbers(partition: &TopicPartition, offsets: impl IntoIterator<Item = i64>) -> Vec<Record> {
    let record = |offset| record_at(partition, offset, Data::schemaless(offset));
    offsets.into_iter().map(record).collect()
}

/// Ends all files, as the clock would.
async fn rotate(sink: &mut S3Sink) -> Result<()> {
    for partition in sink.partitions.values_mut() {
        partition.commit().await?;
    }
    sink.recount();
    Ok(())
}
