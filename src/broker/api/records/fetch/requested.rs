//! The partitions of a Fetch request: the names of their topics, and whether the caller may read them.

use std::collections::HashSet;
use std::future::pending;
use std::sync::Arc;

use tokio::sync::watch;

use crate::{Cluster, Session};
use klamm_engine::access::Access;
use klamm_engine::fetch_session::{FetchKey, PartitionFetch};
use klamm_model::{ErrorCode, Operation, Refusal, Resource};

/// A requested partition.
pub(super) struct RequestedPartition {
    pub key: FetchKey,
    pub ask: PartitionFetch,
    /// The topic's name, or the reason why the topic isn't read.
    name: Result<Arc<str>, Refusal>,
}

impl RequestedPartition {
    /// The topic's name, if the caller may still read it. The right can end while the request waits.
    pub fn readable(&self, session: &Session) -> Result<&str, Refusal> {
        let name = self.name.as_deref().map_err(Clone::clone)?;
        if session.guard.enforces_acls() {
            session.require(Operation::Read, Resource::topic(name))?;
        }
        Ok(name)
    }
}

/// Looks up the topics. A repeated partition gets an error.
pub(super) fn resolve(
    cluster: &Cluster,
    session: &Session,
    session_id: i32,
    wanted: Vec<(FetchKey, PartitionFetch)>,
) -> Vec<RequestedPartition> {
    let mut named = HashSet::new();
    let resolved = wanted.into_iter().map(|(key, ask)| {
        let name = name_of(cluster, session, session_id, &key);
        let name = name.and_then(|name| match named.insert((name.clone(), key.partition)) {
            true => Ok(name),
            false => Err(ErrorCode::InvalidRequest.into()),
        });
        RequestedPartition { key, ask, name }
    });
    resolved.collect()
}

fn name_of(
    cluster: &Cluster,
    session: &Session,
    session_id: i32,
    key: &FetchKey,
) -> Result<Arc<str>, Refusal> {
    let found = session
        .guard
        .require_topic(Operation::Read, &key.topic, key.topic_id);
    match (found, &key.known_as) {
        (Ok(None), _) => Ok(key.topic.clone()),
        (Ok(Some(name)), Some(_)) => Ok(name.into()),
        (Ok(Some(name)), None) => {
            let name = Arc::from(name);
            let mut state = session.fetch_session.state.borrow_mut();
            state.set_known_name(session_id, key, &name);
            Ok(name)
        }
        (Err(refusal), Some(name)) if refusal.code == ErrorCode::UnknownTopicId => {
            session.require(Operation::Read, Resource::topic(name))?;
            match cluster.image().topic_by_name(name) {
                // The topic was deleted, and another one with its name was created.
                Some(_) => Err(ErrorCode::InconsistentTopicId.into()),
                None => Err(ErrorCode::UnknownTopicOrPartition.into()),
            }
        }
        (Err(refusal), _) => Err(refusal),
    }
}

/// Notices a change of the ACLs. `None` if they aren't enforced.
pub(super) struct Rights(Option<watch::Receiver<Arc<Access>>>);

impl Rights {
    /// Must be called before the rights are checked.
    pub fn now(session: &Session) -> Rights {
        let changes = || session.guard.security().authenticator.access_changes();
        Rights(session.guard.enforces_acls().then(changes))
    }

    /// Returns when there are other ACLs.
    pub async fn changed(self) {
        if let Some(mut changes) = self.0
            && changes.changed().await.is_ok()
        {
            return;
        }
        pending().await
    }
}
