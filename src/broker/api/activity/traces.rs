//! Samples Produce requests, and keeps the slowest and the latest of them with the times of their stages.

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Activity;
use klamm_actors::partition::{BatchTrace, Milestones};
use klamm_model::lock;
use klamm_protocol::describe_traces::{Response, Span, Trace};

/// A thread waits this long for each batch of a sampled request before it samples another.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
const SAMPLE_INTERVAL_MAX: Duration = Duration::from_secs(1);
const TRACES_MAX: usize = 20;
/// The slowest requests are those of this period and the previous one.
const PERIOD: Duration = Duration::from_secs(300);

thread_local! {
    static NEXT_SAMPLE: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// A sampled request that waits for its batches.
pub(crate) struct RequestTrace {
    arrived: Instant,
    /// Each with its number in the request.
    batches: Vec<(usize, Arc<BatchTrace>)>,
}

impl RequestTrace {
    /// `None` unless it is this request's turn.
    pub fn sample(arrived: Instant, batches: usize) -> Option<Box<RequestTrace>> {
        if NEXT_SAMPLE.get().is_some_and(|next| arrived < next) {
            return None;
        }
        let pause = SAMPLE_INTERVAL.saturating_mul(batches.try_into().unwrap_or(u32::MAX));
        NEXT_SAMPLE.set(Some(arrived + pause.min(SAMPLE_INTERVAL_MAX)));
        let batches = Vec::new();
        Some(Box::new(RequestTrace { arrived, batches }))
    }

    pub fn add_batch(&mut self, number: usize) -> Arc<BatchTrace> {
        let trace = Arc::<BatchTrace>::default();
        self.batches.push((number, trace.clone()));
        trace
    }

    /// Keeps the way of the batch that was answered last. `describe` returns the other fields of that batch's trace.
    pub fn finish(self, activity: &Activity, describe: impl FnOnce(usize) -> Trace) {
        let last = self
            .batches
            .iter()
            .max_by_key(|(_, it)| it.milestones().answered);
        let Some((number, batch)) = last else {
            return;
        };
        let now = Instant::now();
        let trace = Trace {
            total_us: (now - self.arrived).as_micros() as u64,
            ..describe(*number)
        };
        let sample = Sample {
            trace,
            arrived: self.arrived,
            finished: now,
            batch: batch.milestones().clone(),
        };
        lock(&activity.traces).add(Arc::new(sample), now);
    }
}

/// A finished request. Most are never looked at, so their spans are only made on demand.
struct Sample {
    trace: Trace,
    arrived: Instant,
    finished: Instant,
    batch: Milestones,
}

impl Sample {
    fn describe(&self) -> Trace {
        Trace {
            spans: spans(self.arrived, &self.batch, self.finished),
            ..self.trace.clone()
        }
    }
}

fn spans(arrived: Instant, at: &Milestones, now: Instant) -> Vec<Span> {
    let span = |stage: &str, start: Option<Instant>, end: Option<Instant>| {
        let micros = |time: Instant| time.duration_since(arrived).as_micros() as u64;
        Some(Span {
            stage: stage.to_owned(),
            start_us: micros(start?),
            end_us: micros(end?),
        })
    };
    let mut spans = vec![
        span("check", Some(arrived), at.sent.or(at.answered)),
        span("mailbox", at.sent, at.received),
        span("append", at.received, at.appended.or(at.answered)),
        span("sync", at.appended, at.synced),
    ];
    for (follower, synced) in &at.replicated {
        spans.push(span(
            &format!("follower {follower}"),
            at.appended,
            Some(*synced),
        ));
    }
    spans.push(span("response", at.answered, Some(now)));
    spans.into_iter().flatten().collect()
}

#[derive(Default)]
pub(super) struct Traces {
    latest: VecDeque<Arc<Sample>>,
    /// Of the previous period and the current one, each with its start. They are sorted, the slowest first.
    slowest: VecDeque<(Instant, Vec<Arc<Sample>>)>,
}

impl Traces {
    fn add(&mut self, sample: Arc<Sample>, now: Instant) {
        if self
            .slowest
            .back()
            .is_none_or(|(start, _)| now >= *start + PERIOD)
        {
            self.slowest.retain(|(start, _)| now < *start + 2 * PERIOD);
            self.slowest.push_back((now, Vec::new()));
        }
        if let Some((_, slowest)) = self.slowest.back_mut() {
            let place =
                slowest.partition_point(|kept| kept.trace.total_us >= sample.trace.total_us);
            if place < TRACES_MAX {
                slowest.truncate(TRACES_MAX - 1);
                slowest.insert(place, sample.clone());
            }
        }
        self.latest.truncate(TRACES_MAX - 1);
        self.latest.push_front(sample);
    }

    pub fn describe(&self, now: Instant) -> Response {
        let periods = self
            .slowest
            .iter()
            .filter(|(start, _)| now < *start + 2 * PERIOD);
        let mut slowest = Vec::from_iter(
            periods
                .flat_map(|(_, samples)| samples)
                .map(|sample| sample.describe()),
        );
        slowest.sort_by_key(|it| Reverse(it.total_us));
        slowest.truncate(TRACES_MAX);
        Response {
            slowest,
            latest: self.latest.iter().map(|sample| sample.describe()).collect(),
            ..Response::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_request_outlasts_many_fast_ones_for_two_periods() {
        let (mut traces, start) = (Traces::default(), Instant::now());
        let taking = |total_us| {
            Arc::new(Sample {
                trace: Trace {
                    total_us,
                    ..Trace::default()
                },
                arrived: start,
                finished: start,
                batch: Milestones::default(),
            })
        };
        traces.add(taking(9000), start);
        let mut slowest_at = |second: u64| {
            let now = start + Duration::from_secs(second);
            (0..100).for_each(|_| traces.add(taking(second), now));
            let described = traces.describe(now);
            assert_eq!(
                (described.slowest.len(), described.latest.len()),
                (TRACES_MAX, TRACES_MAX)
            );
            described.slowest[0].total_us
        };
        assert_eq!(
            [1, 300, 599, 600].map(&mut slowest_at),
            [9000, 9000, 9000, 600]
        );
    }
}
