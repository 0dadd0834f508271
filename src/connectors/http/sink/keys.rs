//! The sink's keys.

use klamm_connect::Key;

const HOUR_MS: i64 = 3_600_000;

pub const KEYS: &[Key] = &[
    Key::string("http.api.url", "The URL. Its path and query may contain ${topic}, ${key}, or a field as ${name}.").required(),
    Key::choice("request.method", &["POST", "PUT", "PATCH"], "The method.").default("POST"),
    // Hidden, since headers often contain tokens.
    Key::password("headers", "Headers such as Accept:text/plain|X-Id:${key}."),
    Key::password("sensitive.headers", "More headers."),
    Key::string("header.separator", "What separates the headers.").default("|"),
    Key::choice("request.body.format", &["string", "json"], "With string, text and bytes are sent as they are.").default("string"),
    Key::choice("behavior.on.null.values", &["ignore", "log", "delete", "fail"], "What a tombstone does.").default("ignore"),
    Key::choice(
        "behavior.on.error",
        &["fail", "log", "ignore"],
        "With fail, errors.tolerance decides about a record that the server refuses. Otherwise it is logged and skipped.",
    )
    .default("fail"),
    Key::integer("batch.max.size", 1, 1_000_000, "The most records in a request.").default("1"),
    Key::boolean("batch.json.as.array", "Whether the format json sends an array, even of one record.").default("true"),
    Key::string("batch.prefix", "What precedes the records, unless they are an array."),
    Key::string("batch.separator", "What separates them. A blank one is a line feed.").default(","),
    Key::string("batch.suffix", "What follows them."),
    Key::choice("auth.type", &["NONE", "BASIC", "BEARER"], "The authentication.").default("NONE"),
    Key::string("connection.user", "The user for BASIC."),
    Key::password("connection.password", "The password for BASIC."),
    Key::password("bearer.token", "The token for BEARER."),
    Key::integer("http.request.timeout.ms", 1, HOUR_MS, "How long a request may take.").default("30000"),
    Key::string("retry.on.status.codes", "The statuses and ranges after which a request is repeated.").default("408,425,429,500-"),
    Key::string("refuse.on.status.codes", "Further statuses and ranges that are the fault of a record, such as 403."),
    Key::integer("max.retries", 0, i32::MAX as i64, "How often a request is repeated before the task restarts.").default("10"),
    Key::integer("retry.backoff.ms", 0, HOUR_MS, "The pause before the first repetition.").default("3000"),
    Key::choice("retry.backoff.policy", &["EXPONENTIAL_WITH_JITTER", "CONSTANT_VALUE"], "Whether the pause grows.")
        .default("EXPONENTIAL_WITH_JITTER"),
    Key::string("https.ssl.truststore.location", "The server's authorities, in PEM or PKCS#12. By default the system's."),
    Key::password("https.ssl.truststore.password", "The password of that file."),
    Key::string("https.ssl.keystore.location", "The client's certificate and key, in PEM or PKCS#12."),
    Key::password("https.ssl.keystore.password", "The password of that file."),
    Key::password("https.ssl.key.password", "Used if https.ssl.keystore.password isn't set."),
    Key::boolean("https.host.verifier.enabled", "The server's name is always verified.").default("true").only_default(),
    Key::string("batch.key.pattern", "Not supported.").only_default(),
    Key::string("regex.patterns", "Not supported; use transforms.").only_default(),
    Key::string("http.proxy.host", "Not supported.").only_default(),
    Key::string("reporter.result.topic.name", "Not supported.").only_default(),
    Key::string("reporter.error.topic.name", "Not supported; use errors.deadletterqueue.topic.name.").only_default(),
    // These may contain the password of a Kafka cluster.
    Key::password("reporter.*", "Accepted, but has no effect."),
    Key::password("confluent.*", "Accepted, but has no effect."),
    Key::ignored("http.connect.timeout.ms"),
    Key::ignored("https.ssl.keystore.type"),
    Key::ignored("https.ssl.protocol"),
    Key::ignored("https.ssl.truststore.type"),
    Key::ignored("report.errors.as"),
    Key::ignored("ssl.enabled"),
];
