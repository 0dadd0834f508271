//! Who may write to a mirror topic, and where copies may go (ADR 0043).

use crate::Session;
use klamm_engine::metadata::TopicConfig;
use klamm_model::{ErrorCode, Operation, Refusal, Resource, TopicName};
use klamm_protocol::produce::TopicProduceData;

/// Copies bypass the topic's rules for records, so they need the right to change these rules. Takes and returns the
/// result of `Guard::require_topic`.
#[inline]
pub(super) fn check_right(
    session: &Session,
    topic: &TopicProduceData,
    of_id: Option<TopicName>,
) -> Result<Option<TopicName>, Refusal> {
    if topic.mirror_source.is_some() {
        let name = of_id.as_ref().map_or(&*topic.name, TopicName::as_str);
        session.require(Operation::AlterConfigs, Resource::topic(name))?;
    }
    Ok(of_id)
}

/// A mirror topic takes only copies from its source, and no other topic takes copies.
#[inline]
pub(super) fn check_writer(
    name: &str,
    config: &TopicConfig,
    topic: &TopicProduceData,
) -> Result<(), Refusal> {
    let claimed = topic.mirror_source.as_deref();
    match config.mirror_source.as_deref() == claimed {
        true => Ok(()),
        false => Err(wrong_writer(name, claimed)),
    }
}

#[cold]
fn wrong_writer(name: &str, claimed: Option<&str>) -> Refusal {
    match claimed {
        // With this code all clients send the batch again, so producers can wait for the cut-over.
        None => Refusal::new(
            ErrorCode::NotEnoughReplicas,
            format!("topic {name} is a mirror, and read-only until `klamm mirror cutover`"),
        ),
        Some(_) => Refusal::new(
            ErrorCode::PolicyViolation,
            format!("topic {name} isn't a mirror of this source, or has been cut over"),
        ),
    }
}
