//! The records of `__transaction_state`, in Kafka's format: key version 0, value version 1.
//!
//! Kafka doesn't store a producer's previous epoch, so a request that is repeated across a failover may be fenced there.
//! Klamm stores it in a tagged field of its own, which Kafka's tools skip.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BufMut;

use super::{Predecessor, Replaced, TransactionMetadata, TransactionState, TransactionalId};
use crate::coordinator::Record;
use klamm_model::{ProducerIdentity, Timestamp, TopicName, TopicPartition, TransactionVersion};
use klamm_wire::fields::{Reader, put_string};
use klamm_wire::flexible::{put_array, put_compact, put_tagged, put_varint};

const KEY_VERSION: i16 = 0;
const VALUE_VERSION: i16 = 1;

const PREVIOUS_PRODUCER_ID_TAG: u32 = 0;
const NEXT_PRODUCER_ID_TAG: u32 = 1;
const TRANSACTION_VERSION_TAG: u32 = 2;
/// Klamm's own: producer id, epoch, and the index in [`REPLACED`].
const PREDECESSOR_TAG: u32 = 10_000;

const REPLACED: [Replaced; 4] = [
    Replaced::ByEnd,
    Replaced::ByInit,
    Replaced::ByTimeout,
    Replaced::ByDisconnect,
];

/// More than a batch with one record has, apart from the transactional id and the partitions.
const FIXED_BYTES_MAX: usize = 256;
/// More than a topic has in a record, apart from its name and its partitions.
const TOPIC_BYTES_MAX: usize = 8;

/// The state of one transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The key.
    pub transactional_id: TransactionalId,
    /// `None` removes the id.
    pub metadata: Option<TransactionMetadata>,
}

/// The most bytes of a batch with a record of this transaction, in any state.
pub(super) fn size_max(id: &str, partitions: &BTreeSet<TopicPartition>) -> usize {
    FIXED_BYTES_MAX + id.len() + partitions_size_max(partitions.iter())
}

/// The most bytes that these partitions add to a record.
pub(super) fn partitions_size_max<'a>(
    partitions: impl Iterator<Item = &'a TopicPartition>,
) -> usize {
    let mut topic = None;
    let sizes = partitions.map(|it| match topic.replace(&it.topic) == Some(&it.topic) {
        true => size_of::<i32>(),
        false => size_of::<i32>() + TOPIC_BYTES_MAX + it.topic.as_str().len(),
    });
    sizes.sum()
}

impl Record for TransactionRecord {
    fn key(&self) -> Vec<u8> {
        let mut out = KEY_VERSION.to_be_bytes().to_vec();
        put_string(&mut out, &self.transactional_id);
        out
    }

    fn value(&self) -> Option<Vec<u8>> {
        let metadata = self.metadata.as_ref()?;
        let mut out = VALUE_VERSION.to_be_bytes().to_vec();
        out.put_i64(metadata.producer.id);
        out.put_i16(metadata.producer.epoch);
        out.put_i32(metadata.timeout_ms);
        out.put_i8(index_in(&TransactionState::ALL, metadata.state));
        match metadata.state {
            TransactionState::Empty => put_varint(&mut out, 0),
            _ => put_partitions(&mut out, &metadata.partitions),
        }
        out.put_i64(metadata.updated.0);
        out.put_i64(metadata.started.0);
        put_tagged(&mut out, &tagged_fields(metadata));
        Some(out)
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, String> {
        let mut key = Reader(key);
        if key.i16("the key's version")? != KEY_VERSION {
            return Ok(None);
        }
        Ok(Some(TransactionRecord {
            transactional_id: key.string("transactional_id")?,
            metadata: value
                .map(|value| read_metadata(Reader(value)))
                .transpose()?,
        }))
    }
}

fn index_in<E: PartialEq>(all: &[E], one: E) -> i8 {
    all.iter().take_while(|it| **it != one).count() as i8
}

fn read_one_of<E: Copy>(input: &mut Reader<'_>, all: &[E], field: &str) -> Result<E, String> {
    let index = input.i8(field)?;
    let found = usize::try_from(index).ok().and_then(|index| all.get(index));
    found
        .copied()
        .ok_or_else(|| format!("{field} can't be {index}"))
}

fn put_partitions(out: &mut Vec<u8>, partitions: &BTreeSet<TopicPartition>) {
    let mut topics: BTreeMap<&TopicName, Vec<i32>> = BTreeMap::new();
    for it in partitions {
        topics.entry(&it.topic).or_default().push(it.partition);
    }
    put_array(out, topics.into_iter(), |out, (topic, numbers)| {
        put_compact(out, topic.as_str());
        put_array(out, numbers.into_iter(), |out, number| out.put_i32(number));
        put_tagged(out, &[]);
    });
}

fn read_partitions(input: &mut Reader<'_>) -> Result<BTreeSet<TopicPartition>, String> {
    let mut partitions = BTreeSet::new();
    input.array("transaction_partitions", |input| {
        let topic: TopicName = input.compact("topic")?.parse()?;
        for partition in input.array("partition_ids", |input| input.i32("a partition"))? {
            let topic = topic.clone();
            partitions.insert(TopicPartition { topic, partition });
        }
        input.tagged(|_, _| Ok(()))
    })?;
    Ok(partitions)
}

fn tagged_fields(metadata: &TransactionMetadata) -> Vec<(u32, Vec<u8>)> {
    let mut fields = Vec::new();
    let previous_id = metadata.predecessor.map(|it| it.producer.id);
    if let Some(id) = previous_id.filter(|id| *id != metadata.producer.id) {
        fields.push((PREVIOUS_PRODUCER_ID_TAG, id.to_be_bytes().to_vec()));
    }
    if let Some(id) = metadata.next_producer_id {
        fields.push((NEXT_PRODUCER_ID_TAG, id.to_be_bytes().to_vec()));
    }
    if metadata.version == TransactionVersion::V2 {
        fields.push((TRANSACTION_VERSION_TAG, 2i16.to_be_bytes().to_vec()));
    }
    if let Some(Predecessor { producer, replaced }) = metadata.predecessor {
        let mut out = producer.id.to_be_bytes().to_vec();
        out.put_i16(producer.epoch);
        out.put_i8(index_in(&REPLACED, replaced));
        fields.push((PREDECESSOR_TAG, out));
    }
    fields
}

fn read_producer(input: &mut Reader<'_>) -> Result<ProducerIdentity, String> {
    Ok(ProducerIdentity {
        id: input.i64("producer_id")?,
        epoch: input.i16("producer_epoch")?,
    })
}

/// An unknown version is an error: skipping the record could revive a transaction that has ended.
fn read_metadata(mut input: Reader<'_>) -> Result<TransactionMetadata, String> {
    let version = input.i16("the value's version")?;
    if version != VALUE_VERSION {
        return Err(format!("unknown value version {version}"));
    }
    let mut metadata = TransactionMetadata {
        producer: read_producer(&mut input)?,
        timeout_ms: input.i32("transaction_timeout_ms")?,
        state: read_one_of(&mut input, &TransactionState::ALL, "transaction_status")?,
        partitions: read_partitions(&mut input)?,
        updated: Timestamp(input.i64("transaction_last_update_timestamp_ms")?),
        started: Timestamp(input.i64("transaction_start_timestamp_ms")?),
        next_producer_id: None,
        predecessor: None,
        version: TransactionVersion::V1,
    };
    input.tagged(|tag, field| {
        match tag {
            NEXT_PRODUCER_ID_TAG => {
                metadata.next_producer_id = Some(field.i64("next_producer_id")?)
            }
            TRANSACTION_VERSION_TAG if field.i16("client_transaction_version")? >= 2 => {
                metadata.version = TransactionVersion::V2;
            }
            PREDECESSOR_TAG => {
                let producer = read_producer(field)?;
                let replaced = read_one_of(field, &REPLACED, "the reason for a new epoch")?;
                metadata.predecessor = Some(Predecessor { producer, replaced });
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(metadata)
}
