//! The partitions of a Fetch request: the names of their topics, and whether the caller may read them.
//!
//! A consumer may ask for a thousand partitions each time that one has a record. So whatever depends only on the topic is
//! done once for each topic.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;

use foldhash::{HashSet, HashSetExt};
use tokio::sync::watch;

use crate::{Cluster, Session};
use klamm_engine::access::Access;
use klamm_engine::fetch_session::{FetchKey, FetchPlan, WantedPartition};
use klamm_model::{ErrorCode, Operation, Refusal, Resource, TopicId};

/// The partitions that a request wants, including those of its session.
pub(super) struct Requested {
    pub session_id: i32,
    pub partitions: Vec<WantedPartition>,
    /// For each partition, its topic's index in `topics`.
    topic_indexes: Vec<usize>,
    /// Each topic's name, or the reason why it isn't read.
    topics: Vec<Result<Arc<str>, Refusal>>,
}

impl Requested {
    /// Looks up the topics. A repeated partition gets an error.
    pub fn resolve(cluster: &Cluster, session: &Session, plan: FetchPlan) -> Requested {
        let FetchPlan { session_id, wanted } = plan;
        let (mut topics, mut topic_indexes) = (Vec::new(), Vec::with_capacity(wanted.len()));
        let mut indexes = HashMap::new();
        let mut seen = HashSet::with_capacity(wanted.len());
        for run in wanted.chunk_by(|first, next| naming(&first.key) == naming(&next.key)) {
            let found = name_of(cluster, session, &run[0].key);
            let mut add = |topic| {
                topics.push(topic);
                topics.len() - 1
            };
            let index = match &found {
                Ok(name) => *indexes
                    .entry(name.clone())
                    .or_insert_with(|| add(found.clone())),
                Err(_) => add(found.clone()),
            };
            for WantedPartition { key, .. } in run {
                if let (Ok(name), None) = (&found, &key.known_as)
                    && key.topic_id != TopicId::NONE
                {
                    let mut state = session.fetch_session.state.borrow_mut();
                    state.set_known_name(session_id, key, name);
                }
                topic_indexes.push(
                    match found.is_err() || seen.insert((index, key.partition)) {
                        true => index,
                        false => add(Err(ErrorCode::InvalidRequest.into())),
                    },
                );
            }
        }
        Requested {
            session_id,
            partitions: wanted,
            topic_indexes,
            topics,
        }
    }

    /// Each topic's name, if the caller may still read it. The right can end while the request waits.
    pub fn readable_topics(
        &self,
        session: &Session,
    ) -> impl Iterator<Item = Result<&str, Refusal>> {
        self.topics.iter().map(|topic| {
            let name = topic.as_deref().map_err(Clone::clone)?;
            if session.guard.enforces_acls() {
                session.require(Operation::Read, Resource::topic(name))?;
            }
            Ok(name)
        })
    }

    /// Each partition with its topic's entry in a list that has the order of [`Self::readable_topics`].
    pub fn with_topics<'t, T>(
        &self,
        topics: &'t [T],
    ) -> impl Iterator<Item = (&WantedPartition, &'t T)> {
        let topics = self.topic_indexes.iter().map(|index| &topics[*index]);
        self.partitions.iter().zip(topics)
    }
}

/// All that [`name_of`] depends on.
fn naming(key: &FetchKey) -> (TopicId, &Arc<str>, &Option<Arc<str>>) {
    (key.topic_id, &key.topic, &key.known_as)
}

fn name_of(cluster: &Cluster, session: &Session, key: &FetchKey) -> Result<Arc<str>, Refusal> {
    let found = session
        .guard
        .require_topic(Operation::Read, &key.topic, key.topic_id);
    match (found, &key.known_as) {
        (Ok(None), _) => Ok(key.topic.clone()),
        (Ok(Some(name)), _) => Ok(name.into()),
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
