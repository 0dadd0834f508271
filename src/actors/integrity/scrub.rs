//! The scrub service. It slowly reads all logs from the disk, so that damage is found while other copies are still whole.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Integrity, on_thread};
use crate::peer::Handlers;
use crate::service::{OnFailure, Services};
use klamm_model::{PartitionId, Timestamp};
use klamm_platform::platform;
use klamm_storage::log::Known;
use klamm_storage::quarantine::Quarantine;

/// A node that has just started has more urgent work.
const FIRST_PAUSE: Duration = Duration::from_secs(60);
/// The scrubber pauses after this much. Looking into a log's directory counts as much.
const STEP_BYTES: u64 = 256 << 10;
/// A pause is at least this many times as long as the step before it, so a busy disk or CPU slows the scrubber down.
const PAUSE_FACTOR: u32 = 9;
const SLOWDOWN_MAX: Duration = Duration::from_secs(1);

/// How a node scrubs its logs.
#[derive(Clone, Copy, Debug)]
pub struct ScrubSettings {
    /// 0 turns it off.
    pub bytes_per_second: u64,
    /// The pause after each pass over all logs.
    pub interval: Duration,
}

impl Integrity {
    /// Starts the scrub service, and answers other nodes if there are links to them.
    pub fn start(&self, settings: ScrubSettings, services: &Services, handlers: Option<&Handlers>) {
        if let Some(handlers) = handlers {
            self.serve(handlers);
        }
        Quarantine::register_metrics();
        let integrity = self.clone();
        services.start("scrub", OnFailure::Restart, move || {
            integrity.clone().scrub(settings)
        });
    }

    async fn scrub(self, settings: ScrubSettings) -> Result<(), String> {
        sleep(FIRST_PAUSE.min(settings.interval)).await;
        loop {
            let integrity = self.clone();
            on_thread("scrub", move |cancelled| {
                integrity.pass(settings.bytes_per_second, cancelled)
            })
            .await?;
            sleep(settings.interval).await;
        }
    }

    fn pass(&self, bytes_per_second: u64, cancelled: CancellationToken) {
        let node = &self.resources;
        if let Err(error) = platform().lower_thread_priority() {
            log::debug!("can't lower the scrubber's priority: {error}");
        }
        if let Err(error) =
            Quarantine::of(&*node.file_system, node.data_dir.path()).expire(Timestamp::now())
        {
            log::warn!("can't remove expired records from the quarantine: {error}");
        }
        if bytes_per_second == 0 {
            return;
        }
        let mut pace = Pace {
            bytes_per_second,
            bytes: 0,
            since: Instant::now(),
            cancelled,
        };
        let mut logs = node.logs.logs();
        // A node that restarts more often than it completes a pass still gets to all of them.
        fastrand::shuffle(&mut logs);
        if logs
            .into_iter()
            .try_for_each(|id| self.scrub_log(id, &mut pace))
            .is_continue()
        {
            node.findings
                .count(|totals| totals.scrubbed_at = Some(Timestamp::now()));
        }
    }

    fn scrub_log(&self, id: PartitionId, pace: &mut Pace) -> ControlFlow<()> {
        let node = &self.resources;
        if node.findings.is_damaged(id) {
            return ControlFlow::Continue(());
        }
        // Skip logs that are being recovered or repaired, or have no replica.
        let is_served = |it: &Known| matches!(it, Known::Offsets(_));
        if node.partitions.current().by_id(&id).is_none() || !is_served(&node.known_of(id)) {
            return ControlFlow::Continue(());
        }
        let survey = node.log_files(id).survey(|bytes| {
            node.findings.count(|totals| totals.scrubbed_bytes += bytes);
            pace.spend(bytes)
        });
        let flaw = match survey {
            Ok(survey) => survey.and_then(|survey| survey.flaw()),
            Err(error) if error.is_lack_of_resources() => {
                let name = self.name(id);
                log::warn!("partition {name}: scrubbing is put off to the next pass: {error}");
                None
            }
            Err(error) => Some(error.to_string()),
        };
        if let Some(flaw) = flaw.filter(|_| self.image().partition(id).is_some()) {
            log::error!(
                "partition {}: scrubbing found damage: {flaw}",
                self.name(id)
            );
            node.findings.suspect(id, flaw);
        }
        pace.spend(STEP_BYTES)
    }
}

struct Pace {
    bytes_per_second: u64,
    /// What was read since the last pause ended, and when that was.
    bytes: u64,
    since: Instant,
    cancelled: CancellationToken,
}

impl Pace {
    fn spend(&mut self, bytes: u64) -> ControlFlow<()> {
        self.bytes += bytes;
        if self.bytes < STEP_BYTES {
            return ControlFlow::Continue(());
        }
        std::thread::sleep(pause(
            self.bytes,
            self.since.elapsed(),
            self.bytes_per_second,
        ));
        (self.bytes, self.since) = (0, Instant::now());
        match self.cancelled.is_cancelled() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}

/// The pause after `bytes` were read in the time `taken`.
fn pause(bytes: u64, taken: Duration, bytes_per_second: u64) -> Duration {
    let allowed = Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
    allowed
        .saturating_sub(taken)
        .max((PAUSE_FACTOR * taken).min(SLOWDOWN_MAX))
}
