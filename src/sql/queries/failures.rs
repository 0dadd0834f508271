//! [`Failures`]: tells a reader that a result is no longer kept up to date.

use std::sync::Arc;
use std::time::{Duration, Instant};

use klamm_inspect::queries::State;
use klamm_model::TopicId;
use klamm_sql_language::Sources;
use klamm_sql_tables::Cluster;
use tokio::sync::Mutex;

use super::Catalog;

/// Reading the catalog would take longer than a look-up by key.
const AGE_MAX: Duration = Duration::from_secs(5);

/// Those of one user's queries.
#[derive(Clone, Default)]
pub struct Failures(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    read_at: Option<Instant>,
    /// The result and the name of each failed query.
    queries: Vec<(TopicId, String)>,
}

impl Failures {
    /// A warning for each failed query whose result is among the sources.
    pub async fn warnings(&self, cluster: &Cluster, sources: &Sources) -> Vec<String> {
        let mut known = self.0.lock().await;
        if sources.values().any(|it| it.written_by.is_some())
            && known.read_at.is_none_or(|it| it.elapsed() > AGE_MAX)
        {
            // A user who may only read has no catalog.
            let catalog = Catalog::open(cluster).await;
            let queries = catalog
                .iter()
                .flat_map(|it| it.definitions.entries.values())
                .flatten();
            let failed = queries.filter(|it| matches!(it.state, State::Failed(_)));
            *known = Known {
                read_at: Some(Instant::now()),
                queries: failed.map(|it| (it.topic_id, it.name.clone())).collect(),
            };
        }
        let read = known
            .queries
            .iter()
            .filter(|(result, _)| sources.values().any(|it| it.topic_id == *result));
        read.map(|(_, name)| {
            format!("the query {name} has failed, so its result is out of date: see SHOW QUERIES")
        })
        .collect()
    }
}
