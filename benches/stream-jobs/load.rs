//! Writes the jobs' input, and reads their results.

use std::cell::RefCell;
use std::collections::HashMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use klamm_streams::client::{Consumer, Producer, ProducerRecord, StartAt, murmur2};
use klamm_streams::format::RecordView;
use klamm_streams::{Client, Timestamp};

use crate::Bill;

const WORDS_PER_LINE: u64 = 10;
const WORDS: u64 = 10_000;
const CARDS: u64 = 10_000;
/// The script writes this many rows first.
const CUSTOMERS: u64 = 100_000;
const CENTS: u64 = 250;
const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 1440 * MINUTE_MS;
const RESULT_TIMEOUT: Duration = Duration::from_secs(300);

fn random(number: u64) -> u64 {
    murmur2(&number.to_le_bytes()).into()
}

/// Keys in no order.
fn customer(number: u64) -> String {
    format!("{:04x}-{number}", random(number) % 0x10000)
}

fn payment(id: u64) -> String {
    format!(
        r#"{{"id":{id},"cents":{CENTS},"shop":"the shop around corner number {}"}}"#,
        id % 1000
    )
}

async fn send(
    producer: &Producer,
    topic: &str,
    key: &str,
    value: &str,
    timestamp: i64,
) -> Result<()> {
    let record = ProducerRecord::to(topic)
        .key(key.as_bytes())
        .value(value.as_bytes());
    Ok(producer
        .send(record.timestamp(Timestamp(timestamp)))
        .await
        .map(drop)?)
}

async fn results_of(client: &Client, job: &str) -> Result<Consumer> {
    let mut consumer = client.consumer(Default::default());
    consumer
        .assign_topic(&format!("{job}-out"), StartAt::End)
        .await?;
    Ok(consumer)
}

/// Reads until what the results add is exactly the goal.
async fn read(
    mut results: Consumer,
    goal: u64,
    mut add: impl FnMut(RecordView<'_>) -> Result<u64>,
) -> Result<()> {
    let (began, mut sum) = (Instant::now(), 0);
    while sum < goal && began.elapsed() < RESULT_TIMEOUT {
        for batch in &results.poll(RESULT_TIMEOUT).await? {
            sum += batch.records().map(&mut add).sum::<Result<u64>>()?;
        }
    }
    ensure!(sum == goal, "the results add up to {sum} instead of {goal}");
    Ok(())
}

/// Each load has its own words and cards, so that their aggregates begin at 0. Records are a millisecond apart.
pub async fn all_at_once(client: &Client, job: &str, ids: Range<u64>) -> Result<()> {
    let (producer, results) = (
        client.producer(Default::default()),
        results_of(client, job).await?,
    );
    let (topic, count, start) = (
        format!("{job}-in"),
        ids.end - ids.start,
        Timestamp::now().0 - DAY_MS,
    );
    let load = ids.start / count;
    // Frequencies fall with the rank, as in a language.
    let word = |number| {
        format!(
            "w{load}x{}",
            (WORDS as f64).powf(random(number) as f64 / u32::MAX as f64) as u64
        )
    };
    for id in ids {
        let (key, value) = match job {
            "words" => (
                id.to_string(),
                Vec::from_iter((0..WORDS_PER_LINE).map(|at| word(id * WORDS_PER_LINE + at)))
                    .join(" "),
            ),
            "window" => (format!("card{load}-{}", random(id) % CARDS), payment(id)),
            _ => (customer(random(id) % CUSTOMERS), payment(id)),
        };
        send(&producer, &topic, &key, &value, start + id as i64).await?;
    }
    let mut aggregates: HashMap<Vec<u8>, u64> = HashMap::new();
    let growth = |result: RecordView<'_>| {
        let value = u64::from_be_bytes(result.value.unwrap_or_default().try_into()?);
        Ok(value
            - aggregates
                .insert(result.key.unwrap_or_default().into(), value)
                .unwrap_or(0))
    };
    match job {
        "words" => read(results, count * WORDS_PER_LINE, growth).await,
        "window" => read(results, count * CENTS, growth).await,
        _ => read(results, count, |_| Ok(1)).await,
    }
}

/// Each record has one result, which names it.
pub async fn paced(client: &Client, job: &str, count: u64) -> Result<()> {
    let (producer, results) = (
        client.producer(Default::default()),
        results_of(client, job).await?,
    );
    let (sent_at, mut latencies) = (RefCell::new(Vec::new()), Vec::new());
    let write = async {
        let mut pace = tokio::time::interval(Duration::from_millis(1));
        for id in 0..count {
            let due = pace.tick().await;
            sent_at.borrow_mut().push(due);
            let value = if job == "words" {
                id.to_string()
            } else {
                payment(id)
            };
            send(
                &producer,
                &format!("{job}-in"),
                &customer(id),
                &value,
                Timestamp::now().0,
            )
            .await?;
        }
        Ok(())
    };
    let time = |result: RecordView<'_>| {
        let id = match job {
            "words" => serde_json::from_slice(result.key.unwrap_or_default())?,
            _ => {
                serde_json::from_slice::<Bill>(result.value.unwrap_or_default())?
                    .payment
                    .id
            }
        };
        latencies.push(sent_at.borrow()[id as usize].elapsed());
        Ok(1)
    };
    tokio::try_join!(write, read(results, count, time))?;
    latencies.sort();
    let [p50, p99] =
        [50, 99].map(|rank| latencies[latencies.len() * rank / 100].as_secs_f64() * 1000.0);
    println!("p50_ms={p50} p99_ms={p99}");
    Ok(())
}

/// They are older than all payments, so they are processed first.
pub async fn rows(client: &Client, bytes: usize, numbers: Range<u64>) -> Result<()> {
    let producer = client.producer(Default::default());
    let row = format!(r#"{{"name":"{}"}}"#, "n".repeat(bytes));
    for number in numbers {
        send(
            &producer,
            "customers",
            &customer(number),
            &row,
            Timestamp::now().0 - 2 * DAY_MS,
        )
        .await?;
    }
    producer.flush().await;
    Ok(producer.first_error().map_or(Ok(()), Err)?)
}
