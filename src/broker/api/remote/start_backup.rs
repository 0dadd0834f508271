//! StartBackup: uploads what is waiting for the upload interval.

use crate::{Replicas, Session, with_error};
use klamm_protocol::start_backup::{Request, Response};

pub async fn answer(replicas: &Replicas, _: Request, _: &Session) -> Response {
    with_error!(replicas.tiers.start_backup().await.err(), Response)
}
