//! Producers, consumer groups and a replaying consumer at the same time.

use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use hdrhistogram::Histogram;
use rdkafka::consumer::BaseConsumer;
use rdkafka::producer::{BaseRecord, Producer, ThreadedProducer};
use rdkafka::{Message, Offset};

use crate::consume::{Requests, consumer, group_member, next};
use crate::parallel::{in_parallel, outcome};
use crate::produce::{
    Context, Deliveries, WARM_UP, WARM_UP_DIVISOR, payloads, producer, send, wait_until_due,
};
use crate::report::{Threads, Waited, histogram, percentiles, report};
use crate::{Failure, TIMEOUT, Target};

/// How soon a group notices that the producers have finished.
const POLL_TIMEOUT: Duration = Duration::from_millis(10);
/// The replaying consumer reads this much between two pauses.
const REPLAY_STEP_BYTES: usize = 1 << 20;
const STAMP_BYTES: usize = size_of::<usize>();

#[derive(clap::Args)]
pub struct Args {
    #[command(flatten)]
    target: Target,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    seconds: f64,
    #[arg(long, default_value_t = 100)]
    size: usize,
    /// Records a second of all producers [default: as many as possible]
    #[arg(long)]
    rate: Option<f64>,
    #[arg(long, default_value_t = 1)]
    producers: usize,
    /// Give each record another key
    #[arg(long)]
    keyed: bool,
    /// Groups of one member, which read each record as it arrives
    #[arg(long, default_value_t = 0)]
    groups: usize,
    /// Another topic, which is read from its beginning meanwhile
    #[arg(long)]
    replay: Option<String>,
    #[arg(long, default_value_t = 50.0)]
    replay_mb_s: f64,
}

struct Run<'a> {
    args: &'a Args,
    deliveries: &'a Deliveries,
    start: Duration,
    /// The number of records, once the producers have finished.
    sent: OnceLock<u64>,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    let Args { target, topic, .. } = args;
    let deliveries = Deliveries::new()?;
    let producers = in_parallel(0..args.producers, |_| {
        let producer = producer(target, &deliveries)?;
        producer.client().fetch_metadata(Some(topic), TIMEOUT)?;
        Ok(producer)
    })?;
    let members = in_parallel(0..args.groups, |it| group_member(target, topic, it))?;
    let old = args.replay.as_ref();
    let replayer = old.map(|old| consumer(target.client()?, old, Offset::Beginning));
    let replayer = replayer.transpose()?;

    let threads = Threads::now();
    let run = Run {
        args,
        deliveries: &deliveries,
        start: deliveries.now(),
        sent: OnceLock::new(),
    };
    let (read, replayed) = thread::scope(|scope| {
        let groups = scope.spawn(|| in_parallel(&members, |it| run.tail(it)));
        let replay = scope.spawn(|| replayer.as_ref().map(|it| run.replay(it)).transpose());
        let sent = run.produce(&producers);
        run.sent.get_or_init(|| *sent.as_ref().unwrap_or(&0));
        sent?;
        Ok::<_, Failure>((outcome(groups)?, outcome(replay)?))
    })?;
    let read_at = deliveries.now();
    in_parallel(&producers, |it| Ok(it.flush(TIMEOUT)?))?;
    let (acknowledged_at, acknowledged) = deliveries.results()?;

    if !read.is_empty() {
        print!("{} ", percentiles("read_", &read.into_iter().sum()));
    }
    if let Some(mb_s) = replayed {
        print!("replay_mb_s={mb_s:.1} ");
    }
    let seconds = (read_at.max(acknowledged_at) - run.start).as_secs_f64();
    let waited = Waited::ForRecords(&acknowledged);
    report(
        *run.sent.wait(),
        args.size,
        seconds,
        threads.busiest(),
        waited,
    );
    // Closing one takes up to 100 ms.
    let close = |producer| {
        drop(producer);
        Ok(())
    };
    in_parallel(producers, close).map(drop)
}

impl Run<'_> {
    /// The producers take turns. A value begins with the time at which its record was due, or with [`WARM_UP`].
    fn produce(&self, producers: &[ThreadedProducer<Context>]) -> Result<u64, Failure> {
        let (args, duration) = (self.args, Duration::from_secs_f64(self.args.seconds));
        let warm_at = self.start + duration / WARM_UP_DIVISOR as u32;
        let mut payloads = payloads(args.size.max(STAMP_BYTES));
        let mut sent = 0;
        for (producer, payload) in producers.iter().cycle().zip((0..payloads.len()).cycle()) {
            let due = match args.rate {
                Some(rate) => wait_until_due(self.deliveries, self.start, sent as f64 / rate),
                None => self.deliveries.now(),
            };
            if due >= self.start + duration {
                break;
            }
            let stamp = match due < warm_at {
                true => WARM_UP,
                false => due.as_nanos() as usize,
            };
            let (key, payload) = (u64::to_be_bytes(sent), &mut payloads[payload][..]);
            payload[..STAMP_BYTES].copy_from_slice(&stamp.to_be_bytes());
            let mut record = BaseRecord::with_opaque_to(&args.topic, stamp).payload(&*payload);
            record.key = args.keyed.then_some(&key[..]);
            send(producer, record)?;
            sent += 1;
        }
        Ok(sent)
    }

    /// Reads all that is sent, and returns the latencies in microseconds.
    fn tail(&self, member: &BaseConsumer) -> Result<Histogram<u64>, Failure> {
        let (mut micros, mut read, mut read_at) = (histogram()?, 0, self.start);
        while self.sent.get().is_none_or(|sent| read < *sent) {
            let (polled, now) = (member.poll(POLL_TIMEOUT), self.deliveries.now());
            if let Some(message) = polled.transpose()? {
                let stamp = message.payload().and_then(<[u8]>::first_chunk);
                let due = usize::from_be_bytes(*stamp.ok_or("a record has no time")?);
                if due != WARM_UP {
                    let latency = now.saturating_sub(Duration::from_nanos(due as u64));
                    micros.saturating_record(latency.as_micros() as u64);
                }
                (read, read_at) = (read + 1, now);
            } else if now - read_at > TIMEOUT {
                return Err(format!("a group got only {read} records").into());
            }
        }
        Ok(micros)
    }

    /// Returns the megabytes a second that it has reached.
    fn replay(&self, consumer: &BaseConsumer<Requests>) -> Result<f64, Failure> {
        let elapsed = || (self.deliveries.now() - self.start).as_secs_f64();
        let mut megabytes = 0.0;
        while elapsed() < self.args.seconds {
            let mut bytes = 0;
            while bytes < REPLAY_STEP_BYTES {
                bytes += next(consumer)?;
            }
            megabytes += bytes as f64 / 1e6;
            wait_until_due(
                self.deliveries,
                self.start,
                megabytes / self.args.replay_mb_s,
            );
        }
        Ok(megabytes / elapsed())
    }
}
