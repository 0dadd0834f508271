//! The same share requests get the same answers from Klamm as from Apache Kafka.
//!
//! Each step in `like_kafka.txt` is `REQUEST -> KAFKA'S ANSWER`. Where `docs/reference/kafka.md` lists a difference,
//! `| Klamm: ITS ANSWER` follows. `cargo test --test queues -- --ignored write_the_answers_of_apache_kafka` writes Kafka's
//! answers anew, and needs Java.

mod scenario;
mod step;

use std::fs::read_to_string;
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::time::Duration;

use klamm_harness::eventually;
use klamm_harness::node::free_address;
use klamm_harness::process::Process;

use scenario::Scenario;
use step::Step;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/queues/like_kafka.txt");
const DIFFERENCE: &str = " | Klamm: ";
/// Kafka does some of a request's work after its answer, and gives no sign when that is done.
const KAFKA_PAUSE: Duration = Duration::from_millis(100);

const START_KAFKA: &str = r##"
kafka_pom=benches/pom.xml
. tests/kafka/apache.sh
bring_kafka && format_kafka "$1" 1 "1@$2" "$3" 1 || exit
cat >>"$1/server.properties" <<END
offsets.topic.num.partitions=1
share.coordinator.state.topic.num.partitions=1
group.share.assignment.interval.ms=0
END
echo "# The answers of Apache Kafka $kafka_version. See like_kafka.rs." >"$1/heading"
exec java -Xmx512M -XX:TieredStopAtLevel=1 -cp "$kafka_lib/*" kafka.Kafka "$1/server.properties"
"##;

/// Calls `step` with each request, Kafka's answer and Klamm's if it differs. Returns the script with what that has returned.
fn run(
    address: SocketAddr,
    mut step: impl FnMut(&mut Scenario, &str, &str, Option<&str>) -> String,
) -> String {
    let (mut scenario, mut text) = (None, String::new());
    for line in read_to_string(SCRIPT).unwrap().lines().skip(1) {
        if let Some(name) = line.strip_prefix("== ") {
            scenario = Some(Scenario::new(address, name));
        }
        let Some((request, answers)) = line.split_once(" ->") else {
            text += &format!("{line}\n");
            continue;
        };
        let (kafka, difference) =
            answers.split_at(answers.find(DIFFERENCE).unwrap_or(answers.len()));
        let answer = step(
            scenario.as_mut().unwrap(),
            request,
            kafka.trim(),
            difference.strip_prefix(DIFFERENCE),
        );
        text += &format!("{request} -> {answer}{difference}\n");
    }
    text
}

#[test]
fn the_answers_are_those_of_apache_kafka() {
    let setup = crate::setup();
    let (broker, mut differences) = (setup.start(), String::new());
    run(broker.kafka, |scenario, request, kafka, klamm| {
        let expected = klamm.unwrap_or(kafka);
        let wait_ms = if expected.contains("acquired") {
            10_000
        } else {
            0
        };
        let answer = scenario.ask(Step(request), wait_ms);
        if answer != expected {
            differences += &format!(
                "{}: {request} -> {expected}{DIFFERENCE}{answer}\n",
                scenario.name
            );
        }
        answer
    });
    assert!(differences.is_empty(), "\n{differences}");
}

#[test]
#[ignore = "starts Apache Kafka, and writes a file of the repository"]
fn write_the_answers_of_apache_kafka() {
    let dir = tempfile::tempdir().unwrap();
    let [controller, address] = [(); 2].map(|()| free_address());
    let mut command = Command::new("bash");
    command.args(["-c", START_KAFKA, "kafka"]).arg(dir.path());
    command.args([&controller, &address]).stdout(Stdio::null());
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    let mut kafka = Process::start(command, true);
    eventually("Kafka listens", || {
        assert!(kafka.is_running(), "Kafka has ended");
        TcpStream::connect(&address).is_ok()
    });
    let answers = run(address.parse().unwrap(), |scenario, request, _, _| {
        std::thread::sleep(KAFKA_PAUSE);
        scenario.ask(Step(request), 1_000)
    });
    let heading = read_to_string(dir.path().join("heading")).unwrap();
    std::fs::write(SCRIPT, heading + &answers).unwrap();
}
