//! VerifyLog: reads a part of a partition from the disks of all its replicas, and compares them.

use crate::{Replicas, Session, with_error};
use klamm_protocol::verify_log::{Request, Response};

pub async fn answer(replicas: &Replicas, request: Request, _: &Session) -> Response {
    let verified = replicas.integrity.verify(&request).await;
    verified.unwrap_or_else(|refusal| with_error!(Some(refusal), Response))
}
