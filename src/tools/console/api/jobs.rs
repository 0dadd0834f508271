//! The connectors and queries that the overview reports.

use std::time::Duration;

use tokio::time::timeout;

use super::{connectors, queries};
use crate::call::Call;

/// The overview must not hang with the partitions that hold their states.
const TIMEOUT: Duration = Duration::from_secs(1);
const NAMES_MAX: usize = 5;
const CONNECTOR: [&str; 2] = ["connector", "connectors"];

pub const REMEDY: &str = "The page Connectors & queries shows why.";

/// A sentence for each kind that has a problem.
pub async fn problems(call: &Call) -> impl Iterator<Item = String> + use<> {
    let (connectors, queries) = tokio::join!(
        timeout(TIMEOUT, connectors::troubled(call)),
        timeout(TIMEOUT, queries::failing(call))
    );
    let (failing, degraded) = match connectors {
        Ok(Ok(troubled)) => (Ok(Ok(troubled.failing)), troubled.degraded),
        other => (other.map(|found| found.map(|_| Vec::new())), Vec::new()),
    };
    let kinds = [(CONNECTOR, failing), (["query", "queries"], queries)];
    let not_working = kinds.into_iter().filter_map(|(nouns, found)| match found {
        Ok(Ok(names)) => sentence(nouns, &names, ["isn't working", "aren't working"]),
        // They are turned off, or hidden from the caller.
        Ok(Err(error)) if !error.is_server_error() => None,
        _ => Some(format!("The state of the {} is unknown.", nouns[1])),
    });
    not_working.chain(sentence(
        CONNECTOR,
        &degraded,
        ["is degraded", "are degraded"],
    ))
}

/// The nouns and the predicates are in the singular and in the plural.
fn sentence(nouns: [&str; 2], names: &[String], predicates: [&str; 2]) -> Option<String> {
    match names {
        [] => None,
        [name] => Some(format!("The {} {name} {}.", nouns[0], predicates[0])),
        _ => {
            let first = names[..names.len().min(NAMES_MAX)].join(", ");
            Some(format!(
                "{} {} {}, including {first}.",
                names.len(),
                nouns[1],
                predicates[1]
            ))
        }
    }
}
