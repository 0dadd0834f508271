//! The cut-over: waits until nothing uses the source and the target has everything, then makes the mirrors writable.

use std::collections::BTreeSet;
use std::time::Duration;

use klamm_model::queue::DEAD_LETTER_TOPIC_CONFIG;
use klamm_model::{Collect, MIRROR_CUT_OVER_CONFIG, plural};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use crate::addresses;
use crate::blockers::Watch;
use crate::cluster::{Bound, concurrently};
use crate::groups::queues;
use crate::topics::{Survey, set_config};
use crate::verify::Verifier;
use crate::{
    Blocker, BlockerKind, Depth, Error, Mirror, PartitionReport, Report, Selection, TopicState,
};

const ROUND_PAUSE: Duration = Duration::from_millis(250);

/// How a cut-over decides.
#[derive(Clone, Debug)]
pub struct CutoverSettings {
    /// How long nothing may have been written or committed at the source.
    pub quiet: Duration,
    /// How long to wait for the source's clients to stop. The mirror's own work doesn't time out.
    pub wait: Duration,
    /// How many records are compared.
    pub depth: Depth,
    /// The groups that may continue at their own offsets at the target, although the source has others.
    pub kept_groups: Selection,
}

/// Whether it is safe to switch.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Verdict {
    /// It is safe if there are none. The most serious come first.
    pub blockers: Vec<Blocker>,
    /// The report of the last round.
    #[serde(flatten)]
    pub report: Report,
}

/// A mirror that works towards its cut-over. It copies too, whether another one runs or not.
pub struct Cutover {
    mirror: Mirror,
    settings: CutoverSettings,
    watch: Watch,
    verifier: Verifier,
}

impl Cutover {
    /// Nothing happens before [`Cutover::wait`].
    pub fn new(mirror: Mirror, settings: CutoverSettings) -> Cutover {
        Cutover {
            mirror,
            watch: Watch::new(settings.quiet, settings.kept_groups.clone()),
            verifier: Verifier::new(settings.depth),
            settings,
        }
    }

    /// Returns when it is safe to switch, when the logs differ, or when the time is over. `progress` gets the verdict of
    /// each earlier round.
    ///
    /// While it waits for clients to stop, it verifies what is copied. So only the last records are left for afterwards.
    pub async fn wait(&mut self, progress: &mut dyn FnMut(&Verdict)) -> Result<Verdict, Error> {
        let CutoverSettings { quiet, wait, .. } = self.settings;
        let (mut deadline, mut failures) = (None, Vec::new());
        loop {
            let began = Instant::now();
            let is_late = deadline.is_some_and(|deadline| began > deadline);
            let (survey, mut verdict) = match self.round(began).await {
                Err(Error::Cluster(..)) if deadline.is_some() && !is_late => {
                    sleep(ROUND_PAUSE).await;
                    continue;
                }
                round => round?,
            };
            if deadline.is_none() {
                addresses::check_distinct(&self.mirror.source, &self.mirror.target).await?;
                deadline = Some(Instant::now() + wait.max(quiet));
            }
            verdict.blockers.append(&mut failures);
            verdict.blockers.sort();
            let is_pending = match verdict.blockers.first().map(|it| it.kind) {
                None | Some(BlockerKind::Difference) => return Ok(verdict),
                Some(kind) => kind == BlockerKind::Pending,
            };
            if is_late && !is_pending {
                (verdict.blockers).retain(|it| it.kind != BlockerKind::Pending);
                return Ok(self.with_transactional_ids(verdict).await);
            }
            progress(&verdict);
            if is_pending || wait > quiet {
                failures = self.verify(&survey, &verdict.report).await;
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    async fn round(&mut self, began: Instant) -> Result<(Survey, Verdict), Error> {
        let (survey, report) = self.mirror.round().await?;
        let mut blockers = self.watch.blockers(&report, began..Instant::now());
        self.verifier.update(survey.mirrored());
        let is_verified =
            |(key, it): (_, &PartitionReport)| self.verifier.has_reached(&key, it.target_end);
        if !report.partitions().all(is_verified) {
            blockers.push(BlockerKind::Pending.with("comparing the records".into()));
        }
        Ok((survey, Verdict { blockers, report }))
    }

    async fn verify(&mut self, survey: &Survey, report: &Report) -> Vec<Blocker> {
        let failed = self
            .verifier
            .advance(self.mirror.clusters(), survey, report);
        let blockers = failed.await.into_iter().map(|((topic, partition), error)| {
            let kind = match error {
                Error::Diverged(_) => BlockerKind::Difference,
                _ => BlockerKind::Problem,
            };
            kind.with(format!("partition {topic}-{partition}: {error}"))
        });
        blockers.collect()
    }

    /// Names the producers of the open transactions, if the source tells them. Kafka does since 3.0.
    async fn with_transactional_ids(&self, mut verdict: Verdict) -> Verdict {
        let open =
            (verdict.report.partitions()).filter(|(_, it)| it.source_stable_end < it.source_end);
        let open = open.map(|(partition, _)| partition).collect_set();
        let admin = self.mirror.source.client.admin();
        let transactions = admin.open_transactions(&open).await.unwrap_or_default();
        let producers = transactions.iter().map(|it| it.producer.id).collect_set();
        for found in admin.transactions_of(&producers).await.unwrap_or_default() {
            let message = format!(
                "transactional id {}: has an open transaction at the source",
                found.transactional_id
            );
            verdict
                .blockers
                .push(BlockerKind::OpenTransaction.with(message));
        }
        verdict.blockers.sort();
        verdict
    }

    /// Copies the share groups, and turns the mirrors into ordinary topics. The verdict must have no blockers. It can be
    /// repeated after an error.
    ///
    /// A producer may still write to the source meanwhile, so the source's ends are checked before and after.
    pub async fn finish(self, verdict: &mut Verdict) -> Result<(), Error> {
        assert!(verdict.blockers.is_empty(), "it isn't safe to switch");
        let (mirror, report) = (&self.mirror, &mut verdict.report);
        let dead_letter_topics = queues::copy(&mirror.target, report).await?;
        let registries = mirror.settings.registries.as_ref();
        let registries = registries.filter(|_| !report.is_cut_over());
        if let Some(registries) = registries {
            let subjects = registries.sync(report.has_cut_over_topics()).await?;
            registries.copy_configs(&subjects).await?;
            registries.end_imports(&subjects).await?;
        }
        self.check_unchanged(report, "so nothing was cut over")
            .await?;
        if let Some(registries) = registries {
            registries.set_mode(&["mode"], "READWRITE").await?;
        }
        // A repeated cut-over finds a share group only while its topics are mirrors, so those come last.
        self.make_writable(report, |topic| {
            dead_letter_topics.values().any(|it| it == topic)
        })
        .await?;
        for (group, topic) in &dead_letter_topics {
            queues::set_config(
                &mirror.target,
                group,
                DEAD_LETTER_TOPIC_CONFIG,
                topic,
                report,
            )
            .await?;
        }
        self.make_writable(report, |_| true).await?;
        let consequence = "during the cut-over. The target is writable, and may lack these records";
        self.check_unchanged(report, consequence).await
    }

    async fn make_writable(
        &self,
        report: &mut Report,
        is_chosen: impl Fn(&str) -> bool,
    ) -> Result<(), Error> {
        let mirrors = (report.topics.iter_mut())
            .filter(|topic| topic.state == TopicState::Mirror && is_chosen(&topic.name));
        let each = mirrors.map(|topic| async {
            set_config(
                &self.mirror.target,
                &topic.name,
                MIRROR_CUT_OVER_CONFIG,
                "true".into(),
            )
            .await?;
            topic.state = TopicState::CutOver;
            Ok::<(), Error>(())
        });
        let failed = concurrently(each).await.into_iter().filter_map(Result::err);
        if let failed @ [first, ..] = &Vec::from_iter(failed)[..] {
            let topics = plural(failed.len(), "topic");
            return Err(Error::Failed(format!(
                "can't cut over {topics}, so run the command again: {first}"
            )));
        }
        Ok(())
    }

    async fn check_unchanged(&self, report: &Report, consequence: &str) -> Result<(), Error> {
        let all = Vec::from_iter(report.partitions().map(|(partition, _)| partition));
        let ends = self.mirror.source.offsets(&all, Bound::End).await;
        let mut changed = BTreeSet::new();
        for (partition, known) in report.partitions() {
            if ends.of(&partition)? != known.source_end {
                let (topic, number) = partition;
                changed.insert(format!(
                    "{topic}-{number} from offset {} on",
                    known.source_end
                ));
            }
        }
        match changed.is_empty() {
            true => Ok(()),
            false => Err(Error::Failed(format!(
                "the source was written to ({}), {consequence}",
                Vec::from_iter(changed).join(", ")
            ))),
        }
    }
}
