//! Keeps clients from the internal topics that only nodes may read and write.
//!
//! The configs of connectors contain passwords, and a forged one would run with the rights of any user.

use crate::{Cluster, Session};
use klamm_engine::metadata::Topic;
use klamm_engine::metadata::internal_topics::{InternalTopic, is_private_name};
use klamm_model::{ErrorCode, Operation, Refusal, Resource};

/// Whether brokers have created this topic for themselves alone.
pub(super) fn is_private_topic(topic: &Topic) -> bool {
    let name = topic.name.as_str();
    is_private_name(name) && InternalTopic::of(name, topic.id).is_some()
}

impl Cluster {
    /// Fails if the topic is private and the caller is no node.
    #[inline]
    pub(crate) fn check_not_private(
        &self,
        session: &Session,
        operation: Operation,
        name: &str,
    ) -> Result<(), Refusal> {
        match is_private_name(name) {
            true => self.require_node(session, operation, name),
            false => Ok(()),
        }
    }

    #[cold]
    fn require_node(
        &self,
        session: &Session,
        operation: Operation,
        name: &str,
    ) -> Result<(), Refusal> {
        let (guard, caller) = (&session.guard, session.caller());
        if caller.principal.is_node() || !self.image().is_private_topic(name) {
            return Ok(());
        }
        let audit = &guard.security().audit;
        audit.denial(caller, guard.action, operation, Resource::topic(name), true);
        let message = format!("Only brokers can {operation} the internal topic {name}.");
        Err(Refusal::new(ErrorCode::TopicAuthorizationFailed, message))
    }
}
