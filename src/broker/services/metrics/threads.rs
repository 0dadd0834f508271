//! How busy the threads for connections and partitions are.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use actix::ArbiterHandle;
use tokio::runtime::{Handle, RuntimeMetrics};

use super::series::Series;
use klamm_model::lock;

/// The idle ratio is an average over at least this time, however many clients scrape.
const WINDOW_MIN: Duration = Duration::from_secs(10);

pub struct ThreadLoad {
    /// Each arbiter sets its own.
    runtimes: Vec<Arc<OnceLock<RuntimeMetrics>>>,
    /// The start of the window, and that of the next one.
    samples: Mutex<[Sample; 2]>,
}

#[derive(Clone, Copy)]
struct Sample {
    at: Instant,
    busy: Duration,
}

impl ThreadLoad {
    pub fn new(arbiters: &[ArbiterHandle]) -> ThreadLoad {
        let runtimes = arbiters.iter().map(|arbiter| {
            let runtime = Arc::<OnceLock<_>>::default();
            let shared = runtime.clone();
            arbiter.spawn_fn(move || drop(shared.set(Handle::current().metrics())));
            runtime
        });
        let start = Sample {
            at: Instant::now(),
            busy: Duration::ZERO,
        };
        ThreadLoad {
            runtimes: runtimes.collect(),
            samples: Mutex::new([start; 2]),
        }
    }

    /// Kafka has threads for the network and threads for requests. Klamm's do both.
    pub fn series(&self) -> [Series; 2] {
        let mut samples = lock(&self.samples);
        let runtimes = self.runtimes.iter().filter_map(|runtime| runtime.get());
        let now = Sample {
            at: Instant::now(),
            busy: runtimes.map(|it| it.worker_total_busy_duration(0)).sum(),
        };
        if now.at - samples[1].at >= WINDOW_MIN {
            *samples = [samples[1], now];
        }
        let available = (now.at - samples[0].at) * self.runtimes.len() as u32;
        let busy = now.busy.saturating_sub(samples[0].busy);
        let idle = (1.0 - busy.div_duration_f64(available)).max(0.0);
        let help = "The fraction of time, from 0 to 1, that the threads for connections and partitions are idle";
        [
            "kafka_network_socketserver_networkprocessoravgidle_percent",
            "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        ]
        .map(|name| Series::single(name, help, idle))
    }
}
