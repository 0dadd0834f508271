//! Samples the node's traffic, its events and the lags of its groups, for the console and `klamm top`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout_at};

use crate::groups::{Groups, collect};
use crate::{Broker, Setup};
use klamm_actors::partition::TrafficCounts;
use klamm_actors::service::OnFailure;
use klamm_api::ApiContext;
use klamm_api::activity::{Amounts, GroupReading, PartitionReading, TrafficReading};
use klamm_client::{Admin, TopicPartition};
use klamm_engine::group::GroupProtocol;
use klamm_inspect::groups::is_marker;
use klamm_model::{Offset, Timestamp, Uptime};
use klamm_platform::platform;

const LAG_INTERVAL: Duration = Duration::from_secs(5);
/// With many groups, the interval is this many times what a sample takes, up to the maximum.
const LAG_PAUSE_FACTOR: u32 = 200;
const LAG_INTERVAL_MAX: Duration = Duration::from_secs(30);
const MARKER_WAIT: Duration = Duration::from_millis(250);

pub fn install(setup: &mut Setup<'_>) {
    let node = setup.node.clone();
    let sample = async move || {
        let broker = node.serving().await;
        tokio::join!(sample_traffic(&broker.context), sample_lags(broker));
    };
    setup.services.start("history", OnFailure::Restart, sample);
}

/// At each full second of the wall clock, so that the samples of all nodes can be added up.
async fn sample_traffic(context: &ApiContext) {
    let mut image = context.cluster.image();
    loop {
        let time = Timestamp((Timestamp::now().0 + 500).div_euclid(1000) * 1000);
        let reading = read_traffic(context, time);
        context.activity.traffic().add(reading);
        let before = std::mem::replace(&mut image, context.cluster.image());
        {
            let mut events = context.activity.events();
            events.note_controller(context.cluster.controller.active_broker(), time);
            if !Arc::ptr_eq(&before, &image) {
                events.compare(&before, &image, time);
            }
            events.note_failures(&context.registry);
        }
        drop(before);
        let until_next = (time.0 + 1000 - Timestamp::now().0).clamp(1, 1500);
        sleep(Duration::from_millis(until_next as u64)).await;
    }
}

fn read_traffic(context: &ApiContext, time: Timestamp) -> TrafficReading {
    let amounts = |counts: TrafficCounts| Amounts {
        records_in: counts.records_in,
        bytes_in: counts.bytes_in,
        bytes_out: counts.bytes_out,
    };
    let traffic = context.replicas.partitions.traffic();
    let node = amounts(traffic.counts());
    let topics = match context.activity.traffic().last_reading() == Some(node) {
        true => Vec::new(),
        false => traffic.counts_by_topic(),
    };
    TrafficReading {
        time,
        uptime: Uptime::now(),
        cpu_seconds: platform().cpu_seconds(std::process::id()).unwrap_or(0.0),
        node,
        topics: topics
            .into_iter()
            .map(|(id, counts)| (id, amounts(counts)))
            .collect(),
    }
}

async fn sample_lags(broker: &Broker) {
    let mut last_offsets = LastOffsets::default();
    loop {
        let began = Instant::now();
        let mut readings = readings(collect(broker).await);
        last_offsets
            .skip_markers(&broker.client.admin(), &mut readings)
            .await;
        let count = readings.len();
        (broker.context.activity.lags()).add(readings, Timestamp::now(), Uptime::now());
        // With few groups, a long sample has only waited for another node.
        let pause = began
            .elapsed()
            .min(Duration::from_micros(100) * count as u32)
            * LAG_PAUSE_FACTOR;
        sleep(pause.clamp(LAG_INTERVAL, LAG_INTERVAL_MAX)).await;
    }
}

/// Whether the one offset that a group has left in a partition is a transaction's marker. Many clients never commit past it.
#[derive(Default)]
struct LastOffsets(HashMap<(TopicPartition, Offset), bool>);

impl LastOffsets {
    /// Each offset is read only once. Those that don't get their turn in time are read for the next sample.
    async fn skip_markers(&mut self, admin: &Admin, readings: &mut [GroupReading]) {
        let (known, deadline) = (std::mem::take(&mut self.0), Instant::now() + MARKER_WAIT);
        let partitions = readings
            .iter_mut()
            .flat_map(|it| it.partitions.iter_mut().flatten());
        for reading in partitions.filter(|it| it.end - it.committed == 1) {
            let key = (reading.partition.clone(), reading.committed);
            let mut found = known.get(&key).or(self.0.get(&key)).copied();
            if found.is_none() && Instant::now() < deadline {
                let read = timeout_at(deadline.into(), is_marker(admin, &key.0, key.1));
                found = read.await.ok().flatten();
            }
            if found == Some(true) {
                reading.committed = reading.end;
            }
            self.0.extend(found.map(|it| (key, it)));
        }
    }
}

fn readings(Groups { mut all, ends }: Groups) -> Vec<GroupReading> {
    // Share groups commit no offsets, so they would never seem to lag.
    all.retain(|it| it.protocol != GroupProtocol::Share);
    let readings = all.into_iter().map(|group| {
        let offsets = group.offsets.0.iter().flat_map(|(topic, offsets)| {
            let committed = offsets.iter().filter(|it| it.offset >= Offset::ZERO);
            committed.map(move |it| ((topic.clone(), it.partition), it.offset))
        });
        let partitions = offsets.map(|(partition, committed)| {
            let end = *ends.get(&partition)?;
            Some(PartitionReading {
                partition,
                committed,
                end,
            })
        });
        GroupReading {
            partitions: partitions.collect(),
            group: group.group,
            membership: group.membership,
            is_rebalancing: !["Stable", "Empty"].contains(&group.state),
        }
    });
    readings.collect()
}
