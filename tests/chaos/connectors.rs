//! Connectors that copy a file through a topic to another file. With `KLAMM_CHAOS_POSTGRESQL=1`, others also copy a table
//! to another table, and the database is killed now and then.

use std::fs::{self, File};
use std::io::Write;
use std::process::{Child, Stdio};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use klamm_harness::connect::STRING_CONVERTER;
use klamm_harness::rng::Rng;
use klamm_harness::{Connect, env_number, eventually};
use serde_json::json;
use tempfile::TempDir;

use crate::postgresql_server::PostgreSql;

const LINES: &str = "lines";
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// The rows in the table before the snapshot, enough for a fault to interrupt it.
const SNAPSHOT_ROWS: usize = 20_000;

pub struct Connectors {
    connect: Connect,
    /// All nodes may write there, as to a shared file system.
    files: TempDir,
    /// Appends numbers to the input until the sender is dropped.
    writer: Option<(Sender<()>, JoinHandle<()>)>,
    tables: Option<Tables>,
}

impl Connectors {
    pub fn start(connect: Connect, files: TempDir) -> Connectors {
        let mut input = File::create(files.path().join("input")).unwrap();
        let (sender, stop) = channel();
        let writer = thread::spawn(move || {
            for number in (0..)
                .take_while(|_| stop.recv_timeout(WRITE_INTERVAL) == Err(RecvTimeoutError::Timeout))
            {
                input.write_all(format!("{number}\n").as_bytes()).unwrap();
            }
        });
        connect.create_topic(LINES, 1);
        for (name, class, file, topic_key) in [
            ("from-file", "FileStreamSource", "input", "topic"),
            ("to-file", "FileStreamSink", "output", "topics"),
        ] {
            let config = json!({
                "connector.class": class, "file": files.path().join(file), topic_key: LINES,
                "klamm.node": "any", "value.converter": STRING_CONVERTER,
            });
            connect.start(name, &config);
        }
        let tables =
            (env_number("KLAMM_CHAOS_POSTGRESQL", 0) == 1).then(|| Tables::start(&connect));
        Connectors {
            connect,
            files,
            writer: Some((sender, writer)),
            tables,
        }
    }

    /// Called before each fault of the cluster.
    pub fn begin_round(&mut self, rng: &mut Rng) {
        let kills_database = rng.below(4) == 0;
        if let Some(tables) = &mut self.tables {
            tables.begin_round(kills_database);
        }
    }

    /// Waits until all that has been written so far is copied.
    pub fn await_progress(&mut self) {
        let last = self.lines("input").pop();
        self.await_that("the file is copied", || {
            self.lines("output").into_iter().max() >= last
        });
        if let Some(tables) = &mut self.tables {
            tables.end_round();
        }
        if let Some(tables) = &self.tables {
            self.await_that("the table is copied", || tables.are_equal());
        }
    }

    /// The topic has each line once and in order, and the sink's file has each at least once.
    pub fn stop_and_check(mut self) {
        let (sender, writer) = self.writer.take().unwrap();
        drop(sender);
        writer.join().unwrap();
        self.await_progress();
        let input = self.lines("input");
        let topic = self.connect.await_texts(LINES, input.len());
        assert!(
            topic
                .iter()
                .map(|line| line.parse())
                .eq(input.iter().copied().map(Ok)),
            "the topic differs from the file"
        );
        let mut output = self.lines("output");
        let repeated = output.len().saturating_sub(input.len());
        output.sort_unstable();
        output.dedup();
        assert!(output == input, "the sink's file differs from the source's");
        println!(
            "connectors: {} lines, of which the file sink repeated {repeated}",
            input.len()
        );
        if let Some(tables) = &self.tables {
            println!(
                "connectors: {} rows, each copied once",
                tables.server.sql("SELECT count(*) FROM copy")
            );
        }
    }

    /// The complete lines of a file.
    fn lines(&self, file: &str) -> Vec<u64> {
        let text = fs::read_to_string(self.files.path().join(file)).unwrap_or_default();
        let lines = text
            .split_inclusive('\n')
            .filter_map(|line| line.strip_suffix('\n'));
        lines.map(|line| line.parse().expect(line)).collect()
    }

    /// No fault may make a task fail for good.
    fn await_that(&self, description: &str, holds: impl Fn() -> bool) {
        let mut shown = String::new();
        eventually(description, || {
            if holds() {
                return true;
            }
            thread::sleep(5 * WRITE_INTERVAL);
            let statuses = self
                .connect
                .ok("GET", "/connectors?expand=status", &json!(null))
                .to_string();
            assert!(!statuses.contains("FAILED"), "{statuses}");
            if statuses.contains("trace") && statuses != shown {
                println!("          {statuses}");
                shown = statuses;
            }
            false
        });
    }
}

/// The copy has no primary key, so a row that is written twice shows.
struct Tables {
    server: PostgreSql,
    /// Inserts rows during a round.
    writer: Option<Child>,
}

impl Tables {
    fn start(connect: &Connect) -> Tables {
        let server = PostgreSql::start();
        server.sql(&format!(
            "CREATE TABLE original (id bigserial PRIMARY KEY, note text);
             CREATE TABLE copy (id bigint, note text);
             INSERT INTO original (note)
                 SELECT md5(n::text) FROM generate_series(1, {SNAPSHOT_ROWS}) n"
        ));
        let source = json!({
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
            "database.hostname": "127.0.0.1", "database.port": server.port(), "database.dbname": "postgres",
            "database.user": PostgreSql::USER, "database.password": PostgreSql::PASSWORD,
            "topic.prefix": "db", "table.include.list": "public.original", "publication.autocreate.mode": "filtered",
            "transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
        });
        let sink = json!({
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "tasks.max": 2,
            "connection.url": format!("jdbc:postgresql://127.0.0.1:{}/postgres", server.port()),
            "connection.user": PostgreSql::USER, "connection.password": PostgreSql::PASSWORD,
            "topics": "db.public.original", "table.name.format": "copy",
        });
        connect.create_topic("db.public.original", 2);
        connect.start("to-table", &sink);
        connect.apply("from-table", &source);
        Tables {
            server,
            writer: None,
        }
    }

    fn begin_round(&mut self, kills_database: bool) {
        let inserts = "DO $$ BEGIN FOR round IN 1..100 LOOP
            INSERT INTO original (note) SELECT md5(random()::text) FROM generate_series(1, 5);
            COMMIT; PERFORM pg_sleep(0.02); END LOOP; END $$";
        self.writer = Some(
            self.server
                .psql()
                .args(["--command", inserts])
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
        );
        if kills_database {
            let count = || self.server.sql("SELECT count(*) FROM original");
            let before = count();
            eventually("rows are being written", || count() != before);
            println!("          kill -9 of the database");
            self.server.kill();
            self.server.restart();
        }
    }

    fn end_round(&mut self) {
        if let Some(mut writer) = self.writer.take() {
            // It fails if the database is killed.
            writer.wait().unwrap();
        }
    }

    fn are_equal(&self) -> bool {
        let count = |from, except| {
            self.server.sql(&format!(
                "SELECT count(*) FROM (TABLE {from} EXCEPT ALL TABLE {except}) rest"
            ))
        };
        assert_eq!(
            count("copy", "original"),
            "0",
            "rows were doubled or changed"
        );
        count("original", "copy") == "0"
    }
}
