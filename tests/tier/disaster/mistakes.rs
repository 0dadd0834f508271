//! Actions that remove a new topic's records by mistake, and restore them. The restored topic joins the model.

use klamm::client::ProducerConfig;
use klamm::model::{Outcome, Timestamp};
use klamm::protocol::list_offsets::EARLIEST_TIMESTAMP;
use klamm_harness::rng::Rng;

use super::checks::check_copy;
use super::model::{Promise, Record, unique_number};
use super::site::{HAS_POINTS, Site};
use super::workload::{TIERED, Workload, produce};

const RECORDS_MAX: usize = 400;

/// Creates a topic with two partitions, writes to both, and returns its name.
pub fn create_notes(site: &Site, configs: &str, rng: &mut Rng) -> String {
    let topic = format!("notes-{}", unique_number());
    site.run(&format!("topic create {topic} -p 2 {configs}"));
    write_notes(site, &topic, rng);
    topic
}

fn write_notes(site: &Site, topic: &str, rng: &mut Rng) {
    let count = 10 + rng.below(RECORDS_MAX);
    site.with_client("writing notes", async |client| {
        let records = (0..count).map(|index| Record::new(topic, index % 2, 0));
        let producer = client.producer(ProducerConfig::default());
        produce(&producer, &site.model, records.collect()).await
    });
}

/// A topic that is about to lose its records, of which some may be backed up.
fn doomed_notes(site: &Site, rng: &mut Rng) -> String {
    let topic = create_notes(site, rng.pick(&["", TIERED]).unwrap(), rng);
    if !rng.one_in(3) {
        site.back_up();
    }
    write_notes(site, &topic, rng);
    topic
}

fn give_up(site: &Site, topic: &str) -> Promise {
    let now = Timestamp::now();
    site.model().given_up.insert(topic.into(), now);
    // Records may have been acknowledged in this very millisecond.
    Promise::all_before(Timestamp(now.0 + 1))
}

/// Returns whether the restore has succeeded.
fn try_restore(site: &Site, topic: &str, options: &str, promise: &Promise) -> bool {
    let (copy, began) = (format!("{topic}-again"), Timestamp::now());
    let output = site.try_run(&format!("topic restore {topic} --as {copy} {options}"));
    if output.code == 0 {
        check_copy(site, topic, &copy, promise);
        site.model().copy_topic(topic, &copy, began);
    }
    output.code == 0
}

pub fn delete_topic(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let topic = doomed_notes(site, rng);
    // Uploads stop at an open transaction, but the records behind it were acknowledged too.
    let blocker = rng.one_in(4).then(|| {
        let mut producer = site.brokers.producer("blocker");
        producer.write(&[&topic], "open");
        write_notes(site, &topic, rng);
        producer
    });
    let promise = give_up(site, &topic);
    let delete = || site.run(&format!("topic delete {topic}"));
    let is_bucket_down = rng.one_in(4);
    match is_bucket_down {
        true => site.bucket.while_down(delete),
        false => delete(),
    }
    let may_lack_records = is_bucket_down || blocker.is_some();
    if let Some(mut producer) = blocker {
        producer.end(Outcome::Abort);
    }
    if !try_restore(site, &topic, "", &promise) {
        assert!(may_lack_records, "a deleted topic can't be restored");
        let partial = site.try_run(&format!("topic restore {topic} --partial"));
        // The bucket may never have heard of the topic.
        if partial.code == 0 {
            check_copy(site, &topic, &topic, &promise.with_gaps(&partial.text));
        }
    }
}

pub fn delete_records(site: &mut Site, _: &Workload, rng: &mut Rng) {
    remove_and_restore(site, rng, |topic| {
        site.run(&format!(
            "topic delete-records {topic} -p 0 --before 10 --execute"
        ));
    });
}

pub fn mistype_retention(site: &mut Site, _: &Workload, rng: &mut Rng) {
    remove_and_restore(site, rng, |topic| expire(site, topic));
}

/// Sets a retention of a second, and waits until it has removed records.
pub fn expire(site: &Site, topic: &str) {
    site.run(&format!("topic alter {topic} -c retention.ms=1000"));
    site.with_client("waiting for retention", async |client| {
        let starts = (client.admin().list_offsets(topic, EARLIEST_TIMESTAMP)).await?;
        let has_removed = starts.iter().any(|(_, start)| start.0 > 0);
        Ok(has_removed.then_some(()).ok_or("all records are there")?)
    });
}

fn remove_and_restore(site: &Site, rng: &mut Rng, remove: impl FnOnce(&str)) {
    if site.life.forgets_soon {
        return;
    }
    let topic = doomed_notes(site, rng);
    let mut options = String::from("--include-removed");
    if rng.one_in(2) || !*HAS_POINTS {
        site.back_up();
        let point = site.points(&site.life).pop();
        options = point.map_or("--keep-expired".into(), |point| point.option);
    }
    let promise = give_up(site, &topic);
    remove(&topic);
    if rng.one_in(2) {
        site.back_up();
    }
    let is_restored = try_restore(site, &topic, &options, &promise);
    assert!(is_restored, "the removed records can't be restored");
}
