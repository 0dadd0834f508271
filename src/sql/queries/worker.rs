//! `klamm sql serve`: follows the catalog, and keeps a [`Runner`] for each active query.

use std::collections::BTreeMap;
use std::fs;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use klamm_client::ClientConfig;
use klamm_command::connection::Bootstrap;
use klamm_command::signals::stop_signal;
use klamm_command::workers::id_prefix;
use klamm_inspect::queries::State;
use klamm_inspect::units::memory_size;
use klamm_sql_language::parse_duration;
use klamm_sql_planner::Definition;
use klamm_sql_tables::Cluster;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::Catalog;
use super::catalog::prefix_of_user;
use super::runner::Runner;

const REFRESH_INTERVAL: Duration = Duration::from_millis(500);
/// After this long, a group notices that an input has more partitions.
const NEW_PARTITIONS_DELAY: Duration = Duration::from_secs(5);
/// Without the cluster, a query can't commit or leave its group.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The options of `klamm sql serve` for continuous queries.
#[derive(Clone, clap::Args)]
pub struct WorkerArgs {
    /// Directory for a copy of the queries' state, which is rebuilt if it is lost
    #[arg(long, value_name = "DIR", default_value = "klamm-state")]
    pub(crate) state_dir: PathBuf,
    /// Threads for each query
    #[arg(long, value_name = "N", default_value = "1")]
    pub(crate) threads: NonZeroUsize,
    /// How much state each of those threads keeps in memory
    #[arg(long, value_name = "SIZE", default_value = "32MiB", value_parser = memory_size)]
    pub(crate) cache: usize,
    /// How long the other workers wait for this one if it doesn't respond
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse_duration)]
    pub(crate) session_timeout: Duration,
}

struct Worker {
    args: WorkerArgs,
    catalog: Catalog,
    /// By the names of their applications.
    running: BTreeMap<String, Running>,
    /// The queries that it has run, and cleans up after.
    visited: BTreeMap<String, Definition>,
}

struct Running {
    query: Definition,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

/// Runs until SIGINT or SIGTERM.
pub async fn serve(args: WorkerArgs, mut cluster: Cluster, bootstrap: &Bootstrap) -> Result<()> {
    fs::create_dir_all(&args.state_dir)
        .with_context(|| format!("can't create {}", args.state_dir.display()))?;
    let prefix = prefix_of_user(&cluster).await?;
    // Transactional ids begin like the client id, and `klamm user create --sql` allows those.
    let client_id = format!("{}{}", id_prefix(&prefix), Uuid::new_v4().simple());
    cluster.client = bootstrap
        .connect_with(ClientConfig {
            client_id,
            metadata_age_max: NEW_PARTITIONS_DELAY,
            ..bootstrap.addresses()?.into()
        })
        .await?;
    log::info!("serving the queries in {prefix}queries");
    let mut worker = Worker {
        args,
        catalog: Catalog::new(&cluster, &prefix),
        running: BTreeMap::new(),
        visited: BTreeMap::new(),
    };
    tokio::select! {
        stopped = stop_signal() => stopped?,
        () = worker.follow_catalog() => {}
    }
    worker.running.values().for_each(|it| it.stop.cancel());
    let tasks = worker.running.into_values().map(|it| it.task);
    timeout(STOP_TIMEOUT, futures_util::future::join_all(tasks))
        .await
        .context("the queries don't stop")?;
    Ok(())
}

impl Worker {
    async fn follow_catalog(&mut self) {
        let mut last_error = None;
        loop {
            let error = self.reconcile().await.err().map(|it| format!("{it:#}"));
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                log::warn!("can't follow the queries, and keeps trying: {error}");
            }
            last_error = error;
            sleep(REFRESH_INTERVAL).await;
        }
    }

    async fn reconcile(&mut self) -> Result<()> {
        // Before the refresh, which then has the failure that such a runner has recorded.
        self.running.retain(|_, it| !it.task.is_finished());
        self.catalog.definitions.refresh().await?;
        let Catalog {
            cluster,
            prefix,
            definitions,
            ..
        } = &self.catalog;
        for running in self.running.values() {
            if definitions
                .entries
                .get(&running.query.name)
                .and_then(|it| it.as_ref().ok())
                != Some(&running.query)
            {
                running.stop.cancel();
            }
        }
        for query in definitions
            .entries
            .values()
            .flatten()
            .filter(|it| it.state == State::Active)
        {
            self.running
                .entry(query.application(prefix))
                .or_insert_with_key(|application| {
                    self.visited.insert(application.clone(), query.clone());
                    let stop = CancellationToken::new();
                    let runner = Runner::new(
                        query.clone(),
                        Catalog::new(cluster, prefix),
                        self.args.clone(),
                    );
                    Running {
                        query: query.clone(),
                        stop: stop.clone(),
                        task: tokio::spawn(runner.run(stop)),
                    }
                });
        }
        self.clean_up().await
    }

    /// Deletes the local state of dropped queries, and the topics that a runner has created after `DROP` had looked for them.
    async fn clean_up(&mut self) -> Result<()> {
        let is_dropped = |application: &String, query: &mut Definition| {
            !self.running.contains_key(application) && self.catalog.has_dropped(query)
        };
        for (application, query) in Vec::from_iter(self.visited.extract_if(.., is_dropped)) {
            // Another worker may share the directory, and have been faster.
            _ = fs::remove_dir_all(self.args.state_dir.join(application));
            self.catalog.delete_state(&query).await?;
        }
        Ok(())
    }
}
