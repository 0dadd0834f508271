//! The connectors and queries that the overview reports.

use std::time::Duration;

use tokio::time::timeout;

use super::{connectors, queries};
use crate::call::Call;

/// The overview must not hang with the partitions that hold their states.
const TIMEOUT: Duration = Duration::from_secs(1);
const NAMES_MAX: usize = 5;

pub const REMEDY: &str = "The page Connectors & queries shows why.";

/// A sentence for each kind that has a problem.
pub async fn problems(call: &Call) -> impl Iterator<Item = String> {
    let (connectors, queries) = tokio::join!(
        timeout(TIMEOUT, connectors::failing(call)),
        timeout(TIMEOUT, queries::failing(call))
    );
    let kinds = [
        ("connector", "connectors", connectors),
        ("query", "queries", queries),
    ];
    kinds
        .into_iter()
        .filter_map(|(one, several, found)| match found {
            Ok(Ok(names)) => match &names[..] {
                [] => None,
                [name] => Some(format!("The {one} {name} isn't working.")),
                _ => {
                    let first = names[..names.len().min(NAMES_MAX)].join(", ");
                    Some(format!(
                        "{} {several} aren't working, including {first}.",
                        names.len()
                    ))
                }
            },
            // They are turned off, or hidden from the caller.
            Ok(Err(error)) if !error.is_server_error() => None,
            _ => Some(format!("The state of the {several} is unknown.")),
        })
}
