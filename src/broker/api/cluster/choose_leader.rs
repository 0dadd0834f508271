//! ChooseLeader: compares the logs of a partition without a leader for an operator, and elects the replica that they name.

use crate::{Cluster, Session, change_valid, with_error};
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::recover_partition::LossOfRecords;
use klamm_engine::replica::LogTail;
use klamm_model::{BrokerId, ErrorCode, Refusal, TopicPartition};
use klamm_protocol::choose_leader::{Choice, Loss, Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let chosen = choose(cluster, request, session).await;
    chosen.unwrap_or_else(|refusal| with_error!(Some(refusal), Response))
}

async fn choose(
    cluster: &Cluster,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    let topic = request
        .topic
        .parse()
        .map_err(|_| ErrorCode::UnknownTopicOrPartition)?;
    let name = TopicPartition {
        topic,
        partition: request.partition,
    };
    let (survey, candidates) = cluster.controller.candidates(name).await?;
    if request.leader_id != BrokerId::NONE {
        let loss = LossOfRecords::AcceptedFor(request.leader_id);
        let elect = |surveys| Change::RecoverPartitions { surveys, loss };
        for decided in change_valid(cluster, session, Intent::Apply, vec![Ok(survey)], elect).await
        {
            decided?;
        }
    }
    let choice = |(broker_id, log): &(BrokerId, LogTail)| Choice {
        broker_id: *broker_id,
        end_offset: log.end,
        losses: (candidates.logs.iter())
            .filter_map(|(other_id, other)| loss(*other_id, other, log))
            .collect(),
    };
    Ok(Response {
        default_id: candidates.default.unwrap_or(BrokerId::NONE),
        choices: candidates.logs.iter().map(choice).collect(),
        absent_ids: candidates.absent.to_vec(),
        ..Default::default()
    })
}

fn loss(broker_id: BrokerId, log: &LogTail, leader: &LogTail) -> Option<Loss> {
    let start_offset = log.kept_by(leader);
    (start_offset < log.end).then(|| Loss {
        broker_id,
        start_offset,
        end_offset: log.end,
        committed: (log.high_watermark - start_offset).max(0),
    })
}
