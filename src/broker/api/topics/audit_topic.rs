//! The audit topic: its retention, and its protection from requests.
//!
//! A topic of the same name that a user has created while the audit was off has another kind of id
//! ([`internal_topics::is_audit_topic`]). It stays an ordinary topic, and gets no events.

use crate::{Cluster, Session};
use klamm_engine::metadata::alter_configs::{ConfigChange, TopicConfigChanges};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::delete_topics::TopicRef;
use klamm_engine::metadata::{Topic, internal_topics};
use klamm_model::{AUDIT_TOPIC, ErrorCode, Operation, Refusal, Resource};

const RETENTION_MS: &str = "retention.ms";
/// The only configs that requests may change. Tools set them while they move replicas.
const THROTTLES: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];

/// Whether brokers have created this topic for their events.
pub(crate) fn is_audit_topic(topic: &Topic) -> bool {
    internal_topics::is_audit_topic(topic.name.as_str(), topic.id)
}

impl Cluster {
    /// Sets the retention of the existing audit topic, unless it has this one.
    pub async fn set_audit_retention(&self, retention_ms: i64) -> Result<(), Refusal> {
        let (image, wanted) = (self.image(), retention_ms.to_string());
        let topic = image.topic_by_name(AUDIT_TOPIC);
        if topic.is_some_and(|topic| topic.configs.get(RETENTION_MS) == Some(&wanted)) {
            return Ok(());
        }
        let change = Change::AlterTopicConfigs(vec![TopicConfigChanges {
            topic: AUDIT_TOPIC.into(),
            changes: vec![(RETENTION_MS.into(), ConfigChange::Set(wanted))],
        }]);
        self.controller.change_one(change).await.map(drop)
    }

    /// Fails for the audit topic, also if this node's audit is off. If it is on, the name is reserved before the topic
    /// exists. `action` is what no request can do to it.
    #[inline]
    pub(crate) fn check_not_audit_topic(
        &self,
        session: &Session,
        name: &str,
        action: &str,
    ) -> Result<(), Refusal> {
        let is_protected = || match self.image().topic_by_name(name) {
            Some(topic) => is_audit_topic(topic),
            None => session.guard.security().audit.is_on(),
        };
        match name == AUDIT_TOPIC && is_protected() {
            true => Err(protected(action)),
            false => Ok(()),
        }
    }

    /// Fails if the topic is the audit topic and the caller is no node. The audit records that denial.
    #[inline]
    pub(crate) fn check_not_writing_audit(
        &self,
        session: &Session,
        name: &str,
    ) -> Result<(), Refusal> {
        if name != AUDIT_TOPIC || session.caller().principal.is_node() {
            return Ok(());
        }
        let checked = self.check_not_audit_topic(session, name, "write to");
        checked.inspect_err(|_| {
            let (caller, topic) = (session.caller(), Resource::topic(name));
            let (audit, action) = (&session.guard.security().audit, session.guard.action);
            audit.denial(caller, action, Operation::Write, topic, true);
        })
    }
}

#[cold]
fn protected(action: &str) -> Refusal {
    let message = format!("Clients can't {action} the audit topic {AUDIT_TOPIC}.");
    Refusal::new(ErrorCode::InvalidTopicException, message)
}

/// Removes the parts that would create, delete or configure the audit topic. Returns for each part that the change had
/// why it is removed.
pub(crate) fn remove_refused(
    cluster: &Cluster,
    session: &Session,
    change: &mut Change,
) -> Vec<Option<Refusal>> {
    let check = |name: &str, action| cluster.check_not_audit_topic(session, name, action);
    // Whoever can turn the audit off in a node's config can then delete the topic.
    let is_on = session.guard.security().audit.is_on();
    match change {
        Change::CreateTopics(topics) if is_on => remove(topics, |it| {
            // A topic with such a name would keep the audit topic from being created.
            let collides =
                it.name.len() == AUDIT_TOPIC.len() && it.name.replace('.', "_") == AUDIT_TOPIC;
            match collides && cluster.image().topic_by_name(&it.name).is_none() {
                true => Err(protected("create")),
                false => check(&it.name, "create"),
            }
        }),
        Change::DeleteTopics(topics) if is_on => remove(topics, |it| match it {
            TopicRef::Name(name) => check(name, "delete"),
            TopicRef::Id(id) | TopicRef::Confirmed(id) => {
                match internal_topics::is_audit_topic(AUDIT_TOPIC, *id) {
                    true => Err(protected("delete")),
                    false => Ok(()),
                }
            }
        }),
        Change::CreatePartitions(topics) => {
            remove(topics, |it| check(&it.topic, "add partitions to"))
        }
        Change::ReplaceTopicConfigs(topics) => remove(topics, |it| check(&it.topic, "configure")),
        Change::AlterTopicConfigs(topics) => remove(topics, |it| {
            let mut names = it.changes.iter().map(|(name, _)| name.as_str());
            match names.all(|name| THROTTLES.contains(&name)) {
                true => Ok(()),
                false => check(&it.topic, "configure"),
            }
        }),
        other => vec![None; other.parts()],
    }
}

fn remove<P>(
    parts: &mut Vec<P>,
    check: impl Fn(&P) -> Result<(), Refusal>,
) -> Vec<Option<Refusal>> {
    let refusals: Vec<_> = parts.iter().map(|part| check(part).err()).collect();
    let mut of_parts = refusals.iter();
    parts.retain(|_| matches!(of_parts.next(), Some(None)));
    refusals
}
