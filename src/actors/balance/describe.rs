//! The balancer's plan, for operators.

use std::time::Duration;

use super::Balancing;
use klamm_engine::balance::{self, Balancer, Measure, Move};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{ErrorCode, Refusal, Uptime};
use klamm_protocol::describe_balance::{BrokerLoad, PlannedMove, Response};
use klamm_protocol::peer::Kind;

/// The controller may have to finish one plan, and then makes another.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);

impl Balancing {
    /// What the active controller would do now.
    pub async fn describe(&self) -> Result<Response, Refusal> {
        let active = self.controller.active_broker();
        let described = match self.controller.peer(active) {
            _ if active == self.node => self.describe_here().await,
            Some(peer) => {
                let answer = peer
                    .ask(Kind::DESCRIBE_BALANCE, &(), DESCRIBE_TIMEOUT)
                    .await;
                answer.map_err(|error| {
                    format!("can't ask the active controller, broker {active}: {error}")
                })
            }
            None => Err("there is no active controller".into()),
        };
        described.map_err(|reason| Refusal::new(ErrorCode::NotController, reason))
    }

    pub(super) async fn describe_here(&self) -> Result<Response, String> {
        if self.controller.active_broker() != self.node {
            return Err("it isn't the active one any more".into());
        }
        let mut balancer = self.balancer.clone().lock_owned().await;
        let image = self.controller.latest_image();
        let described = actix_rt::task::spawn_blocking(move || {
            balancer.observe(&image, Uptime::now());
            response(&balancer, &image)
        });
        described.await.map_err(|panic| panic.to_string())
    }
}

fn response(balancer: &Balancer, image: &MetadataImage) -> Response {
    let plan = balancer.plan(Uptime::now());
    Response {
        is_on: balancer.is_on(),
        moving: balancer.moving() as u64,
        brokers: plan.brokers.iter().map(broker_load).collect(),
        moves: plan
            .moves
            .iter()
            .filter_map(|it| planned_move(it, image))
            .collect(),
        obstacles: plan.obstacles.iter().map(ToString::to_string).collect(),
        ..Response::default()
    }
}

fn broker_load(load: &balance::BrokerLoad) -> BrokerLoad {
    BrokerLoad {
        broker_id: load.id,
        state: load.standing.name().into(),
        replicas: load.of(Measure::Replicas),
        leaders: load.of(Measure::Leaders),
        size_bytes: load.of(Measure::Bytes),
        traffic_bytes_per_second: load.of(Measure::Traffic),
        disk_percent: load
            .disk_percent
            .and_then(|it| it.try_into().ok())
            .unwrap_or(-1),
    }
}

fn planned_move(planned: &Move, image: &MetadataImage) -> Option<PlannedMove> {
    Some(PlannedMove {
        topic: image.topic(planned.partition.topic_id)?.name.to_string(),
        partition: planned.partition.partition,
        from: planned.from.to_vec(),
        to: planned.to.to_vec(),
        copied_bytes: planned.copied_bytes,
        reason: planned.reason.to_string(),
    })
}
