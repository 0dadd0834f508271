//! [`LocalQuery`]: a continuous query whose state and results stay in memory.

use std::sync::{Arc, Mutex};

use anyhow::Result;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::memory_pool::MemoryReservation;
use indexmap::IndexMap;
use klamm_client::Batches;
use klamm_model::lock;
use klamm_sql_data::{Row, Value};
use klamm_sql_operators::Change;
use klamm_sql_read::Schemas;
use klamm_streams::{LocalRun, Topology};

use super::wiring::{Dataflow, Destination};

/// A continuous query whose state and results stay in memory.
pub struct LocalQuery {
    /// The result's columns.
    pub schema: SchemaRef,
    /// Whether the result's rows can be updated or removed.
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
    /// `schema` has the columns of the dataflow's rows.
    pub fn new(dataflow: Dataflow<'_>, schema: SchemaRef, schemas: &Schemas) -> Result<LocalQuery> {
        let (topology, pending) = (Topology::new(), Arc::<Mutex<Pending>>::default());
        let collected = pending.clone();
        _ = dataflow
            .changes(&topology, schemas, &Destination::default())
            .map_values(move |it| lock(&collected).add(it));
        Ok(LocalQuery {
            schema,
            rows_change: dataflow.flow.rows_change(),
            run: LocalRun::new(&topology)?,
            pending,
        })
    }

    /// Runs the query over these records. Fails if its state outgrows the memory's pool.
    pub fn process(&mut self, batches: &Batches, memory: &MemoryReservation) -> Result<()> {
        self.run.add(batches);
        while self.run.step()? {
            memory.try_resize(self.run.size() + lock(&self.pending).1)?;
        }
        Ok(())
    }

    /// Takes the rows that were removed and added since the last call, up to `rows_max`. An update is both. Returns their cells,
    /// one row after the other, and their number. If rows can change, each begins with `-` or `+`.
    pub fn take_changes(&self, rows_max: usize) -> (Row, usize) {
        let Pending(changes, _) = std::mem::take(&mut *lock(&self.pending));
        let signed = changes
            .into_values()
            .flat_map(|change| [("-", change.old), ("+", change.new)])
            .filter_map(|(sign, row)| Some((sign, row?)));
        let (mut cells, mut rows) = (Row::new(), 0);
        for (sign, row) in signed.take(rows_max) {
            cells.extend(self.rows_change.then(|| Value::text(sign)));
            cells.extend(row);
            rows += 1;
        }
        (cells, rows)
    }
}
