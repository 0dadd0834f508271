//! Lists and controls connectors, through Connect's REST API.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::Nothing;
use crate::call::{Call, Changed};
use crate::error::Result;
use klamm_inspect::commands::Command;
use klamm_model::{Operation, Resource};
use klamm_rest::{Method, Request, Transport};

#[derive(Serialize, JsonSchema)]
pub struct Connector {
    name: String,
    /// `source` or `sink`.
    direction: String,
    status: Status,
    /// In the order of their numbers.
    tasks: Vec<Status>,
    /// Without its passwords.
    config: BTreeMap<String, Option<String>>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ConnectorStatus")]
struct Status {
    /// As Kafka Connect names it, such as `RUNNING`, `PAUSED` or `FAILED`.
    state: String,
    /// The node that runs it.
    worker_id: Option<String>,
    /// Why it has failed or is restarting.
    trace: Option<String>,
}

/// The parts of the answer of `GET /connectors`.
#[derive(Deserialize)]
struct Expanded {
    status: Statuses,
    info: Option<Info>,
}

#[derive(Deserialize)]
struct Statuses {
    connector: Status,
    tasks: Vec<Status>,
    r#type: String,
}

#[derive(Deserialize)]
struct Info {
    config: BTreeMap<String, Option<String>>,
}

pub async fn list(call: &Call, _: Nothing) -> Result<Vec<Connector>> {
    let request = Request::get(&["connectors"], "expand=status&expand=info");
    let all: BTreeMap<String, Expanded> = call.connect_api().send(request).await?.json()?;
    let connectors = all
        .into_iter()
        .map(|(name, Expanded { status, info })| Connector {
            name,
            direction: status.r#type,
            status: status.connector,
            tasks: status.tasks,
            config: info.map(|it| it.config).unwrap_or_default(),
        });
    Ok(connectors.collect())
}

/// The names of those that have failed or are retrying, or have such a task.
pub async fn failing(call: &Call) -> Result<Vec<String>> {
    // Asking without a right would be logged as a denial.
    let rights = [
        Operation::DescribeConfigs,
        Operation::Write,
        Operation::Alter,
    ];
    if !rights.iter().any(|it| call.may(*it, Resource::CLUSTER)) {
        return Ok(Vec::new());
    }
    let fails =
        |it: &Status| it.state == "FAILED" || (it.state == "RESTARTING" && it.trace.is_some());
    let request = Request::get(&["connectors"], "expand=status");
    let mut all: BTreeMap<String, Expanded> = call.connect_api().send(request).await?.json()?;
    all.retain(|_, it| fails(&it.status.connector) || it.status.tasks.iter().any(fails));
    Ok(all.into_keys().collect())
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ControlConnector {
    name: String,
    action: Action,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "ConnectorAction")]
enum Action {
    Pause,
    Resume,
    /// With all its tasks.
    Restart,
}

pub async fn control(
    call: &Call,
    ControlConnector { name, action }: ControlConnector,
) -> Result<Changed> {
    let (command, method, verb, query, done) = match action {
        Action::Pause => ("connect pause", Method::PUT, "pause", "", "Paused"),
        Action::Resume => ("connect resume", Method::PUT, "resume", "", "Resumed"),
        Action::Restart => (
            "connect restart",
            Method::POST,
            "restart",
            "includeTasks=true",
            "Restarted",
        ),
    };
    let control = async {
        let request = Request::new(method, &["connectors", &name, verb], query);
        call.connect_api().send(request).await?.success()?;
        Ok(vec![format!("{done} {name}.")])
    };
    call.change(Command::new(command).operand(&name), control)
        .await
}
