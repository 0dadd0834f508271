//! Restore: RestoreBackup with the options that it had in 0.4.0.

use crate::{Replicas, Session};
use klamm_model::Timestamp;
use klamm_protocol::restore::{Request, Response};
use klamm_protocol::restore_backup;

pub async fn answer(replicas: &Replicas, request: Request, session: &Session) -> Response {
    let request = restore_backup::Request {
        cluster_id: request.cluster_id,
        topic: request.topic,
        new_name: request.new_name,
        skipped_topics: request.skipped_topics,
        at: Timestamp::NONE,
        until: request.until,
        keep_expired: request.keep_expired,
        drop_expired: true,
        ..Default::default()
    };
    let response = super::restore_backup::answer(replicas, request, session).await;
    Response {
        error_code: response.error_code,
        error_message: response.error_message,
        cluster_id: response.cluster_id,
        topics: response.topics,
        remaining_topics: response.remaining_topics,
        warnings: response.warnings,
        newest_timestamp: response.newest_timestamp,
    }
}
