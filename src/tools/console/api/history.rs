//! The last hour, as the nodes remember it.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{Int64, MissingNode, missing_nodes};
use crate::call::Call;
use crate::error::Result;
use klamm_inspect::brokers::ask;
use klamm_model::BrokerId;
use klamm_protocol::describe_history::{Request, Response, Sample};

/// Nodes that start together have their first samples within this time.
const START_SPREAD_MS: i64 = 10_000;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OfTraffic {
    /// Only this topic's. Without it, the caller must be allowed to describe the cluster.
    topic: Option<String>,
    /// How far to look back. Up to 300 there is a point for each second, and otherwise for each ten.
    seconds: u16,
}

/// The sums over the nodes that are running now, each since its start.
#[derive(Serialize, JsonSchema)]
pub struct TrafficHistory {
    /// The oldest first.
    points: Vec<TrafficPoint>,
    events: Vec<Event>,
    /// The nodes whose share some points lack, because they are down or have started since.
    partial_nodes: Vec<i32>,
    missing: Vec<MissingNode>,
}

/// Rates per second. They are null where a topic wasn't among the 50 busiest of a node.
#[derive(Serialize, JsonSchema)]
struct TrafficPoint {
    /// In milliseconds since 1970, like all times.
    time: i64,
    records_in: Option<f64>,
    bytes_in: Option<f64>,
    bytes_out: Option<f64>,
    /// The cores that each node has used, by its id.
    cores: BTreeMap<i32, f64>,
}

#[derive(Serialize, JsonSchema)]
struct Event {
    time: i64,
    /// `node_up`, `node_down`, `controller`, `leaders` or `failure`.
    kind: String,
    text: String,
}

pub async fn of_traffic(call: &Call, input: OfTraffic) -> Result<TrafficHistory> {
    match &input.topic {
        Some(name) => call.topic(name).map(drop)?,
        None => call.require_cluster()?,
    }
    let request = Request {
        topic: input.topic,
        seconds: input.seconds.into(),
    };
    let answers = ask(&call.active_nodes(), |node| {
        call.admin.describe_history(node, &request)
    })
    .await;
    Ok(TrafficHistory {
        points: points(&answers.given),
        partial_nodes: partial_nodes(call, &answers.given),
        events: events(answers.given),
        missing: missing_nodes(answers.missing),
    })
}

fn points(answers: &BTreeMap<BrokerId, Response>) -> Vec<TrafficPoint> {
    let mut by_time = BTreeMap::<i64, Vec<(BrokerId, &Sample)>>::new();
    for (node, answer) in answers {
        for sample in &answer.samples {
            by_time
                .entry(sample.time.0)
                .or_default()
                .push((*node, sample));
        }
    }
    // Some nodes haven't taken the newest sample yet.
    let newest = answers
        .values()
        .filter_map(|it| Some(it.samples.last()?.time.0))
        .min();
    let complete = by_time
        .into_iter()
        .take_while(|(time, _)| Some(*time) <= newest);
    let points = complete.map(|(time, samples)| {
        let sum = |rate: fn(&Sample) -> f64| {
            let known = samples
                .iter()
                .map(|(_, it)| Some(rate(it)).filter(|rate| *rate >= 0.0));
            known.sum::<Option<f64>>().map(rounded)
        };
        TrafficPoint {
            time,
            records_in: sum(|it| it.records_in),
            bytes_in: sum(|it| it.bytes_in),
            bytes_out: sum(|it| it.bytes_out),
            cores: samples
                .iter()
                .map(|(node, it)| (node.0, rounded(it.cores)))
                .collect(),
        }
    });
    points.collect()
}

fn partial_nodes(call: &Call, answers: &BTreeMap<BrokerId, Response>) -> Vec<i32> {
    let start = |node: &BrokerId| Some(answers.get(node)?.samples.first()?.time.0);
    let Some(earliest) = answers.keys().filter_map(start).min() else {
        return Vec::new();
    };
    let nodes = call.image.brokers().map(|it| it.id);
    let late = nodes.filter(|it| start(it).is_none_or(|it| it - earliest > START_SPREAD_MS));
    late.map(|it| it.0).collect()
}

/// All nodes notice what happens to the cluster, so those events are taken from the one that has seen most of them.
fn events(answers: BTreeMap<BrokerId, Response>) -> Vec<Event> {
    let witness = answers
        .iter()
        .max_by_key(|(_, it)| it.events.iter().filter(|it| it.kind != "failure").count())
        .map(|(node, _)| *node);
    let mut events = Vec::new();
    for (node, answer) in answers {
        for event in answer.events {
            let text = match &*event.kind {
                "failure" => format!("Node {node}: {}", event.text),
                _ if witness == Some(node) => event.text,
                _ => continue,
            };
            events.push(Event {
                time: event.time.0,
                kind: event.kind,
                text,
            });
        }
    }
    events.sort_by_key(|it| it.time);
    events
}

/// Most of the answer would otherwise be digits.
fn rounded(rate: f64) -> f64 {
    (rate * 100.0).round() / 100.0
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OfGroup {
    name: String,
    /// How far to look back.
    seconds: u16,
}

/// The sums over the group's partitions, as its coordinator has sampled them.
#[derive(Serialize, JsonSchema)]
pub struct LagPoint {
    time: i64,
    lag: Int64,
    /// For how long the oldest unread record is known to have been there.
    behind_seconds: f64,
    /// Offsets per second.
    produced: f64,
    consumed: f64,
    has_rebalanced: bool,
}

pub async fn of_group(call: &Call, input: OfGroup) -> Result<Vec<LagPoint>> {
    let history = call
        .admin
        .describe_group_history(&input.name, input.seconds.into());
    let points = history.await?.samples.into_iter().map(|sample| LagPoint {
        time: sample.time.0,
        lag: sample.lag.into(),
        behind_seconds: sample.behind_ms as f64 / 1000.0,
        produced: rounded(sample.produced),
        consumed: rounded(sample.consumed),
        has_rebalanced: sample.has_rebalanced,
    });
    Ok(points.collect())
}
