//! Tests of `pacing`, with a simulated producer and disk.

use super::*;

const DURATION_US: i64 = 2_000_000;
const STEP_US: usize = 10;
/// A timer is coarse.
const PAUSES_US: [i64; 3] = [600, 1_100, 1_600];

/// When a producer waits for answers.
#[derive(Clone, Copy, Debug)]
enum Limit {
    /// While this many requests are unanswered.
    Window(usize),
    /// After each round of two to eight requests, until all are answered.
    Flushes,
}

/// A producer that sends a request every `gap_us`, within its limit.
#[derive(Clone, Copy, Debug)]
struct Load {
    limit: Limit,
    gap_us: i64,
    sync_us: i64,
}

#[derive(Debug, Default)]
struct Outcome {
    requests: i64,
    syncs: i64,
    pauses: usize,
}

/// The connection has once had `burst` unanswered requests.
fn simulate(load: Load, burst: usize, urgency: Urgency) -> Outcome {
    let (mut pacer, mut outcome) = (ReadPacer::default(), Outcome::default());
    (0..burst).for_each(|_| pacer.produce_arrived());
    (0..burst).for_each(|_| pacer.produce_finished(|| false));
    let (mut next_send_us, mut next_read_us) = (0, 0);
    let (mut unread, mut unsynced, mut sync) = (0, 0, None);
    let (mut round_sizes, mut round_end) = ([5, 2, 8, 3, 7, 4, 6].into_iter().cycle(), 0);
    for now_us in (0..DURATION_US).step_by(STEP_US) {
        if let Some((_, covered)) = sync.take_if(|(end_us, _)| *end_us <= now_us) {
            (0..covered).for_each(|_| pacer.produce_finished(|| unread > 0));
        }
        let unanswered = unread + pacer.unanswered;
        if unanswered == 0 && outcome.requests >= round_end {
            round_end = outcome.requests + round_sizes.next().unwrap();
        }
        let may_send = match load.limit {
            Limit::Window(window) => unanswered < window,
            Limit::Flushes => outcome.requests < round_end,
        };
        if now_us >= next_send_us && may_send {
            (next_send_us, unread) = (now_us + load.gap_us, unread + 1);
            outcome.requests += 1;
        }
        if now_us >= next_read_us && unread > 0 {
            (0..unread).for_each(|_| pacer.produce_arrived());
            unsynced += std::mem::take(&mut unread);
            if pacer.read_ended(urgency) == NextRead::AfterPause {
                next_read_us = now_us + PAUSES_US[outcome.pauses % PAUSES_US.len()];
                outcome.pauses += 1;
            }
        }
        if sync.is_none() && unsynced > 0 {
            sync = Some((now_us + load.sync_us, std::mem::take(&mut unsynced)));
            outcome.syncs += 1;
        }
    }
    outcome
}

const STEADY: Load = Load {
    limit: Limit::Window(1_000),
    gap_us: 250,
    sync_us: 300,
};

#[test]
fn requests_that_keep_coming_share_their_syncs() {
    let outcome = simulate(STEADY, 20, Urgency::Patient);
    assert!(outcome.syncs * 4 <= outcome.requests, "{outcome:?}");
}

#[test]
fn no_pause_follows_a_lone_request_or_one_that_is_in_a_hurry() {
    let lone = Load {
        limit: Limit::Window(1),
        ..STEADY
    };
    assert_eq!(simulate(lone, 20, Urgency::Patient).pauses, 0);
    assert_eq!(simulate(STEADY, 20, Urgency::Prompt).pauses, 0);
}

/// The least that a paced producer sends, in percent of what it sends without pauses.
fn lowest_rate(limit: Limit, burst: usize) -> (i64, Load) {
    let gaps_us = [10, 50, 100, 170, 250, 400, 900].into_iter();
    let loads = gaps_us.flat_map(|gap_us| {
        [150, 450, 800, 2_000].map(|sync_us| Load {
            limit,
            gap_us,
            sync_us,
        })
    });
    let rates = loads.map(|load| {
        let [paced, unpaced] = [Urgency::Patient, Urgency::Prompt]
            .map(|urgency| simulate(load, burst, urgency).requests);
        (100 * paced / unpaced, load)
    });
    rates.min_by_key(|(percent, _)| *percent).unwrap()
}

#[test]
fn a_producer_keeps_its_rate_whatever_its_window_is_or_was() {
    for window in [2, 3, 5, 16, 64] {
        for burst in [window, 200] {
            let (percent, load) = lowest_rate(Limit::Window(window), burst);
            assert!(percent >= 85, "{percent} % with {load:?} after {burst}");
        }
    }
}

#[test]
fn a_producer_that_flushes_often_keeps_its_rate() {
    let (percent, load) = lowest_rate(Limit::Flushes, 200);
    assert!(percent >= 85, "{percent} % with {load:?}");
}
