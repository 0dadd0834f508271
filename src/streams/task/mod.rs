//! [`Task`]: runs the operators of one stage for one partition. It is given records and the time, and fills an [`Outbox`].

mod context;
mod counters;
mod layout;
mod outbox;
mod plan;
mod time;

use std::sync::Arc;

use klamm_client::partition_of_key;
use klamm_record::RecordView;

pub use context::{is_null, Context};
pub use counters::Counters;
pub use layout::Layout;
pub use outbox::Outbox;
pub use plan::{
    Decoded, Destination, Lineage, Output, Plan, Source, SourceId, Stage, StoreId, StorePlan,
};
pub use time::{NO_TIME, QUIET_STEP_MAX_MS};

use crate::config::TIMESTAMP_MAX;
use crate::format::FormatError;
use crate::state::{Cache, Section, Store};
use crate::{Error, Result};
use context::Anomaly;
use time::{Announcement, Bounds, InputTime, Progress};

/// How often a task announces its progress. It is also how long the others have to notice that they are no longer idle.
const ANNOUNCEMENT_INTERVAL_MS: i64 = 1000;

pub struct Task {
    layout: Arc<Layout>,
    stage: Stage,
    delivery: Delivery,
    /// Whether its joins meet records whose partitions were chosen by another task.
    checks_placement: bool,
    pub state: State,
}

/// How records get from one stage to the next.
#[derive(Clone, Copy, PartialEq)]
pub enum Delivery {
    ThroughTopics,
    /// In the test driver, where no task can be ahead of another.
    Immediate,
}

/// The lists have the indexes of the plan. What belongs to other stages stays empty.
pub struct State {
    pub partition: i32,
    pub stores: Vec<Store>,
    pub counters: Counters,
    /// Whether [`Task::tick`] has to be called before the next record.
    pub needs_tick: bool,
    bounds: Vec<Bounds>,
    inputs: Vec<InputTime>,
    /// The last announcement in each repartition topic, and its time.
    announced: Vec<Option<(Progress, i64)>>,
    warned_at: [Option<i64>; 4],
}

/// A record of a source.
pub enum Input {
    Record(Decoded),
    Announcement(Announcement),
    Malformed(String),
    Skipped,
}

impl Input {
    fn timestamp(&self) -> i64 {
        match self {
            Input::Record(record) => record.timestamp,
            Input::Announcement(_) | Input::Malformed(_) | Input::Skipped => NO_TIME,
        }
    }
}

impl Task {
    pub fn new(
        layout: Arc<Layout>,
        (stage, partition): (Stage, i32),
        delivery: Delivery,
        cache_of: impl Fn(StoreId) -> Cache,
    ) -> Result<Task> {
        let plan = &layout.plan;
        let open =
            |(id, store): (_, &StorePlan)| Store::open(&store.name, &store.kind, cache_of(id));
        let input = |(source, partitions): (&Source, &i32)| match &source.upstream {
            Some(lineage) => InputTime::new(layout.tasks_of(plan.stage_of(lineage))),
            None => InputTime::new((partition < *partitions).into()),
        };
        let state = State {
            partition,
            stores: plan
                .stores
                .iter()
                .enumerate()
                .map(open)
                .collect::<Result<_>>()?,
            counters: Counters::default(),
            needs_tick: true,
            bounds: vec![Bounds::default(); plan.stores.len()],
            inputs: plan
                .sources
                .iter()
                .zip(&layout.partitions)
                .map(input)
                .collect(),
            announced: vec![None; plan.sources.len()],
            warned_at: Default::default(),
        };
        let checks_placement = plan.sources_of(stage).any(|id| plan.is_repartition(id));
        Ok(Task {
            layout,
            stage,
            delivery,
            checks_placement,
            state,
        })
    }

    pub fn decode(&self, id: SourceId, raw: &RecordView<'_>) -> Result<Input> {
        let source = &self.layout.plan.sources[id];
        if source.is_joined && self.checks_placement {
            self.check_placement(id, raw)?;
        }
        let is_internal = source.upstream.is_some();
        let decoded = match raw.key {
            None if is_internal => rmp_serde::from_slice(raw.value.unwrap_or_default())
                .map(Input::Announcement)
                .map_err(FormatError::malformed),
            _ => (source.decode)(raw, self.state.partition)
                .map(|it| it.map_or(Input::Skipped, Input::Record)),
        };
        match decoded {
            Ok(Input::Record(Decoded { timestamp, .. }))
                if !(0..=TIMESTAMP_MAX).contains(&timestamp) =>
            {
                Ok(Input::Malformed(format!(
                    "its timestamp {timestamp} is out of range"
                )))
            }
            Ok(input) => Ok(input),
            Err(FormatError::Malformed(reason)) if !is_internal => Ok(Input::Malformed(reason)),
            Err(error) => {
                let (topic, partition) = (&self.layout.topics[id], self.state.partition);
                Err(error
                    .within(format_args!(
                        "can't read offset {} of {topic}-{partition}",
                        raw.offset
                    ))
                    .into())
            }
        }
    }

    /// Without this, a join would silently miss the records of a producer with another partitioner.
    fn check_placement(&self, id: SourceId, raw: &RecordView<'_>) -> Result {
        let partition = self.state.partition;
        match raw.key.map(|key| partition_of_key(key, self.layout.partitions[id])) {
            Some(expected) if expected != partition => Err(Error::Invalid(format!(
                "a join expects the key at offset {} of {}-{partition} in partition {expected}: call repartition before the \
                 join, or produce with Kafka's default partitioner (partitioner=murmur2_random in librdkafka)",
                raw.offset, self.layout.topics[id]
            ))),
            _ => Ok(()),
        }
    }

    /// The timestamp if it can be trusted, and otherwise [`NO_TIME`]. The earliest of a task's inputs goes first.
    pub fn time_of(&self, input: &Input, now: i64) -> i64 {
        match input.timestamp() > now + self.layout.config.future_tolerance_ms {
            true => NO_TIME,
            false => input.timestamp(),
        }
    }

    /// `input` is what [`Task::decode`] has made of `raw`.
    pub fn process(
        &mut self,
        source: SourceId,
        raw: &RecordView<'_>,
        input: Input,
        now: i64,
        outbox: &mut Outbox,
    ) -> Result {
        let (time, timeout) = (
            self.time_of(&input, now),
            self.layout.config.idle_timeout_ms,
        );
        let is_input = !self.layout.plan.is_repartition(source);
        if is_input {
            if time == NO_TIME {
                self.state.inputs[source].record_without_time(now, timeout);
            } else if self.state.inputs[source].record(time) >= timeout {
                // Later stages must learn that this task is no longer idle before they get its records.
                self.tick(now, outbox)?;
            }
            self.state.counters.records += 1;
        }
        let mut context = Context::new(&self.layout, &mut self.state, outbox, now);
        context.origin = Some((source, raw));
        if is_input && time != input.timestamp() {
            context.report(
                Anomaly::InFuture,
                format_args!(
                    "its timestamp {} doesn't advance event time",
                    input.timestamp()
                ),
            );
        }
        match input {
            Input::Record(record) => (record.deliver)(&mut context),
            Input::Malformed(reason) => context.reject(reason),
            Input::Skipped => Ok(()),
            Input::Announcement(announcement) => {
                let has_woken = self.state.inputs[source].announced(announcement);
                self.state.needs_tick |= has_woken || self.delivery == Delivery::Immediate;
                Ok(())
            }
        }
    }

    /// The broker has confirmed that the source got no records in the last `elapsed_ms`.
    pub fn stayed_quiet(&mut self, source: SourceId, elapsed_ms: i64, now: i64) {
        if !self.layout.plan.is_repartition(source) {
            self.state.inputs[source].stayed_quiet(
                elapsed_ms,
                now,
                self.layout.config.idle_timeout_ms,
            );
        }
    }

    /// Updates the bounds of event time, expires what is due, and announces the progress.
    pub fn tick(&mut self, now: i64, outbox: &mut Outbox) -> Result {
        let layout = self.layout.clone();
        self.state.needs_tick = false;
        for id in layout.plan.stores_of(self.stage) {
            self.update_bounds(id, &layout.plan.stores[id], now)?;
            Context::new(&layout, &mut self.state, outbox, now).expire(id)?;
        }
        for (id, source) in layout.plan.sources.iter().enumerate() {
            if let Some(lineage) = source
                .upstream
                .as_ref()
                .filter(|it| layout.plan.stage_of(it) == self.stage)
            {
                self.announce(id, lineage, now, outbox)?;
            }
        }
        Ok(())
    }

    fn update_bounds(&mut self, id: StoreId, store: &StorePlan, now: i64) -> Result {
        let (progress, timeout) = (
            self.progress(&store.lineage)?,
            self.layout.config.idle_timeout_ms,
        );
        let State {
            inputs,
            bounds,
            stores,
            ..
        } = &mut self.state;
        let has_ceiling = |source: &&SourceId| {
            self.delivery == Delivery::ThroughTopics && self.layout.plan.is_repartition(**source)
        };
        let upstream = store.lineage.sources.iter().filter(has_ceiling);
        let bounds = &mut bounds[id];
        bounds.ceiling =
            Progress::of_all(upstream.map(|source| inputs[*source].progress())).watermark;
        bounds.floor = match store.emits_on_expiry && now - bounds.last_record_at >= timeout {
            true => progress.floor(stores[id].header.observed, timeout),
            false => NO_TIME,
        };
        Ok(())
    }

    fn progress(&mut self, lineage: &Lineage) -> Result<Progress> {
        let mut progress = Progress::of_all(
            lineage
                .sources
                .iter()
                .map(|id| self.state.inputs[*id].progress()),
        );
        for (store, age_max) in &lineage.buffers {
            if let Some(waiting) =
                self.state.stores[*store].first_due(Section::ByEventTime, i64::MAX)?
            {
                progress.watermark = progress.watermark.min(waiting.split_time().0 - age_max);
            }
        }
        Ok(progress)
    }

    fn announce(
        &mut self,
        to: SourceId,
        lineage: &Lineage,
        now: i64,
        outbox: &mut Outbox,
    ) -> Result {
        let progress = self.progress(lineage)?;
        let is_due = self.state.announced[to].is_none_or(|(last, at)| {
            let has_waited = (now - at).abs() >= ANNOUNCEMENT_INTERVAL_MS;
            let is_urgent = match self.delivery {
                Delivery::ThroughTopics => progress.watermark < last.watermark,
                Delivery::Immediate => progress != last,
            };
            has_waited || is_urgent
        });
        if is_due {
            self.state.announced[to] = Some((progress, now));
            let (task, tasks) = (self.state.partition, self.layout.tasks_of(self.stage));
            let value = outbox.add_encoded(&Announcement {
                task,
                tasks,
                progress,
            })?;
            let mut context = Context::new(&self.layout, &mut self.state, outbox, now);
            for partition in 0..self.layout.partitions[to] {
                context.send(
                    Destination::Repartition(to),
                    Some(partition),
                    [None, Some(value.clone())],
                    now,
                );
            }
        }
        Ok(())
    }

    /// Adds the changelogs' records for all changes since the last call.
    pub fn log_changes(&mut self, now: i64, outbox: &mut Outbox) -> Result {
        let partition = Some(self.state.partition);
        for id in self.layout.plan.stores_of(self.stage) {
            self.state.stores[id].log_changes(|key, value| {
                let (key, value) = (
                    Some(outbox.add_bytes(key)),
                    value.map(|it| outbox.add_bytes(it)),
                );
                outbox.records.push(outbox::Outgoing {
                    to: Destination::Changelog(id),
                    partition,
                    key,
                    value,
                    headers: 0..0,
                    timestamp: now,
                });
            })?;
        }
        Ok(())
    }
}
