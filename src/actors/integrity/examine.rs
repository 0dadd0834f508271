//! Examines a log that seems damaged: reads all of it, and stages what other replicas have of its gaps.

use std::future::Future;
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::findings::Repair;
use super::{Integrity, on_thread};
use klamm_engine::metadata::Partition;
use klamm_engine::metadata::give_up_log::CorruptLog;
use klamm_engine::supervision::Verdict;
use klamm_model::{BrokerId, Offset, PartitionId};
use klamm_storage::log::{Excerpt, LogError, Source, Survey};
use klamm_storage::syncer::abort_if_fatal;

/// How long a hole waits for silent replicas during an upgrade. Releases before 0.4.0 never answer.
const HOLE_WAIT: Duration = Duration::from_secs(10);
/// How long an offline log is examined again with only short pauses, since other nodes may be just starting.
const URGENT_FOR: Duration = Duration::from_secs(300);
/// After this many repairs without effect, the disk doesn't seem to take them. Further ones are slowed down.
const FAILED_REPAIRS_MAX: u32 = 3;
/// The back-off counts each further repair as this much wasted reading.
const FAILED_REPAIR_COST: Duration = Duration::from_secs(6);

impl Integrity {
    /// Finds out what can be done about a log, and leaves its repair in the findings.
    pub(crate) async fn examine(&self, id: PartitionId, log: CorruptLog) -> Verdict {
        let Some(partition) = self.image().partition(id).cloned() else {
            return Verdict::Intact;
        };
        let findings = &self.resources.findings;
        findings.suspect(id, "the log can't be read".into());
        let (integrity, runtime, began) = (self.clone(), Handle::current(), Instant::now());
        let examined = on_thread("repair", move |cancelled| {
            let examination = Examination {
                integrity,
                id,
                log,
                partition,
                runtime,
                cancelled,
            };
            examination.run().map_err(|error| error.to_string())
        });
        let verdict = examined.await.and_then(|it| it).unwrap_or_else(|error| {
            log::error!(
                "partition {}: can't examine the log: {error}",
                self.name(id)
            );
            Verdict::Needed
        });
        findings.update(id, |damage| {
            damage.valid_end.get_or_insert(Offset::ZERO);
            damage.failed_repairs += u32::from(verdict == Verdict::Repairable);
            damage.back_off(match verdict {
                Verdict::Repairable if damage.failed_repairs > FAILED_REPAIRS_MAX => {
                    FAILED_REPAIR_COST.max(began.elapsed())
                }
                Verdict::Needed
                    if log == CorruptLog::Open || damage.since.elapsed() > URGENT_FOR =>
                {
                    began.elapsed()
                }
                _ => Duration::ZERO,
            });
        });
        verdict
    }
}

/// One examination of a log. It runs on its own thread, since it waits for the disk and for other nodes.
struct Examination {
    integrity: Integrity,
    id: PartitionId,
    log: CorruptLog,
    partition: Partition,
    runtime: Handle,
    cancelled: CancellationToken,
}

impl Examination {
    fn run(&self) -> Result<Verdict, LogError> {
        let (node, id) = (&self.integrity.resources, self.id);
        let files = node.log_files(id);
        let survey = files.survey(|_| match self.cancelled.is_cancelled() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        });
        let Some(survey) = survey? else {
            return Ok(Verdict::Needed);
        };
        let flaw = survey.flaw();
        if flaw.is_none() && self.log == CorruptLog::Open {
            files.evict()?;
            node.findings.clear(id);
            log::info!("partition {}: the log is intact", self.integrity.name(id));
            return Ok(Verdict::Intact);
        }
        let known = node.findings.update(id, |damage| {
            damage.valid_end = Some(survey.valid_end);
            damage.text = flaw.unwrap_or_else(|| damage.text.clone());
            (damage.since.elapsed(), damage.failed_repairs)
        });
        let (age, failed_repairs) = known.unwrap_or_default();
        let mut repair = self.stage(&survey, age);
        // Opening a log rebuilds everything but its batches.
        let helps = |repair: &Repair| {
            !repair.patches.is_empty() || repair.may_cut || survey.gaps.is_empty()
        };
        let is_promising = |repair: &Repair| helps(repair) && failed_repairs < FAILED_REPAIRS_MAX;
        let is_whole = |broker| self.is_complete(broker, &survey, Offset::ZERO);
        if !is_promising(&repair) && !self.is_hole(&survey) && self.others().any(is_whole) {
            // That replica may only just have been repaired itself.
            repair = self.stage(&survey, age);
            if !is_promising(&repair) {
                return Ok(Verdict::Replaceable);
            }
        }
        if helps(&repair) {
            node.findings.update(id, |damage| damage.repair = repair);
            return Ok(Verdict::Repairable);
        }
        self.report_once();
        Ok(Verdict::Needed)
    }

    fn others(&self) -> impl Iterator<Item = BrokerId> + '_ {
        let replicas = self.partition.replicas.iter().copied();
        replicas.filter(|it| *it != self.integrity.resources.node)
    }

    /// Whether recovery could cut the log at its first gap.
    fn is_hole(&self, survey: &Survey) -> bool {
        self.log == CorruptLog::Offline && survey.gaps.first().is_some_and(|it| it.may_be_torn)
    }

    /// `age` is how long the damage has been known.
    fn stage(&self, survey: &Survey, age: Duration) -> Repair {
        let image = self.integrity.image();
        let mut sources = Vec::from_iter(self.others().map(|broker| Replica {
            examination: self,
            survey,
            broker,
            is_silent: false,
            may_answer_later: image.broker(broker).is_some()
                && (image.compares_logs() || age < HOLE_WAIT),
        }));
        let staged = self
            .integrity
            .resources
            .log_files(self.id)
            .fill(survey, &mut sources);
        match staged.inspect_err(abort_if_fatal) {
            Ok(patches) => Repair {
                may_cut: self.log == CorruptLog::Offline
                    && patches.is_empty()
                    && survey.may_cut(&sources),
                patches,
            },
            Err(error) => {
                log::error!("partition {}: {error}", self.integrity.name(self.id));
                Repair::default()
            }
        }
    }

    /// Whether a replica is in sync or eligible to lead, and reads its log from `from` on without an error.
    fn is_complete(&self, broker: BrokerId, survey: &Survey, from: Offset) -> bool {
        let is_in_sync = self.partition.isr.contains(&broker);
        self.integrity.image().is_active(broker)
            && (is_in_sync || self.partition.eligible_leaders.contains(&broker))
            && self
                .verified_end(broker, from)
                .is_some_and(|end| is_in_sync || end >= survey.committed_to)
    }

    /// Where a broker's log ends, if it is intact from `from` on.
    fn verified_end(&self, broker: BrokerId, mut from: Offset) -> Option<Offset> {
        let mut first_end = None;
        loop {
            let scanned = self.wait_for(self.integrity.clone().scan_on(broker, self.id, from))?;
            let end = *first_end.get_or_insert(scanned.end.filter(|_| scanned.flaw.is_none())?);
            match scanned.next.filter(|next| *next < end) {
                Some(next) => from = next,
                None => return Some(end),
            }
        }
    }

    fn report_once(&self) {
        let name = self.integrity.name(self.id);
        self.integrity.resources.findings.update(self.id, |damage| {
            if !std::mem::replace(&mut damage.is_reported, true) {
                log::error!(
                    "partition {name}: can't rebuild the corrupt log from another replica yet, \
                     so it is kept as it is: {}. Start the brokers of its other replicas, \
                     or unregister the brokers that are gone for good",
                    damage.text
                );
            }
        });
    }

    /// Runs a request to another node on the supervisor's thread. `None` if it fails.
    fn wait_for<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, String>> + Send + 'static,
    ) -> Option<T> {
        let (sender, answer) = std::sync::mpsc::channel();
        self.runtime
            .spawn(async move { drop(sender.send(request.await)) });
        let answer = answer.recv().ok()?.inspect_err(|error| {
            log::debug!(
                "partition {}: another replica doesn't answer: {error}",
                self.id
            );
        });
        answer.ok().filter(|_| !self.cancelled.is_cancelled())
    }
}

struct Replica<'a> {
    examination: &'a Examination,
    survey: &'a Survey,
    broker: BrokerId,
    /// It has failed to answer, and isn't asked again.
    is_silent: bool,
    /// An unregistered broker is gone for good.
    may_answer_later: bool,
}

impl Source for Replica<'_> {
    fn excerpt(&mut self, offsets: Range<Offset>) -> Option<Excerpt> {
        if self.is_silent {
            return None;
        }
        let Examination { integrity, id, .. } = self.examination;
        let excerpt =
            self.examination
                .wait_for(integrity.clone().excerpt_of(self.broker, *id, offsets));
        self.is_silent = excerpt.is_none();
        excerpt
    }

    fn is_awaited(&self) -> bool {
        self.is_silent && self.may_answer_later
    }

    fn is_complete_from(&self, offset: Offset) -> bool {
        !self.is_silent
            && self
                .examination
                .is_complete(self.broker, self.survey, offset)
    }
}
