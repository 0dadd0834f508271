//! The keys that Kafka Connect gives every connector, every source and every sink. The first that matches a name applies.

use klamm_connect::{Key, Plugin};

pub const NAME: &str = "name";
pub const CLASS: &str = "connector.class";
pub const NODE: &str = "klamm.node";
pub const TOPICS: &str = "topics";
pub const TOPICS_REGEX: &str = "topics.regex";
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
pub const DEAD_LETTER_REPLICAS: &str = "errors.deadletterqueue.topic.replication.factor";
pub const GROUP_ID: &str = "consumer.override.group.id";

const INT_MAX: i64 = i32::MAX as i64;

/// Any other setting of a client, unless it is [unused](super::unused). It may be a login, so it is never shown.
const fn client_override(name: &'static str) -> Key {
    Key::password(
        name,
        "Tasks always use this cluster, with the rights of the connector's user.",
    )
    .only_default()
}

#[rustfmt::skip]
pub static COMMON: Plugin = Plugin::new(
    "Kafka Connect",
    &[
        Key::string(NAME, "The connector's name.").required(),
        Key::string(CLASS, "The connector's class, with or without its package.").required(),
        Key::ignored("connector.plugin.version"),
        Key::integer("tasks.max", 1, INT_MAX, "The most tasks that the connector gets.").default("1"),
        Key::ignored("tasks.max.enforce"),
        Key::string(NODE, "The id of the node that runs the tasks."),
        Key::choice("config.action.reload", &["none", "restart"], "Has no effect, since no config provider reports changes.").default("restart"),
        Key::choice("errors.tolerance", &["none", "all"], "Whether a record that can't be handled fails the task (none) or is skipped (all).").default("none"),
        Key::integer("errors.retry.timeout", -1, i64::MAX, "How long a conversion is retried while the schema registry is unavailable, before its record counts as failed. 0 and -1 set no limit.").default("0"),
        Key::integer("errors.retry.delay.max.ms", 1, i64::MAX, "The longest pause between two attempts.").default("60000"),
        Key::boolean("errors.log.enable", "Whether each failed record is logged. Otherwise one is logged every ten seconds.").default("false"),
        Key::boolean("errors.log.include.messages", "Whether the log shows the key and the value of a failed record.").default("false"),
    ],
);

#[rustfmt::skip]
pub static SOURCE: Plugin = Plugin::new(
    "a source",
    &[
        Key::choice("exactly.once.support", &["requested", "required"], "With required, a connector that can't deliver each record exactly once is refused.").default("requested"),
        Key::choice("transaction.boundary", &["poll", "interval"], "Has no effect: a transaction has the batches that were read during the previous commit.").default("poll"),
        Key::ignored("transaction.boundary.interval.ms"),
        Key::string("offsets.storage.topic", "All offsets are stored in one internal topic.").only_default(),
        Key::boolean("topic.creation.enable", "Whether missing topics are created.").default("true"),
        Key::list("topic.creation.groups", "The groups of rules for new topics. The first that matches applies, and default is the last."),
        Key::string("topic.creation.*", "A group's include, exclude, partitions, replication.factor and topic configs."),
        Key::choice("producer.override.compression.type", &["none", "gzip", "snappy", "lz4", "zstd"], "How the records are compressed.").default("none"),
        Key::integer("producer.override.transaction.timeout.ms", 1_000, INT_MAX, "How long a task that hangs can hold up the consumers of its topics. A minute by default."),
        Key::string("producer.override.client.id", "The client id whose quotas apply."),
        client_override("producer.override.*"),
        client_override("consumer.override.*"),
        client_override("admin.override.*"),
    ],
);

pub static SINK: Plugin = Plugin::new(
    "a sink",
    &[
        Key::list(TOPICS, "The topics to read."),
        Key::string(
            TOPICS_REGEX,
            "A regular expression for the names of the topics to read.",
        ),
        Key::string(
            DEAD_LETTER_TOPIC,
            "The topic for records that can't be handled.",
        ),
        Key::integer(
            DEAD_LETTER_REPLICAS,
            -1,
            i16::MAX as i64,
            "The replicas of that topic, if it has to be created. -1 is the cluster's default.",
        )
        .default("-1"),
        Key::boolean(
            "errors.deadletterqueue.context.headers.enable",
            "Whether dead letters get headers that describe the error.",
        )
        .default("false"),
        Key::string(GROUP_ID, "The consumer group, in place of connect-NAME."),
        Key::choice(
            "consumer.override.auto.offset.reset",
            &["earliest", "latest", "none"],
            "Where to read a partition whose offset is missing or out of range.",
        ),
        Key::choice(
            "consumer.override.isolation.level",
            &["read_committed", "read_uncommitted"],
            "Whether the records of open and aborted transactions are read too.",
        )
        .default("read_committed"),
        Key::integer(
            "consumer.override.max.poll.records",
            1,
            INT_MAX,
            "The most records that the connector gets at once.",
        )
        .default("2000"),
        Key::integer(
            "consumer.override.session.timeout.ms",
            1_000,
            INT_MAX,
            "How long the partitions of a failed task wait for its successor. Ten seconds by default.",
        ),
        Key::string(
            "consumer.override.client.id",
            "The client id whose quotas apply.",
        ),
        Key::boolean(
            "consumer.override.enable.auto.commit",
            "Offsets are committed when the other system has the records.",
        )
        .default("false")
        .only_default(),
        Key::ignored("producer.override.compression.type"),
        client_override("producer.override.*"),
        client_override("consumer.override.*"),
        client_override("admin.override.*"),
    ],
);
