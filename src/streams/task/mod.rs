//! [`Task`]: runs the operators of one stage for one partition. It is given records and the time, and fills an [`Outbox`].

mod context;
mod counters;
mod input;
mod input_copy;
mod layout;
mod outbox;
mod plan;
mod time;

use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

use klamm_record::RecordView;

pub use context::{Context, Headers, is_null};
pub use counters::Counters;
pub use input::Input;
pub use layout::Layout;
pub use outbox::Outbox;
pub use plan::{
    BufferId, BufferPlan, Decode, Decoded, DecodedBatch, Destination, Lineage, Outcome, Output,
    Plan, Source, SourceId, Stage, StoreId, StorePlan,
};
pub use time::{NO_TIME, QUIET_STEP_MAX_MS};

use crate::Result;
use crate::state::{Cache, Section, Store};
use context::Anomaly;
use input::DecodedAhead;
use input_copy::Position;
use time::{Announcement, Bounds, InputTime, Progress};

/// How often a task announces its progress. It is also how long the others have to notice that they are no longer idle.
const ANNOUNCEMENT_INTERVAL_MS: i64 = 1000;
/// A rest ends this long before a timer, so that announcements reach it in time.
const TIMER_LEAD_MS: i64 = 5000;

pub struct Task {
    pub layout: Arc<Layout>,
    pub stage: Stage,
    delivery: Delivery,
    /// Whether its joins meet records whose partitions were chosen by another task.
    checks_placement: bool,
    /// For each source.
    decoded_ahead: Vec<DecodedAhead>,
    /// Set while no task has a use for its announcements.
    pub is_resting: bool,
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
    /// Whether that is because a processor has unfinished work.
    pub is_paused: bool,
    /// Whether a buffer is full.
    pub needs_flush: bool,
    /// Whether the buffers may have records.
    pub has_buffered: bool,
    buffers: Vec<Option<Box<dyn Any + Send>>>,
    /// The buffers that hold a copy of the current input record.
    buffers_with_copies: BTreeSet<BufferId>,
    /// The last record that was kept for being late.
    last_kept: Option<Position>,
    bounds: Vec<Bounds>,
    inputs: Vec<InputTime>,
    /// The last announcement in each repartition topic, and its time.
    announced: Vec<Option<(Progress, i64)>>,
    warned_at: [Option<i64>; 4],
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
            is_paused: false,
            needs_flush: false,
            // For `Stream::start_with`.
            has_buffered: !plan.buffers.is_empty(),
            buffers: plan.buffers.iter().map(|_| None).collect(),
            buffers_with_copies: BTreeSet::new(),
            last_kept: None,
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
            decoded_ahead: plan
                .sources
                .iter()
                .map(|_| DecodedAhead::default())
                .collect(),
            layout,
            stage,
            delivery,
            checks_placement,
            is_resting: false,
            state,
        })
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
        self.decoded_ahead[source].is_unprocessed = false;
        let is_input = !self.layout.plan.is_repartition(source);
        if is_input {
            if time == NO_TIME {
                if self.layout.upstream(source).is_none() {
                    self.state.inputs[source]
                        .record_without_time(now, self.layout.config.patience_ms());
                }
            } else if self.state.inputs[source].record(time, now) >= timeout {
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
            Input::Record(record) => (record.deliver)(&mut context)?,
            Input::Malformed(reason) => context.reject(reason)?,
            Input::Skipped => {}
            Input::Announcement(announcement) => {
                let has_woken = self.state.inputs[source].announced(announcement);
                self.state.needs_tick |= has_woken || self.delivery == Delivery::Immediate;
            }
        }
        self.flush_if_due(now, outbox)
    }

    /// Passes on the records of all buffers.
    pub fn flush(&mut self, now: i64, outbox: &mut Outbox) -> Result {
        self.flush_before(StoreId::MAX, now, outbox)?;
        (self.state.has_buffered, self.state.needs_flush) = (false, false);
        Ok(())
    }

    fn flush_if_due(&mut self, now: i64, outbox: &mut Outbox) -> Result {
        while let Some(buffer) = self.state.buffers_with_copies.pop_first() {
            let mut context = Context::new(&self.layout, &mut self.state, outbox, now);
            (self.layout.plan.buffers[buffer].flush)(&mut context)?;
        }
        match self.state.needs_flush {
            true => self.flush(now, outbox),
            false => Ok(()),
        }
    }

    fn flush_before(&mut self, store: StoreId, now: i64, outbox: &mut Outbox) -> Result {
        let plan = &self.layout.plan;
        for buffer in plan.buffers.iter().filter(|it| it.next_store <= store) {
            if self.state.has_buffered && plan.stage_of(&buffer.lineage) == self.stage {
                (buffer.flush)(&mut Context::new(
                    &self.layout,
                    &mut self.state,
                    outbox,
                    now,
                ))?;
            }
        }
        Ok(())
    }

    /// `confirmed` is the time of the last confirmation whose offset the task has reached.
    pub fn follow_upstream(&mut self, source: SourceId, is_ordered: bool, confirmed: Option<i64>) {
        let (input, config) = (&mut self.state.inputs[source], &self.layout.config);
        match config.waits_for_idle_partitions {
            true => input.follow_promise(is_ordered, confirmed),
            false => input.follow_upstream(is_ordered, confirmed, config),
        }
    }

    /// The broker has confirmed that the source got no records in the last `elapsed_ms`.
    pub fn stayed_quiet(&mut self, source: SourceId, elapsed_ms: i64, now: i64) {
        if !self.layout.plan.is_repartition(source) {
            self.state.inputs[source].stayed_quiet(
                elapsed_ms,
                now,
                self.layout.config.patience_ms(),
            );
        }
    }

    /// For how long its partition of the source has had no records.
    pub fn quiet_ms(&self, source: SourceId) -> i64 {
        self.state.inputs[source].progress().quiet_ms
    }

    /// Whether it has a timer that may be due soon, or an input that has yet to become idle.
    ///
    /// Earlier stages have been quiet for at most `upstream_quiet_ms`. They don't announce that while they rest.
    pub fn waits_for_time(&mut self, upstream_quiet_ms: i64) -> Result<bool> {
        let Layout { plan, config, .. } = &*self.layout.clone();
        for id in plan.stores_of(self.stage) {
            let progress = self.progress(&plan.stores[id].lineage)?;
            let store = &mut self.state.stores[id];
            let soon = (store.header.observed.max(progress.latest) + TIMER_LEAD_MS)
                .saturating_add(progress.quiet_ms.max(upstream_quiet_ms));
            for (section, until) in [
                (Section::ByEventTime, soon),
                (Section::ByWallTime, i64::MAX),
            ] {
                if store.first_due(section, until)?.is_some() {
                    return Ok(true);
                }
            }
        }
        let is_active = |id| self.quiet_ms(id) < config.idle_timeout_ms;
        Ok(config.uses_event_time && plan.sources_of(self.stage).any(is_active))
    }

    /// Updates the bounds of event time, expires what is due, and announces the progress.
    pub fn tick(&mut self, now: i64, outbox: &mut Outbox) -> Result {
        let layout = self.layout.clone();
        (self.state.needs_tick, self.state.is_paused) = (false, false);
        for id in layout.plan.stores_of(self.stage) {
            self.flush_before(id, now, outbox)?;
            self.update_bounds(id, &layout.plan.stores[id], now)?;
            Context::new(&layout, &mut self.state, outbox, now).expire(id)?;
        }
        for (id, source) in layout.plan.sources.iter().enumerate() {
            if let Some(lineage) = source
                .upstream
                .as_ref()
                .filter(|it| layout.plan.stage_of(it) == self.stage)
                .filter(|_| layout.has_announcements(id) && !self.is_resting)
            {
                self.announce(id, lineage, now, outbox)?;
            }
        }
        self.flush_if_due(now, outbox)
    }

    fn update_bounds(&mut self, id: StoreId, store: &StorePlan, now: i64) -> Result {
        let (mut progress, timeout) = (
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
            self.delivery == Delivery::ThroughTopics
                && (self.layout.plan.is_repartition(**source)
                    || self.layout.upstream(**source).is_some())
        };
        let upstream = store.lineage.sources.iter().filter(has_ceiling);
        let mut upstream = Progress::of_all(upstream.map(|source| inputs[*source].progress()));
        if let Some(delay) = self.layout.config.live_delay_ms {
            stores[id].header.is_live |= progress.latest >= now - delay;
            if !stores[id].header.is_live {
                progress.watermark = progress.strict_watermark;
                upstream.watermark = upstream.strict_watermark;
            }
        }
        let bounds = &mut bounds[id];
        bounds.ceiling = upstream.watermark;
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
        for (store, age_max) in &lineage.waits_in {
            if let Some(waiting) =
                self.state.stores[*store].first_due(Section::ByEventTime, i64::MAX)?
            {
                progress.watermark = progress.watermark.min(waiting.split_time().0 - age_max);
                progress.strict_watermark = progress.strict_watermark.min(progress.watermark);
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
            // The records that the progress covers go first. Those of a paused processor have to be waited for.
            self.flush(now, outbox)?;
            if self.state.is_paused {
                return Ok(());
            }
            let progress = self.progress(lineage)?;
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

    /// Flushes the buffers, and adds the changelogs' records for all changes since the last call.
    pub fn log_changes(&mut self, now: i64, outbox: &mut Outbox) -> Result {
        self.flush(now, outbox)?;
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
