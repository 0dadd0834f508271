//! AddRaftVoter: makes a node a voter. The request's listeners are ignored, since the node has registered its own.

use std::time::Duration;

use super::raft_voters::{change_voters, voter_key};
use crate::{Cluster, Session, with_error};
use klamm_engine::metadata::change::Change;
use klamm_protocol::add_raft_voter::{Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let added = async {
        let voter = (request.voter_id, request.voter_directory_id);
        let key = voter_key(
            cluster,
            session,
            "Add",
            request.cluster_id.as_deref(),
            voter,
        )?;
        let timeout = Duration::from_millis(request.timeout_ms.try_into().unwrap_or(0));
        change_voters(cluster, session, Change::AddVoter(key), timeout).await
    };
    with_error!(added.await.err(), Response)
}
