//! The active controller asks the replicas of partitions without a leader where their logs end, and elects by the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::ControllerHandle;
use klamm_engine::controller::{Recoveries, SURVEYS_MAX};
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::elect_leaders::ElectionType;
use klamm_engine::metadata::recover_partition::{Candidates, LogReport, LossOfRecords, Survey};
use klamm_engine::replica::LogTail;
use klamm_model::{BrokerId, ErrorCode, PartitionId, Refusal, TopicPartition, Uptime, plural};
use klamm_protocol::peer::Kind;
use klamm_raft::Leadership;

/// A node that takes longer is asked again later.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The most partitions of one round whose reasons are logged.
const WARNINGS_MAX: usize = 20;
/// The most partitions whose reasons clients can ask for.
const REASONS_MAX: usize = 1_000;

/// Recovers partitions while this node's controller is the active one. Returns when Raft has stopped.
pub async fn keep_recovering(controller: &ControllerHandle) {
    let raft = controller.raft();
    let (mut leadership, mut images) = (raft.leadership(), raft.image());
    let leads = |now: &Leadership| matches!(now, Leadership::Leader { .. });
    while let Ok(term) = leadership.wait_for(leads).await.map(|now| *now) {
        let mut recoveries = Recoveries::default();
        while *leadership.borrow_and_update() == term {
            images.mark_unchanged();
            controller.recover_due(&mut recoveries).await;
            let reasons = recoveries.reasons().take(REASONS_MAX);
            let reasons = reasons.map(|(id, reason)| (id, reason.to_owned()));
            controller.stalled_elections.send_replace(reasons.collect());
            let rest_ms = recoveries.next_due().map(|due| due - Uptime::now());
            let rest = rest_ms.map(|ms| Duration::from_millis(ms.max(0).unsigned_abs()));
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return },
                changed = images.changed() => if changed.is_err() { return },
                () = sleep(rest.unwrap_or(Duration::MAX)) => {}
            }
        }
        controller.stalled_elections.send_replace(Vec::new());
    }
}

impl ControllerHandle {
    /// The partitions for which this controller can't elect a leader, with the reasons.
    pub fn stalled_elections(&self) -> Vec<(TopicPartition, String)> {
        let (image, stalled) = (self.latest_image(), self.stalled_elections.borrow().clone());
        let named = |(id, reason)| Some((image.name_of(id)?, reason));
        stalled.into_iter().filter_map(named).collect()
    }

    async fn recover_due(&self, recoveries: &mut Recoveries) {
        let image = self.latest_image();
        let due = recoveries.due(&image, Uptime::now());
        let named = |(id, waited_ms)| Some((id, (image.name_of(id)?, waited_ms)));
        let (ids, due): (Vec<_>, Vec<_>) = due.into_iter().filter_map(named).unzip();
        if due.is_empty() {
            return;
        }
        let change = Change::RecoverPartitions {
            surveys: self.survey(&due).await,
            loss: LossOfRecords::AsConfigured,
        };
        // What fails is due again in a moment, if this controller is still the active one.
        let Ok(decided) = self.change_locally(change, Intent::Apply).await else {
            return;
        };
        let outcomes = ids.into_iter().zip(due).zip(decided);
        let mut news = outcomes.filter_map(|((id, (name, waited_ms)), decided)| {
            let refusal = decided.err()?;
            let is_offline = refusal.code == ErrorCode::EligibleLeadersNotAvailable;
            let is_news = is_offline && recoveries.refused(id, waited_ms, &refusal.message);
            is_news.then_some((name, refusal.message))
        });
        for (name, reason) in news.by_ref().take(WARNINGS_MAX) {
            log::warn!(
                "partition {name} has no leader. {reason} `klamm topic elect --unclean --dry-run` shows what the election of each replica would drop."
            );
        }
        if let more @ 1.. = news.count() {
            log::warn!(
                "no leader can be elected for {}",
                plural(more, "more partition")
            );
        }
    }

    /// Adds the replicas' logs to a request for an unclean election, so that it loses as little as possible.
    pub(super) async fn with_logs(&self, change: Change) -> Change {
        match change {
            Change::ElectLeaders {
                election: ElectionType::Unclean,
                partitions,
            } if self.latest_image().compares_logs() => {
                let asked = Vec::from_iter(partitions.into_iter().map(|name| (name, 0)));
                let (mut surveys, deadline) = (Vec::new(), Instant::now() + ANSWER_TIMEOUT);
                for round in asked.chunks(SURVEYS_MAX) {
                    surveys.extend(self.survey_until(deadline, round).await);
                }
                let loss = LossOfRecords::Accepted;
                Change::RecoverPartitions { surveys, loss }
            }
            other => other,
        }
    }

    /// The reports for an election in a partition without a leader, and the replicas that an operator can choose from. This node
    /// needn't be the active controller.
    pub async fn candidates(&self, name: TopicPartition) -> Result<(Survey, Candidates), Refusal> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let surveys = self.survey_until(deadline, &[(name, 0)]).await;
        let survey = surveys
            .into_iter()
            .next()
            .ok_or(ErrorCode::UnknownServerError)?;
        let image = self.latest_image();
        let mut candidates = survey.candidates(&image)?;
        let topic = image.topic_by_name(survey.partition.topic.as_str());
        let topic = topic.ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let id = topic.partition_id(survey.partition.partition);
        for (broker, log) in &mut candidates.logs {
            if let Some(history) = self.history_of(*broker, id).await {
                log.epochs = history.epochs;
            }
        }
        Ok((survey, candidates))
    }

    /// `None` if the broker didn't answer, or runs an earlier release.
    async fn history_of(&self, broker: BrokerId, id: PartitionId) -> Option<LogTail> {
        if broker == self.node {
            let history = self.supervisor.report_history(id);
            return timeout(ANSWER_TIMEOUT, history).await.ok()?;
        }
        let peer = self.peer(broker)?;
        peer.ask(Kind::REPORT_HISTORY, &id, ANSWER_TIMEOUT)
            .await
            .ok()?
    }

    /// Asks again while running replicas are still opening their logs.
    async fn survey_until(
        &self,
        deadline: Instant,
        partitions: &[(TopicPartition, i64)],
    ) -> Vec<Survey> {
        loop {
            let (surveys, image) = (self.survey(partitions).await, self.latest_image());
            if Instant::now() >= deadline
                || !surveys.iter().any(|it| it.lacks_running_replica(&image))
            {
                return surveys;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Asks the running replicas of these partitions, which have waited for the given times.
    async fn survey(&self, partitions: &[(TopicPartition, i64)]) -> Vec<Survey> {
        let image = self.latest_image();
        let id_of = |name: &TopicPartition| {
            let topic = image.topic_by_name(name.topic.as_str())?;
            Some(topic.partition_id(name.partition))
        };
        let mut questions = BTreeMap::<_, Vec<_>>::new();
        for id in partitions.iter().filter_map(|(name, _)| id_of(name)) {
            let replicas = image.partition(id).into_iter().flat_map(|it| &it.replicas);
            for broker in replicas.filter(|it| image.is_active(**it)) {
                questions.entry(*broker).or_default().push(id);
            }
        }
        let calls = questions.into_iter().map(|(to, ids)| self.logs_of(to, ids));
        let mut reports = BTreeMap::<_, Vec<_>>::new();
        for (id, report) in join_all(calls).await.into_iter().flatten().flatten() {
            reports.entry(id).or_default().push(report);
        }
        let survey = |(name, waited_ms): &(TopicPartition, i64)| Survey {
            partition: name.clone(),
            reports: (id_of(name).and_then(|id| reports.remove(&id))).unwrap_or_default(),
            waited_ms: *waited_ms,
        };
        partitions.iter().map(survey).collect()
    }

    /// `None` if the broker didn't answer.
    async fn logs_of(
        &self,
        broker: BrokerId,
        ids: Vec<PartitionId>,
    ) -> Option<Vec<(PartitionId, LogReport)>> {
        if broker == self.node {
            let reports = self.supervisor.report_logs(ids);
            return timeout(ANSWER_TIMEOUT, reports).await.ok();
        }
        let peer = self.peer(broker)?;
        peer.ask(Kind::REPORT_LOGS, &ids, ANSWER_TIMEOUT).await.ok()
    }
}
