//! Reads a topic.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rdkafka::client::ClientContext;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext};
use rdkafka::statistics::Statistics;
use rdkafka::{ClientConfig, Offset, TopicPartitionList};

use crate::parallel::in_parallel;
use crate::report::{Threads, Waited, report};
use crate::{Failure, TIMEOUT, Target};

/// How often librdkafka reports how long its requests took.
const STATISTICS_MS: &str = "100";
const JOIN_POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// How long a consumer's requests were in flight, as librdkafka reports it.
#[derive(Default)]
pub struct Requests(Mutex<RequestTimes>);

#[derive(Default)]
struct RequestTimes {
    micros_by_broker: HashMap<String, i64>,
    /// Since the consumer was made.
    of_micros: i64,
}

impl ClientContext for Requests {
    fn stats(&self, statistics: Statistics) {
        let mut times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        times.of_micros = statistics.age;
        for (broker, reported) in statistics.brokers {
            let since_last_reported = reported.rtt.map_or(0, |rtt| rtt.sum);
            *times.micros_by_broker.entry(broker).or_default() += since_last_reported;
        }
    }
}

impl ConsumerContext for Requests {}

impl Requests {
    /// The fraction of the time with a request in flight, for the broker where it is highest. A consumer has at most
    /// one fetch in flight to each broker. `None` if librdkafka hasn't reported anything yet.
    fn waiting(&self) -> Option<f64> {
        let times = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let most = times.micros_by_broker.values().max()?;
        Some(*most as f64 / times.of_micros as f64)
    }
}

/// A consumer of all partitions. It joins no group, but librdkafka requires a group id.
pub fn consumer(
    mut client: ClientConfig,
    topic: &str,
    from: Offset,
) -> Result<BaseConsumer<Requests>, Failure> {
    client
        .set("group.id", "kafka_load")
        .set("enable.auto.commit", "false")
        .set("enable.auto.offset.store", "false");
    let consumer: BaseConsumer<Requests> = client.create_with_context(Requests::default())?;
    let metadata = consumer.fetch_metadata(Some(topic), TIMEOUT)?;
    let topics = metadata.topics().first().ok_or("no such topic")?;
    let mut list = TopicPartitionList::new();
    for partition in topics.partitions() {
        let (low, high) = consumer.fetch_watermarks(topic, partition.id(), TIMEOUT)?;
        let from = match from {
            Offset::End => high,
            _ => low,
        };
        list.add_partition_offset(topic, partition.id(), Offset::Offset(from))?;
    }
    consumer.assign(&list)?;
    Ok(consumer)
}

/// The only member of a new group, which has its partitions and begins at their ends.
pub fn group_member(target: &Target, topic: &str, number: usize) -> Result<BaseConsumer, Failure> {
    let group = format!("{topic}-{}-{number}", std::process::id());
    let member: BaseConsumer = target.client()?.set("group.id", group).create()?;
    let metadata = member.fetch_metadata(Some(topic), TIMEOUT)?;
    let mut ends = TopicPartitionList::new();
    for partition in metadata.topics().iter().flat_map(|it| it.partitions()) {
        ends.add_partition_offset(topic, partition.id(), Offset::End)?;
    }
    let (ends, begin) = (member.offsets_for_times(ends, TIMEOUT)?, Instant::now());
    // The coordinator may still be starting.
    while let Err(error) = member.commit(&ends, CommitMode::Sync) {
        if begin.elapsed() > TIMEOUT {
            return Err(error.into());
        }
        member.poll(JOIN_POLL_TIMEOUT);
    }
    member.subscribe(&[topic])?;
    while member.assignment()?.count() == 0 {
        if begin.elapsed() > TIMEOUT {
            return Err("the group has assigned no partitions".into());
        }
        member.poll(JOIN_POLL_TIMEOUT);
    }
    Ok(member)
}

/// The next record's size. Ignores errors that librdkafka recovers from, such as a missing coordinator, which it looks
/// up even though it isn't needed.
pub fn next(consumer: &BaseConsumer<Requests>) -> Result<usize, Failure> {
    let begin = Instant::now();
    while begin.elapsed() < TIMEOUT {
        if let Some(Ok(message)) = consumer.poll(TIMEOUT) {
            return Ok(message.payload_len());
        }
    }
    Err("no record came".into())
}

/// The rate is that of all consumers together.
pub fn consume(target: &Target, topic: &str, records: u64, consumers: u64) -> Result<(), Failure> {
    let (begin, threads) = (Instant::now(), Threads::now());
    let mut client = target.client()?;
    client.set("statistics.interval.ms", STATISTICS_MS);
    let finished = in_parallel(0..consumers, |_| {
        let consumer = consumer(client.clone(), topic, Offset::Beginning)?;
        let size = next(&consumer)?;
        for _ in 1..records {
            next(&consumer)?;
        }
        // A thread's CPU time can't be read after it has ended.
        Ok((consumer, size, threads.busiest()))
    })?;
    let seconds = begin.elapsed().as_secs_f64();
    let (consumer, size, busiest) = finished.first().ok_or("there is no consumer")?;
    let waited = Waited::ForAnswers(consumer.client().context().waiting());
    report(records * consumers, *size, seconds, *busiest, waited);
    Ok(())
}
