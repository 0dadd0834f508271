//! Puts errors into words for the user.

use datafusion::common::SchemaError;
use datafusion::error::DataFusionError;
use klamm_command::error::CliError;
use klamm_serdes::SerdesError;

use super::without_jargon;

/// The message and the exit code for an error, with a hint where DataFusion's own words wouldn't help.
pub fn explain(error: anyhow::Error) -> CliError {
    let error = match error
        .downcast::<CliError>()
        .or_else(|it| it.downcast::<SerdesError>().map(CliError::from))
    {
        Ok(known) => return known,
        Err(other) => other,
    };
    let mut parts = Vec::<String>::new();
    for cause in error.chain() {
        if let Some(error) = cause.downcast_ref::<DataFusionError>() {
            parts.push(describe(error.find_root()));
            break;
        }
        // Many errors quote their source.
        let text = cause.to_string();
        if parts.iter().all(|it| !it.contains(&text)) {
            parts.push(text);
        }
    }
    CliError::failed(parts.join(": "))
}

fn describe(error: &DataFusionError) -> String {
    let message = without_jargon(&Vec::from_iter(error.message().lines().map(str::trim)).join(" "));
    match error {
        DataFusionError::ResourcesExhausted(_) => {
            format!(
                "the query needs more memory than --memory allows, for something that can't spill: {message}"
            )
        }
        DataFusionError::SchemaError(error, _)
            if matches!(**error, SchemaError::FieldNotFound { .. }) =>
        {
            format!(
                "{message} Text needs single quotes. If only records outside of the sample have the field, use --sample all, or declare it as in FROM topic AS t (name TYPE)"
            )
        }
        DataFusionError::NotImplemented(_) => format!("not supported: {message}"),
        DataFusionError::Plan(_) | DataFusionError::ArrowError(..)
            if message.contains("TEXT") || message.contains("cast string") =>
        {
            format!(
                "{message}. If DESCRIBE shows a column as TEXT, cast it, or declare its type as in FROM topic AS t (name DOUBLE). A binary key needs its format, as in FROM records(topic, key => 'long')"
            )
        }
        _ => message,
    }
}
