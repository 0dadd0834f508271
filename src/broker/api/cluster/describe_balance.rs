//! DescribeBalance: the loads of the brokers, and the moves that the active controller would make now.

use crate::{Cluster, Session, with_error};
use klamm_protocol::describe_balance::{Request, Response};

pub async fn answer(cluster: &Cluster, _: Request, _: &Session) -> Response {
    let described = cluster.balancing.describe().await;
    described.unwrap_or_else(|refusal| with_error!(Some(refusal), Response))
}
