//! Sends the questions and ISR proposals of sleeping leaders, and answers those of other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::prelude::*;
use futures_util::future::join_all;

use super::{Supervisor, SupervisorHandle};
use crate::controller::ControllerHandle;
use crate::peer::{Handlers, PeerError, PeerHandle};
use klamm_engine::metadata::BrokerEpoch;
use klamm_engine::metadata::alter_partition::IsrChange;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_engine::supervision::{Answer, Answers, Question};
use klamm_model::{BrokerId, Collect, ErrorCode};
use klamm_protocol::peer::{CallErrorCode, Kind};

/// A node that takes longer is asked again later.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl Supervisor {
    pub(super) fn compare(
        &self,
        questions: BTreeMap<BrokerId, Vec<Question>>,
        context: &mut Context<Self>,
    ) {
        let calls = questions.into_iter().map(|(broker, questions)| {
            let peer = self.resources.controller.peer(broker);
            async move { Some((broker, ask(peer?, &questions).await?)) }
        });
        context.spawn(
            join_all(calls)
                .into_actor(self)
                .map(|replies, supervisor, context| {
                    let effects = supervisor
                        .core
                        .compared(replies.into_iter().flatten().collect_map());
                    supervisor.carry_out(effects, None, context);
                }),
        );
    }

    pub(super) fn propose_isrs(
        &self,
        broker_epoch: BrokerEpoch,
        proposals: Vec<IsrChange>,
        after: Duration,
        context: &mut Context<Self>,
    ) {
        for proposal in &proposals {
            if let Some(handle) = self.handles.get(&proposal.partition) {
                handle.note_proposal(proposal.partition_epoch);
            }
        }
        let (leader, controller) = (self.resources.node, self.resources.controller.clone());
        let decided = async move {
            tokio::time::sleep(after).await;
            propose(&controller, leader, broker_epoch, proposals).await
        };
        context.spawn(
            decided
                .into_actor(self)
                .map(|decided, supervisor, context| {
                    let effects = supervisor.core.proposed(decided);
                    supervisor.carry_out(effects, None, context);
                }),
        );
    }
}

/// Returns the outcome of each proposal.
async fn propose(
    controller: &ControllerHandle,
    leader: BrokerId,
    broker_epoch: BrokerEpoch,
    proposals: Vec<IsrChange>,
) -> Vec<Decided> {
    let decide = async |change: Change| {
        let parts = change.parts();
        let decided = controller.change(change, Intent::Apply).await;
        decided.unwrap_or_else(|refusal| vec![Err(refusal); parts])
    };
    let mut decided = decide(Change::AlterPartitions {
        leader,
        broker_epoch,
        proposals: proposals.clone(),
    })
    .await;
    // A controller of an earlier release takes them only one by one.
    if matches!(decided.first(), Some(Err(it)) if it.code == ErrorCode::UnsupportedVersion) {
        decided.clear();
        for proposal in proposals {
            decided.extend(
                decide(Change::AlterPartition {
                    leader,
                    broker_epoch,
                    proposal,
                })
                .await,
            );
        }
    }
    decided
}

/// `None` if the node didn't answer.
async fn ask(peer: PeerHandle, questions: &[Question]) -> Option<Answers> {
    match peer
        .ask(Kind::COMPARE_LOGS, &questions, ANSWER_TIMEOUT)
        .await
    {
        Ok(answers) => Some(answers),
        Err(PeerError::Refused(error)) if error.code == CallErrorCode::NotServed => Some(Answers {
            incarnation: None,
            answers: vec![Answer::Different; questions.len()],
        }),
        Err(error) => {
            log::debug!(
                "can't compare sleeping replicas with broker {}: {error}",
                peer.node()
            );
            None
        }
    }
}

impl SupervisorHandle {
    /// Tells other nodes from now on where this one's logs end, and whether they equal those of sleeping leaders.
    pub fn serve(&self, handlers: &Handlers) {
        let handle = self.clone();
        handlers.answer(Kind::REPORT_LOGS, move |ids| {
            let handle = handle.clone();
            async move { Ok(handle.report_logs(ids).await) }
        });
        let handle = self.clone();
        handlers.answer(Kind::REPORT_HISTORY, move |id| {
            let handle = handle.clone();
            async move { Ok(handle.report_history(id).await) }
        });
        let supervisor = self.supervisor.clone();
        handlers.answer(Kind::COMPARE_LOGS, move |questions| {
            let supervisor = supervisor.clone();
            async move {
                let answers = supervisor.ask(Ask(questions)).await;
                answers.map_err(|_| "the supervisor isn't available".into())
            }
        });
    }
}

#[derive(Message)]
#[rtype(result = "Answers")]
struct Ask(Vec<Question>);

impl Handler<Ask> for Supervisor {
    type Result = MessageResult<Ask>;

    fn handle(&mut self, Ask(questions): Ask, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.core.answer(&questions))
    }
}
