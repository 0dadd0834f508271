//! Reads the gauges and sums of OpenTelemetry's `MetricsData`, and gives them names that Prometheus accepts.

use std::collections::BTreeMap;

use prost::{DecodeError, Message};

use super::IDENTIFYING_LABELS;
use klamm_engine::metadata::client_metrics::RequestedMetrics;
use klamm_model::Collect;
use klamm_protocol::describe_client_metrics::{Label, MetricValue};

/// Each value has a copy of its metric's name.
const NAME_BYTES_MAX: usize = 255;

#[derive(Message)]
struct MetricsData {
    #[prost(message, repeated, tag = "1")]
    resources: Vec<Resource>,
}

#[derive(Message)]
struct Resource {
    #[prost(message, repeated, tag = "2")]
    scopes: Vec<Scope>,
}

#[derive(Message)]
struct Scope {
    #[prost(message, repeated, tag = "2")]
    metrics: Vec<Metric>,
}

#[derive(Message)]
struct Metric {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "5")]
    gauge: Option<Points>,
    #[prost(message, optional, tag = "7")]
    sum: Option<Points>,
}

#[derive(Message)]
struct Points {
    #[prost(message, repeated, tag = "1")]
    points: Vec<Point>,
}

#[derive(Message)]
struct Point {
    #[prost(double, optional, tag = "4")]
    double: Option<f64>,
    #[prost(sfixed64, optional, tag = "6")]
    integer: Option<i64>,
    #[prost(message, repeated, tag = "7")]
    attributes: Vec<Attribute>,
}

#[derive(Message)]
struct Attribute {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(message, optional, tag = "2")]
    value: Option<AnyValue>,
}

#[derive(Message)]
struct AnyValue {
    #[prost(string, optional, tag = "1")]
    text: Option<String>,
    #[prost(int64, optional, tag = "3")]
    integer: Option<i64>,
}

/// The requested values, in order and without duplicates, which would fail a whole scrape. Clients send NaN for an average
/// of nothing, and that is omitted.
pub fn decode(bytes: &[u8], requested: &RequestedMetrics) -> Result<Vec<MetricValue>, DecodeError> {
    let scopes = MetricsData::decode(bytes)?
        .resources
        .into_iter()
        .flat_map(|it| it.scopes);
    let metrics = scopes
        .flat_map(|it| it.metrics)
        .filter(|it| it.name.len() <= NAME_BYTES_MAX && requested.includes(&it.name));
    let mut values = BTreeMap::new();
    for metric in metrics {
        let name = format!(
            "kafka_client_{}",
            identifier(metric.name.trim_start_matches("org.apache.kafka."))
        );
        for point in metric
            .gauge
            .or(metric.sum)
            .into_iter()
            .flat_map(|it| it.points)
        {
            let value = point
                .double
                .or(point.integer.map(|it| it as f64))
                .filter(|it| it.is_finite());
            values.extend(value.map(|value| ((name.clone(), labels(point.attributes)), value)));
        }
    }
    let values = values
        .into_iter()
        .map(|((name, labels), value)| MetricValue {
            name,
            labels: labels
                .into_iter()
                .map(|(name, value)| Label { name, value })
                .collect(),
            value,
        });
    Ok(values.collect())
}

fn labels(attributes: Vec<Attribute>) -> BTreeMap<String, String> {
    let labels = attributes.into_iter().filter_map(|it| {
        let AnyValue { text, integer } = it.value?;
        Some((
            identifier(&it.key),
            text.or(integer.map(|it| it.to_string()))?,
        ))
    });
    labels
        .filter(|(name, value)| {
            !name.is_empty() && !value.is_empty() && !IDENTIFYING_LABELS.contains(&&**name)
        })
        .collect_map()
}

fn identifier(text: &str) -> String {
    text.trim_start_matches(|it: char| !it.is_ascii_alphabetic())
        .replace(|it: char| !it.is_ascii_alphanumeric(), "_")
}
