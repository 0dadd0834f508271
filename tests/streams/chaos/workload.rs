//! A topology over consecutive numbers, its input, and the results that follow from it.
//!
//! Each number is its record's time in milliseconds.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use klamm_streams::{Client, JoinWindow, Timestamp, Topology, Windows};

use crate::app::{SECOND, counts, final_counts, numbers};
use crate::topics::{record, write};

pub const PARTITIONS: i32 = 2;
const WINDOW: u64 = 21;
const KEYS: u64 = 7;
/// Each number is joined with the one that is this much smaller.
const DISTANCE: u64 = 25;
const NUMBERS_PER_WRITE: u64 = 10;
/// The pause after a write, as a multiple of its duration. So a slow machine gets no more than it can process.
const PAUSE_PER_WRITE: u32 = 4;

pub fn topology() -> Topology {
    let (topology, out) = (Topology::new(), numbers("out"));
    let input = topology.stream(&numbers("in").event_time(|it| Timestamp(*it as i64)));
    let keyed = input
        .key_by(|_, number| (number % KEYS).to_string())
        .repartition("keyed");
    counts(keyed.clone()).to(&out);
    final_counts(keyed, Windows::tumbling(Duration::from_millis(WINDOW))).to(&out);
    let earlier = input.key_by(|_, number| number + DISTANCE);
    input
        .key_by(|_, number| *number)
        .join(
            "pairs",
            &earlier,
            JoinWindow::within(Duration::from_millis(DISTANCE)),
        )
        .map(|_, (number, earlier)| (format!("before {number}"), earlier))
        .to(&out);
    topology
}

/// Writes until it is dropped, and counts the numbers.
pub async fn write_input(client: &Client, sent: &Cell<u64>) {
    loop {
        let first = sent.replace(sent.get() + NUMBERS_PER_WRITE);
        let lines = Vec::from_iter((first..sent.get()).map(|number| format!("={number}")));
        let placed = lines.iter().zip((0..PARTITIONS).cycle());
        let start = Instant::now();
        write(
            client,
            placed.map(|(line, partition)| record("in", line).partition(partition)),
        )
        .await;
        tokio::time::sleep((start.elapsed() * PAUSE_PER_WRITE).clamp(SECOND / 10, SECOND)).await;
    }
}

/// What these numbers add to the output.
pub fn results(numbers: Range<u64>) -> impl Iterator<Item = String> {
    numbers.flat_map(|number| {
        let (key, start) = (number % KEYS, number - number % WINDOW);
        let count = format!("{key}={}", number / KEYS + 1);
        let window = (number - start < KEYS).then(|| format!("{key}@{start}={}", WINDOW / KEYS));
        let pair = number
            .checked_sub(DISTANCE)
            .map(|earlier| format!("before {number}={earlier}"));
        [Some(count), window, pair].into_iter().flatten()
    })
}
