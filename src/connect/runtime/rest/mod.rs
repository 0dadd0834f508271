//! Kafka Connect's REST API. Every node answers every request, and sees all changes that any node has acknowledged.
//!
//! | File | Purpose |
//! |---|---|
//! | `route` | from a method and a path to a handler |
//! | `call` | a request with its caller: rights, the audit, and threads for the code of connectors |
//! | `body` | the JSON of requests |
//! | `views` | configs, states and topics |
//! | `configs` | validates, creates and reconfigures connectors |
//! | `control` | pauses, stops, restarts and deletes them |
//! | `offsets` | reads and changes their offsets (KIP-875) |
//! | `verify` | compares PostgreSQL's tables with their copies, which Kafka Connect can't |
//! | `plugins` | lists classes and their keys |
//!
//! Statuses, fields and the messages that programs match are those of Kafka Connect 4.3.1. Where that answers a faulty
//! request with 500, this answers 400.

mod body;
mod call;
mod configs;
mod control;
mod offsets;
mod plugins;
mod route;
mod verify;
mod views;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use axum::{Extension, Json};
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SetOnce};
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::Worker;
use crate::store::StoreError;
use call::Call;
use klamm_model::Caller;
use klamm_services::{NodeHandle, Setup};
use klamm_web::{BodyBudget, HttpError};

const FIRST_SEGMENTS: &[&str] = &["connectors", "connector-plugins"];
/// The release of Kafka Connect whose API this is. Consoles choose their features by it.
const API_VERSION: &str = "4.3.1";
/// The version of all plugins.
const VERSION: &str = env!("CARGO_PKG_VERSION");
const BODY_BYTES_MAX: usize = 1 << 20;
/// Requests in progress, including those whose clients have gone.
const REQUESTS_MAX: usize = 256;
/// The threads on which requests run the code of connectors.
const JOBS_MAX: usize = 8;
/// It is shorter than the listener's default timeout, so that the client learns the cause.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(28);

type Answer = Result<Response, HttpError>;

/// Shared by all requests.
struct RestApi {
    node: NodeHandle,
    worker: Arc<SetOnce<Arc<Worker>>>,
    admits_anonymous: bool,
    budget: BodyBudget,
    requests: Semaphore,
    jobs: Arc<Semaphore>,
}

pub fn mount(setup: &mut Setup<'_>, worker: Arc<SetOnce<Arc<Worker>>>) {
    let api = Arc::new(RestApi {
        node: setup.node.clone(),
        worker,
        admits_anonymous: setup.config.admits_anonymous_to_connect(),
        budget: BodyBudget::default(),
        requests: Semaphore::new(REQUESTS_MAX),
        jobs: Arc::new(Semaphore::new(JOBS_MAX)),
    });
    setup.routes.mount_home(get(home).with_state(api.clone()));
    setup
        .routes
        .mount_subtrees(FIRST_SEGMENTS, any(answer).with_state(api));
}

/// Answers all requests with the reason why this node has no connectors.
pub fn mount_refusal(setup: &mut Setup<'_>) {
    let refuse = || async {
        not_found("Connectors are turned off on this node; see connect.enabled in its config")
    };
    setup.routes.mount_subtrees(FIRST_SEGMENTS, any(refuse));
}

impl RestApi {
    fn admits(&self, caller: &Caller) -> bool {
        self.admits_anonymous || !caller.principal.is_anonymous()
    }

    async fn answer(&self, caller: Caller, request: Request) -> Answer {
        if !self.admits(&caller) {
            let message = "Connectors need a login here. To allow them without one, set connect.allow_anonymous in the node's config";
            return Err(HttpError::new(StatusCode::FORBIDDEN, message));
        }
        self.node.broker()?;
        let (head, body) = request.into_parts();
        let (body, _charged) = self.budget.read(body).await?;
        if body.len() > BODY_BYTES_MAX {
            let message = format!("The body is larger than {BODY_BYTES_MAX} bytes");
            return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, message));
        }
        let place = self.requests.try_acquire();
        let _place =
            place.map_err(|_| HttpError::unavailable("Too many requests at once. Try again"))?;
        let call = Call {
            worker: self.worker.wait().await,
            jobs: &self.jobs,
            caller,
            query: head.uri.query().unwrap_or_default(),
            body: &body,
        };
        call.route(&head.method, head.uri.path()).await
    }
}

/// The request is a task of its own, so that a change is completed even if its client disconnects.
async fn answer(
    State(api): State<Arc<RestApi>>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Answer {
    let answered = async move { timeout(REQUEST_TIMEOUT, api.answer(caller, request)).await };
    match spawn_local(answered).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => Err(internal_error(
            "Request timed out; a change may or may not have taken effect",
        )),
        Err(_) => Err(internal_error("Internal error; see the node's log")),
    }
}

/// The schema registry has `GET /` too, and answers `{}`. Its clients accept any object of strings there.
async fn home(
    State(api): State<Arc<RestApi>>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
) -> Answer {
    let accepted = headers.get(ACCEPT).and_then(|it| it.to_str().ok());
    if accepted.is_some_and(|it| it.contains("schemaregistry")) || !api.admits(&caller) {
        return Ok((
            [(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json")],
            "{}",
        )
            .into_response());
    }
    let cluster = &api.node.joined().await.context.cluster;
    ok(
        json!({ "version": API_VERSION, "commit": format!("klamm-{VERSION}"), "kafka_cluster_id": cluster.kafka_id.0 }),
    )
}

fn ok(body: Value) -> Answer {
    Ok(Json(body).into_response())
}

fn bad_request(message: impl ToString) -> HttpError {
    HttpError::new(StatusCode::BAD_REQUEST, message.to_string())
}

fn not_found(message: impl ToString) -> HttpError {
    HttpError::new(StatusCode::NOT_FOUND, message.to_string())
}

fn conflict(message: impl ToString) -> HttpError {
    HttpError::new(StatusCode::CONFLICT, message.to_string())
}

fn internal_error(message: impl ToString) -> HttpError {
    HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, message.to_string())
}

impl From<StoreError> for HttpError {
    fn from(error: StoreError) -> HttpError {
        match error {
            StoreError::Unavailable(_) => HttpError::unavailable(error.to_string()),
            StoreError::Unconfirmed(_) => internal_error(error),
        }
    }
}
