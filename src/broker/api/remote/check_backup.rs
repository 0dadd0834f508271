//! CheckBackup: lists the objects of a page of partitions.

use crate::{Replicas, Session, with_error};
use klamm_actors::tier::Pass;
use klamm_protocol::check_backup::{Request, Response};

pub async fn answer(replicas: &Replicas, request: Request, _: &Session) -> Response {
    let from = super::page_start(request.topic_id, request.partition);
    match replicas.tiers.inspect(Pass::Check, from).await {
        Ok(page) => Response {
            problems: page.problems,
            topic_id: page.next.map(|id| id.topic_id).unwrap_or_default(),
            partition: page.next.map_or(0, |id| id.partition),
            ..Response::default()
        },
        Err(refusal) => with_error!(Some(refusal), Response),
    }
}
