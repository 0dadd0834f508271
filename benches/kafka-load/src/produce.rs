//! Writes to a topic: as fast as possible, at a fixed rate, or one record at a time until it is read.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use rdkafka::Offset;
use rdkafka::client::ClientContext;
use rdkafka::error::KafkaError;
use rdkafka::producer::{BaseRecord, DeliveryResult, Producer, ProducerContext, ThreadedProducer};
use rdkafka::types::RDKafkaErrorCode;

use crate::consume::{consumer, next};
use crate::report::{Threads, Waited, histogram, report};
use crate::{Failure, TIMEOUT, Target};

/// How long the producer waits for room in its own queue.
const QUEUE_FULL_WAIT: Duration = Duration::from_micros(200);
/// The number of different records, so that compression and caches gain nothing.
const PAYLOADS: usize = 64;
/// Latency runs warm up with the number of records divided by this.
pub const WARM_UP_DIVISOR: u64 = 5;
/// The opaque of a record that doesn't count.
pub const WARM_UP: usize = usize::MAX;

/// The delivery reports. A record's opaque is when it was due, in nanoseconds
/// after the start, or [`WARM_UP`].
pub struct Deliveries {
    start: Instant,
    micros: Mutex<Histogram<u64>>,
    failed: AtomicU64,
    /// When the last one arrived, in nanoseconds after the start. `flush` returns later.
    last_nanos: AtomicU64,
}

impl Deliveries {
    pub fn new() -> Result<Arc<Deliveries>, Failure> {
        Ok(Arc::new(Deliveries {
            start: Instant::now(),
            micros: Mutex::new(histogram()?),
            failed: AtomicU64::new(0),
            last_nanos: AtomicU64::new(0),
        }))
    }

    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// When the last one arrived, and the latencies in microseconds. Fails if a record has failed.
    pub fn results(&self) -> Result<(Duration, Histogram<u64>), Failure> {
        let failed = self.failed.load(Ordering::Relaxed);
        if failed > 0 {
            return Err(format!("{failed} records failed").into());
        }
        let last = Duration::from_nanos(self.last_nanos.load(Ordering::Relaxed));
        let micros = self.micros.lock().unwrap_or_else(PoisonError::into_inner);
        Ok((last, micros.clone()))
    }
}

#[derive(Clone)]
pub struct Context(Arc<Deliveries>);

impl ClientContext for Context {}

impl ProducerContext for Context {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, due: usize) {
        let deliveries = &self.0;
        let now = deliveries.now();
        let nanos = now.as_nanos() as u64;
        deliveries.last_nanos.fetch_max(nanos, Ordering::Relaxed);
        if result.is_err() {
            deliveries.failed.fetch_add(1, Ordering::Relaxed);
        } else if due != WARM_UP {
            let latency = now.saturating_sub(Duration::from_nanos(due as u64));
            let micros = deliveries.micros.lock();
            let mut micros = micros.unwrap_or_else(PoisonError::into_inner);
            micros.saturating_record(latency.as_micros() as u64);
        }
    }
}

pub fn producer(
    target: &Target,
    deliveries: &Arc<Deliveries>,
) -> Result<ThreadedProducer<Context>, Failure> {
    let mut client = target.client()?;
    client.set("acks", "all");
    Ok(client.create_with_context(Context(deliveries.clone()))?)
}

/// Random bytes, the same in each run.
pub fn payloads(size: usize) -> Vec<Vec<u8>> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 32) as u8
    };
    let payload = |_| (0..size).map(|_| next()).collect();
    (0..PAYLOADS).map(payload).collect()
}

pub fn produce(
    target: &Target,
    topic: &str,
    records: u64,
    size: usize,
    rate: Option<f64>,
) -> Result<(), Failure> {
    let payloads = payloads(size);
    let deliveries = Deliveries::new()?;
    let producer = producer(target, &deliveries)?;
    // Connect and fetch metadata before the measurement starts.
    producer.client().fetch_metadata(Some(topic), TIMEOUT)?;
    let warm_up = rate.map_or(0, |_| records / WARM_UP_DIVISOR);
    let threads = Threads::now();
    let start = deliveries.now();
    let mut begin = start;
    for number in 0..records {
        let due = match rate {
            Some(rate) => wait_until_due(&deliveries, start, number as f64 / rate),
            None => deliveries.now(),
        };
        if number == warm_up {
            begin = due;
        }
        let opaque = match number < warm_up {
            true => WARM_UP,
            false => due.as_nanos() as usize,
        };
        let payload = &payloads[number as usize % PAYLOADS];
        let record = BaseRecord::with_opaque_to(topic, opaque);
        send(&producer, record.payload(&payload[..]))?;
    }
    producer.flush(TIMEOUT)?;
    let busiest = threads.busiest();
    let (end, micros) = deliveries.results()?;
    let seconds = end.saturating_sub(begin).as_secs_f64();
    report(
        records - warm_up,
        size,
        seconds,
        busiest,
        Waited::ForRecords(&micros),
    );
    Ok(())
}

/// Waits until a record is due, unless it is already late. Returns the due time.
pub fn wait_until_due(deliveries: &Deliveries, start: Duration, seconds: f64) -> Duration {
    let due = start + Duration::from_secs_f64(seconds);
    let early = due.saturating_sub(deliveries.now());
    if !early.is_zero() {
        thread::sleep(early);
    }
    due
}

pub fn send<'a>(
    producer: &ThreadedProducer<Context>,
    mut record: BaseRecord<'a, [u8], [u8], usize>,
) -> Result<(), Failure> {
    loop {
        match producer.send(record) {
            Ok(()) => return Ok(()),
            Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), back)) => {
                record = back;
                thread::sleep(QUEUE_FULL_WAIT);
            }
            Err((error, _)) => return Err(error.into()),
        }
    }
}

pub fn end_to_end(target: &Target, topic: &str, records: u64, size: usize) -> Result<(), Failure> {
    let payloads = payloads(size);
    let deliveries = Deliveries::new()?;
    let producer = producer(target, &deliveries)?;
    let consumer = consumer(target.client()?, topic, Offset::End)?;
    let mut micros = histogram()?;
    let warm_up = records / WARM_UP_DIVISOR;
    let mut begin = Instant::now();
    let threads = Threads::now();
    for number in 0..warm_up + records {
        if number == warm_up {
            begin = Instant::now();
        }
        let sent = Instant::now();
        let payload = &payloads[number as usize % PAYLOADS];
        let record = BaseRecord::with_opaque_to(topic, WARM_UP);
        send(&producer, record.payload(&payload[..]))?;
        next(&consumer)?;
        if number >= warm_up {
            micros.saturating_record(sent.elapsed().as_micros() as u64);
        }
    }
    let seconds = begin.elapsed().as_secs_f64();
    report(
        records,
        size,
        seconds,
        threads.busiest(),
        Waited::ForRecords(&micros),
    );
    Ok(())
}
