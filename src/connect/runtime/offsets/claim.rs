//! Fencing: whoever writes a source's offsets first makes sure that no earlier writer can commit any more (KIP-618).
//!
//! A producer fences the one that had its transactional id. That is enough while a connector has one task. Several tasks may
//! share the work differently after a change of the config, and a user who alters the offsets replaces all of them. So each
//! writer stores a claim beside the offsets, then reads the others, and fences those that aren't tasks of the same config.
//! The later of two rivals always sees the earlier one's claim, so at most one of them can still commit.

use std::time::Duration;

use klamm_client::{Client, Producer, ProducerConfig, TransactionConfig};
use klamm_connect::{Error, Result, SourceOffsets};
use klamm_model::Offset;
use klamm_security::CONNECTOR_TRANSACTION_PREFIX;

use super::ledger::Ledger;
use super::reader::Reader;
use super::stored::{ClaimValue, StoredOffset};
use crate::config::ConnectorConfig;
use crate::task::transaction_error;

/// The timeout of the transactions that only write offsets.
const EDIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Who writes a connector's offsets.
pub struct Claim {
    connector: String,
    pub transactional_id: String,
    value: ClaimValue,
}

impl Claim {
    /// If the connector has several tasks, their transactional ids include the revision. Fencing the tasks of an earlier
    /// config then leaves those of this one alone.
    pub fn of_task(config: &ConnectorConfig, number: usize, revision: u64) -> Claim {
        match config.tasks {
            1 => Claim::new(&config.name, &number.to_string(), None),
            _ => Claim::new(
                &config.name,
                &format!("{number}.{revision}"),
                Some(revision),
            ),
        }
    }

    fn new(connector: &str, writer: &str, revision: Option<u64>) -> Claim {
        Claim {
            connector: connector.to_owned(),
            transactional_id: format!("{CONNECTOR_TRANSACTION_PREFIX}{connector}-{writer}"),
            value: ClaimValue { revision },
        }
    }

    fn record(&self, value: Option<ClaimValue>) -> StoredOffset {
        StoredOffset::of_claim(&self.connector, &self.transactional_id, value)
    }

    /// Returns a reader that has the final offsets of all rivals. The producer has the claim's transactional id.
    async fn establish(&self, client: &Client, producer: &Producer) -> Result<Reader> {
        let mut reader = Reader::open(client, &self.connector).await?;
        let mut removals = Vec::new();
        loop {
            commit(
                producer,
                &mut reader,
                &removals,
                &self.record(Some(self.value)),
            )
            .await?;
            removals.clear();
            let rivals: Vec<_> = reader
                .ledger
                .claims()
                .filter(|(id, value)| self.is_rival(id, *value))
                .collect();
            if rivals.is_empty() {
                return Ok(reader);
            }
            for (id, _) in rivals {
                // Beginning a transaction completes the previous owner's. This one stays empty.
                drop(
                    editing_producer(client, &id)
                        .begin()
                        .await
                        .map_err(transaction_error)?,
                );
                removals.push(StoredOffset::of_claim(&self.connector, &id, None));
            }
        }
    }

    fn is_rival(&self, id: &str, value: ClaimValue) -> bool {
        id != self.transactional_id && (value.revision.is_none() || value != self.value)
    }
}

/// Fences a task's predecessors, and returns the offsets at which it continues.
pub async fn take_over(
    client: &Client,
    producer: &Producer,
    claim: &Claim,
) -> Result<SourceOffsets> {
    claim.establish(client, producer).await?.ledger.offsets()
}

/// Changes the offsets of a connector, all of whose tasks it has fenced.
pub struct Editor {
    claim: Claim,
    producer: Producer,
    reader: Reader,
}

impl Editor {
    pub async fn open(client: &Client, connector: &str) -> Result<Editor> {
        let claim = Claim::new(connector, "offsets", None);
        let producer = editing_producer(client, &claim.transactional_id);
        let reader = claim.establish(client, &producer).await?;
        Ok(Editor {
            claim,
            producer,
            reader,
        })
    }

    pub fn ledger(&self) -> &Ledger {
        &self.reader.ledger
    }

    /// Returns when any reader finds the changes.
    pub async fn commit(mut self, changes: Vec<StoredOffset>) -> Result<()> {
        commit(
            &self.producer,
            &mut self.reader,
            &changes,
            &self.claim.record(None),
        )
        .await
    }
}

fn editing_producer(client: &Client, transactional_id: &str) -> Producer {
    let transactions = TransactionConfig {
        timeout: EDIT_TIMEOUT,
        ..TransactionConfig::from(transactional_id)
    };
    client.transactional_producer(ProducerConfig::default(), transactions)
}

/// Commits the changes and a claim in one transaction, and reads the topic until it has them.
async fn commit(
    producer: &Producer,
    reader: &mut Reader,
    changes: &[StoredOffset],
    claim: &StoredOffset,
) -> Result<()> {
    let transact = async {
        let transaction = producer.begin().await?;
        for change in changes {
            transaction.send(change.record()).await?;
        }
        let delivery = transaction.send(claim.record()).await?;
        transaction.commit().await.map(|()| delivery)
    };
    let delivery = transact
        .await
        .map_err(transaction_error)?
        .await
        .map_err(Error::retriable)?;
    if delivery.offset == Offset::NONE {
        return Err(Error::retriable(
            "the leader of the offsets topic has changed during a commit",
        ));
    }
    reader.read_past(&claim.key, delivery.offset).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tasks_of_one_config_are_no_rivals() {
        let writers = [
            ("0", None),
            ("offsets", None),
            ("0.7", Some(7)),
            ("1.7", Some(7)),
            ("0.9", Some(9)),
        ];
        let claims = writers.map(|(writer, revision)| Claim::new("c", writer, revision));
        let peers = claims.each_ref().map(|own| {
            let peers = claims
                .iter()
                .filter(|other| !own.is_rival(&other.transactional_id, other.value));
            Vec::from_iter(peers.map(|peer| &peer.transactional_id["_klamm-connect-c-".len()..]))
                .join(" ")
        });
        assert_eq!(peers, ["0", "offsets", "0.7 1.7", "0.7 1.7", "0.9"]);
    }
}
