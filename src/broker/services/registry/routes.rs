//! Between HTTP and the registry's core, which knows the paths.

use std::sync::Arc;

use actix_rt::task::JoinError;
use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::{ACCEPT, ALLOW, CONTENT_TYPE};
use axum::http::{self, HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::any;

use super::{Query, SchemaRegistry, panicked};
use crate::blocking::BlockingJobs;
use crate::{NodeHandle, Setup};
use klamm_model::Caller;
use klamm_registry::{Answer, ApiError, Request};
use klamm_security::Security;
use klamm_web::{BodyBudget, SMALL_BODY_BYTES};

/// The media types that Confluent's registry offers, in the order in which it prefers them.
const MEDIA_TYPES: [&str; 3] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
];

/// Shared by all requests to the registry.
struct RestApi {
    node: NodeHandle,
    registry: Arc<SchemaRegistry>,
    budget: BodyBudget,
    /// Parses large bodies.
    parser: BlockingJobs,
}

pub fn mount(setup: &mut Setup<'_>, registry: Arc<SchemaRegistry>) {
    let api = Arc::new(RestApi {
        node: setup.node.clone(),
        registry,
        budget: BodyBudget::default(),
        parser: BlockingJobs::new(1),
    });
    let handler = any(answer).with_state(api);
    setup
        .routes
        .mount_subtrees(Request::FIRST_SEGMENTS, handler);
}

impl RestApi {
    async fn answer(
        &self,
        caller: Caller,
        method: Method,
        uri: Uri,
        body: Body,
    ) -> Result<Answer, ApiError> {
        let read = self.budget.read(body).await;
        let (body, _charged) = read.map_err(|error| ApiError::new(error.code, error.message))?;
        let is_small = body.len() <= SMALL_BODY_BYTES;
        let parse = move || {
            let query = uri.query().unwrap_or("");
            Request::from_http(method.as_str(), uri.path(), query, &body)
        };
        let request = match is_small {
            true => parse()?,
            false => self.parser.run(parse).await.map_err(panicked)??,
        };
        let broker = self.node.joined().await;
        let query = Query::new(request, caller, broker.context.security.clone());
        self.registry.answer(query).await
    }
}

async fn answer(
    State(api): State<Arc<RestApi>>,
    Extension(caller): Extension<Caller>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let answered = api.answer(caller, method.clone(), uri.clone(), body).await;
    let mut response = response(answered.unwrap_or_else(|error| Answer::from(&error)));
    if let Some(media_type) = accepted_type(&headers) {
        (response.headers_mut()).insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    }
    if response.status() != StatusCode::METHOD_NOT_ALLOWED {
        return response;
    }
    let methods = Request::methods_of(uri.path()).join(", ");
    let allow = [(ALLOW, format!("{methods}, OPTIONS"))];
    match method {
        Method::OPTIONS => allow.into_response(),
        _ => (allow, response).into_response(),
    }
}

impl SchemaRegistry {
    /// Answers the request of a connector.
    pub(crate) async fn call(
        &self,
        caller: Caller,
        security: Arc<Security>,
        request: &http::Request<Bytes>,
    ) -> Result<Answer, ApiError> {
        let (method, uri) = (request.method().as_str(), request.uri());
        let request = Request::from_http(
            method,
            uri.path(),
            uri.query().unwrap_or(""),
            request.body(),
        )?;
        self.answer(Query::new(request, caller, security).outlasting_token())
            .await
    }
}

/// The outcome of [`SchemaRegistry::call`] as a status and a body.
pub(crate) fn plain_response(
    answered: Result<Result<Answer, ApiError>, JoinError>,
) -> http::Response<Bytes> {
    let answered = answered.unwrap_or_else(|panic| Err(panicked(panic)));
    let answer = answered.unwrap_or_else(|error| Answer::from(&error));
    let status = status(&answer);
    let mut response = http::Response::new(answer.body.into());
    *response.status_mut() = status;
    response
}

/// The best of the offered types that the request names.
fn accepted_type(headers: &HeaderMap) -> Option<&'static str> {
    let is_named = |offered: &&str| {
        let lists = headers.get_all(ACCEPT).iter().flat_map(HeaderValue::to_str);
        let mut named = lists.flat_map(|list| list.split([',', ';']));
        named.any(|named| named.trim().eq_ignore_ascii_case(offered))
    };
    MEDIA_TYPES.into_iter().find(is_named)
}

fn response(answer: Answer) -> Response {
    (
        status(&answer),
        [(CONTENT_TYPE, MEDIA_TYPES[0])],
        answer.body,
    )
        .into_response()
}

fn status(answer: &Answer) -> StatusCode {
    StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}
