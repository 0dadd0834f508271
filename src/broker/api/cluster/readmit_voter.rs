//! ReadmitVoter: lets a voter that has lost its disk vote again, with a new copy of the metadata.

use crate::changes::change_one;
use crate::{Cluster, Session, invalid, with_error};
use klamm_engine::metadata::change::{Change, Decided};
use klamm_model::DirectoryId;
use klamm_protocol::readmit_voter::{Request, Response};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    with_error!(readmit(cluster, session, &request).await.err(), Response)
}

async fn readmit(cluster: &Cluster, session: &Session, request: &Request) -> Decided {
    let directory = request.directory.parse().map_err(|_| {
        let message = format!(
            "The directory ID must be a UUID, but is {:?}.",
            request.directory
        );
        invalid(message)
    })?;
    let quorum = cluster.controller.quorum().await?;
    let mut copies = quorum.voters.iter().chain(&quorum.observers);
    if copies.any(|it| it.id == request.voter && it.directory == Some(DirectoryId(directory))) {
        // The copy takes part, and the controller gives it the vote. Only earlier builds wait for this request.
        return Ok(Vec::new());
    }
    if !quorum.voters.iter().any(|voter| voter.id == request.voter) {
        return Err(invalid(format!("Node {} isn't a voter.", request.voter)));
    }
    let change = Change::ReadmitVoter {
        voter: request.voter,
        directory: DirectoryId(directory),
    };
    change_one(cluster, session, change).await
}
