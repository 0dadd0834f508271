//! Between HTTP and the registry's core, which knows the paths.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::header::{ACCEPT, ALLOW, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::Extension;

use super::body::{BodyBudget, SMALL_BODY_BYTES};
use super::{panicked, Query};
use crate::blocking::BlockingJobs;
use crate::broker::Services;
use klamm_model::Caller;
use klamm_registry::{Answer, ApiError, Request};

/// The media types that Confluent's registry offers, in the order in which it prefers them.
const MEDIA_TYPES: [&str; 3] = [
    "application/vnd.schemaregistry.v1+json",
    "application/vnd.schemaregistry+json",
    "application/json",
];

/// Shared by all requests to the registry.
pub struct RestApi {
    services: Arc<Services>,
    budget: BodyBudget,
    /// Parses large bodies.
    parser: BlockingJobs,
}

impl RestApi {
    pub fn new(services: Arc<Services>) -> RestApi {
        RestApi {
            services,
            budget: BodyBudget::default(),
            parser: BlockingJobs::new(1),
        }
    }

    async fn answer(
        &self,
        caller: Caller,
        method: Method,
        uri: Uri,
        body: Body,
    ) -> Result<Answer, ApiError> {
        let (body, _charged) = self.budget.read(body).await?;
        let is_small = body.len() <= SMALL_BODY_BYTES;
        let parse = move || {
            let query = uri.query().unwrap_or("");
            Request::from_http(method.as_str(), uri.path(), query, &body)
        };
        let request = match is_small {
            true => parse()?,
            false => self.parser.run(parse).await.map_err(panicked)??,
        };
        let registry = self.services.registry.running().await;
        let starting = || ApiError::new(503, "The broker is starting");
        let broker = self.services.broker.get().ok_or_else(starting)?;
        let query = Query::new(request, caller, broker.context.clone());
        registry.answer(query).await
    }
}

/// Answers any path of the registry, and 404 to all others.
pub async fn answer(
    State(api): State<Arc<RestApi>>,
    Extension(caller): Extension<Caller>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let answered = api.answer(caller, method.clone(), uri.clone(), body).await;
    let mut response = answered.map_or_else(|error| refusal(&error), response);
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

/// The best of the offered types that the request names.
fn accepted_type(headers: &HeaderMap) -> Option<&'static str> {
    let is_named = |offered: &&str| {
        let lists = headers.get_all(ACCEPT).iter().flat_map(HeaderValue::to_str);
        let mut named = lists.flat_map(|list| list.split([',', ';']));
        named.any(|named| named.trim().eq_ignore_ascii_case(offered))
    };
    MEDIA_TYPES.into_iter().find(is_named)
}

/// An error in the form of Confluent's registry.
pub fn refusal(error: &ApiError) -> Response {
    response(Answer::from(error))
}

fn response(answer: Answer) -> Response {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [(CONTENT_TYPE, MEDIA_TYPES[0])], answer.body).into_response()
}
