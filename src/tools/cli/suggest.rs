//! Adds to the error about a missing topic the name that was probably meant.

use std::future::Future;

use klamm_client::{Admin, ClientError};
use klamm_inspect::names::closest;
use klamm_model::ErrorCode;

use crate::error::CliError;

/// Awaits a request that names a topic.
pub async fn topic<T>(
    admin: &Admin,
    request: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, CliError> {
    match request.await {
        Ok(answer) => Ok(answer),
        Err(error) => Err(explain(admin, error).await),
    }
}

pub async fn explain(admin: &Admin, error: ClientError) -> CliError {
    let typed = match &error {
        ClientError::Topic { topic, code, .. } if *code == ErrorCode::UnknownTopicOrPartition => {
            topic
        }
        _ => return error.into(),
    };
    let topics = admin.list_topics().await.unwrap_or_default();
    match closest(typed, topics.iter().map(|it| &*it.name)) {
        Some(meant) if meant != typed => {
            let error = error.to_string();
            CliError::failed(format!(
                "{}; did you mean {meant}?",
                error.trim_end_matches('.')
            ))
        }
        _ => error.into(),
    }
}
