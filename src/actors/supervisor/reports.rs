//! Tells the active controller where this node's logs end, for partitions without a leader.

use actix::prelude::*;
use futures_util::future::join_all;

use super::{Supervisor, SupervisorHandle};
use klamm_engine::metadata::recover_partition::LogReport;
use klamm_engine::replica::LogTail;
use klamm_engine::supervision::Reporting;
use klamm_model::{Offset, PartitionId};

impl SupervisorHandle {
    /// Leaves out the partitions whose replicas can't answer yet.
    pub(crate) async fn report_logs(&self, ids: Vec<PartitionId>) -> Vec<(PartitionId, LogReport)> {
        let reports = self.supervisor.ask(ReportLogs(ids)).await;
        reports.unwrap_or_default()
    }

    /// A follower's log with all its epochs. It wakes the replica.
    pub(crate) async fn report_history(&self, id: PartitionId) -> Option<LogTail> {
        self.supervisor.ask(ReportHistory(id)).await.ok()?
    }
}

#[derive(Message)]
#[rtype(result = "Option<LogTail>")]
struct ReportHistory(PartitionId);

impl Handler<ReportHistory> for Supervisor {
    type Result = ResponseFuture<Option<LogTail>>;

    fn handle(&mut self, ReportHistory(id): ReportHistory, _: &mut Self::Context) -> Self::Result {
        let handle = self.handles.get(&id).cloned();
        Box::pin(async move { handle?.log_history().await })
    }
}

#[derive(Message)]
#[rtype(result = "Vec<(PartitionId, LogReport)>")]
struct ReportLogs(Vec<PartitionId>);

impl Handler<ReportLogs> for Supervisor {
    type Result = ResponseFuture<Vec<(PartitionId, LogReport)>>;

    fn handle(&mut self, ReportLogs(ids): ReportLogs, _: &mut Self::Context) -> Self::Result {
        let reports = join_all(ids.into_iter().map(|id| {
            let (reporting, handle) = (self.core.report(id), self.handles.get(&id).cloned());
            // A missing log isn't examined.
            let damaged_end = match self.core.awaits_repair(id) {
                true => self.resources.findings.valid_end(id),
                false => Some(Offset::ZERO),
            };
            async move {
                match reporting? {
                    Reporting::Complete(mut report) => {
                        report.damaged_end = damaged_end?;
                        Some((id, report))
                    }
                    Reporting::AskFollower(mut report) => {
                        report.log = Some(handle?.log_tail(report.leader_epoch).await?);
                        Some((id, report))
                    }
                }
            }
        }));
        Box::pin(async move { reports.await.into_iter().flatten().collect() })
    }
}
