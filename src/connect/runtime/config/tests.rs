//! Which keys act, which are harmless, and which are refused.

use klamm_connect::*;

use super::*;

const KEYS: &[Key] = &[
    Key::string("url", "Where."),
    Key::password("password", "A secret."),
    Key::integer(
        "errors.retry.delay.max.ms",
        0,
        99,
        "One of Kafka Connect's too.",
    )
    .default("7"),
];
static CONNECTORS: &[&Connector] = &[
    &Connector::source::<Idle>(Plugin::new("test.InSource", KEYS)),
    &Connector::source::<Idle>(Plugin::new("test.ExactSource", KEYS)).exactly_once(),
    &Connector::sink::<Idle>(Plugin::new("test.OutSink", KEYS)),
];
const SOURCE: &str = "name=c connector.class=InSource";
const SINK: &str = "name=c connector.class=OutSink topics=a,b";

struct Idle;

#[async_trait]
impl Source for Idle {
    async fn start(_: &Settings, _: SourceOffsets, _: TaskContext) -> Result<Idle> {
        Ok(Idle)
    }

    async fn poll(&mut self) -> Result<Batch> {
        std::future::pending().await
    }

    fn tasks(_: &Settings) -> usize {
        3
    }
}

#[async_trait]
impl Sink for Idle {
    async fn start(_: &Settings, _: TaskContext) -> Result<Idle> {
        Ok(Idle)
    }

    async fn put(&mut self, _: Vec<Record>) -> Result<()> {
        Ok(())
    }
}

fn config(pairs: &str) -> Config {
    let pairs = pairs
        .split_whitespace()
        .map(|pair| pair.split_once('=').unwrap());
    pairs
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

fn plugins(defaults: &str) -> Plugins {
    let mut plugins = Plugins::new(config(defaults)).unwrap();
    plugins.connectors = CONNECTORS;
    plugins
}

fn parse(base: &str, more: &str) -> Result<ConnectorConfig, Vec<ConfigError>> {
    plugins("").parse(&config(&format!("{base} {more}")))
}

fn errors(base: &str, more: &str) -> String {
    Error::from(parse(base, more).err().expect(more)).to_string()
}

#[test]
fn a_refused_key_is_named_with_the_reason() {
    for (base, more, expected) in [
        ("name=c", "", "connector.class: this key is required"),
        (
            SOURCE,
            "connector.class=io.Other",
            "run in Kafka Connect's Java workers",
        ),
        (
            SOURCE,
            "task.max=2",
            "task.max: unknown key; did you mean tasks.max?",
        ),
        (
            SOURCE,
            "errors.tolerance=some",
            "errors.tolerance: must be one of: none, all",
        ),
        (
            SOURCE,
            "exactly.once.support=required",
            "can't deliver each record exactly once",
        ),
        (
            SOURCE,
            "transaction.boundary=connector",
            "must be one of: poll, interval",
        ),
        (
            SOURCE,
            "offsets.storage.topic=mine",
            "stored in one internal topic",
        ),
        (
            SOURCE,
            "producer.override.bootstrap.servers=x:1",
            "Tasks always use this cluster",
        ),
        (
            SOURCE,
            "topic.creation.other.partitions=1",
            "topic.creation.other.partitions: its group is",
        ),
        (
            SOURCE,
            "topic.creation.default.partitions=0",
            "must be a positive integer",
        ),
        (
            SOURCE,
            "topic.creation.default.retention.ms=soon",
            "topic.creation.default.retention.ms: ",
        ),
        (
            SOURCE,
            "value.converter=Xml",
            "value.converter: must be one of",
        ),
        (
            SOURCE,
            "key.converter=JsonConverter key.converter.x=1",
            "key.converter.x: ",
        ),
        (
            SOURCE,
            "value.converter.schemas.enable=false",
            "unless value.converter is set too",
        ),
        (SINK, "topics=", "a sink needs topics or topics.regex"),
        (
            SINK,
            "topics.regex=a.*",
            "can't be set together with topics",
        ),
        (SINK, "topics= topics.regex=(", "topics.regex: "),
        (
            SINK,
            "topics=a,_klamm_connect",
            "can't read the internal topic _klamm_connect",
        ),
        (
            SINK,
            "topics=_klamm_connect_offsets",
            "can't read the internal topic",
        ),
        (
            SINK,
            "errors.deadletterqueue.topic.name=b",
            "its own dead letters",
        ),
        (
            SINK,
            "topics= topics.regex=.* errors.deadletterqueue.topic.name=d",
            "its own dead letters",
        ),
        (
            SINK,
            "errors.deadletterqueue.topic.name=_schemas",
            "can't write the internal topic",
        ),
        (
            SINK,
            "errors.deadletterqueue.topic.name=_klamm.connect",
            "can't write the internal topic",
        ),
    ] {
        let errors = errors(base, more);
        assert!(errors.contains(expected), "{more}: {errors}");
    }
}

#[test]
fn the_errors_of_all_owners_come_at_once() {
    let errors = parse(
        SINK,
        "tasks.max=0 key.converter=X transforms=t colour=red topics=",
    );
    let keys: Vec<_> = errors.err().unwrap().into_iter().map(|it| it.key).collect();
    assert_eq!(
        keys,
        [
            "tasks.max",
            "topics",
            "key.converter",
            "transforms.t.type",
            "colour"
        ]
    );
}

#[test]
fn keys_that_only_tune_java_are_accepted() {
    let harmless = "tasks.max.enforce=false config.action.reload=none producer.override.linger.ms=5 \
                    value.converter.schemas.enable=true key.converter=StringConverter key.converter.plugin.version=4";
    assert!(parse(SOURCE, harmless).is_ok() && parse(SINK, harmless).is_ok());
    assert!(
        parse(
            SOURCE,
            "connector.class=ExactSource exactly.once.support=required"
        )
        .is_ok()
    );
}

#[test]
fn a_source_gets_no_more_tasks_than_it_can_use() {
    let tasks = |base, more| parse(base, more).unwrap().tasks;
    assert_eq!(
        [
            tasks(SOURCE, ""),
            tasks(SOURCE, "tasks.max=5"),
            tasks(SINK, "tasks.max=5")
        ],
        [1, 3, 5]
    );
}

#[test]
fn a_key_that_both_declare_reaches_both() {
    let parsed = parse(SOURCE, "errors.retry.delay.max.ms=50").unwrap();
    assert_eq!(parsed.errors.retry_delay_max, Duration::from_millis(50));
    assert_eq!(parsed.settings.text("errors.retry.delay.max.ms"), "50");
}

#[test]
fn the_node_sets_the_default_converters() {
    let schemaless = plugins("value.converter.schemas.enable=false");
    let parse = |value| {
        schemaless.parse(&config(&format!(
            "{SOURCE} value.converter.schemas.enable={value}"
        )))
    };
    assert!(parse("false").is_ok() && parse("true").is_err());
    let errors = Plugins::new(config("tasks.max=1 key.converter=X"))
        .err()
        .unwrap();
    assert_eq!(errors.len(), 2);
}

#[test]
fn passwords_are_known_in_an_invalid_config() {
    let keys = plugins("").keys(&config("connector.class=OutSink tasks.max=x"));
    let kind = |name: &str| {
        keys.iter()
            .find(|(_, key)| key.matches(name))
            .unwrap()
            .1
            .kind
    };
    assert_eq!(kind("password"), KeyType::Password);
    assert_eq!(
        kind("consumer.override.sasl.jaas.config"),
        KeyType::Password
    );
    assert_eq!(kind("consumer.override.group.id"), KeyType::String);
    assert!(
        keys.iter()
            .any(|(name, _)| name == "value.converter.schemas.enable")
    );
}

#[test]
fn the_first_matching_group_creates_a_topic() {
    let more = "topic.creation.groups=a,a.b topic.creation.default.partitions=3 topic.creation.default.retention.ms=9 \
                topic.creation.a.include=x.*,y topic.creation.a.exclude=x1 topic.creation.a.cleanup.policy=compact \
                topic.creation.a.b.include=x.* topic.creation.a.b.partitions=-1";
    let parsed = parse(SOURCE, more).unwrap();
    let Role::Source(source) = &parsed.role else {
        panic!()
    };
    let of = |topic| {
        let template = source.topic_creation.template_of(topic).unwrap();
        (template.partitions, template.configs.clone())
    };
    assert_eq!(of("x2"), (3, config("cleanup.policy=compact")));
    assert_eq!(of("x1"), (-1, Config::new()));
    assert_eq!(of("yy"), (3, config("retention.ms=9")));
}

#[test]
fn unused_keys_are_accepted_with_a_warning_if_they_seem_to_act() {
    let harmless = "_comment=x //=x confluent.license=x confluent.topic.replication.factor=1 \
                    consumer.override.client.dns.lookup=x consumer.override.max.poll.records=5";
    for base in [SOURCE, SINK] {
        assert_eq!(parse(base, harmless).unwrap().warning, None);
        for key in [
            "producer.override.sasl.jaas.config",
            "offset.flush.interval.ms",
            "consumer.max.poll.records",
            "reporter.error.topic.name",
        ] {
            let warning = parse(base, &format!("{key}=x")).unwrap().warning.unwrap();
            assert!(
                warning.starts_with(&format!("{key}: no effect")),
                "{warning}"
            );
        }
        for key in [
            "producer.override.interceptor.classes",
            "producer.override.partitioner.class",
            "consumer.auto.offset.reset",
        ] {
            assert!(errors(base, &format!("{key}=x")).starts_with(key));
        }
    }
    assert!(
        matches!(parse(SINK, harmless).unwrap().role, Role::Sink(sink) if sink.records_max == 5)
    );
}

#[test]
fn unused_keys_are_shown_unless_they_are_secret() {
    let config = config(&format!(
        "{SINK} _comment=shown consumer.override.fetch.min.bytes=shown confluent.license=s3cret \
         confluent.topic.ssl.keystore.key=s3cret consumer.override.sasl.jaas.config=s3cret kafka.api.secret=s3cret"
    ));
    let shown = crate::secrets::Passwords(plugins("").keys(&config)).hide(&config);
    let count = |text| shown.values().filter(|it| *it == text).count();
    assert_eq!(["shown", "s3cret"].map(count), [2, 0]);
}

#[test]
fn a_key_that_once_took_any_value_still_does() {
    let http = "name=c connector.class=HttpSink topics=a http.api.url=http://127.0.0.1";
    let parse = |keys: &str| {
        Plugins::new(Config::new())
            .unwrap()
            .parse(&config(&format!("{http} {keys}")))
    };
    for keys in [
        "ssl.enabled=",
        "http.connect.timeout.ms=5s",
        "reporter.error.topic.key.format=avro",
    ] {
        assert!(
            parse(keys)
                .unwrap()
                .warning
                .unwrap()
                .ends_with("the value is invalid")
        );
        assert!(parse(&format!("{keys} reporter.error.topic.name=e")).is_err());
    }
    assert_eq!(parse("http.connect.timeout.ms=5").unwrap().warning, None);
}

#[test]
fn keys_that_java_ignores_in_their_place_are_accepted() {
    let warning = parse(SOURCE, "errors.deadletterqueue.topic.name=d")
        .unwrap()
        .warning;
    assert!(
        warning
            .unwrap()
            .contains("only sinks have a dead letter topic")
    );
    assert!(errors(SINK, "errors.deadletterqueue.topic=d").starts_with("errors."));

    let login =
        "key.converter=StringConverter key.converter.schema.registry.basic.auth.user.info=a:s3cret";
    assert!(parse(SOURCE, login).is_ok());
    let config = config(&format!("{SOURCE} {login}"));
    let shown = crate::secrets::Passwords(plugins("").keys(&config)).hide(&config);
    assert!(!format!("{shown:?}").contains("s3cret"));
    assert!(
        parse(
            SOURCE,
            "key.converter=AvroConverter key.converter.schema.registry.ssl.typo=x"
        )
        .is_err()
    );
}
