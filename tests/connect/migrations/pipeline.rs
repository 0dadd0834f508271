//! [`Pipeline`]: a source and its sinks, their faults, and the operator who looks after them.

use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::{Duration, Instant};

use klamm_harness::connect::start_node;
use klamm_harness::rng::Rng;
use klamm_harness::sql::{Ended, User};
use klamm_harness::{Connect, Node, WAIT_MAX, eventually, http};
use serde_json::{Value, json};

use super::application::columns;
use super::copies::{self, Receiver, Rows};
use super::types::Spelling;
use crate::minio::Minio;
use crate::postgresql_server::PostgreSql;

/// The comparisons would otherwise leave no time for the tasks.
const COMPARISON_INTERVAL: Duration = Duration::from_millis(200);
const SINKS: [&str; 3] = ["postgres", "s3", "http"];

pub struct Servers {
    pub database: PostgreSql,
    pub node: Node,
    store: Minio,
    receiver: Receiver,
    pipelines: usize,
}

impl Servers {
    pub fn start() -> Servers {
        let database = PostgreSql::start();
        database.sql("CREATE DATABASE reports");
        Servers {
            database,
            node: start_node(&[("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0")]),
            store: Minio::start(),
            receiver: Receiver::start(),
            pipelines: 0,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Converter {
    Default,
    Json,
    Avro,
    JsonSchema,
    Protobuf,
}

impl Converter {
    pub const ALL: [Converter; 5] = [
        Converter::Default,
        Converter::Json,
        Converter::Avro,
        Converter::JsonSchema,
        Converter::Protobuf,
    ];

    fn keys(self) -> Value {
        let class = match self {
            Converter::Default => return json!({}),
            Converter::Json => "org.apache.kafka.connect.json.JsonConverter",
            Converter::Avro => "io.confluent.connect.avro.AvroConverter",
            Converter::JsonSchema => "io.confluent.connect.json.JsonSchemaConverter",
            Converter::Protobuf => "io.confluent.connect.protobuf.ProtobufConverter",
        };
        json!({"key.converter": class, "value.converter": class})
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub converter: Converter,
    /// Whether the source has `klamm.exact=true`, or doesn't name that key.
    pub is_exact: bool,
    pub partitions: usize,
    pub publishes_all_tables: bool,
}

pub struct Pipeline<'a> {
    pub servers: &'a mut Servers,
    pub connect: Connect,
    /// Of its topics, connectors and slot.
    pub prefix: String,
    tables: Vec<String>,
    /// The connectors that a fault has paused.
    paused: BTreeSet<String>,
}

impl<'a> Pipeline<'a> {
    pub fn start(servers: &'a mut Servers, setup: Setup, tables: &[&str]) -> Pipeline<'a> {
        servers.pipelines += 1;
        let published = match setup.publishes_all_tables {
            true => "ALL TABLES".into(),
            false => format!("TABLE {}", tables.join(", ")),
        };
        servers.database.sql(&format!(
            "CREATE PUBLICATION dbz_publication FOR {published} WITH (publish_via_partition_root)"
        ));
        let pipeline = Pipeline {
            connect: Connect::of(&servers.node),
            prefix: format!("shop{}", servers.pipelines),
            servers,
            tables: tables.iter().map(ToString::to_string).collect(),
            paused: BTreeSet::new(),
        };
        let sinks = SINKS.map(|sink| (sink, pipeline.sink_config(sink)));
        for (role, config) in [("source", pipeline.source_config(setup))]
            .into_iter()
            .chain(sinks)
        {
            let config = merged(config, setup.converter.keys());
            pipeline.connect.start(&pipeline.name(role), &config);
        }
        pipeline
    }

    pub fn name(&self, role: &str) -> String {
        format!("{}-{role}", self.prefix)
    }

    fn names(&self) -> Vec<String> {
        let roles = ["source"].into_iter().chain(SINKS);
        roles.map(|role| self.name(role)).collect()
    }

    fn topic(&self, table: &str) -> String {
        format!("{}.public.{table}", self.prefix)
    }

    fn source_config(&self, setup: Setup) -> Value {
        let included = Vec::from_iter(self.tables.iter().map(|table| format!("public.{table}")));
        let mut config = json!({
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1", "database.port": self.servers.database.port(), "database.dbname": "postgres",
            "database.user": PostgreSql::USER, "database.password": PostgreSql::PASSWORD,
            "topic.prefix": self.prefix, "slot.name": self.prefix, "table.include.list": included.join(","),
            "topic.creation.default.partitions": setup.partitions,
            // So that faults and changes hit a copy halfway.
            "status.update.interval.ms": 200, "incremental.snapshot.chunk.size": 16,
        });
        if setup.is_exact {
            config["klamm.exact"] = true.into();
        }
        if setup.is_exact && setup.partitions == 1 {
            config["skipped.operations"] = "none".into();
        }
        if setup.converter == Converter::Protobuf {
            // Its messages don't say which numbers are times and which bytes are decimals.
            config = merged(
                config,
                json!({"time.precision.mode": "isostring", "decimal.handling.mode": "string"}),
            );
        }
        config
    }

    fn sink_config(&self, sink: &str) -> Value {
        let topics = Vec::from_iter(self.tables.iter().map(|table| self.topic(table)));
        let own = match sink {
            "postgres" => json!({
                "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector",
                "connection.url": format!("jdbc:postgresql://127.0.0.1:{}/reports", self.servers.database.port()),
                "connection.username": PostgreSql::USER, "connection.password": PostgreSql::PASSWORD,
                "schema.evolution": "basic", "insert.mode": "upsert", "primary.key.mode": "record_key",
                "delete.enabled": true, "tasks.max": 2,
            }),
            "s3" => merged(
                json!({
                    "connector.class": "io.confluent.connect.s3.S3SinkConnector",
                    "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
                    "flush.size": 1000, "rotate.schedule.interval.ms": 500, "behavior.on.null.values": "ignore",
                }),
                Value::from_iter(self.servers.store.config()),
            ),
            _ => json!({
                "connector.class": "io.confluent.connect.http.HttpSinkConnector",
                "http.api.url": format!("http://{}/${{topic}}", self.servers.receiver.address),
                "request.body.format": "json", "batch.max.size": 100,
            }),
        };
        merged(own, json!({"topics": topics.join(",")}))
    }

    /// Kills the node or a task, or lets a connector fall behind.
    pub fn disturb(&mut self, rng: &mut Rng) {
        let role = ["source", "source", "postgres"][rng.below(3)];
        let name = self.name(role);
        match rng.below(6) {
            0 => {
                println!("  -- the node is killed");
                self.servers.node.kill_and_restart();
            }
            1 | 2 => {
                println!("  -- the sessions of {name} are ended");
                let database = if role == "source" {
                    "postgres"
                } else {
                    "reports"
                };
                self.servers.database.sql(&format!(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                     WHERE datname = '{database}' AND pid <> pg_backend_pid()"
                ));
            }
            _ if self.paused.remove(&name) => {
                println!("  -- {name} is resumed");
                self.connect.act(&name, "resume");
            }
            _ => {
                println!("  -- {name} is paused");
                self.connect.act(&name, "pause");
                self.paused.insert(name);
            }
        }
    }

    /// Waits until the source has nothing left to copy, and each copy equals its table.
    pub fn await_equal_copies(&mut self) {
        for name in std::mem::take(&mut self.paused) {
            self.connect.act(&name, "resume");
        }
        let mut deadline = Instant::now() + WAIT_MAX;
        while let Some(difference) = self.difference() {
            if self.follow_remedies() {
                deadline = Instant::now() + WAIT_MAX;
            }
            if Instant::now() >= deadline {
                let statuses = Vec::from_iter(self.names().iter().map(|name| self.tasks(name)));
                panic!("{difference}\n{}", statuses.join("\n"));
            }
            std::thread::sleep(COMPARISON_INTERVAL);
        }
        println!("  -- the copies are equal");
    }

    /// Waits until a warning or a failure of the PostgreSQL sink has this text.
    pub fn await_complaint(&self, text: &str) {
        eventually(&format!("the sink says: {text}"), || {
            self.tasks(&self.name("postgres")).contains(text)
        });
    }

    /// A connector's tasks as JSON, with their warnings.
    fn tasks(&self, name: &str) -> String {
        let path = format!("/connectors/{name}/status?warnings=true");
        self.connect.ok("GET", &path, &Value::Null)["tasks"].to_string()
    }

    /// Replaces a key of a connector's config.
    pub fn set(&self, role: &str, key: &str, value: &str) {
        let path = format!("/connectors/{}/config", self.name(role));
        self.connect.ok("PATCH", &path, &json!({key: value}));
    }

    fn difference(&self) -> Option<String> {
        let source = format!("tables_to_copy{{connector=\"{}\"", self.name("source"));
        let metrics = http::request(self.servers.node.http, "GET", "/metrics", "")
            .ok()?
            .1;
        if let Some(gauge) = metrics
            .lines()
            .find(|line| line.contains(&source) && !line.ends_with(" 0"))
        {
            return Some(format!("the source is still copying: {gauge}"));
        }
        self.tables
            .iter()
            .find_map(|table| self.difference_in(table))
    }

    /// The copies that are quick to read come first.
    fn difference_in(&self, table: &str) -> Option<String> {
        let (
            Servers {
                database,
                store,
                receiver,
                ..
            },
            topic,
        ) = (&*self.servers, self.topic(table));
        let columns = columns(database, table);
        let original = copies::rows(
            copies::table(database, "postgres", table),
            &columns,
            Spelling::Sql,
        );
        let compare = |copy: &str, objects, spelling| {
            let copied = copies::rows(objects, &columns, spelling);
            describe(&original, &copied).map(|rows| format!("{copy} differs from {table}: {rows}"))
        };
        let in_files = || {
            let files = store.files(&format!("topics/{topic}/")).into_values();
            copies::replay(files.flat_map(|file| file["records"].as_array().unwrap().clone()))
        };
        let in_sink = copies::table(database, "reports", &topic.replace('.', "_"));
        compare("the PostgreSQL sink", in_sink, Spelling::Sql)
            .or_else(|| {
                compare(
                    "the HTTP sink",
                    copies::replay(receiver.events(&topic)),
                    Spelling::Event,
                )
            })
            .or_else(|| compare("the S3 sink", in_files(), Spelling::Event))
            .or_else(|| match self.query(&topic) {
                Ok(objects) => compare("debezium()", objects, Spelling::Sql),
                Err(_) if receiver.events(&topic).is_empty() => None,
                Err(message) => Some(format!("debezium() fails for {table}: {message}")),
            })
    }

    fn query(&self, topic: &str) -> Result<Vec<Value>, String> {
        let node = &self.servers.node;
        let user = User::new(&node.address, &format!("http://{}", node.http));
        let ended = user.sql(&[
            &format!("SELECT * FROM debezium({topic})"),
            "--output",
            "json",
        ]);
        match ended.0.status.success() {
            true => Ok(ended.objects()),
            false => Err(ended.stderr()),
        }
    }

    /// Does what the message of each failed task says, and returns whether there was any.
    fn follow_remedies(&self) -> bool {
        let mut has_acted = false;
        for name in self.names() {
            let tasks = self.connect.status(&name)["tasks"].clone();
            let mut tasks = tasks.as_array().unwrap().iter();
            let Some(failed) = tasks.find(|task| task["state"] == "FAILED") else {
                continue;
            };
            let message = failed["trace"].as_str().unwrap();
            println!("  -- {name} has failed: {message}");
            self.follow_remedy(message);
            let path = format!("/connectors/{name}/restart?includeTasks=true&onlyFailed=true");
            self.connect.ok("POST", &path, &Value::Null);
            has_acted = true;
        }
        has_acted
    }

    fn follow_remedy(&self, message: &str) {
        let names_table = |table: &&String| message.contains(&format!("public.{table}"));
        let table = self.tables.iter().find(names_table);
        assert!(
            table.is_some() && !message.contains("errors.tolerance"),
            "{message}"
        );
        // A command ends at a comma.
        let command = |start: &str| message[message.find(start)?..].split(',').next();
        if let Some(statement) = command("ALTER PUBLICATION") {
            // The table may have been replaced once more, or the task restarted before.
            let _ = self
                .servers
                .database
                .psql()
                .args(["--command", statement])
                .output();
        } else if let Some(command) = command("klamm schema") {
            let arguments = Vec::from_iter(command.split(' ').skip(1));
            let mut command = self.connect.klamm(&arguments);
            let output = command
                .env(
                    "KLAMM_REGISTRY",
                    format!("http://{}", self.servers.node.http),
                )
                .output()
                .unwrap();
            assert!(output.status.success(), "{output:?}");
        } else if message.contains("set klamm.exact=true") {
            self.set("source", "klamm.exact", "true");
        } else {
            panic!("no remedy keeps the copies equal: {message}");
        }
    }

    /// Runs `klamm connect verify` for the PostgreSQL sink.
    pub fn verify(&self, options: &[&str]) -> Ended {
        let mut command = self
            .connect
            .klamm(&["connect", "verify", &self.name("postgres")]);
        Ended(command.args(options).stdin(Stdio::null()).output().unwrap())
    }

    /// Copies can look equal while a key's new type is still on its way, for instance when 1 becomes '1'.
    pub fn verify_when_comparable(&self) -> Ended {
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let ended = self.verify(&[]);
            let report = ended.stderr() + &String::from_utf8_lossy(&ended.0.stdout);
            if !report.contains("give the copy's key the same type") || Instant::now() >= deadline {
                return ended;
            }
            self.follow_remedies();
            std::thread::sleep(COMPARISON_INTERVAL);
        }
    }

    /// Removes the connectors, the slot and the tables.
    pub fn finish(self) {
        for name in self.names() {
            self.connect
                .ok("DELETE", &format!("/connectors/{name}"), &Value::Null);
        }
        let database = &self.servers.database;
        eventually("the slot is dropped", || {
            database.sql(
                "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
                 WHERE NOT active AND NOT temporary",
            );
            database.sql("SELECT count(*) FROM pg_replication_slots") == "0"
        });
        database.sql(
            "DROP PUBLICATION dbz_publication;
             DROP SCHEMA IF EXISTS public, other CASCADE; CREATE SCHEMA public",
        );
    }
}

fn merged(mut config: Value, more: Value) -> Value {
    let keys = config.as_object_mut().unwrap();
    keys.extend(more.as_object().unwrap().clone());
    config
}

/// The first row that only one side has, for each side.
fn describe(original: &Rows, copy: &Rows) -> Option<String> {
    let only_in = |rows: &Rows, others: &Rows| {
        let row = rows.iter().find(|row| !others.contains(row));
        let cells = row.into_iter().flatten();
        String::from_iter(cells.map(|(name, value)| format!(" {name}={value:.60}")))
    };
    (original != copy).then(|| {
        format!(
            "it has {} rows of {}\n  it lacks:{}\n  it has:  {}",
            copy.len(),
            original.len(),
            only_in(original, copy),
            only_in(copy, original)
        )
    })
}
