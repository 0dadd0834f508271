//! [`Endpoint`]: a path of the API with its handler. The types of the handler give both the JSON and its description.

use futures_util::future::LocalBoxFuture;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::call::Call;
use crate::error::{ApiError, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// GET, with its input in the query.
    Read,
    /// POST that changes nothing, since its input is too large for a query.
    Search,
    /// POST.
    Change,
}

/// From the query or the body to the JSON of the response.
type Handler =
    dyn for<'a> Fn(&'a Call, &'a [u8]) -> LocalBoxFuture<'a, Result<Vec<u8>>> + Send + Sync;

pub struct Endpoint {
    pub kind: Kind,
    pub path: &'static str,
    pub summary: &'static str,
    pub input: fn(&mut SchemaGenerator) -> Schema,
    pub output: fn(&mut SchemaGenerator) -> Schema,
    pub handler: Box<Handler>,
}

impl Endpoint {
    pub fn new<Input, Output>(
        kind: Kind,
        path: &'static str,
        summary: &'static str,
        handler: impl AsyncFn(&Call, Input) -> Result<Output> + Copy + Send + Sync + 'static,
    ) -> Endpoint
    where
        Input: DeserializeOwned + JsonSchema + 'static,
        Output: Serialize + JsonSchema,
    {
        Endpoint {
            kind,
            path,
            summary,
            input: Input::json_schema,
            output: SchemaGenerator::subschema_for::<Output>,
            handler: Box::new(move |call, input| {
                Box::pin(async move {
                    let input = match kind {
                        Kind::Read => {
                            serde_urlencoded::from_bytes(input).map_err(ApiError::invalid)?
                        }
                        _ => serde_json::from_slice(input).map_err(ApiError::invalid)?,
                    };
                    serde_json::to_vec(&handler(call, input).await?).map_err(ApiError::unavailable)
                })
            }),
        }
    }
}
