//! What AddRaftVoter and RemoveRaftVoter share (KIP-853).

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::changes::change_one;
use crate::{Cluster, Session, invalid};
use klamm_engine::metadata::change::{Change, Intent};
use klamm_engine::metadata::voters::VoterKey;
use klamm_model::{BrokerId, DirectoryId, ErrorCode, Refusal};
use klamm_protocol::Encoding;

/// The longest time for a change, unless the request has a shorter one.
pub const TIMEOUT_MAX: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Checks a request's cluster and voter. `verb` names the request. In Klamm's protocol the directory may be left open.
pub fn voter_key(
    cluster: &Cluster,
    session: &Session,
    verb: &str,
    cluster_id: Option<&str>,
    (id, directory): (BrokerId, DirectoryId),
) -> Result<VoterKey, Refusal> {
    let own = cluster.id_for(session);
    if let Some(requested) = cluster_id.filter(|requested| !cluster.has_id(requested)) {
        let message =
            format!("The given id \"{requested}\" doesn't match the cluster id \"{own}\"");
        return Err(Refusal::new(ErrorCode::InconsistentClusterId, message));
    }
    let directory = Some(directory).filter(|it| *it != DirectoryId::NONE);
    if id < BrokerId(0) || directory.is_none() && session.listener.encoding == Encoding::Kafka {
        return Err(invalid(format!(
            "{verb} voter request didn't include a valid voter"
        )));
    }
    Ok(VoterKey { id, directory })
}

/// Makes the change. It waits for nodes to catch up, and repeats a change that an election has undone.
pub async fn change_voters(
    cluster: &Cluster,
    session: &Session,
    change: Change,
    timeout: Duration,
) -> Result<(), Refusal> {
    let deadline = Instant::now() + timeout.min(TIMEOUT_MAX);
    let should_retry =
        |it: &Refusal| it.code == ErrorCode::RequestTimedOut && Instant::now() < deadline;
    let mut may_be_made = false;
    loop {
        // Only attempts that may succeed are audited, and the last one.
        let validated = cluster
            .controller
            .change(change.clone(), Intent::ValidateOnly)
            .await;
        match validated.into_iter().flatten().find_map(Result::err) {
            Some(refusal) if should_retry(&refusal) => sleep(RETRY_INTERVAL).await,
            Some(refusal)
                if may_be_made
                    && matches!(
                        refusal.code,
                        ErrorCode::DuplicateVoter | ErrorCode::VoterNotFound
                    ) =>
            {
                return Ok(());
            }
            _ => match change_one(cluster, session, change.clone()).await {
                Err(refusal) if should_retry(&refusal) => may_be_made = true,
                decided => return decided.map(drop),
            },
        }
    }
}
