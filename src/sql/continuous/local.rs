//! [`LocalQuery`]: a continuous query whose state and results stay in memory.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::memory_pool::MemoryReservation;
use indexmap::IndexMap;
use klamm_client::Batches;
use klamm_model::lock;
use klamm_streams::{LocalRun, Topology};

use super::expression::nullable;
use super::{Change, Destination, Plan};
use crate::data::Row;
use crate::language::{Select, Sources};
use crate::read::Schemas;

pub struct LocalQuery {
    pub schema: SchemaRef,
    pub rows_change: bool,
    run: LocalRun,
    pending: Arc<Mutex<Pending>>,
}

/// One change for each row's id, and their size.
#[derive(Default)]
struct Pending(IndexMap<Row, Change>, usize);

impl Pending {
    fn add(&mut self, mut change: Change) {
        let Pending(changes, bytes) = self;
        if let Some(earlier) = changes.swap_remove(&change.id) {
            *bytes -= earlier.size();
            change.old = earlier.old;
        }
        if change.old != change.new {
            *bytes += change.size();
            changes.insert(change.id.clone(), change);
        }
    }
}

impl LocalQuery {
    pub async fn new(select: &Select, sources: &Sources, schemas: &Schemas) -> Result<LocalQuery> {
        let (plan, topology, pending) = (
            Plan::without_result(select, sources).await?,
            Topology::new(),
            Arc::<Mutex<Pending>>::default(),
        );
        let collected = pending.clone();
        _ = plan
            .changes(&topology, schemas, &Destination::default())
            .map_values(move |it| lock(&collected).add(it));
        Ok(LocalQuery {
            schema: nullable(plan.logical.schema()),
            rows_change: plan.flow.rows_change(),
            run: LocalRun::new(&topology)?,
            pending,
        })
    }

    pub fn process(&mut self, batches: &Batches, memory: &MemoryReservation) -> Result<()> {
        self.run.add(batches);
        while self.run.step()? {
            memory.try_resize(self.run.size() + lock(&self.pending).1)?;
        }
        Ok(())
    }

    /// The rows that were removed (`-`) and added (`+`) since the last call. An update is both.
    pub fn take_changes(&self) -> impl Iterator<Item = (&'static str, Row)> {
        let Pending(changes, _) = std::mem::take(&mut *lock(&self.pending));
        changes
            .into_values()
            .flat_map(|it| [("-", it.old), ("+", it.new)])
            .filter_map(|(sign, row)| Some((sign, row?)))
    }
}
