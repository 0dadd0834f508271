//! Lists, configures and controls connectors, through Connect's REST API.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::values::{Named, Nothing};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_inspect::commands::Command;
use klamm_model::{Operation, Resource};
use klamm_rest::{Method, Request, RestError, Transport};

/// What Connect shows in place of a password.
const HIDDEN: &str = "[hidden]";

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
    /// Whether it runs, but has a warning that still applies.
    #[serde(default)]
    degraded: bool,
    /// A problem that didn't make it fail.
    warning: Option<Warning>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ConnectorWarning")]
struct Warning {
    /// Milliseconds since 1970.
    timestamp: i64,
    message: String,
}

/// The names of the connectors that need attention.
#[derive(Default)]
pub struct Troubled {
    /// They have failed or are retrying, or have such a task.
    pub failing: Vec<String>,
    pub degraded: Vec<String>,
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
    let request = Request::get(&["connectors"], "expand=status&expand=info&warnings=true");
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

pub async fn topics(call: &Call, Named { name }: Named) -> Result<Vec<String>> {
    let request = Request::get(&["connectors", &name, "topics"], "");
    let mut all: BTreeMap<String, BTreeMap<String, Vec<String>>> =
        call.connect_api().send(request).await?.json()?;
    let own = all.remove(&name).and_then(|mut own| own.remove("topics"));
    Ok(own.unwrap_or_default())
}

pub async fn troubled(call: &Call) -> Result<Troubled> {
    // Asking without a right would be logged as a denial.
    let rights = [
        Operation::DescribeConfigs,
        Operation::Write,
        Operation::Alter,
    ];
    if !rights.iter().any(|it| call.may(*it, Resource::CLUSTER)) {
        return Ok(Troubled::default());
    }
    let fails =
        |it: &Status| it.state == "FAILED" || (it.state == "RESTARTING" && it.trace.is_some());
    let request = Request::get(&["connectors"], "expand=status&warnings=true");
    let all: BTreeMap<String, Expanded> = call.connect_api().send(request).await?.json()?;
    let mut troubled = Troubled::default();
    for (name, Expanded { status, .. }) in all {
        if fails(&status.connector) || status.tasks.iter().any(fails) {
            troubled.failing.push(name);
        } else if status.tasks.iter().any(|task| task.degraded) {
            troubled.degraded.push(name);
        }
    }
    Ok(troubled)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteConnector {
    name: String,
}

pub async fn delete(call: &Call, DeleteConnector { name }: DeleteConnector) -> Result<Changed> {
    let delete = async {
        let request = Request::delete(&["connectors", &name], "");
        call.connect_api().send(request).await?.success()?;
        Ok(vec![format!("Deleted {name}.")])
    };
    call.change(Command::new("connect delete").operand(&name), delete)
        .await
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

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Plugin {
    class: String,
    /// `source` or `sink`.
    #[serde(rename(deserialize = "type"))]
    direction: String,
}

pub async fn plugins(call: &Call, _: Nothing) -> Result<Vec<Plugin>> {
    let request = Request::get(&["connector-plugins"], "");
    Ok(call.connect_api().send(request).await?.json()?)
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct PluginKey {
    name: String,
    /// As Kafka Connect names it, such as `STRING` or `PASSWORD`.
    r#type: String,
    required: bool,
    default_value: Option<String>,
    documentation: String,
}

pub async fn keys(call: &Call, Named { name }: Named) -> Result<Vec<PluginKey>> {
    let request = Request::get(&["connector-plugins", &name, "config"], "");
    Ok(call.connect_api().send(request).await?.json()?)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigureConnector {
    name: String,
    /// The keys to set; null removes one. If they are invalid, the error has a line `key: reason` for each fault.
    config: BTreeMap<String, Option<String>>,
}

pub async fn create(call: &Call, input: ConfigureConnector) -> Result<Changed> {
    let body = json!({ "name": input.name, "config": input.config });
    let request = Request::post(&["connectors"], "", body.to_string());
    configure(call, &input, request, "Created").await
}

pub async fn alter(call: &Call, input: ConfigureConnector) -> Result<Changed> {
    let request = Request::new(Method::PATCH, &["connectors", &input.name, "config"], "");
    configure(
        call,
        &input,
        request.with_body(json!(input.config)),
        "Altered",
    )
    .await
}

/// A dry run doesn't validate: that logs in to other systems, and the page makes dry runs while a host or a password is
/// half typed. The command names a file, so that it shows no password.
async fn configure(
    call: &Call,
    input: &ConfigureConnector,
    request: Request,
    done: &str,
) -> Result<Changed> {
    let configure = async {
        // Connect would take `[hidden]x` for a new password.
        let has_mask = |value: &Option<String>| value.iter().any(|it| it.contains(HIDDEN));
        if let Some((key, _)) = input.config.iter().find(|it| has_mask(it.1)) {
            return Err(ApiError::invalid(format!(
                "{key}: enter the whole value, without {HIDDEN}"
            )));
        }
        match call.connect_api().send(request).await?.success() {
            Ok(()) => Ok(vec![format!("{done} {}.", input.name)]),
            Err(RestError::Refused(400, message)) => {
                Err(ApiError::invalid(faults(&message).unwrap_or(&message)))
            }
            Err(error) => Err(error.into()),
        }
    };
    let command = Command::new("connect apply").operand("connector.json");
    call.change(command, configure).await
}

/// Connect lists a config's faults between two lines that are worded as in Java.
fn faults(message: &str) -> Option<&str> {
    Some(message.split_once("error(s):\n")?.1.rsplit_once('\n')?.0)
}
