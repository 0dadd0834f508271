//! [`LocalRun`]: runs a topology over fetched records, in memory.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use klamm_client::{Batches, FetchedBatch};
use klamm_model::Timestamp;
use klamm_record::RecordView;

use crate::state::Cache;
use crate::task::{Delivery, Destination, Input, Layout, Outbox, SourceId, Stage, Task};
use crate::{Result, Topology};

/// One task of each stage takes all partitions, and nothing is written to a topic. Only for Klamm's own crates.
pub struct LocalRun {
    layout: Arc<Layout>,
    tasks: BTreeMap<Stage, Task>,
    fetched: VecDeque<FetchedBatch>,
    /// Records for repartition topics, and the index of the next one.
    forwarded: VecDeque<(Outbox, usize)>,
    /// How many records of the first batch have been processed.
    position: usize,
}

impl LocalRun {
    /// Its stores are empty.
    pub fn new(topology: &Topology) -> Result<LocalRun> {
        let layout = Arc::new(Layout::new(topology.plan()?, "local".into()));
        let task = |stage| {
            Ok((
                stage,
                Task::new(layout.clone(), (stage, 0), Delivery::Immediate, |_| {
                    Cache::default()
                })?,
            ))
        };
        Ok(LocalRun {
            tasks: layout.plan.stages().map(task).collect::<Result<_>>()?,
            fetched: VecDeque::new(),
            forwarded: VecDeque::new(),
            position: 0,
            layout,
        })
    }

    /// The next steps process them.
    pub fn add(&mut self, batches: &Batches) {
        self.fetched.extend(batches.iter().cloned());
    }

    /// Does some of the work. Returns `false` if there is none left.
    pub fn step(&mut self) -> Result<bool> {
        let (now, mut outbox) = (Timestamp::now().0, Outbox::default());
        if let Some(task) = self.tasks.values_mut().find(|it| it.state.needs_tick) {
            task.tick(now, &mut outbox)?;
        } else if let Some((records, next)) = self.forwarded.pop_front() {
            self.forward(records, next, now, &mut outbox)?;
        } else if let Some(batch) = self.fetched.pop_front() {
            self.read(batch, now, &mut outbox)?;
        } else if let Some(task) = self.tasks.values_mut().find(|it| it.state.has_buffered) {
            task.flush(now, &mut outbox)?;
        } else {
            return Ok(false);
        }
        self.forwarded
            .extend((!outbox.records.is_empty()).then_some((outbox, 0)));
        Ok(true)
    }

    /// An estimate of its memory.
    pub fn size(&self) -> usize {
        let stores = self
            .tasks
            .values()
            .flat_map(|it| &it.state.stores)
            .map(|it| it.cache.bytes());
        stores
            .chain(self.forwarded.iter().map(|(it, _)| it.bytes.len()))
            .sum()
    }

    fn forward(&mut self, records: Outbox, index: usize, now: i64, outbox: &mut Outbox) -> Result {
        let Some(next) = records.records.get(index) else {
            return Ok(());
        };
        if let Destination::Repartition(source) = next.to {
            let (key, value, task) = (
                records.slice(&next.key),
                records.slice(&next.value),
                self.task_of(source),
            );
            let raw = RecordView {
                offset: Default::default(),
                timestamp: Timestamp(next.timestamp),
                key,
                value,
                headers: Default::default(),
            };
            let input = task.decode(source, &raw, std::iter::empty())?;
            task.process(source, &raw, input, now, outbox)?;
        }
        self.forwarded.push_front((records, index + 1));
        Ok(())
    }

    /// Stops early if the task needs a tick.
    fn read(&mut self, batch: FetchedBatch, now: i64, outbox: &mut Outbox) -> Result {
        let Some(source) = self.layout.source(batch.topic()) else {
            return Ok(());
        };
        let (first, task) = (std::mem::take(&mut self.position), self.task_of(source));
        let records = Vec::from_iter(batch.records());
        for (index, raw) in records.iter().enumerate().skip(first) {
            if task.state.needs_tick {
                self.position = index;
                self.fetched.push_front(batch.clone());
                break;
            }
            task.state.partition = batch.partition();
            let input = task.decode(source, raw, records[index + 1..].iter().copied())?;
            // A malformed record ends the run, with its partition in the error.
            if !matches!(input, Input::Malformed(_)) {
                task.state.partition = 0;
            }
            task.process(source, raw, input, now, outbox)?;
        }
        Ok(())
    }

    fn task_of(&mut self, source: SourceId) -> &mut Task {
        self.tasks
            .get_mut(&self.layout.plan.sources[source].stage)
            .expect("each stage has a task")
    }
}
