//! `SELECT … EMIT CHANGES`: runs a continuous query in this process, and stores nothing in the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use futures_util::stream;
use klamm_client::{Consumer, ConsumerConfig, StartAt};
use klamm_model::{Offset, TopicId};
use klamm_sql_data::{Field, Type, batch_of};
use klamm_sql_language::Select;
use klamm_sql_planner::local_query;
use klamm_sql_tables::{Cluster, Inputs, Snapshots};
use klamm_sql_topology::LocalQuery;
use tokio::task::block_in_place;

use super::Session;
use super::answer::{Columns, Rows};

/// It has `+` or `-`, if the result's rows can change.
const CHANGE_COLUMN: &str = "change";
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// For added partitions and deleted topics.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

struct Follower {
    query: LocalQuery,
    schema: SchemaRef,
    cluster: Cluster,
    consumer: Consumer,
    topics: BTreeMap<String, TopicId>,
    next_check: Instant,
    /// Rows that can change are first shown when it has read this far.
    backlog: Snapshots,
    rows_left: usize,
    memory: MemoryReservation,
}

pub async fn start(session: &Session, select: &Select, limit: Option<usize>) -> Result<Rows> {
    ensure!(
        !session.settings.skip_malformed,
        "EMIT CHANGES can't skip malformed records, but CREATE with dead_letters can"
    );
    let Inputs {
        sources, snapshots, ..
    } = session.look_up(select).await?;
    let query = local_query(select, &sources, &session.cluster.schemas).await?;
    let change = query
        .rows_change
        .then(|| Arc::new(Field::new(CHANGE_COLUMN, Type::Text).to_arrow()));
    let schema = Arc::new(Schema::new(Vec::from_iter(
        change
            .into_iter()
            .chain(query.schema.fields().iter().cloned()),
    )));
    let columns = Columns {
        schema: schema.clone(),
        local_times: select.local_columns(&schema, &sources)?,
    };
    let follower = Follower {
        backlog: if query.rows_change {
            snapshots
        } else {
            Snapshots::new()
        },
        query,
        schema,
        cluster: session.cluster.clone(),
        consumer: session.cluster.client.consumer(ConsumerConfig::default()),
        topics: sources
            .into_values()
            .map(|it| (it.topic, it.topic_id))
            .collect(),
        next_check: Instant::now(),
        rows_left: limit.unwrap_or(usize::MAX),
        memory: MemoryConsumer::new("EMIT CHANGES").register(&session.runtime.memory_pool),
    };
    let batches = stream::try_unfold(follower, |mut it| async move {
        Ok(it.next().await?.map(|batch| (batch, it)))
    });
    Ok(Rows {
        are_endless: true,
        ..Rows::new(columns, batches)
    })
}

impl Follower {
    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        while self.rows_left > 0 {
            if self.next_check <= Instant::now() {
                self.assign_partitions().await?;
                self.next_check = Instant::now() + CHECK_INTERVAL;
            }
            let batches = self.consumer.poll(POLL_TIMEOUT).await?;
            block_in_place(|| self.query.process(&batches, &self.memory))?;
            let position = |topic: &str, partition| self.consumer.position(topic, partition);
            self.backlog.retain(|topic, slices| {
                slices
                    .iter()
                    .any(|it| position(topic, it.partition) < Some(Offset(it.offsets.end)))
            });
            if self.backlog.is_empty()
                && let Some(batch) = self.take_changes()?
            {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    fn take_changes(&mut self) -> Result<Option<RecordBatch>> {
        let (cells, rows) = self.query.take_changes(self.rows_left);
        self.rows_left -= rows;
        Ok((rows > 0)
            .then(|| batch_of(&self.schema, &cells, rows))
            .transpose()?)
    }

    async fn assign_partitions(&mut self) -> Result<()> {
        for (name, id) in &self.topics {
            let topic = self
                .cluster
                .topic(name)
                .await?
                .filter(|it| it.id == *id)
                .with_context(|| format!("the topic {name} has been deleted"))?;
            let new = topic
                .partitions
                .iter()
                .filter(|it| self.consumer.position(name, it.index).is_none());
            let new = Vec::from_iter(new.map(|it| (it.index, StartAt::Beginning)));
            self.consumer.assign_partitions(name, new).await?;
        }
        Ok(())
    }
}
