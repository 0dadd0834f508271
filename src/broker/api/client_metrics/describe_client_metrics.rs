//! DescribeClientMetrics: all clients that report to this broker, and the values of one.

use crate::Session;
use crate::activity::Activity;
use klamm_protocol::describe_client_metrics::{ClientReport, Request, Response};

pub async fn answer(activity: &Activity, request: Request, _: &Session) -> Response {
    let clients = activity
        .client_metrics
        .reports()
        .into_iter()
        .map(|it| ClientReport {
            instance_id: it.instance_id.clone(),
            principal: it.principal.clone(),
            client_id: it.client_id.clone(),
            software: it.software.clone(),
            values: match it.instance_id == request.instance_id {
                true => it.values.clone(),
                false => Vec::new(),
            },
            ..*it
        });
    Response {
        clients: clients.collect(),
        ..Default::default()
    }
}
