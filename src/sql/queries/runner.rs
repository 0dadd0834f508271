//! [`Runner`]: runs one query on one worker, and reports how it fares.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::Result;
use futures_util::FutureExt;
use futures_util::future::{join_all, select_all};
use klamm_client::{ClientError, Producer, ProducerConfig, ProducerRecord, TransactionError};
use klamm_inspect::queries::State;
use klamm_model::{Timestamp, lock};
use klamm_sql_planner::{Clock, Definition};
use klamm_sql_read::Drift;
use klamm_sql_topology::{Destination, FailedRows, SchemaIds};
use klamm_streams::{Config, Counters, Error, Instance};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::chain::Chain;
use super::origins::Origins;
use super::status::{ERROR_INTERVAL_MS, Report};
use super::{Catalog, WorkerArgs};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(3);
const IDLE_TOPIC_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const KEY_SUBJECT_INTERVAL: Duration = Duration::from_secs(10);
/// A broker that has just started may not know a topic yet.
const TOPIC_LOOKUPS: usize = 4;

pub struct Runner {
    query: Definition,
    application: String,
    catalog: Catalog,
    args: WorkerArgs,
    instances: Vec<Instance>,
    /// The total of the instances that have stopped.
    counters: Counters,
    failed_rows: Arc<FailedRows>,
    drift: Drift,
    producer: Producer,
    report_key: String,
    reported: Report,
}

impl Runner {
    pub fn new(query: Definition, catalog: Catalog, args: WorkerArgs) -> Runner {
        let application = query.application(&catalog.prefix);
        Runner {
            report_key: format!("{application}/{}", Uuid::new_v4()),
            producer: catalog.cluster.client.producer(ProducerConfig::default()),
            query,
            application,
            catalog,
            args,
            instances: Vec::new(),
            counters: Counters::default(),
            failed_rows: Arc::default(),
            drift: Drift::default(),
            reported: Report::default(),
        }
    }

    /// Returns when it is stopped, or has recorded that the query has failed or has other columns.
    pub async fn run(mut self, stop: CancellationToken) {
        let name = self.query.name.clone();
        log::info!("starting {name}");
        while let Some(Err(error)) = stop.run_until_cancelled(self.attempt()).await {
            self.stop_instances().await;
            if let Some(reason) = self.lasting_failure(&error) {
                log::error!("{name} has failed: {reason}");
                if self.record_failure(reason).await.is_ok() {
                    break;
                }
            }
            log::warn!("{name} will be tried again: {error:#}");
            self.report(Some(format!("{error:#}"))).await;
            stop.run_until_cancelled(sleep(RETRY_INTERVAL)).await;
        }
        self.stop_instances().await;
        self.report(None).await;
        log::info!("stopped {name}");
    }

    async fn attempt(&mut self) -> Result<()> {
        self.check_topics().await??;
        self.check_offsets().await?;
        let destination = Destination {
            topic: self.query.topic(),
            schema_ids: SchemaIds {
                key: self.query.key_schema_id,
                value: self.query.schema_id,
            },
            dead_letters: self.query.options.dead_letters.as_deref(),
            failed_rows: self.failed_rows.clone(),
            kept_partitions: self.query.kept_partitions.unwrap_or(0),
            drift: (!self.query.dialect.is_first()).then(|| self.drift.clone()),
        };
        let mut plan = self.query.plan().await?;
        let topology = plan.topology(&self.catalog.cluster.schemas, &destination);
        let (config, _chains) = self.follow_chains(self.config(), &plan.clocks);
        for _ in 0..self.args.threads.get() {
            self.instances.push(
                topology
                    .start(&self.catalog.cluster.client, config.clone())
                    .await?,
            );
        }
        let mut key_check = Instant::now();
        let (mut topic_check, mut records) = (Instant::now(), 0);
        loop {
            if key_check <= Instant::now() {
                self.copy_key_subject(&mut plan.key_topics).await;
                key_check = Instant::now() + KEY_SUBJECT_INTERVAL;
            }
            if self.query.has_started == Some(false) && self.catalog.note_start(&self.query).await?
            {
                return Ok(());
            }
            let failures = select_all(self.instances.iter().map(|it| it.failed().boxed()));
            let proposal = tokio::select! {
                (error, ..) = failures => return Err(error.into()),
                proposal = timeout(REPORT_INTERVAL, self.drift.next_proposal()) => proposal,
            };
            if let Ok(proposal) = proposal {
                match self.catalog.widen(&self.query, &proposal).await? {
                    Ok(()) => return Ok(()),
                    Err(reason) => self.drift.refuse(proposal, reason),
                }
            }
            self.report(
                self.instances
                    .iter()
                    .find_map(|it| it.status().error)
                    .map(|it| it.to_string()),
            )
            .await;
            let before = std::mem::replace(&mut records, self.total_counters().records);
            if records > before || self.reported.error.is_some() || topic_check <= Instant::now() {
                // The instances get past an outage by themselves.
                self.check_topics().await.unwrap_or(Ok(()))?;
                topic_check = Instant::now() + IDLE_TOPIC_CHECK_INTERVAL;
            }
        }
    }

    /// An input may get its first key schema after the query was created. Clears `inputs` when that is done.
    async fn copy_key_subject(&self, inputs: &mut Vec<String>) {
        let (schemas, name) = (&self.catalog.cluster.schemas, self.query.topic());
        match schemas.copy_key_subject(inputs, name).await {
            Ok(true) => inputs.clear(),
            Ok(false) => {}
            Err(error) => log::warn!("can't look for a schema of the keys of {name}: {error}"),
        }
    }

    fn config(&self) -> Config {
        let args = &self.args;
        let config = Config::new(&self.application)
            .state_dir(&args.state_dir)
            .cache_bytes(args.cache)
            .session_timeout(args.session_timeout);
        self.query.configure(match self.query.options.grace {
            Some(_) => config,
            None => config.without_event_time(),
        })
    }

    /// Makes event time wait for the queries that write the inputs, for as long as the returned tasks run.
    fn follow_chains(&self, mut config: Config, clocks: &[Clock]) -> (Config, JoinSet<Infallible>) {
        let mut tasks = JoinSet::new();
        let query = &self.query;
        let sources = query.sources.values().filter(|source| {
            query.waits_for_records()
                || (query.options.grace.is_some() && source.written_by.is_some())
        });
        for source in sources {
            let clocks = (clocks.iter()).filter(|clock| clock.source.topic_id == source.topic_id);
            let chain = Chain::new(
                Catalog::new(&self.catalog.cluster, &self.catalog.prefix),
                source.clone(),
                (self.query.waits_for_records()).then(|| Origins::new(clocks.cloned().collect())),
            );
            config = config.upstream(&source.topic, chain.upstream.clone());
            tasks.spawn(chain.follow());
        }
        (config, tasks)
    }

    /// The library would create a deleted result again, without its earlier rows. The outer error is that of a request.
    async fn check_topics(&self) -> Result<Result<(), Error>> {
        let inputs = self
            .query
            .sources
            .values()
            .map(|it| (&*it.topic, it.topic_id));
        for (name, id) in Vec::from_iter(inputs.chain([(self.query.topic(), self.query.topic_id)]))
        {
            let mut lookups = 1..TOPIC_LOOKUPS;
            while self
                .catalog
                .cluster
                .topic(name)
                .await?
                .is_none_or(|it| it.id != id)
            {
                if lookups.next().is_none() {
                    return Ok(Err(Error::Invalid(format!(
                        "the topic {name} has been deleted: drop the query, and create it again"
                    ))));
                }
                sleep(REPORT_INTERVAL).await;
            }
        }
        Ok(Ok(()))
    }

    /// A task commits its first offsets before any result. Without them, the query would write its results again.
    async fn check_offsets(&self) -> Result<()> {
        let (admin, group) = (self.catalog.cluster.client.admin(), &self.application);
        let has_results = match self.query.has_started {
            Some(known) => known,
            None => self.catalog.has_results(&self.query.name).await?,
        };
        if has_results
            && admin.group_offsets_so_far(group).await?.is_empty()
            && admin.group_offsets(group).await?.is_empty()
        {
            let reason = format!(
                "it has results, but the offsets of group {group} have expired or were deleted: create it again"
            );
            return Err(Error::Invalid(reason).into());
        }
        Ok(())
    }

    /// The message, if every worker would meet this error each time.
    fn lasting_failure(&self, error: &anyhow::Error) -> Option<String> {
        let remedy = format!(
            "ALTER QUERY {} SET (dead_letters = 'TOPIC') sets it aside",
            self.query.name
        );
        let failed_row = lock(&self.failed_rows.fatal).take();
        Some(match error.downcast_ref()? {
            Error::Malformed { topic, reason, .. } if topic.starts_with(&self.application) => {
                format!("{reason} ({remedy})")
            }
            Error::Malformed {
                topic,
                partition,
                offset,
                reason,
            } => {
                format!("can't process offset {offset} of {topic}-{partition}: {reason} ({remedy})")
            }
            Error::Data(_) if failed_row.is_some() => format!("{} ({remedy})", failed_row?),
            Error::Invalid(_)
            | Error::Data(_)
            | Error::Produce(_)
            | Error::Panicked
            | Error::Transaction(TransactionError::SendFailed(..))
            | Error::Client(ClientError::OffsetOutOfRange { .. }) => error.to_string(),
            _ => return None,
        })
    }

    async fn record_failure(&mut self, reason: String) -> Result<Definition> {
        let fail = |current: &mut Definition| {
            if *current == self.query {
                current.state = State::Failed(reason.clone());
            }
            Ok(())
        };
        self.catalog.update(&self.query.name, fail).await
    }

    async fn stop_instances(&mut self) {
        self.counters = self.total_counters();
        join_all(self.instances.drain(..).map(Instance::stop)).await;
    }

    fn total_counters(&self) -> Counters {
        let mut total = self.counters;
        self.instances
            .iter()
            .for_each(|it| total += it.status().counters);
        total
    }

    /// A report that isn't delivered in time is sent again with the next call.
    async fn report(&mut self, error: Option<String>) {
        let (counters, now) = (self.total_counters(), Timestamp::now().0);
        let report = Report {
            late: counters.late,
            in_future: counters.in_future,
            dead_letters: counters.dead_letters + self.failed_rows.set_aside.load(Relaxed),
            error: error.map(|it| (it, Timestamp(now - now % ERROR_INTERVAL_MS))),
        };
        let send = async {
            let value = serde_json::to_vec(&report)?;
            let record = ProducerRecord::to(&self.catalog.reports.topic)
                .key(self.report_key.as_bytes())
                .value(&value);
            anyhow::Ok(self.producer.send(record).await?.await?)
        };
        if report != self.reported
            && timeout(RETRY_INTERVAL, send)
                .await
                .is_ok_and(|it| it.is_ok())
        {
            self.reported = report;
        }
    }
}
