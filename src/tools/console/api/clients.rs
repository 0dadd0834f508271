//! The metrics that clients send to the nodes (KIP-714).

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{MissingNode, missing_nodes};
use crate::call::Call;
use crate::error::Result;
use klamm_inspect::brokers::ask;
use klamm_model::BrokerId;
use klamm_protocol::describe_client_metrics::ClientReport;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListClients {
    /// The instance id of the client whose values to include.
    instance: String,
}

#[derive(Serialize, JsonSchema)]
pub struct ReportingClients {
    clients: Vec<ReportingClient>,
    missing: Vec<MissingNode>,
}

#[derive(Serialize, JsonSchema)]
struct ReportingClient {
    instance: String,
    client_id: String,
    principal: String,
    software: String,
    /// Where it last reported, and when.
    node: i32,
    time: i64,
    /// How many of its values exceeded the node's limits.
    dropped: u64,
    values: Vec<ClientValue>,
}

#[derive(Serialize, JsonSchema)]
struct ClientValue {
    name: String,
    labels: BTreeMap<String, String>,
    value: f64,
}

pub async fn list(call: &Call, input: ListClients) -> Result<ReportingClients> {
    call.require_cluster()?;
    let answers = ask(&call.active_nodes(), |node| {
        call.admin.describe_client_metrics(node, &input.instance)
    })
    .await;
    let mut all = Vec::new();
    for (node, reports) in answers.given {
        all.extend(reports.into_iter().map(|it| ReportingClient::new(node, it)));
    }
    // A client that has moved to another node is on both for a while.
    all.sort_by_key(|it| it.time);
    let mut latest = BTreeMap::new();
    for client in all {
        latest.insert(
            [&client.client_id, &client.instance, &client.principal].map(String::clone),
            client,
        );
    }
    Ok(ReportingClients {
        clients: latest.into_values().collect(),
        missing: missing_nodes(answers.missing),
    })
}

impl ReportingClient {
    fn new(node: BrokerId, report: ClientReport) -> ReportingClient {
        let values = report.values.into_iter().map(|it| ClientValue {
            name: it.name,
            labels: it
                .labels
                .into_iter()
                .map(|it| (it.name, it.value))
                .collect(),
            value: it.value,
        });
        ReportingClient {
            instance: report.instance_id,
            client_id: report.client_id,
            principal: report.principal,
            software: report.software,
            node: node.0,
            time: report.time.0,
            dropped: report.dropped,
            values: values.collect(),
        }
    }
}
