//! Carries out what [`Growth`] decides, while this node's controller is the active one.

use std::time::Duration;

use tokio::time::sleep;

use super::ControllerHandle;
use klamm_engine::controller::Growth;
use klamm_engine::metadata::change::Intent;
use klamm_model::Refusal;
use klamm_raft::Leadership;

/// How often the quorum is examined. No event tells when an observer has caught up.
const INTERVAL: Duration = Duration::from_millis(100);

/// Returns when Raft has stopped.
pub async fn keep_growing(growth: Growth, controller: &ControllerHandle) {
    let raft = controller.raft();
    let (mut leadership, mut images) = (raft.leadership(), raft.image());
    let mut logged: Option<Refusal> = None;
    while images
        .wait_for(|image| image.brokers().len() > 1)
        .await
        .is_ok()
        && leadership
            .wait_for(|now| matches!(now, Leadership::Leader { .. }))
            .await
            .is_ok()
    {
        let image = images.borrow().clone();
        let due = raft
            .quorum()
            .map(|quorum| growth.due(&image, &quorum.status()));
        for change in due.into_iter().flatten() {
            // What fails is due again in a moment, if this controller is still the active one.
            let Ok(decided) = controller.change_locally(change, Intent::Apply).await else {
                break;
            };
            let refusal = decided.into_iter().find_map(Result::err);
            if let Some(refusal) = refusal.filter(|it| logged.as_ref() != Some(it)) {
                log::warn!("can't add voters or replicas of internal topics yet: {refusal}");
                logged = Some(refusal);
            }
        }
        sleep(INTERVAL).await;
    }
}
