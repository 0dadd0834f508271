//! The nodes' actors, and the traces of Produce requests.

use std::cmp::Reverse;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{MissingNode, Nothing, missing_nodes};
use crate::call::Call;
use crate::error::Result;
use klamm_inspect::brokers::ask;
use klamm_model::{BrokerId, Timestamp};
use klamm_protocol::{describe_traces, inspect_actors};

const ACTORS_OF_KIND: u16 = 100;
const TRACES_MAX: usize = 20;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListActors {
    /// Only this node's.
    node: Option<i32>,
    /// Only actors whose names contain this text.
    search: String,
    /// The most actors of each kind on a node: at most 1,000, and by default 100.
    limit: Option<u16>,
}

#[derive(Serialize, JsonSchema)]
pub struct Actors {
    nodes: Vec<NodeActors>,
    missing: Vec<MissingNode>,
}

#[derive(Serialize, JsonSchema)]
struct NodeActors {
    node: i32,
    kinds: Vec<ActorKind>,
}

/// The numbers include the actors beyond the limit.
#[derive(Serialize, JsonSchema)]
struct ActorKind {
    /// As in `klamm actors`.
    kind: String,
    count: u64,
    sleeping: u64,
    mailbox: u64,
    /// Messages per second.
    rate: f64,
    restarts: u64,
    /// Those that aren't working come first, and then the busiest.
    actors: Vec<Actor>,
}

#[derive(Serialize, JsonSchema)]
struct Actor {
    name: String,
    /// `starting`, `running`, `sleeping`, `restarting`, `offline` or `stopped`.
    state: String,
    detail: String,
    mailbox: u64,
    handled: u64,
    rate: f64,
    restarts: u64,
    age_ms: i64,
    /// Why it last failed, and when.
    failure: Option<String>,
    failed_at: Option<i64>,
}

pub async fn list(call: &Call, input: ListActors) -> Result<Actors> {
    call.require_cluster()?;
    let request = inspect_actors::Request {
        name: input.search,
        limit: input.limit.unwrap_or(ACTORS_OF_KIND).into(),
    };
    let (mut nodes, mut down) = (Vec::new(), Vec::new());
    for broker in call
        .image
        .brokers()
        .filter(|it| input.node.is_none_or(|only| it.id.0 == only))
    {
        (if broker.is_fenced() {
            &mut down
        } else {
            &mut nodes
        })
        .push(broker.id);
    }
    let mut answers = ask(&nodes, |node| call.admin.inspect_actors(node, &request)).await;
    answers
        .missing
        .extend(down.into_iter().map(|node| (node, "it is down".to_owned())));
    let nodes = answers.given.into_iter().map(|(node, kinds)| NodeActors {
        node: node.0,
        kinds: kinds.into_iter().map(ActorKind::from).collect(),
    });
    Ok(Actors {
        nodes: nodes.collect(),
        missing: missing_nodes(answers.missing),
    })
}

impl From<inspect_actors::ActorKind> for ActorKind {
    fn from(kind: inspect_actors::ActorKind) -> ActorKind {
        let actors = kind.actors.into_iter().map(|actor| Actor {
            name: actor.name,
            state: actor.state,
            detail: actor.detail,
            mailbox: actor.mailbox_depth,
            handled: actor.messages_handled,
            rate: (actor.rate * 10.0).round() / 10.0,
            restarts: actor.restarts,
            age_ms: actor.age_ms,
            failure: actor.failure,
            failed_at: (actor.failed_at != Timestamp::NONE).then_some(actor.failed_at.0),
        });
        ActorKind {
            kind: kind.kind,
            count: kind.count,
            sleeping: kind.sleeping,
            mailbox: kind.mailbox_depth,
            rate: kind.rate,
            restarts: kind.restarts,
            actors: actors.collect(),
        }
    }
}

/// Each thread of a node samples up to 50 requests a second.
#[derive(Serialize, JsonSchema)]
pub struct Traces {
    /// Of the last five to ten minutes.
    slowest: Vec<Trace>,
    latest: Vec<Trace>,
    missing: Vec<MissingNode>,
}

/// A request, followed through the partition that answered last.
#[derive(Serialize, JsonSchema)]
struct Trace {
    node: i32,
    time: i64,
    client_id: String,
    partition: String,
    batches: u64,
    /// Kafka's name of the partition's error, if any.
    error: Option<&'static str>,
    total_us: u64,
    spans: Vec<Span>,
}

/// Its times are microseconds after the request's arrival.
#[derive(Serialize, JsonSchema)]
struct Span {
    /// `check`, `mailbox`, `append`, `sync`, `follower <id>` or `response`.
    stage: String,
    start_us: u64,
    end_us: u64,
}

pub async fn traces(call: &Call, _: Nothing) -> Result<Traces> {
    call.require_cluster()?;
    let answers = ask(&call.active_nodes(), |node| {
        call.admin.describe_traces(node)
    })
    .await;
    let (mut slowest, mut latest) = (Vec::new(), Vec::new());
    for (node, answer) in answers.given {
        slowest.extend(answer.slowest.into_iter().map(|it| Trace::new(node, it)));
        latest.extend(answer.latest.into_iter().map(|it| Trace::new(node, it)));
    }
    slowest.sort_by_key(|it| Reverse(it.total_us));
    latest.sort_by_key(|it| Reverse(it.time));
    slowest.truncate(TRACES_MAX);
    latest.truncate(TRACES_MAX);
    Ok(Traces {
        slowest,
        latest,
        missing: missing_nodes(answers.missing),
    })
}

impl Trace {
    fn new(node: BrokerId, trace: describe_traces::Trace) -> Trace {
        let spans = trace.spans.into_iter().map(|it| Span {
            stage: it.stage,
            start_us: it.start_us,
            end_us: it.end_us,
        });
        Trace {
            node: node.0,
            time: trace.time.0,
            client_id: trace.client_id,
            partition: trace.partition,
            batches: trace.batches,
            error: (!trace.error_code.is_ok()).then(|| trace.error_code.name()),
            total_us: trace.total_us,
            spans: spans.collect(),
        }
    }
}
