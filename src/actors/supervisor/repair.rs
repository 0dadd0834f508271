//! Has damaged logs examined, and passes the verdicts to the core.

use std::time::Duration;

use actix::prelude::*;

use super::Supervisor;
use crate::integrity::Integrity;
use klamm_engine::metadata::give_up_log::CorruptLog;
use klamm_model::PartitionId;

/// How often the core is reminded of damaged logs.
const REMINDER_INTERVAL: Duration = Duration::from_secs(1);

impl Supervisor {
    /// The findings outlast changes of roles, sleep, and this supervisor.
    pub(super) fn watch_findings(&self, context: &mut Context<Self>) {
        context.run_interval(REMINDER_INTERVAL, |supervisor, context| {
            if !supervisor.core.has_seen_metadata() {
                return;
            }
            let findings = &supervisor.resources.findings;
            findings.retain(|id| supervisor.handles.contains_key(id));
            for id in findings.damaged() {
                let effects = supervisor.core.damaged(id);
                supervisor.carry_out(effects, None, context);
            }
        });
    }

    /// Examines the log once that is due, unless an examination is under way.
    pub(super) fn examine(&mut self, id: PartitionId, context: &mut Context<Self>) {
        if !self.examined.insert(id) {
            return;
        }
        context.run_later(
            self.resources.findings.pause_of(id),
            move |supervisor, context| match supervisor.core.corrupt_log(id) {
                Some(log) => supervisor.examine_now(id, log, context),
                None => drop(supervisor.examined.remove(&id)),
            },
        );
    }

    fn examine_now(&self, id: PartitionId, log: CorruptLog, context: &mut Context<Self>) {
        let (integrity, turns) = (
            Integrity::new(self.resources.clone()),
            self.examinations.clone(),
        );
        let verdict = async move {
            let _turn = turns.acquire().await;
            integrity.examine(id, log).await
        };
        context.spawn(
            verdict
                .into_actor(self)
                .map(move |verdict, supervisor, context| {
                    supervisor.examined.remove(&id);
                    let effects = supervisor.core.examined(id, verdict);
                    supervisor.carry_out(effects, None, context);
                }),
        );
    }
}
