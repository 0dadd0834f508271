//! Sends requests of any API, and reduces their responses to what brokers must agree on: codes, names and ids.

use std::collections::BTreeSet;

use klamm::model::ErrorCode;
use klamm::protocol::{Api, Encoding};
use klamm_harness::eventually;
use klamm_harness::wire::Wire;
use serde_json::{Value, to_value};

use super::world::{LISTED, World};

/// The errors of a broker that isn't ready yet.
const TRANSIENT: [ErrorCode; 6] = [
    ErrorCode::LeaderNotAvailable,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::ConcurrentTransactions,
];
/// The fields that name a resource.
const NAMES: [&str; 8] = [
    "name",
    "topic",
    "topic_name",
    "group_id",
    "key",
    "transactional_id",
    "resource_name",
    "user",
];
/// Of these fields only counts whether they are empty.
const CONTENTS: [&str; 8] = [
    "api_keys",
    "brokers",
    "configs",
    "records",
    "members",
    "active_producers",
    "current_voters",
    "matching_acls",
];
/// Fields that depend on the broker's setup.
const IGNORED: [&str; 3] = ["nodes", "supported_features", "finalized_features"];

/// A request with its response.
pub struct Answer {
    /// The API, and what distinguishes the request from its others.
    pub label: String,
    pub request: Value,
    pub response: Value,
    /// Whether the request names nothing, and gets what the caller may see.
    pub is_listing: bool,
}

/// A connection that keeps its answers.
pub struct Asker {
    wire: Wire,
    encoding: Encoding,
    pub answers: Vec<Answer>,
}

impl Asker {
    pub fn new(wire: Wire, encoding: Encoding) -> Asker {
        Asker {
            wire,
            encoding,
            answers: Vec::new(),
        }
    }

    /// Asks in the API's newest version.
    pub fn ask<A: Api>(&mut self, label: &str, request: A::Request) {
        let newest = A::KEY.kafka_versions().map_or(0, |it| *it.end());
        self.ask_in::<A>(newest, label, request);
    }

    pub fn list<A: Api>(&mut self, request: A::Request) {
        self.ask::<A>("all", request);
        self.answers.last_mut().unwrap().is_listing = true;
    }

    /// The version only applies to the Kafka listener.
    pub fn ask_in<A: Api>(&mut self, version: i16, label: &str, request: A::Request) {
        let version = (self.encoding == Encoding::Kafka).then_some(version);
        let response = when_ready::<A>(&mut self.wire, version, &request);
        self.answers.push(Answer {
            label: format!("{} {label}", A::KEY.name()).trim_end().to_owned(),
            request: to_value(&request).unwrap(),
            response: to_value(&response).unwrap(),
            is_listing: false,
        });
    }
}

/// Repeats a request until its response has no transient error. `version` is one of Kafka's encoding.
pub fn when_ready<A: Api>(
    wire: &mut Wire,
    version: Option<i16>,
    request: &A::Request,
) -> A::Response {
    let mut last = None;
    eventually(A::KEY.name(), || {
        let response = match version {
            Some(version) => crate::kafka_apis::ask::<A>(wire, version, request),
            None => wire.call::<A>(request),
        };
        let codes = codes(&to_value(&response).unwrap());
        last = Some(response);
        !TRANSIENT.iter().any(|code| codes.contains(&code.code()))
    });
    last.unwrap()
}

/// All error codes of a response, except 0.
pub fn codes(response: &Value) -> BTreeSet<i16> {
    match response {
        Value::Array(items) => items.iter().flat_map(codes).collect(),
        Value::Object(fields) => {
            let own = fields.get("error_code").and_then(Value::as_i64);
            let own = own.filter(|code| *code != 0).map(|code| code as i16);
            fields.values().flat_map(codes).chain(own).collect()
        }
        _ => BTreeSet::new(),
    }
}

impl Answer {
    /// The response in one line.
    pub fn summary(&self, world: &World) -> String {
        if !self.is_listing {
            return summary(&self.response, world);
        }
        let text = self.response.to_string();
        let listed = LISTED
            .iter()
            .filter(|name| text.contains(&format!("\"{name}\"")));
        let codes = codes(&self.response)
            .into_iter()
            .map(|code| code.to_string());
        let words = Vec::from_iter(codes.chain(listed.map(|name| name.to_string())));
        format!("[{}]", words.join(" "))
    }
}

/// A struct is `(names, code, parts)`. The parts are sorted, since Kafka has no fixed order.
fn summary(value: &Value, world: &World) -> String {
    let Value::Object(fields) = value else {
        return String::new();
    };
    let names = NAMES.iter().filter_map(|name| fields.get(*name)?.as_str());
    let mut words = Vec::from_iter(names.filter(|it| !it.is_empty()).map(str::to_owned));
    words.extend(fields.get("topic_id").and_then(|id| world.name_of_id(id)));
    words.extend(fields.get("error_code").map(Value::to_string));
    let mut parts = Vec::new();
    for (field, value) in fields {
        match value {
            _ if IGNORED.contains(&&**field) => {}
            Value::Array(items) if CONTENTS.contains(&&**field) => {
                parts.extend(items.first().map(|_| format!("+{field}")));
            }
            Value::Array(items) => parts.extend(items.iter().map(|item| summary(item, world))),
            Value::Number(bits) if field.ends_with("authorized_operations") => {
                let is_told = fields["error_code"] == 0 && *value != i32::MIN;
                parts.extend(is_told.then(|| format!("operations={:b}", bits.as_i64().unwrap())));
            }
            _ => {}
        }
    }
    parts.retain(|part| !part.is_empty());
    parts.sort();
    words.extend(parts);
    format!("({})", words.join(" "))
}
