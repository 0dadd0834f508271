//! UnregisterController. Kafka remembers a former voter until this request. Klamm forgets it with RemoveRaftVoter.

use crate::{Cluster, Session, invalid, with_error};
use klamm_model::{ErrorCode, Refusal};
use klamm_protocol::unregister_controller::{Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, _: &Session) -> Response {
    let (id, image) = (request.controller_id, cluster.image());
    let may_vote = image.voters().map_or(image.broker(id).is_some(), |voters| {
        voters.contains_key(&id)
    });
    let refusal = match may_vote {
        true => invalid(format!(
            "Node {id} has no registration as a controller. To remove a voter, use RemoveRaftVoter."
        )),
        false => Refusal::new(
            ErrorCode::ControllerIdNotRegistered,
            format!("Controller ID {id} is not currently registered."),
        ),
    };
    with_error!(refusal, Response)
}
