//! Tests of `pacing`, with a simulated producer and disk.

use super::*;

const DURATION_US: i64 = 1_000_000;

/// A producer that sends a request every `gap_us`, unless `window` requests are unanswered.
#[derive(Clone, Copy, Debug)]
struct Load {
    window: usize,
    gap_us: i64,
    sync_us: i64,
}

#[derive(Debug, Default)]
struct Outcome {
    requests: i64,
    syncs: i64,
    longest_pause_us: i64,
}

/// A connection that has once had this many unanswered requests, and then sent a lone one.
fn pipeline_after_a_burst(requests: usize) -> Pipeline {
    let mut pipeline = Pipeline::default();
    for burst in [requests, 1] {
        (0..burst).for_each(|_| _ = pipeline.arrived());
        (0..burst).for_each(|_| pipeline.answered());
    }
    pipeline
}

/// No request is taken for less urgent than `least`.
fn simulate(load: Load, mut pipeline: Pipeline, least: Urgency) -> Outcome {
    let (mut pacer, mut outcome) = (SyncPacer::default(), Outcome::default());
    let (mut next_send_us, mut unsynced) = (0, 0);
    let (mut running, mut paused_since) = (None, None);
    for now_us in (0..DURATION_US).step_by(10) {
        let now = Uptime(now_us / 1_000);
        let synced = running.take_if(|(end_us, _)| *end_us <= now_us);
        (0..synced.map_or(0, |(_, covered)| covered)).for_each(|_| pipeline.answered());
        let sends = now_us >= next_send_us && pipeline.unanswered < load.window;
        if sends {
            (next_send_us, unsynced) = (now_us + load.gap_us, unsynced + 1);
            outcome.requests += 1;
            pacer.appended(pipeline.arrived().max(least));
        }
        let paused_us = paused_since.map_or(0, |since| now_us - since);
        let cause = if paused_us >= PAUSE_MAX.as_micros() as i64 {
            SyncCause::PauseTimedOut
        } else if running.is_some() || unsynced == 0 || !(sends || synced.is_some()) {
            continue;
        } else if pacer.pauses(|| now) {
            paused_since.get_or_insert(now_us);
            continue;
        } else {
            paused_since.map_or(SyncCause::Unpaced, |_| SyncCause::PauseEnded)
        };
        pacer.sync_began(cause, now);
        outcome.syncs += 1;
        outcome.longest_pause_us = outcome.longest_pause_us.max(paused_us);
        (running, paused_since, unsynced) = (Some((now_us + load.sync_us, unsynced)), None, 0);
    }
    outcome
}

#[test]
fn requests_that_keep_coming_share_their_syncs() {
    let load = Load {
        window: 1_000,
        gap_us: 250,
        sync_us: 300,
    };
    let outcome = simulate(load, pipeline_after_a_burst(20), Urgency::Pipelined);
    assert!(outcome.syncs * 4 <= outcome.requests + 8, "{outcome:?}");
    assert!(outcome.longest_pause_us < 1_000, "{outcome:?}");
}

#[test]
fn a_lone_request_never_waits() {
    let load = Load {
        window: 1,
        gap_us: 10,
        sync_us: 150,
    };
    let outcome = simulate(load, pipeline_after_a_burst(20), Urgency::Pipelined);
    assert_eq!(outcome.longest_pause_us, 0);
}

#[test]
fn an_awaited_request_ends_the_pause_of_other_producers() {
    let mut pacer = SyncPacer::default();
    pacer.sync_began(SyncCause::Unpaced, Uptime(7));
    let pauses = [Urgency::Pipelined, Urgency::Awaited, Urgency::Pipelined].map(|urgency| {
        pacer.appended(urgency);
        pacer.pauses(|| Uptime(7))
    });
    assert_eq!(pauses, [true, false, false]);
}

/// The least that a paced producer sends, in percent of what it sends without pauses.
fn lowest_rate(window: usize, burst: usize) -> (i64, Load) {
    let gaps_us = [10, 50, 100, 170, 250, 400, 900].into_iter();
    let loads = gaps_us.flat_map(|gap_us| {
        [150, 450, 800].map(|sync_us| Load {
            window,
            gap_us,
            sync_us,
        })
    });
    let rates = loads.map(|load| {
        let [paced, unpaced] = [Urgency::Pipelined, Urgency::Awaited]
            .map(|least| simulate(load, pipeline_after_a_burst(burst), least).requests);
        (100 * paced / unpaced, load)
    });
    rates.min_by_key(|(percent, _)| *percent).unwrap()
}

#[test]
fn a_producer_keeps_its_rate_whatever_its_window() {
    for window in [2, 3, 5, 16] {
        let (percent, load) = lowest_rate(window, window);
        assert!(percent >= 97, "{percent} % with {load:?}");
    }
}

#[test]
fn a_producer_whose_window_has_shrunk_keeps_most_of_its_rate() {
    for window in [2, 16] {
        let (percent, load) = lowest_rate(window, 100);
        assert!(percent >= 70, "{percent} % with {load:?}");
    }
}
