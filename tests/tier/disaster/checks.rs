//! Reads a cluster's topics, compares them with the model, and checks what the applications promise.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use klamm::client::{Client, ConsumerConfig, OffsetReset, StartAt};
use klamm::model::Timestamp;
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_harness::WAIT_MAX;
use klamm_harness::wait::retry;

use super::model::{Contents, Promise, Record, table_of};
use super::site::Site;
use super::workload::{Outcome, Pause};

const POLL: Duration = Duration::from_millis(20);

/// Checks all topics of the model. Returns the numbers of the writes that the cluster has.
pub fn check_cluster(site: &Site, promise: &Promise) -> BTreeSet<u64> {
    let topics = site.model().topics(promise.until);
    let with_records = |topic: String| (topic.clone(), read(site, &topic));
    let mut contents = Contents::from_iter(topics.into_iter().map(with_records));
    // Only its invoice remains of a purged order, and inconsistent partitions may have neither.
    if let Some(mut orders) = contents.remove("orders").filter(|_| promise.is_consistent) {
        let unpurged = texts(&orders);
        for mut invoice in read(site, "invoices") {
            if !unpurged.contains(&invoice.text) {
                (invoice.topic, invoice.offset) = ("orders".into(), None);
                orders.push(invoice);
            }
        }
        contents.insert("orders".into(), orders);
    }
    if promise.is_consistent {
        let amount = |record: &Record| record.text.split_once(' ')?.1.parse::<i64>().ok();
        let sum: i64 = contents.values().flatten().filter_map(amount).sum();
        assert!(sum == 0, "the amounts add up to {sum}");
    }
    let present = site.model().compare(&contents, promise);
    if promise.is_consistent {
        let expected = site.model().table(&present);
        // A reader that the cleaner overtakes may miss a tombstone, but then its second reading is right.
        if table_of(&read(site, "profiles")) != expected {
            let table = table_of(&read(site, "profiles"));
            assert_eq!(table, expected, "the compacted topic differs");
        }
    }
    present
}

/// Checks a restored copy of a topic.
pub fn check_copy(site: &Site, original: &str, copy: &str, promise: &Promise) {
    let mut records = read(site, copy);
    for record in &mut records {
        record.topic = original.into();
    }
    let contents = Contents::from([(original.into(), records)]);
    site.model().compare(&contents, promise);
}

/// Waits until all input is processed, and checks the results and everything that was ever acknowledged.
pub fn check_at_rest(site: &Site, _: &Pause) {
    let promise = Promise {
        is_consistent: true,
        ..Promise::all_before(Timestamp::now())
    };
    let inputs = |topic: &str| {
        let model = site.model();
        let writes = model.writes.values();
        let acknowledged = writes.filter(|write| write.acknowledged <= promise.from);
        let records = acknowledged.flat_map(|write| &write.records);
        texts(records.filter(|record| record.topic == topic))
    };
    for (output, inputs, is_exactly_once) in [
        ("invoices", inputs("orders"), true),
        ("lines", site.lines(), true),
        ("copies", inputs("jobs"), false),
        ("results", inputs("jobs"), false),
    ] {
        retry(&format!("{output} lacks results"), || {
            let records = read(site, output);
            let results = texts(&records);
            let duplicates = records.len() - results.len();
            let is_allowed = duplicates == 0 || !is_exactly_once;
            assert!(is_allowed, "{output} has {duplicates} duplicates");
            match &Vec::from_iter(inputs.difference(&results))[..] {
                [] => Ok(()),
                all @ [first, ..] => Err(format!("{}, such as {first:?}", all.len())),
            }
        });
    }
    check_cluster(site, &promise);
}

fn texts<'a>(records: impl IntoIterator<Item = &'a Record>) -> BTreeSet<String> {
    BTreeSet::from_iter(records.into_iter().map(|record| record.text.clone()))
}

/// The topic's committed records, or none if it doesn't exist. It waits for the transactions that are open now.
pub fn read(site: &Site, topic: &str) -> Vec<Record> {
    site.with_client(&format!("reading {topic}"), async |client| {
        let topics = client.admin().newest_topics().await?;
        match topics.iter().any(|known| *known.name == *topic) {
            true => read_to_end(client, topic).await,
            false => Ok(Vec::new()),
        }
    })
}

async fn read_to_end(client: &Client, topic: &str) -> Outcome<Vec<Record>> {
    let ends = client.admin().list_offsets(topic, LATEST_TIMESTAMP).await?;
    let mut consumer = client.consumer(ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        max_wait: POLL,
        ..ConsumerConfig::default()
    });
    consumer.assign_topic(topic, StartAt::Beginning).await?;
    let text = |bytes: Option<&[u8]>| {
        String::from_utf8_lossy(bytes.unwrap_or_default().trim_ascii_end()).into_owned()
    };
    let (mut records, begun) = (Vec::new(), Instant::now());
    for (partition, end) in ends {
        while consumer.position(topic, partition) < Some(end) {
            if begun.elapsed() > WAIT_MAX {
                let position = consumer.position(topic, partition);
                return Err(format!("partition {partition} stops at {position:?} of {end}").into());
            }
            for batch in &consumer.poll(POLL).await? {
                records.extend(batch.records().map(|record| Record {
                    topic: topic.into(),
                    partition: batch.partition(),
                    offset: Some(record.offset.0),
                    key: text(record.key),
                    text: text(record.value),
                }));
            }
        }
    }
    Ok(records)
}
