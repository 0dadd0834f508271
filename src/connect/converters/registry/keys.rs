//! The config keys that the converters with a registry share.

pub const STRATEGIES: &[&str] = &[
    "io.confluent.kafka.serializers.subject.TopicNameStrategy",
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
];

/// A format's own keys, followed by those of the registry.
macro_rules! with_common_keys {
    ($($key:expr),* $(,)?) => {{
        use $crate::registry::STRATEGIES;
        $crate::converter::keys![
            $($key,)*
            $crate::nulls::Nulls::CONFLUENT_KEY,
            Key::list(
                "schema.registry.url",
                "The registry's URLs. Without any, the node's own registry is used.",
            ),
            Key::password("basic.auth.user.info", "The login at the registry, as user:password."),
            Key::password("schema.registry.basic.auth.user.info", "Another name for basic.auth.user.info."),
            Key::choice(
                "basic.auth.credentials.source", &["USER_INFO", "URL"],
                "The login always comes from basic.auth.user.info.",
            ),
            Key::choice(
                "schema.registry.basic.auth.credentials.source", &["USER_INFO", "URL"],
                "Another name for basic.auth.credentials.source.",
            ),
            Key::password("bearer.auth.token", "A token for the registry."),
            Key::string(
                "bearer.auth.credentials.source",
                "Where the token comes from.",
            ).default("STATIC_TOKEN").only_default(),
            Key::string(
                "schema.registry.ssl.truststore.location",
                "A PEM or PKCS#12 file with the authorities to trust.",
            ),
            Key::password("schema.registry.ssl.truststore.password", "Its password."),
            Key::string(
                "schema.registry.ssl.keystore.location",
                "A PEM or PKCS#12 file with a client certificate and its key.",
            ),
            Key::password("schema.registry.ssl.keystore.password", "Its password."),
            Key::password(
                "schema.registry.ssl.key.password",
                "The password of its key, if the file has none.",
            ),
            Key::integer(
                "http.read.timeout.ms", 1, 3_600_000,
                "How long the registry may take to answer.",
            ).default("60000"),
            Key::boolean("auto.register.schemas", "Whether a source registers its schemas.").default("true"),
            Key::integer(
                "use.schema.id", -1, i32::MAX as i64,
                "Without auto.register.schemas, a source writes with this schema.",
            ).default("-1"),
            Key::boolean(
                "use.latest.version",
                "Without auto.register.schemas, a source writes with the subject's latest schema. A sink reads with its names and defaults.",
            ).default("false"),
            Key::boolean(
                "latest.compatibility.strict",
                "Whether JSON is validated against the latest schema. The other formats always are.",
            ).default("true"),
            Key::boolean("id.compatibility.strict", "The same for use.schema.id.").default("true"),
            Key::boolean("normalize.schemas", "Whether the registry normalises schemas.").default("false"),
            Key::choice(
                "key.subject.name.strategy", STRATEGIES,
                "How the subject of keys is named.",
            ).default(STRATEGIES[0]),
            Key::choice(
                "value.subject.name.strategy", STRATEGIES,
                "How the subject of values is named.",
            ).default(STRATEGIES[0]),
            Key::string(
                "latest.cache.ttl.sec",
                "The latest schema is looked up when a task starts.",
            ).default("-1").only_default(),
            Key::boolean(
                "generalized.sum.type.support",
                "Another naming of unions and enums.",
            ).default("false").only_default(),
            Key::ignored("schema.registry.ssl.truststore.type"),
            Key::ignored("schema.registry.ssl.keystore.type"),
            Key::ignored("http.connect.timeout.ms"),
            Key::ignored("max.retries"),
            Key::ignored("retries.wait.ms"),
            Key::ignored("retries.max.wait.ms"),
            Key::ignored("max.schemas.per.subject"),
            Key::ignored("latest.cache.size"),
            Key::ignored("schemas.cache.config"),
            Key::ignored("schemas.cache.size"),
        ]
    }};
}
pub(crate) use with_common_keys;
