//! The offsets of connectors: a source's are in an internal topic, and a sink's are those of its group.
//!
//! The functions here serve the REST API (KIP-875). They fail with a data error if the request is invalid, or if
//! the connector's user lacks a right.

mod claim;
mod ledger;
mod reader;
mod sets;
mod sink;
mod stored;

use serde::{Deserialize, Serialize};

use klamm_connect::{Error, Properties, Result, SourceFactory};

pub use claim::{Claim, take_over};
pub use sets::{SetTopic, StoredChange};
pub use stored::StoredOffset;

use crate::config::{ConnectorConfig, Role};
use crate::task::{Host, Owner};
use claim::Editor;
use reader::Reader;

/// A partition with its offset.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// A sink's has the fields `kafka_topic` and `kafka_partition`.
    pub partition: Properties,
    /// A sink's has the field `kafka_offset`. `None` removes the partition's offset.
    pub offset: Option<Properties>,
}

/// The committed offsets. A sink's are limited to those that its user could read as a client.
pub async fn read(host: &Host, config: &ConnectorConfig, owner: &Owner) -> Result<Vec<Entry>> {
    match &config.role {
        Role::Sink(sink) => sink::read(host, sink, owner).await,
        Role::Source(_) => {
            let mut reader = Reader::open(&host.broker.client, &config.name).await?;
            reader.read_to_end().await?;
            let offsets = reader.ledger.offsets()?.into_iter();
            Ok(offsets
                .map(|(partition, offset)| Entry {
                    partition,
                    offset: Some(offset),
                })
                .collect())
        }
    }
}

/// Sets or removes these offsets of a stopped connector.
pub async fn alter(
    host: &Host,
    config: &ConnectorConfig,
    owner: &Owner,
    entries: Vec<Entry>,
) -> Result<()> {
    match &config.role {
        Role::Sink(sink) => sink::alter(host, config, sink, owner, &entries).await,
        Role::Source(source) => {
            let changes = entries
                .iter()
                .map(|entry| stored(&config.name, source.factory, entry));
            let changes = changes.collect::<Result<_>>()?;
            Editor::open(&host.broker.client, &config.name)
                .await?
                .commit(changes)
                .await
        }
    }
}

/// Removes all offsets of a stopped connector, and the sets of a source.
pub async fn reset(host: &Host, config: &ConnectorConfig, owner: &Owner) -> Result<()> {
    match &config.role {
        Role::Sink(sink) => sink::reset(host, config, sink, owner).await,
        Role::Source(_) => {
            let editor = Editor::open(&host.broker.client, &config.name).await?;
            let removals = editor.ledger().removals();
            editor.commit(removals).await?;
            SetTopic::new(host, &host.broker.client, &config.name)
                .delete()
                .await
        }
    }
}

/// Fences the tasks of a stopped or deleted source, and aborts their transactions. Its offsets stay, as in Kafka Connect.
pub async fn fence(host: &Host, connector: &str) -> Result<()> {
    Editor::open(&host.broker.client, connector)
        .await?
        .commit(Vec::new())
        .await
}

fn stored(connector: &str, source: &dyn SourceFactory, entry: &Entry) -> Result<StoredOffset> {
    let mut values = entry.partition.iter();
    if let Some((name, _)) = values.find(|(_, value)| value.is_array() || value.is_object()) {
        return Err(Error::data(format!(
            "{name:?} of a partition must be a string, a number, a boolean or null"
        )));
    }
    if let Some(offset) = &entry.offset {
        source
            .check_offset(&entry.partition, offset)
            .map_err(Error::data)?;
    }
    let stored = StoredOffset::new(connector, &entry.partition, entry.offset.as_ref());
    match stored.size() {
        0..=stored::BYTES_MAX => Ok(stored),
        size => Err(Error::data(format!(
            "a partition with its offset may have {} bytes, not {size}",
            stored::BYTES_MAX
        ))),
    }
}
