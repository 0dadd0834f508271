//! UnregisterBroker: removes a broker from the metadata after it has left the cluster for good.

use crate::changes::change_one;
use crate::{Cluster, Session, with_error};
use klamm_engine::metadata::change::Change;
use klamm_protocol::unregister_broker::{Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let change = Change::UnregisterBroker {
        broker: request.broker_id,
    };
    with_error!(change_one(cluster, session, change).await.err(), Response)
}
