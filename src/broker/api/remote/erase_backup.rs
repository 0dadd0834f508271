//! EraseBackup: erases from the bucket what a page of partitions no longer has.

use serde_json::json;

use crate::{Replicas, Session, with_error};
use klamm_actors::tier::Pass;
use klamm_model::ErrorCode;
use klamm_protocol::erase_backup::{Request, Response};
use klamm_security::audit::ChangeEvent;

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let from = super::page_start(request.topic_id, request.partition);
    let audited = session.guard.begin_changes(|| {
        [ChangeEvent::new(
            "erase_backup",
            json!({ "deletes": request.deletes }),
        )]
    });
    let mut audited = audited.saved().await;
    let pass = if request.deletes {
        Pass::Delete
    } else {
        Pass::Rewrite
    };
    let erased = replicas.tiers.inspect(pass, from).await;
    audited.finish(
        erased
            .as_ref()
            .map_or_else(|refusal| refusal.code, |_| ErrorCode::None),
    );
    match erased {
        Ok(page) => Response {
            problems: page.problems,
            topic_id: page.next.map(|id| id.topic_id).unwrap_or_default(),
            partition: page.next.map_or(0, |id| id.partition),
            ..Response::default()
        },
        Err(refusal) => with_error!(Some(refusal), Response),
    }
}
