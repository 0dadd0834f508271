//! With the same ACLs, Klamm gives the same answers as Apache Kafka with its `StandardAuthorizer`.
//!
//! `like_kafka.txt` has Kafka's answers: all for a caller without rights, and for each set of ACLs those that differ
//! from these. `cargo test --test broker -- --ignored write_the_answers_of_apache_kafka` writes it anew, and needs Java.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::TcpStream;
use std::process::{Command, Stdio};

use klamm::model::{CLUSTER_RESOURCE_NAME, PatternType, Permission, ResourceType};
use klamm::protocol::ApiKey;
use klamm_harness::node::free_address;
use klamm_harness::process::Process;

use super::answers::Asker;
use super::probes::probe;
use super::world::World;
use super::*;

const ANSWERS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/broker/security/rights/like_kafka.txt"
);

const VERSIONS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/broker/kafka_apis/versions.txt"
);

/// Sets of ACLs. Each ACL has its permission, operation, type of resource and pattern, and may have a principal other
/// than alice, and a host. A pattern that ends with `-` is a prefix.
const SCRIPT: &[&str] = &[
    "",
    "allow read topic p-",
    "allow write topic p-",
    "allow create topic p-",
    "allow delete topic p-",
    "allow alter topic p-",
    "allow describe topic p-",
    "allow describe-configs topic p-",
    "allow alter-configs topic p-",
    "allow create topic p-, allow describe topic p-, allow describe-configs topic p-created",
    "allow all topic *, deny describe topic p-",
    "allow all topic p-, deny read topic p-orders, deny write topic *",
    "allow read topic p-orders User:* 127.0.0.1, allow write topic p-orders User:alice 10.0.0.1",
    "allow read group p-",
    "allow delete group p-",
    "allow describe group p-",
    "allow alter-configs group p-",
    "allow read group p-, allow read topic p-",
    "allow delete group p-, allow read topic p-",
    "allow read group p-, allow describe topic p-orders",
    "allow describe transactional-id p-",
    "allow write transactional-id p-",
    "allow write transactional-id p-, allow write topic p-",
    "allow write transactional-id p-, allow read group p-",
    "allow write transactional-id p-, allow read group p-, allow read topic p-",
    "allow create cluster, allow describe topic p-",
    "allow alter cluster",
    "allow describe cluster",
    "allow cluster-action cluster",
    "allow describe-configs cluster",
    "allow alter-configs cluster",
    "allow idempotent-write cluster",
    "allow all cluster",
    "allow all cluster, deny alter cluster, allow all topic *, allow all group *, allow all transactional-id *",
];

/// Starts Kafka with a listener for the administrator and one for alice.
const START_KAFKA: &str = r##"
kafka_pom=benches/pom.xml
. tests/kafka/apache.sh
bring_kafka && format_kafka "$1" 1 "1@$2" "$3" 1 || exit
cat >>"$1/server.properties" <<END
listeners=PLAINTEXT://$3,SASL_PLAINTEXT://$4,CONTROLLER://$2
advertised.listeners=PLAINTEXT://$3,SASL_PLAINTEXT://$4
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
offsets.topic.num.partitions=1
share.coordinator.state.topic.num.partitions=1
transaction.state.log.num.partitions=1
END
echo "# The answers of Apache Kafka $kafka_version. See like_kafka.rs." >"$1/heading"
exec java -Xmx512M -XX:TieredStopAtLevel=1 -cp "$kafka_lib/*" kafka.Kafka "$1/server.properties"
"##;

fn acl(text: &str) -> Acl {
    let words = Vec::from_iter(text.split(' '));
    let word = |at: usize, default: &'static str| words.get(at).copied().unwrap_or(default);
    let name = word(3, CLUSTER_RESOURCE_NAME);
    Acl {
        permission: words[0].parse::<Permission>().unwrap(),
        operation: words[1].parse().unwrap(),
        resource_type: words[2].parse::<ResourceType>().unwrap(),
        pattern_type: match name.ends_with('-') {
            true => PatternType::Prefixed,
            false => PatternType::Literal,
        },
        resource_name: name.into(),
        principal: word(4, "User:alice").parse().unwrap(),
        host: word(5, "*").into(),
    }
}

/// All requests use one connection, so a remembered decision would show in the next set of ACLs.
fn run(mut world: World, alice: Wire) -> String {
    let mut asker = Asker::new(alice, Encoding::Kafka);
    let mut without_rights = BTreeMap::new();
    let mut text = String::new();
    for set in SCRIPT {
        let acls = Vec::from_iter(set.split_terminator(", ").map(acl));
        set_acls(&mut world.admin, &acls);
        for api in ApiKey::ALL
            .iter()
            .filter(|api| api.kafka_versions().is_some())
        {
            probe(*api, &mut asker, &world);
        }
        writeln!(
            text,
            "\n== {}",
            if set.is_empty() { "no ACLs" } else { set }
        )
        .unwrap();
        for answer in asker.answers.drain(..) {
            let summary = answer.summary(&world);
            if without_rights.get(&answer.label) != Some(&summary) {
                writeln!(text, "{}: {summary}", answer.label).unwrap();
            }
            without_rights.entry(answer.label).or_insert(summary);
        }
        world.reset();
    }
    text
}

/// The lines of answers, each with its set of ACLs.
fn lines(text: &str) -> BTreeSet<(&str, &str)> {
    let sets = text
        .split("\n== ")
        .skip(1)
        .filter_map(|set| set.split_once('\n'));
    sets.flat_map(|(acls, answers)| answers.lines().map(move |line| (acls, line)))
        .collect()
}

#[test]
fn the_answers_are_those_of_apache_kafka() {
    let (broker, admin) = start("acls");
    let answers = run(World::new(admin), log_in(&broker, Encoding::Kafka));
    let expected = std::fs::read_to_string(ANSWERS).unwrap();
    let (klamm, kafka) = (lines(&answers), lines(&expected));
    let mut differences = String::new();
    for line @ (acls, answer) in klamm.symmetric_difference(&kafka) {
        let whose = if kafka.contains(line) {
            "Kafka"
        } else {
            "Klamm"
        };
        writeln!(differences, "{acls} | {whose} | {answer}").unwrap();
    }
    assert!(differences.is_empty(), "\n{differences}");
}

#[test]
#[ignore = "starts Apache Kafka, and writes a file of the repository"]
fn write_the_answers_of_apache_kafka() {
    let dir = tempfile::tempdir().unwrap();
    let [controller, plain, sasl] = [(); 3].map(|()| free_address());
    let mut command = Command::new("bash");
    command.args(["-c", START_KAFKA, "kafka"]).arg(dir.path());
    command
        .args([&controller, &plain, &sasl])
        .stdout(Stdio::null());
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    let mut kafka = Process::start(command, true);
    eventually("Kafka listens", || {
        assert!(kafka.is_running(), "Kafka has ended");
        TcpStream::connect(&plain).is_ok()
    });
    let mut admin = Wire::kafka(plain.parse().unwrap()).unwrap();
    create_user(&mut admin, ALICE, PASSWORD);
    let versions = crate::kafka_apis::versions::advertised(&mut admin);
    let world = World::new(admin);
    let mut alice = Wire::kafka(sasl.parse().unwrap()).unwrap();
    alice.log_in(ALICE, PASSWORD);
    let heading = std::fs::read_to_string(dir.path().join("heading")).unwrap();
    std::fs::write(VERSIONS, heading.clone() + &versions).unwrap();
    std::fs::write(ANSWERS, heading + &run(world, alice)).unwrap();
}
