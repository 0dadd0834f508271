//! The matrix in `docs/reference/clients.md` claims only what the tests with Kafka's clients check.
//!
//! Those tests keep the list in `tests/kafka/CHECKS.md` up to date, and the matrix is derived from that list.
//! `KLAMM_UPDATE_DOCS=1 cargo test --test kafka_matrix` rewrites it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

const JAVA_CLIENT: &str = "Java client";
/// The checks of these tools count for the Java client, on which they are built.
const JAVA_TOOLS: [&str; 5] = [
    "AclCommand",
    "ConfigCommand",
    "ConsoleConsumer",
    "ConsoleProducer",
    "TopicCommand",
];

/// The rows of the matrix: each client and its language.
const CLIENTS: [(&str, &str); 16] = [
    (JAVA_CLIENT, "Java"),
    ("kcat", "C"),
    ("rdkafka", "Rust"),
    ("rskafka", "Rust"),
    ("schema_registry_converter", "Rust"),
    ("confluent-kafka", "Python"),
    ("aiokafka", "Python"),
    ("kafka-python", "Python"),
    ("franz-go", "Go"),
    ("franz-go/pkg/sr", "Go"),
    ("sarama", "Go"),
    ("kafka-go", "Go"),
    ("confluent-kafka-go", "Go"),
    ("kafkajs", "Node.js"),
    ("@kafkajs/confluent-schema-registry", "Node.js"),
    ("@confluentinc/schemaregistry", "Node.js"),
];

/// A text for a cell, and the phrases that must all occur in a client's checks to support it.
type Claim = (&'static str, &'static [&'static str]);

/// The columns of the matrix. A cell has the first claim that the client's checks support.
#[rustfmt::skip]
const FEATURES: [(&str, &[Claim]); 8] = [
    ("Produce", &[
        ("all codecs", &["writes with codec gzip", "writes with codec snappy", "writes with codec lz4", "writes with codec zstd"]),
        ("all codecs", &["produces with the codecs none, gzip, snappy, lz4 and zstd"]),
        ("all codecs", &["writes with default settings and the codecs none, gzip, snappy, lz4, zstd"]),
        ("gzip", &["writes with default settings and the codecs none, gzip"]),
        ("yes", &["commits and aborts records"]),
    ]),
    ("Consume", &[
        ("without transactions", &["reads every shape of log that has no transactions"]),
        ("yes", &["reads every shape of log"]),
    ]),
    ("read_committed", &[
        ("yes", &["with read_committed"]),
        ("yes", &["read_committed skips aborted records"]),
    ]),
    ("Groups", &[
        ("classic, KIP-848", &["in a group: reads", "in a group in the consumer protocol (KIP-848)"]),
        ("classic, KIP-848", &["a group shares a topic by range", "a group in the consumer protocol (KIP-848)"]),
        ("classic", &["in a group: reads"]),
        ("classic", &["members of a group share a topic"]),
    ]),
    ("Transactions", &[
        ("KIP-890", &["transactions in the protocol of KIP-890"]),
        ("classic", &["transactions in the classic protocol"]),
        ("yes", &["transactions commit and abort", "offsets in a transaction", "fences the first one"]),
    ]),
    ("Logins over TLS", &[
        ("SCRAM, certificate, token", &["TLS and SCRAM", "with a client certificate", "OAUTHBEARER"]),
        ("SCRAM, PLAIN, certificate", &["TLS with both SCRAMs, PLAIN and a client certificate"]),
        ("SCRAM", &["with TLS and ACLs: writes with SCRAM"]),
    ]),
    ("Topic admin", &[
        ("yes", &["creates a topic with partitions", "deletes a topic"]),
        ("yes", &["creates topics with configs, adds partitions, deletes topics"]),
        ("yes", &["creates, lists and deletes topics"]),
    ]),
    ("Schemas", &[
        ("Avro, JSON, Protobuf", &["with Avro, JSON and Protobuf schemas", "all of them wrote with schemas"]),
        ("Avro, JSON", &["with Avro and JSON schemas", "all of them wrote with schemas"]),
    ]),
];

/// A check that has passed, for one client.
struct Check<'a> {
    client: &'a str,
    version: &'a str,
    what: &'a str,
}

impl Check<'_> {
    fn counts_for(&self, client: &str) -> bool {
        self.client == client || (client == JAVA_CLIENT && JAVA_TOOLS.contains(&self.client))
    }
}

/// A row may name several clients. Rows without a version are about a mix of clients, and are left out.
fn passed_checks(list: &str) -> Vec<Check<'_>> {
    let mut checks = Vec::new();
    for row in list.lines().filter_map(|line| line.strip_prefix("| ")) {
        let cells: Vec<&str> = row.split(" | ").collect();
        if let [clients, version, what, "works |"] = cells[..] {
            let clients = clients.split(", ").filter(|_| version != "-");
            checks.extend(clients.map(|client| Check {
                client,
                version,
                what,
            }));
        }
    }
    checks
}

fn matrix(checks: &[Check<'_>]) -> String {
    let titles = FEATURES.map(|(title, _)| title).join(" | ");
    let rule = "---|".repeat(FEATURES.len());
    let mut table = format!("| Client | Language | Version | {titles} |\n|---|---|---|{rule}\n");
    for (client, language) in CLIENTS {
        let own: Vec<_> = checks.iter().filter(|it| it.counts_for(client)).collect();
        let version = own.first().expect(client).version;
        let is_checked = |phrase: &&str| own.iter().any(|check| check.what.contains(phrase));
        let cells = FEATURES.map(|(_, claims)| {
            let mut claims = claims.iter();
            let supported = claims.find(|(_, phrases)| phrases.iter().all(is_checked));
            supported.map_or("–", |(text, _)| text)
        });
        let cells = cells.join(" | ");
        table += &format!("| {client} | {language} | {version} | {cells} |\n");
    }
    table
}

/// Everything that has a check but no row in the matrix, by version.
fn tools(checks: &[Check<'_>]) -> String {
    let mut by_version = BTreeMap::<&str, BTreeSet<&str>>::new();
    for check in checks {
        if CLIENTS.iter().all(|(client, _)| *client != check.client) {
            let tools = by_version.entry(check.version).or_default();
            tools.insert(check.client);
        }
    }
    let mut table = String::from("| Tools | Version |\n|---|---|\n");
    for (version, tools) in by_version.into_iter().rev() {
        table += &format!("| {} | {version} |\n", Vec::from_iter(tools).join(", "));
    }
    table
}

fn replace_section(page: &str, name: &str, table: &str) -> String {
    let begin = format!("<!-- {name}: made by tests/kafka_matrix.rs -->\n");
    let end = format!("<!-- end of {name} -->");
    let (before, rest) = page.split_once(&begin).expect(&begin);
    let (_, after) = rest.split_once(&end).expect(&end);
    format!("{before}{begin}\n{table}\n{end}{after}")
}

#[test]
fn the_matrix_of_clients_matches_their_checks() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let list = fs::read_to_string(root.join("tests/kafka/CHECKS.md")).unwrap();
    let checks = passed_checks(&list);
    let path = root.join("docs/reference/clients.md");
    let page = fs::read_to_string(&path).unwrap();
    let expected = replace_section(&page, "matrix", &matrix(&checks));
    let expected = replace_section(&expected, "tools", &tools(&checks));
    if std::env::var_os("KLAMM_UPDATE_DOCS").is_some() {
        fs::write(path, expected).unwrap();
        return;
    }
    for (line, expected) in page.lines().zip(expected.lines()) {
        assert_eq!(line, expected, "KLAMM_UPDATE_DOCS=1 rewrites the page");
    }
}
