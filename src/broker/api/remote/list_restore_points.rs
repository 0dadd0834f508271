//! ListRestorePoints: the restore points in the bucket.

use crate::{Replicas, Session, with_error};
use klamm_model::ClusterId;
use klamm_protocol::list_restore_points::{ClusterPoints, Request, Response};

pub async fn answer(replicas: &Replicas, request: Request, _: &Session) -> Response {
    let listed = replicas
        .tiers
        .restore_points(request.cluster_id.map(ClusterId));
    let clusters = match listed.await {
        Ok(clusters) => clusters.into_iter().map(|(cluster, points)| ClusterPoints {
            cluster_id: cluster.0,
            times: points.iter().map(|point| point.at).collect(),
        }),
        Err(refusal) => return with_error!(Some(refusal), Response),
    };
    Response {
        clusters: clusters.collect(),
        ..Response::default()
    }
}
