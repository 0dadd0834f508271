//! RestoreBackup: creates topics and settings from the bucket. Its caller may alter the cluster, and so could grant itself any right.

use serde_json::json;

use crate::{Replicas, Session, with_error};
use klamm_model::ErrorCode;
use klamm_protocol::restore_backup::{Request, Response};
use klamm_security::audit::{ChangeEvent, text};

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let audited = session.guard.begin_changes(|| {
        let [cluster, topic, new_name] = [&request.cluster_id, &request.topic, &request.new_name]
            .map(|it| it.as_deref().map(text));
        let details = json!({
            "cluster": cluster, "topic": topic, "new_name": new_name, "until": request.until,
            "at": request.at,
        });
        [ChangeEvent::new("restore", details)]
    });
    let mut audited = audited.saved().await;
    let restored = replicas.tiers.restore(request).await;
    audited.finish(
        restored
            .as_ref()
            .map_or_else(|it| it.code, |_| ErrorCode::None),
    );
    restored.unwrap_or_else(|refusal| with_error!(Some(refusal), Response))
}
