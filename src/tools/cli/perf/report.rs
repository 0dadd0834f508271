//! Statistics of measurements, and their text form.

use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use crate::output::{Text, thousands};

/// Latencies are recorded from 1 µs to a minute, with three significant digits.
const LATENCY_US_MAX: u64 = 60_000_000;
const LATENCY_DIGITS: u8 = 3;

/// A histogram of latencies.
pub struct Latencies(Histogram<u64>);

impl Default for Latencies {
    fn default() -> Latencies {
        let histogram = Histogram::new_with_bounds(1, LATENCY_US_MAX, LATENCY_DIGITS);
        Latencies(histogram.expect("the bounds are valid"))
    }
}

impl Latencies {
    /// Latencies above a minute count as a minute.
    pub fn record(&mut self, latency: Duration) {
        let us = u64::try_from(latency.as_micros()).unwrap_or(u64::MAX);
        self.0.saturating_record(us.max(1));
    }

    pub fn add(&mut self, other: &Latencies) {
        self.0 += &other.0;
    }

    pub fn percentiles(&self) -> Percentiles {
        Percentiles {
            p50_us: self.0.value_at_quantile(0.5),
            p90_us: self.0.value_at_quantile(0.9),
            p99_us: self.0.value_at_quantile(0.99),
            p999_us: self.0.value_at_quantile(0.999),
            max_us: self.0.max(),
        }
    }
}

/// Percentiles of a latency, in microseconds.
#[derive(Clone, Debug, Serialize)]
pub struct Percentiles {
    pub p50_us: u64,
    pub p90_us: u64,
    pub p99_us: u64,
    pub p999_us: u64,
    pub max_us: u64,
}

impl Percentiles {
    /// `p50 0.120 ms, p90 …`.
    pub fn line(&self) -> String {
        let named = [
            ("p50", self.p50_us),
            ("p90", self.p90_us),
            ("p99", self.p99_us),
            ("p99.9", self.p999_us),
            ("max", self.max_us),
        ];
        let parts = named.map(|(name, us)| format!("{name} {:.3} ms", us as f64 / 1000.0));
        parts.join(", ")
    }
}

/// The throughput of several rounds, in MB (10⁶ bytes) per second.
#[derive(Clone, Debug, Serialize)]
pub struct Rate {
    pub min_mb_per_s: f64,
    pub median_mb_per_s: f64,
    pub max_mb_per_s: f64,
}

impl Rate {
    /// From the durations of rounds with `bytes` each; all zeros without a round.
    pub fn of_rounds(bytes: usize, rounds: &[Duration]) -> Rate {
        let rates = rounds
            .iter()
            .map(|round| mb_per_s(bytes as u64, round.as_secs_f64()));
        let [min_mb_per_s, median_mb_per_s, max_mb_per_s] = min_median_max(rates);
        Rate {
            min_mb_per_s,
            median_mb_per_s,
            max_mb_per_s,
        }
    }

    pub fn line(&self) -> String {
        format!(
            "{:>7.0} MB/s  ({:.0} to {:.0})",
            self.median_mb_per_s, self.min_mb_per_s, self.max_mb_per_s
        )
    }

    /// The medians of this measurement and of a later one.
    pub fn compared_with(&self, after: &Rate) -> String {
        let (before, after) = (self.median_mb_per_s, after.median_mb_per_s);
        format!("{before:.0} MB/s before, {after:.0} after")
    }
}

/// The CPU time for processing data in several rounds, in seconds per GB (10⁹ bytes).
#[derive(Clone, Debug, Serialize)]
pub struct CpuCost {
    pub min_s_per_gb: f64,
    pub median_s_per_gb: f64,
    pub max_s_per_gb: f64,
}

impl CpuCost {
    /// From the CPU times of rounds with `bytes` each; all zeros without a round.
    pub fn of_rounds(bytes: usize, rounds: &[Duration]) -> CpuCost {
        let costs = rounds
            .iter()
            .map(|round| (round.as_secs_f64() / bytes as f64 * 1e12).round() / 1e3);
        let [min_s_per_gb, median_s_per_gb, max_s_per_gb] = min_median_max(costs);
        CpuCost {
            min_s_per_gb,
            median_s_per_gb,
            max_s_per_gb,
        }
    }

    pub fn line(&self) -> String {
        format!(
            "{:>7.2} s of CPU per GB  ({:.2} to {:.2})",
            self.median_s_per_gb, self.min_s_per_gb, self.max_s_per_gb
        )
    }
}

/// Minimum, median and maximum.
fn min_median_max(figures: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut figures: Vec<f64> = figures.collect();
    figures.sort_by(f64::total_cmp);
    let last = figures.len().saturating_sub(1);
    [0, figures.len() / 2, last].map(|index| figures.get(index).copied().unwrap_or(0.0))
}

/// MB (10⁶ bytes) per second, rounded to 0.1.
pub fn mb_per_s(bytes: u64, seconds: f64) -> f64 {
    match seconds > 0.0 {
        true => (bytes as f64 / seconds / 1e5).round() / 10.0,
        false => 0.0,
    }
}

pub fn rate_row(records_per_s: u64, mb_per_s: f64) -> (&'static str, String) {
    let records = thousands(records_per_s);
    ("rate", format!("{records} records/s, {mb_per_s:.1} MB/s"))
}

/// Lines of `name  value`, with the values aligned.
pub fn lines(rows: &[(&str, String)]) -> Text {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    rows.iter()
        .map(|(name, value)| format!("{name:<width$}  {value}"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_match_the_recorded_latencies() {
        let mut latencies = Latencies::default();
        for ms in 1..=1000 {
            latencies.record(Duration::from_millis(ms));
        }
        latencies.record(Duration::from_secs(3600));
        let percentiles = latencies.percentiles();
        let is_near = |us: u64, ms: u64| us.abs_diff(ms * 1000) <= ms * 2;
        assert!(is_near(percentiles.p50_us, 501), "{percentiles:?}");
        assert!(is_near(percentiles.p99_us, 991), "{percentiles:?}");
        assert!(is_near(percentiles.max_us, 60_000), "{percentiles:?}");
    }

    #[test]
    fn a_rate_has_minimum_median_and_maximum() {
        let rounds = [1000, 500, 2000].map(Duration::from_millis);
        let rate = Rate::of_rounds(100_000_000, &rounds);
        assert_eq!(rate.min_mb_per_s, 50.0);
        assert_eq!(rate.median_mb_per_s, 100.0);
        assert_eq!(rate.max_mb_per_s, 200.0);
    }
}
