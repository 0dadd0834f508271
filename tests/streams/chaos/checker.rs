//! [`Checker`]: ticks off each result as it comes.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Instant;

use klamm_harness::WAIT_MAX;

use super::workload::results;
use crate::topics::Reader;

pub struct Checker<'a> {
    reader: Reader,
    sent: &'a Cell<u64>,
    /// The results of the numbers below `known` that have yet to come.
    due: BTreeSet<String>,
    known: u64,
}

impl Checker<'_> {
    pub fn new(reader: Reader, sent: &Cell<u64>) -> Checker<'_> {
        Checker {
            reader,
            sent,
            due: BTreeSet::new(),
            known: 0,
        }
    }

    /// Waits for all results of the input so far. `meanwhile` is called between polls.
    pub async fn catch_up(&mut self, mut meanwhile: impl FnMut()) {
        self.poll().await;
        let (mut awaited, mut progress_at) = (self.due.clone(), Instant::now());
        while let Some(first) = awaited.first() {
            let count = awaited.len();
            // A slow machine may take long for all, as long as some of them keep coming.
            assert!(
                progress_at.elapsed() < WAIT_MAX,
                "{count} results are missing, such as {first}"
            );
            meanwhile();
            self.poll().await;
            awaited.retain(|it| self.due.contains(it));
            if awaited.len() < count {
                progress_at = Instant::now();
            }
        }
    }

    async fn poll(&mut self) {
        self.reader.poll().await;
        self.due.extend(results(self.known..self.sent.get()));
        self.known = self.sent.get();
        for result in self.reader.lines.drain(..) {
            assert!(self.due.remove(&result), "{result} is wrong or repeated");
        }
    }
}
