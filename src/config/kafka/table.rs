//! What becomes of each of Kafka's broker settings. The first row that matches a name counts.

use Fate::*;

/// Some settings, and what becomes of them.
pub(super) struct Row {
    /// Separated by spaces. A `*` stands for any text.
    pub names: &'static str,
    pub fate: Fate,
}

pub(super) enum Fate {
    /// A number becomes this key of Klamm's config.
    Number(&'static str),
    /// Likewise, but a number outside this range becomes the nearest one inside, with a notice.
    Bounded(&'static str, i64, i64),
    Flag(&'static str),
    Text(&'static str),
    /// It becomes a key of `[defaults]`.
    Default,
    /// Code translates it together with other settings. The text is for the manual.
    Combined(#[cfg_attr(not(test), expect(dead_code))] &'static str),
    /// It becomes a key of `[defaults]` for tools to read, but is named as without effect.
    Stored,
    /// The reason why it has no effect.
    NoEffect(&'static str),
    /// It is refused with this advice, unless it is empty or has one of the harmless values.
    Refused(&'static str, &'static [&'static str]),
}

const DAY_MS: i64 = 24 * 60 * 60 * 1000;
const GROUP_SIZE_MAX: i64 = 100_000;
pub(super) const STORED_REASON: &str = "Klamm manages the files of its logs differently";

const fn row(names: &'static str, fate: Fate) -> Row {
    Row { names, fate }
}

pub(super) fn find(name: &str) -> Option<&'static Row> {
    let matches = |pattern: &str| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start) && name[start.len()..].ends_with(end),
        None => name == pattern,
    };
    rows().find(|row| row.names.split_whitespace().any(matches))
}

pub(super) fn rows() -> impl Iterator<Item = &'static Row> {
    SECTIONS.iter().flat_map(|(_, rows)| *rows)
}

/// The rows, under their headings in the manual. Those without effect come last, since they have the broadest patterns.
pub(super) static SECTIONS: [(&str, &[Row]); 7] = [
    ("Nodes and listeners", NODES),
    ("Topics", TOPICS),
    ("Groups and transactions", GROUPS),
    ("Security", SECURITY),
    ("Refused", REFUSED),
    ("Without effect", WITHOUT_EFFECT),
    ("Not in Kafka 4.4", FOREIGN),
];

#[rustfmt::skip]
const NODES: &[Row] = &[
    row("node.id broker.id", Combined("`node.id`")),
    row("broker.rack", Text("node.rack")),
    row("log.dirs log.dir", Combined("`node.data_dir`. More than one directory is refused.")),
    row("process.roles", Combined("Nothing: each node is a broker. `controller` alone is refused.")),
    row("controller.quorum.voters", Combined("`cluster.nodes` and `cluster.voters`. Of two voters one votes, and of four, three.")),
    row("controller.quorum.bootstrap.servers", Combined("Nothing if it names only this node. Others are refused without `controller.quorum.voters`, which has their ids.")),
    row("listeners advertised.listeners listener.security.protocol.map", Combined("A section of `[listeners]` for each listener")),
    row("controller.listener.names inter.broker.listener.name security.inter.broker.protocol", Combined("`[listeners.peer]`, with TLS if the controller's or the brokers' listener has TLS")),
    row("max.connections", Combined("`connections_max` of each listener")),
    row("max.connections.per.ip", Combined("`connections_per_address_max` of each listener")),
    row("connections.max.idle.ms", Combined("`idle_timeout_ms` of each listener, up to a day")),
    row("socket.request.max.bytes", Combined("`frame_bytes_max` of each listener, up to 1 GiB")),
    row("queued.max.request.bytes", Combined("`listeners.queued_max_request_bytes`, at least 16 MiB")),
    row("broker.heartbeat.interval.ms broker.session.timeout.ms", Combined("`cluster.broker_heartbeat_interval_ms` and `broker_session_timeout_ms`")),
    row("replica.lag.time.max.ms", Bounded("cluster.replica_lag_time_max_ms", 1_000, DAY_MS)),
    row("replica.selector.class", Combined("`cluster.replica_selector`. Classes other than Kafka's are refused.")),
];

#[rustfmt::skip]
const TOPICS: &[Row] = &[
    row("auto.create.topics.enable", Flag("topics.auto_create_topics_enable")),
    row("delete.topic.enable", Flag("topics.delete_topic_enable")),
    row("num.partitions", Number("topics.num_partitions")),
    row("default.replication.factor", Number("topics.default_replication_factor")),
    row("min.insync.replicas", Number("topics.min_insync_replicas")),
    row("log.retention.ms log.retention.minutes log.retention.hours", Combined("`log.retention_ms`. The smallest unit counts.")),
    row("log.retention.bytes", Combined("`log.retention_bytes`")),
    row("log.retention.check.interval.ms", Bounded("log.retention_check_interval_ms", 10, DAY_MS)),
    row("log.roll.ms log.roll.hours", Combined("`log.segment_ms`")),
    row("log.segment.bytes", Number("log.segment_bytes")),
    row("log.index.interval.bytes", Bounded("log.index_interval_bytes", 1, i64::MAX)),
    row("log.message.timestamp.type", Text("log.message_timestamp_type")),
    row("message.max.bytes", Number("log.message_max_bytes")),
    row("log.cleaner.threads", Combined("`log.cleaner_threads`. 0 is refused, like `log.cleaner.enable=false`.")),
    row("log.cleaner.backoff.ms", Bounded("log.cleaner_backoff_ms", 10, DAY_MS)),
    row("log.cleaner.dedupe.buffer.size", Bounded("log.cleaner_dedupe_buffer_bytes", 1 << 20, i64::MAX)),
    row("log.cleanup.policy log.cleaner.delete.retention.ms log.cleaner.io.max.bytes.per.second \
         log.cleaner.max.compaction.lag.ms log.cleaner.min.compaction.lag.ms log.cleaner.min.cleanable.ratio", Default),
    row("compression.type compression.gzip.level compression.lz4.level compression.zstd.level", Default),
    row("log.flush.interval.messages", Default),
    row("log.flush.interval.ms log.flush.scheduler.interval.ms", Combined("`defaults.log_flush_interval_ms`. The first counts.")),
    row("log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms", Default),
    row("log.local.retention.bytes log.local.retention.ms log.remote.copy.lag.bytes log.remote.copy.lag.ms", Default),
    row("unclean.leader.election.enable", Default),
    row("remote.log.storage.system.enable", Combined("Refused if it is true, unless `remote.url` names a [bucket](../operating/tiered-storage.md)")),
];

#[rustfmt::skip]
const GROUPS: &[Row] = &[
    row("group.min.session.timeout.ms", Bounded("groups.min_session_timeout_ms", 1, i64::MAX)),
    row("group.max.session.timeout.ms", Number("groups.max_session_timeout_ms")),
    row("group.max.size", Bounded("groups.max_size", 1, GROUP_SIZE_MAX)),
    row("group.initial.rebalance.delay.ms", Number("groups.initial_rebalance_delay_ms")),
    row("group.consumer.session.timeout.ms", Number("groups.consumer_session_timeout_ms")),
    row("group.consumer.heartbeat.interval.ms", Number("groups.consumer_heartbeat_interval_ms")),
    row("group.consumer.max.size", Bounded("groups.consumer_max_size", 1, GROUP_SIZE_MAX)),
    row("group.consumer.assignors", Text("groups.consumer_assignors")),
    row("group.consumer.migration.policy", Combined("`groups.consumer_migration_policy`")),
    row("group.share.delivery.count.limit group.share.heartbeat.interval.ms group.share.partition.max.record.locks \
         group.share.record.lock.duration.ms group.share.session.timeout.ms \
         errors.deadletterqueue.auto.create.topics.enable errors.deadletterqueue.topic.name.prefix", Default),
    row("group.streams.acceptable.recovery.lag group.streams.heartbeat.interval.ms group.streams.initial.rebalance.delay.ms \
         group.streams.num.standby.replicas group.streams.rack.aware.assignment.tags group.streams.session.timeout.ms \
         group.streams.task.offset.interval.ms", Default),
    row("offset.metadata.max.bytes", Bounded("groups.offset_metadata_max_bytes", 0, i16::MAX as i64)),
    row("offsets.retention.minutes", Number("groups.offsets_retention_minutes")),
    row("offsets.retention.check.interval.ms", Bounded("groups.offsets_retention_check_interval_ms", 10, u32::MAX as i64)),
    row("offsets.topic.num.partitions", Number("groups.offsets_topic_num_partitions")),
    row("offsets.topic.replication.factor share.coordinator.state.topic.replication.factor", Combined("`groups.offsets_topic_replication_factor`, for both topics. The higher number counts.")),
    row("share.coordinator.state.topic.min.isr", Combined("Nothing: that topic inherits `min.insync.replicas`. A higher number gets a notice.")),
    row("producer.id.expiration.ms", Number("transactions.producer_id_expiration_ms")),
    row("transaction.max.timeout.ms", Number("transactions.max_timeout_ms")),
    row("transactional.id.expiration.ms", Number("transactions.id_expiration_ms")),
    row("transaction.state.log.num.partitions", Number("transactions.state_log_num_partitions")),
    row("transaction.state.log.replication.factor", Number("transactions.state_log_replication_factor")),
    row("transaction.state.log.min.isr", Number("transactions.state_log_min_isr")),
];

#[rustfmt::skip]
const SECURITY: &[Row] = &[
    row("authorizer.class.name", Combined("`security.authorization`. Classes other than Kafka's are refused.")),
    row("super.users", Text("security.super_users")),
    row("allow.everyone.if.no.acl.found", Flag("security.allow_everyone_if_no_acl_found")),
    row("connections.max.reauth.ms", Number("security.session_lifetime_ms")),
    row("ssl.keystore.location ssl.keystore.password ssl.key.password ssl.truststore.location ssl.truststore.password", Combined("`[tls]`. All listeners must have the same files.")),
    row("ssl.keystore.type ssl.truststore.type", Combined("Nothing: the contents tell PEM, PKCS#12 and JKS apart.")),
    row("ssl.client.auth", Combined("`certificate` in a listener's `authentication`. Requiring it besides SASL is refused.")),
    row("ssl.enabled.protocols", Combined("Nothing: Klamm offers TLS 1.2 and 1.3. A list without TLSv1.2 is refused.")),
    row("ssl.principal.mapping.rules", Text("security.principal_mapping_rules")),
    row("sasl.enabled.mechanisms", Combined("A listener's `authentication`. GSSAPI, Kafka's default, is refused.")),
    row("sasl.jaas.config", Combined("A listener's `users`. Login modules other than Kafka's are refused.")),
    row("sasl.oauthbearer.expected.audience sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.expected.issuer \
         sasl.oauthbearer.jwks.endpoint.url sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.sub.claim.name", Combined("`[security.oauth]`. Tokens need TLS, a signature and an issuer.")),
    row("sasl.oauthbearer.clock.skew.seconds", Combined("Nothing: Klamm allows 30. Less is refused.")),
    row("config.providers config.providers.*", Combined("Kafka's providers for files, directories and variables fill in `${…}`. Others are refused.")),
];

#[rustfmt::skip]
const REFUSED: &[Row] = &[
    row("log.cleaner.enable", Refused("Klamm always compacts the topics that ask for it: give topics that must keep all records cleanup.policy=delete, and remove this setting", &["true"])),
    row("max.decompressed.message.bytes", Refused("set it on each topic instead", &["2147483639"])),
    row("cordoned.log.dirs", Refused("use `klamm cluster cordon` instead", &[])),
    row("max.connections.per.ip.overrides", Refused("Klamm has one limit for all addresses: use a firewall, or ACLs with a host", &[])),
    row("transaction.two.phase.commit.enable", Refused("Klamm has no two-phase commits", &["false"])),
    row("delegation.token.secret.key", Refused("Klamm has no delegation tokens: use `klamm token create`, and remove this setting", &[])),
    row("create.topic.policy.class.name alter.config.policy.class.name client.quota.callback.class security.providers \
         ssl.engine.factory.class ssl.provider", Refused("Klamm can't load Java classes: remove the setting if ACLs, quotas and Klamm's own TLS will do", &[])),
    row("principal.builder.class", Refused("Klamm can't load Java classes: use ssl.principal.mapping.rules", &["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"])),
    row("sasl.server.callback.handler.class sasl.oauthbearer.jwt.validator.class", Refused("Klamm can't load Java classes: use a JAAS config with users, SCRAM, or signed tokens", &[
        "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler",
        "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
        "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
        "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
    ])),
    row("ssl.keystore.key ssl.keystore.certificate.chain ssl.truststore.certificates", Refused("save the PEM in files, and name them with ssl.keystore.location and ssl.truststore.location", &[])),
    row("ssl.cipher.suites", Refused("Klamm always offers AES-GCM and ChaCha20 with forward secrecy: remove the setting if those will do", &[])),
];

#[rustfmt::skip]
const WITHOUT_EFFECT: &[Row] = &[
    row("log.preallocate log.index.size.max.bytes log.roll.jitter.ms log.segment.delete.delay.ms log.cleaner.io.buffer.size \
         log.cleaner.io.buffer.load.factor", Stored),
    row("log.roll.jitter.hours log.dir.failure.timeout.ms log.initial.task.delay.ms \
         log.flush.offset.checkpoint.interval.ms log.flush.start.offset.checkpoint.interval.ms \
         replica.high.watermark.checkpoint.interval.ms alter.log.dirs.*", NoEffect(STORED_REASON)),
    row("background.threads num.io.threads num.network.threads num.recovery.threads.per.data.dir \
         num.replica.alter.log.dirs.threads queued.max.requests socket.listen.backlog.size socket.receive.buffer.bytes \
         socket.send.buffer.bytes *.purgatory.purge.interval.requests", NoEffect("Klamm sizes its threads, queues and buffers by itself")),
    row("num.replica.fetchers replica.fetch.* replica.socket.* follower.fetch.last.tiered.offset.enable", NoEffect("Klamm's leaders push records to their followers")),
    row("metadata.log.dir", NoEffect("Klamm keeps its metadata in the data directory, beside the records")),
    row("controller.quorum.* controller.performance.* controller.socket.timeout.ms metadata.* internal.metadata.* \
         initial.broker.registration.timeout.ms server.max.startup.time.ms early.start.listeners controlled.shutdown.enable \
         request.timeout.ms socket.connection.setup.* unclean.leader.election.interval.ms", NoEffect("Klamm's controller has its own store and timing")),
    row("auto.leader.rebalance.enable leader.imbalance.check.interval.seconds", NoEffect("Klamm balances leaders and replicas until `klamm cluster balance off`")),
    row("sasl.mechanism.controller.protocol sasl.mechanism.inter.broker.protocol sasl.client.callback.handler.class sasl.login.* \
         sasl.oauthbearer.assertion.* sasl.oauthbearer.client.credentials.* sasl.oauthbearer.jwt.retriever.class \
         sasl.oauthbearer.scope sasl.oauthbearer.token.endpoint.url ssl.endpoint.identification.algorithm", NoEffect("Klamm's nodes authenticate each other with the cluster's secret")),
    row("connection.failed.authentication.delay.ms sasl.server.max.receive.size sasl.oauthbearer.allow.unverified.issuer \
         sasl.oauthbearer.jwks.endpoint.retry.* sasl.oauthbearer.scope.claim.name \
         ssl.allow.dn.changes ssl.allow.san.changes ssl.keymanager.algorithm ssl.trustmanager.algorithm ssl.protocol \
         ssl.secure.random.implementation", NoEffect("Klamm's logins and TLS have fixed rules here")),
    row("sasl.kerberos.* delegation.token.expiry.* delegation.token.max.lifetime.ms", NoEffect("Klamm has neither Kerberos nor delegation tokens")),
    row("max.connection.creation.rate", NoEffect("Klamm limits new connections only by address, with `klamm quota set --default-ip --connections`")),
    row("quota.window.* controller.quota.* replication.quota.*", NoEffect("Klamm's quotas have no windows")),
    row("fetch.max.bytes max.incremental.fetch.session.cache.slots max.request.partition.size.limit telemetry.max.bytes", NoEffect("Klamm limits its responses and sessions by their memory")),
    row("group.coordinator.rebalance.protocols unstable.api.versions.enable unstable.feature.versions.enable", NoEffect("all of Klamm's protocols are always on")),
    row("group.consumer.min.* group.consumer.max.* group.share.min.* group.share.max.* group.streams.min.* group.streams.max.*", NoEffect("Klamm has its own limits for groups and their configs")),
    row("group.coordinator.* *.assignment.interval.ms *.assignor.offload.enable group.consumer.regex.refresh.interval.ms \
         group.share.assignors group.share.dlq.manager.class.name group.share.initialize.retry.interval.ms \
         group.share.persister.class.name group.streams.assignors group.streams.num.warmup.replicas \
         group.streams.topology.description.plugin.class share.coordinator.* offsets.commit.timeout.ms offsets.load.buffer.size \
         offsets.topic.compression.codec offsets.topic.segment.bytes add.partitions.to.txn.* \
         producer.id.expiration.check.interval.ms transaction.*.cleanup.interval.ms transaction.partition.verification.enable \
         transaction.state.log.load.buffer.size transaction.state.log.segment.bytes", NoEffect("Klamm's coordinators need no tuning")),
    row("remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms remote.log.* rlmm.config.* rsm.config.*", NoEffect("Klamm's bucket is set up in [remote]")),
    row("metric.reporters metrics.* kafka.metrics.*", NoEffect("Klamm serves its metrics to Prometheus at /metrics")),
];

/// Settings of earlier releases, of Confluent's server, and of the images.
#[rustfmt::skip]
const FOREIGN: &[Row] = &[
    row("cluster.id", Text("cluster.kafka_id")),
    row("create.topics", Text("topics.create")),
    row("host.name port advertised.host.name advertised.port", Combined("A listener, if `listeners` or `advertised.listeners` is missing")),
    row("zookeeper.connect", Combined("Nothing: a single broker runs alone. A broker that seems to be one of several is refused without `controller.quorum.voters`.")),
    row("java.security.auth.login.config", Combined("The listeners' `users`, from the section `KafkaServer` of that file. It is taken from `KAFKA_OPTS`.")),
    row("client.users client.passwords", Combined("The `users` of all listeners with SASL. Bitnami's default password doesn't exist.")),
    row("ssl.key.location", Combined("`tls.key_file`, for Bitnami's separate PEM key")),
    row("confluent.tier.enable confluent.tier.feature", Refused("use Klamm's tiered storage instead, and remove this setting", &["false"])),
    row("log.message.timestamp.difference.max.ms", Refused("set log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms instead", &["9223372036854775807"])),
    row("delegation.token.master.key", Refused("Klamm has no delegation tokens: use `klamm token create`, and remove this setting", &[])),
    row("zookeeper.* broker.id.generation.enable reserved.broker.max.id control.plane.listener.name \
         inter.broker.protocol.version log.message.format.version log.message.downconversion.enable \
         controlled.shutdown.* leader.imbalance.per.broker.percentage offsets.commit.required.acks group.share.enable", NoEffect("Kafka itself has dropped this")),
    row("confluent.*", NoEffect("this belongs to Confluent's server")),
];
