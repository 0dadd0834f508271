//! The sink's keys.

use klamm_connect::Key;

const HOUR_MS: i64 = 3_600_000;
const FORMATS: &[&str] = &["json", "string"];

#[rustfmt::skip]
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
    Key::choice("auth.type", &["NONE", "BASIC", "BEARER", "OAUTH2"], "The authentication.").default("NONE"),
    Key::string("connection.user", "The user for BASIC."),
    Key::password("connection.password", "The password for BASIC."),
    Key::password("bearer.token", "The token for BEARER."),
    Key::integer("http.connect.timeout.ms", 0, i32::MAX as i64, "How long the server or the proxy may take to accept a connection. 0 is as long as the request may take.").default("10000"),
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
    Key::boolean("ssl.enabled", "The URL decides whether TLS is used. A warning says if it contradicts this key."),
    Key::string("batch.key.pattern", "Records share a request only if these placeholders, such as ${key}, are equal."),
    Key::string("regex.patterns", "Regular expressions that are replaced in each record's text, in order."),
    Key::string("regex.replacements", "One replacement for each of them."),
    Key::string("regex.separator", "What separates the patterns, and the replacements.").default("~"),
    Key::string("http.proxy.host", "The host of an HTTP proxy."),
    Key::string("http.proxy.port", "Its port."),
    Key::string("http.proxy.user", "The user at the proxy."),
    Key::password("http.proxy.password", "That user's password."),
    Key::string("oauth2.token.url", "Where OAUTH2 gets its tokens, with the client credentials grant."),
    Key::string("oauth2.client.id", "The client's id."),
    Key::password("oauth2.client.secret", "The client's secret."),
    Key::choice("oauth2.client.auth.mode", &["header", "url"], "Whether they are sent as a Basic header, or in the URL-encoded body.").default("header"),
    Key::string("oauth2.client.scope", "The scope. An empty one isn't sent.").default("any"),
    Key::string("oauth2.token.property", "The member of the answer that has the token.").default("access_token"),
    Key::boolean("oauth2.jwt.enabled", "The client doesn't sign assertions.").default("false").only_default(),
    Key::string("reporter.result.topic.name", "The topic for the answer to each delivered record. It may contain ${connector}."),
    Key::string("reporter.error.topic.name", "The topic for the cause of each refusal. It may contain ${connector}."),
    Key::integer("reporter.result.topic.partitions", 1, i32::MAX as i64, "For creating the result topic.").default("1"),
    Key::integer("reporter.result.topic.replication.factor", -1, i16::MAX as i64, "For creating it. -1 is the cluster's default.").default("-1"),
    Key::choice("reporter.result.topic.key.format", FORMATS, "The format of its keys.").default("json"),
    Key::choice("reporter.result.topic.value.format", FORMATS, "The format of its values.").default("json"),
    Key::integer("reporter.error.topic.partitions", 1, i32::MAX as i64, "For creating the error topic.").default("1"),
    Key::integer("reporter.error.topic.replication.factor", -1, i16::MAX as i64, "For creating it. -1 is the cluster's default.").default("-1"),
    Key::choice("reporter.error.topic.key.format", FORMATS, "The format of its keys.").default("json"),
    Key::choice("reporter.error.topic.value.format", FORMATS, "The format of its values.").default("json"),
    Key::choice("report.errors.as", &["error_string", "http_response"], "Whether an error's value is a sentence, or the answer's body.").default("error_string"),
    // These may contain the password of a Kafka cluster.
    Key::password("reporter.*", "Has no effect: reports are written to this cluster."),
    Key::ignored("https.ssl.keystore.type"),
    Key::ignored("https.ssl.protocol"),
    Key::ignored("https.ssl.truststore.type"),
];
