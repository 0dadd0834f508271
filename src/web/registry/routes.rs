//! Between HTTP and the registry's core, which knows the paths.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State;
use axum::http::{header::CONTENT_TYPE, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::Extension;

use super::body::{BodyBudget, SMALL_BODY_BYTES};
use super::{panicked, Query};
use crate::blocking::BlockingJobs;
use crate::broker::Services;
use klamm_model::Caller;
use klamm_registry::{Answer, ApiError, Request};

/// The first of the types that Confluent's registry offers.
const JSON: &str = "application/vnd.schemaregistry.v1+json";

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
    body: Body,
) -> Response {
    let answered = api.answer(caller, method, uri, body).await;
    answered.map_or_else(|error| refusal(&error), response)
}

/// An error in the form of Confluent's registry.
pub fn refusal(error: &ApiError) -> Response {
    response(Answer::from(error))
}

fn response(answer: Answer) -> Response {
    let status = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, [(CONTENT_TYPE, JSON)], answer.body).into_response()
}
