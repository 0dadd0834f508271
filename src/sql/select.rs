//! Runs a query once, within its memory, and shows its progress.

use std::convert::Infallible;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::error::{DataFusionError, Result as PlanResult};
use datafusion::execution::memory_pool::FairSpillPool;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::prelude::SessionConfig;
use futures_util::TryStreamExt;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use klamm_command::output::{counted, warn};
use klamm_model::lock;

use crate::language::{self, Select, Sources};
use crate::output::Printer;
use crate::read::Source;
use crate::session::Session;
use crate::tables::{Scans, Snapshots, TopicTable};

/// A quicker query shows no progress.
const PROGRESS_DELAY: Duration = Duration::from_secs(1);
const PROGRESS_TEMPLATE: &str = "{wide_bar} {human_pos} of {human_len} offsets, {eta} left";
/// A sort merges its spilled runs in this part of the memory.
const MERGE_SHARE: usize = 16;
/// Without a limit, one merge takes all memory from the other sorts.
const MERGED_RUNS_MAX: usize = 8;
const FRUGAL_BATCH_ROWS: usize = 128;

/// A query that has its first rows.
struct Started {
    scans: Arc<Scans>,
    first: Option<RecordBatch>,
    rest: SendableRecordBatchStream,
}

struct Query<'a> {
    session: &'a Session,
    select: &'a Select,
    sources: Sources,
    snapshots: Snapshots,
    progress: ProgressBar,
}

pub async fn run(session: &Session, select: &Select) -> Result<()> {
    let (sources, snapshots) = session
        .cluster
        .look_up(select, session.settings.sample)
        .await?;
    let progress =
        ProgressBar::hidden().with_style(ProgressStyle::with_template(PROGRESS_TEMPLATE)?);
    let query = Query {
        session,
        select,
        sources,
        snapshots,
        progress,
    };
    tokio::select! {
        outcome = query.run() => outcome,
        never = query.show_progress() => match never {},
    }
}

impl Query<'_> {
    async fn run(&self) -> Result<()> {
        let Started {
            scans,
            first: mut next,
            mut rest,
        } = match self.start(SessionConfig::new()).await {
            Err(error) if matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)) => {
                self.start(frugal()).await?
            }
            started => started?,
        };
        if self.select.is_explain() {
            self.progress.finish_and_clear();
            let plans = next
                .iter()
                .flat_map(|it| it.column(1).as_string::<i32>())
                .flatten()
                .map(str::trim_end);
            let reads = lock(&scans.planned).join("\n");
            return self
                .session
                .print_text("plan", Vec::from_iter(plans.chain([&*reads])).join("\n\n"));
        }
        let mut printer = Printer::start(self.session.settings.output, &rest.schema())?;
        while let Some(batch) = next {
            self.progress.suspend(|| printer.print(&batch))?;
            next = rest.try_next().await?;
        }
        self.progress.finish_and_clear();
        printer.finish()?;
        if let Some(skipped @ 1..) = scans.skipped.as_ref().map(|it| it.load(Relaxed)) {
            warn(&format!("skipped {}", counted(skipped, "malformed record")));
        }
        Ok(())
    }

    async fn start(&self, config: SessionConfig) -> PlanResult<Started> {
        let Session { cluster, settings } = self.session;
        self.progress.reset();
        self.progress.set_length(0);
        let scans = Arc::new(Scans {
            cluster: cluster.clone(),
            snapshots: self.snapshots.clone(),
            progress: self.progress.clone(),
            skipped: settings.skip_malformed.then(Default::default),
            planned: Default::default(),
        });
        let runtime = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(FairSpillPool::new(settings.memory)))
            .with_max_spill_merge_fan_in(MERGED_RUNS_MAX)
            .build_arc()?;
        let merge_bytes = settings.memory / MERGE_SHARE / config.target_partitions();
        let context = language::context(
            config.with_sort_spill_reservation_bytes(merge_bytes),
            runtime,
        );
        let table = |source: &Source| {
            Arc::new(TopicTable {
                source: source.clone(),
                scans: Some(scans.clone()),
            }) as _
        };
        let plan = self.select.plan(&context, &self.sources, table).await?;
        let mut rest = context
            .execute_logical_plan(plan)
            .await?
            .execute_stream()
            .await?;
        Ok(Started {
            scans,
            first: rest.try_next().await?,
            rest,
        })
    }

    async fn show_progress(&self) -> Infallible {
        tokio::time::sleep(PROGRESS_DELAY).await;
        self.progress.set_draw_target(ProgressDrawTarget::stderr());
        std::future::pending().await
    }
}

impl Drop for Query<'_> {
    fn drop(&mut self) {
        self.progress.finish_and_clear();
    }
}

/// For a second attempt. A join that sorts can spill, and needs two partitions.
fn frugal() -> SessionConfig {
    let mut config = SessionConfig::new()
        .with_target_partitions(2)
        .with_batch_size(FRUGAL_BATCH_ROWS);
    config.options_mut().optimizer.prefer_hash_join = false;
    config
}
