//! RemoveRaftVoter: makes a voter an observer.

use super::raft_voters::{TIMEOUT_MAX, change_voters, voter_key};
use crate::{Cluster, Session, with_error};
use klamm_engine::metadata::change::Change;
use klamm_protocol::remove_raft_voter::{Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let removed = async {
        let voter = (request.voter_id, request.voter_directory_id);
        let key = voter_key(
            cluster,
            session,
            "Remove",
            request.cluster_id.as_deref(),
            voter,
        )?;
        change_voters(cluster, session, Change::RemoveVoter(key), TIMEOUT_MAX).await
    };
    with_error!(removed.await.err(), Response)
}
