//! CPU and memory use of a broker on this machine. They are only available on Linux.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::wire::Wire;
use crate::error::CliError;
use klamm_platform::platform;
use klamm_protocol::describe_cluster;

/// Name of the broker's process.
const PROCESS_NAME: &str = "klamm";
/// In a shorter measurement the rounding to ticks would distort the CPU time per record.
const MEASUREMENT_SECONDS_MIN: f64 = 1.0;
/// The same for its CPU time, which is counted in hundredths of a second.
const CPU_SECONDS_MIN: f64 = 0.1;
/// Time between two samples of the memory.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);

/// A broker's process on this machine.
#[derive(Clone, Copy, Debug)]
pub struct Broker {
    process_id: u32,
}

/// CPU and memory use during a measurement.
#[derive(Clone, Debug, Serialize)]
pub struct Usage {
    pub process_id: u32,
    /// Duration of the measurement.
    pub seconds: f64,
    pub cpu_seconds: f64,
    /// 100 is one core.
    pub cpu_percent: f64,
    pub rss_before_kib: u64,
    pub rss_after_kib: u64,
    pub rss_peak_kib: u64,
}

impl Broker {
    /// The process of the broker that `wire` is connected to; `None` if it isn't on this machine.
    pub fn find(wire: &mut Wire) -> Result<Option<Broker>, CliError> {
        if !wire.is_local() {
            return Ok(None);
        }
        let cluster = wire.call::<describe_cluster::Api>(&describe_cluster::Request::default())?;
        let process_id = match cluster.brokers.as_slice() {
            [broker] => broker.process_id,
            brokers => brokers
                .iter()
                .find(|broker| u16::try_from(broker.port) == Ok(wire.peer.port()))
                .map_or(0, |broker| broker.process_id),
        };
        let name = platform().process_name(process_id).unwrap_or_default();
        Ok((name == PROCESS_NAME).then_some(Broker { process_id }))
    }

    /// CPU time of all its threads since it was started.
    pub fn cpu_seconds(&self) -> Option<f64> {
        platform().cpu_seconds(self.process_id)
    }

    pub fn rss_kib(&self) -> Option<u64> {
        platform().rss_kib(self.process_id)
    }

    /// Starts to measure CPU and memory use.
    pub fn watch(&self) -> Watch {
        let (broker, (running, stopped)) = (*self, channel());
        let sampler = thread::spawn(move || {
            let mut peak_kib = broker.rss_kib();
            while stopped.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                peak_kib = peak_kib.max(broker.rss_kib());
            }
            peak_kib.unwrap_or(0)
        });
        Watch {
            broker: *self,
            started: Instant::now(),
            cpu_seconds: self.cpu_seconds().unwrap_or(0.0),
            rss_kib: self.rss_kib().unwrap_or(0),
            running,
            sampler,
        }
    }
}

/// A running measurement of a broker.
pub struct Watch {
    broker: Broker,
    started: Instant,
    cpu_seconds: f64,
    rss_kib: u64,
    /// Dropping it stops the sampler, which returns the peak.
    running: Sender<()>,
    sampler: thread::JoinHandle<u64>,
}

impl Watch {
    /// Ends the measurement. `None` if the process has ended.
    pub fn stop(self) -> Option<Usage> {
        let seconds = self.started.elapsed().as_secs_f64();
        let cpu_seconds = self.broker.cpu_seconds()? - self.cpu_seconds;
        let rss_after_kib = self.broker.rss_kib()?;
        drop(self.running);
        Some(Usage {
            process_id: self.broker.process_id,
            seconds,
            cpu_seconds,
            cpu_percent: (cpu_seconds / seconds * 1000.0).round() / 10.0,
            rss_before_kib: self.rss_kib,
            rss_after_kib,
            rss_peak_kib: self.sampler.join().unwrap_or(0).max(rss_after_kib),
        })
    }
}

impl Usage {
    /// CPU microseconds per record; `None` if the measurement was too short.
    pub fn us_per_record(&self, records: u64) -> Option<f64> {
        let is_long_enough = self.seconds >= MEASUREMENT_SECONDS_MIN
            && self.cpu_seconds >= CPU_SECONDS_MIN
            && records > 0;
        is_long_enough.then(|| self.cpu_seconds * 1e6 / records as f64)
    }

    fn memory_line(&self) -> String {
        let mib = |kib: u64| kib as f64 / 1024.0;
        format!(
            "{:.1} MiB before, {:.1} MiB after, {:.1} MiB at most",
            mib(self.rss_before_kib),
            mib(self.rss_after_kib),
            mib(self.rss_peak_kib)
        )
    }
}

/// The broker's CPU and memory use as rows of a report.
pub fn usage_rows(
    usage: &Option<Usage>,
    us_per_record: Option<f64>,
) -> Vec<(&'static str, String)> {
    let Some(usage) = usage else {
        let reason = "CPU and memory are only measured on the broker's machine, on Linux, for a binary named klamm";
        return vec![("broker", reason.into())];
    };
    let per_record = match us_per_record {
        Some(us) => format!("{us:.3} µs per record"),
        None => {
            "a figure per record needs a run of at least a second, and 0.1 s of CPU time".into()
        }
    };
    let (percent, process) = (usage.cpu_percent, usage.process_id);
    let cpu = format!("{per_record} ({percent:.1} % of a core), for process {process} only");
    vec![("broker CPU", cpu), ("broker RSS", usage.memory_line())]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_measurements_have_no_cpu_time_per_record() {
        let usage = |seconds| Usage {
            process_id: 1,
            seconds,
            cpu_seconds: 0.5,
            cpu_percent: 0.0,
            rss_before_kib: 0,
            rss_after_kib: 0,
            rss_peak_kib: 0,
        };
        assert_eq!(usage(0.9).us_per_record(1_000_000), None);
        assert_eq!(usage(1.0).us_per_record(1_000_000), Some(0.5));
        assert_eq!(usage(1.0).us_per_record(0), None);
        let two_ticks = Usage {
            cpu_seconds: 0.02,
            ..usage(5.0)
        };
        assert_eq!(two_ticks.us_per_record(5_000), None);
    }
}
