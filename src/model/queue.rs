//! The names and codes of queues that clients and brokers share.

/// The header with the time before which share groups don't get a record, in Unix milliseconds.
pub const DELIVER_AT_HEADER: &str = "klamm.deliver.at";
/// The same, in milliseconds after the record's timestamp.
pub const DELAY_HEADER: &str = "klamm.delay.ms";
/// The header with the only share group that gets a record, as `TOPIC:GROUP`. It counts only in transactions, and only in that
/// topic, since applications copy headers to their output.
pub const ADDRESSEE_HEADER: &str = "klamm.share.group";
/// What the headers begin with that say where a dead letter comes from (KIP-1191).
pub const DEAD_LETTER_HEADER_PREFIX: &str = "__dlq.errors.";
/// The group config that names the topic for dead letters.
pub const DEAD_LETTER_TOPIC_CONFIG: &str = "errors.deadletterqueue.topic.name";
/// The group config that says where a share group begins in a partition without a start offset.
pub const OFFSET_RESET_CONFIG: &str = "share.auto.offset.reset";
/// The group config that says whether members may renew their locks.
pub const RENEWALS_CONFIG: &str = "share.renew.acknowledge.enable";
/// The group config that keeps unfinished records from retention and compaction.
pub const HOLD_CONFIG: &str = "klamm.share.hold.ms";

/// The configs that keep a new group from skipping the records that exist, and from losing records that wait or fail.
pub fn safe_configs(group: &str) -> [(&'static str, String); 5] {
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    [
        (OFFSET_RESET_CONFIG, "earliest".into()),
        ("share.isolation.level", "read_committed".into()),
        ("klamm.share.retry.backoff.ms", "1000".into()),
        (HOLD_CONFIG, (30 * 86_400_000_i64).to_string()),
        (
            DEAD_LETTER_TOPIC_CONFIG,
            format!("dlq.{}", group.replace(|letter| !is_legal(letter), "-")),
        ),
    ]
}

/// What a member says about a record that it holds. The numbers below 100 are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    /// It was processed.
    Accept = 1,
    /// It should be delivered again.
    Release = 2,
    /// It can't be processed, and becomes a dead letter.
    Reject = 3,
    /// It is still being processed, and its lock starts again.
    Renew = 4,
    /// The member didn't try it, so it should be delivered again at once, and this delivery doesn't count. Brokers before
    /// 0.5.0 refuse this, and so does Kafka.
    Return = 100,
}

impl AcknowledgeType {
    /// `None` for an unknown number.
    pub fn from_code(code: i8) -> Option<AcknowledgeType> {
        use AcknowledgeType::*;
        [Gap, Accept, Release, Reject, Renew, Return]
            .into_iter()
            .find(|it| *it as i8 == code)
    }
}
