//! Takes the API's requests from the listener's threads to the console's, and finds each caller's client.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use actix::{Arbiter, ArbiterHandle};
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderName, StatusCode};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use axum::{Extension, Router};
use serde::Deserialize;
use tokio::sync::{Semaphore, oneshot};

use crate::call::Call;
use crate::endpoint::{Endpoint, Kind};
use crate::error::{ApiError, Result};
use crate::{api, openapi};
use klamm_client::{Client, ClientConfig};
use klamm_config::ConsoleMode;
use klamm_model::{Caller, lock};
use klamm_services::{Broker, NodeHandle, Setup};
use klamm_web::{API, BodyBudget, Visitor};

const JSON: [(HeaderName, &str); 1] = [(CONTENT_TYPE, "application/json")];
/// Requests in progress, including those that wait for new records.
const REQUESTS_MAX: usize = 256;
/// Searches that read at the same time. Others wait.
const SEARCHES_MAX: usize = 4;
/// The callers whose connections are kept, and for how long after their last request.
const CLIENTS_MAX: usize = 64;
const CLIENT_IDLE_MAX: Duration = Duration::from_secs(300);
/// So that the page soon shows that a node hangs.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// What all requests share.
pub struct Console {
    node: NodeHandle,
    thread: ArbiterHandle,
    pub is_read_only: bool,
    /// The routes of the schema registry, and of Connect's REST API.
    pub registry: Router,
    pub connect: Router,
    pub searches: Semaphore,
    requests: Arc<Semaphore>,
    bodies: BodyBudget,
    /// The least recently used first.
    clients: Mutex<Vec<(Caller, Client, Instant)>>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct ChangeQuery {
    dry_run: bool,
}

pub fn router(setup: &Setup<'_>) -> Router {
    let console = Arc::new(Console {
        node: setup.node.clone(),
        thread: Arbiter::new().handle(),
        is_read_only: setup.config.listeners.http.console == ConsoleMode::ReadOnly,
        registry: setup.routes.subtree("subjects").unwrap_or_default(),
        connect: setup.routes.subtree("connectors").unwrap_or_default(),
        searches: Semaphore::new(SEARCHES_MAX),
        requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
        bodies: BodyBudget::default(),
        clients: Mutex::default(),
    });
    let describe = async || {
        (
            JSON,
            format!("{:#}\n", openapi::document(&api::endpoints())),
        )
    };
    let mut router = Router::new().route(&format!("{API}{}", openapi::PATH), get(describe));
    for endpoint in api::endpoints() {
        let (path, kind) = (format!("{API}{}", endpoint.path), endpoint.kind);
        let (console, endpoint) = (console.clone(), Arc::new(endpoint));
        let answer = move |Extension(visitor), request| async move {
            let answered = console.answer(endpoint, visitor, request).await;
            answered.map(|json| (JSON, json)).into_response()
        };
        router = router.route(
            &path,
            if kind == Kind::Read {
                get(answer)
            } else {
                post(answer)
            },
        );
    }
    router.fallback(async || {
        ApiError::not_found(format!(
            "There is no such path; {API}{} lists all",
            openapi::PATH
        ))
    })
}

impl Console {
    async fn answer(
        self: Arc<Self>,
        endpoint: Arc<Endpoint>,
        visitor: Visitor,
        request: Request,
    ) -> Result<Vec<u8>> {
        let broker = self.node.broker()?.clone();
        let place = self.requests.clone().try_acquire_owned();
        let place =
            place.map_err(|_| ApiError::unavailable("Too many requests at once. Try again"))?;
        let (input, is_dry_run) = self.input(endpoint.kind, request).await?;
        let (mut answer, answered) = oneshot::channel();
        let run = async move |console: Arc<Console>| {
            let _place = place;
            let call = Call::new(console, broker, visitor, is_dry_run);
            // A change is completed even if its client disconnects.
            let result = tokio::select! {
                result = (endpoint.handler)(&call, &input) => result,
                () = answer.closed(), if endpoint.kind != Kind::Change => return,
            };
            _ = answer.send(result);
        };
        let console = self.clone();
        self.thread
            .spawn_fn(move || drop(actix_rt::spawn(run(console))));
        let failed = |_| {
            ApiError::new(
                StatusCode::INTERNAL_SERVER_ERROR,
                "Internal error; see the node's log",
            )
        };
        answered.await.map_err(failed)?
    }

    /// The query or the body, and whether it is a dry run.
    async fn input(&self, kind: Kind, request: Request) -> Result<(Vec<u8>, bool)> {
        let query = request.uri().query().unwrap_or_default();
        if kind == Kind::Read {
            return Ok((query.into(), false));
        }
        let ChangeQuery { dry_run } =
            serde_urlencoded::from_str(query).map_err(ApiError::invalid)?;
        if kind == Kind::Change && self.is_read_only && !dry_run {
            return Err(ApiError::new(
                StatusCode::FORBIDDEN,
                "This node's console is read-only",
            ));
        }
        // Another site's form can't send this type.
        let media_type = request
            .headers()
            .get(CONTENT_TYPE)
            .and_then(|it| it.to_str().ok()?.split(';').next());
        if !media_type.is_some_and(|it| it.trim().eq_ignore_ascii_case("application/json")) {
            let message = "The body must be JSON, with Content-Type: application/json";
            return Err(ApiError::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message));
        }
        Ok((self.bodies.read(request.into_body()).await?.0, dry_run))
    }

    pub fn client_for(&self, broker: &Broker, caller: &Caller) -> Client {
        let mut clients = lock(&self.clients);
        clients.retain(|(.., used)| used.elapsed() < CLIENT_IDLE_MAX);
        let client = match clients.iter().position(|(known, ..)| known == caller) {
            Some(index) => clients.remove(index).1,
            None => {
                let config = ClientConfig {
                    client_id: "klamm-console".into(),
                    request_timeout: REQUEST_TIMEOUT,
                    ..ClientConfig::default()
                };
                broker.client_for(caller.clone(), config)
            }
        };
        if clients.len() == CLIENTS_MAX {
            clients.remove(0);
        }
        clients.push((caller.clone(), client.clone(), Instant::now()));
        client
    }
}
