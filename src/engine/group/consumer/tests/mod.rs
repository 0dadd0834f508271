//! Records are encoded as in Kafka, and no history gives a partition to two members. `tests/scripts/consumer` covers
//! the behaviour of requests.

mod history;
mod records;

pub(super) use history::shard;
