//! Share groups on real brokers, and their state machines in a simulator.
#![cfg(feature = "cli")]

mod accounting;
mod balance;
mod delivery;
mod failures;
mod groups;
mod like_kafka;
mod member;
mod redrives;
mod retention;
mod security;
mod simulator;
mod tools;
mod waiting;
mod workers;

use std::process::Command;

use klamm::model::{ErrorCode, Timestamp};
use klamm::record::{BatchBuilder, Codec, Header, ProducerStamp};
use klamm_harness::binary::klamm;
use klamm_harness::http::{get, http_address};
use klamm_harness::process::Process;
use klamm_harness::{Broker, Setup};
use member::Member;

const TOPIC: &str = "jobs";
const GROUP: &str = "workers";
const DEAD_LETTERS: &str = "errors.deadletterqueue.topic.name=dlq.workers";

/// A broker with a topic of one partition, whose share group starts at the first record.
struct Queue {
    broker: Broker,
    setup: Setup,
}

fn setup() -> Setup {
    Setup::new()
        .with("groups.offsets_topic_num_partitions", 1)
        .with("transactions.state_log_num_partitions", 1)
}

impl Queue {
    fn start(group_configs: &[&str]) -> Queue {
        Queue::start_with(setup(), group_configs)
    }

    fn start_with(setup: Setup, group_configs: &[&str]) -> Queue {
        let queue = Queue {
            broker: setup.start(),
            setup,
        };
        queue.broker.connect().create_topic(TOPIC, 1, &[]);
        for config in ["share.auto.offset.reset=earliest"]
            .iter()
            .chain(group_configs)
        {
            queue.run(&format!("config set --group {GROUP} {config}"));
        }
        queue
    }

    fn crash(self) -> Queue {
        self.broker.kill();
        Queue {
            broker: self.setup.start(),
            setup: self.setup,
        }
    }

    fn join(&self, id: &str) -> Member {
        Member::join(&self.broker, id)
    }

    fn append(&self, count: usize) {
        self.broker.connect().append(TOPIC, &vec!["job"; count]);
    }

    /// Writes a compressed batch of one record.
    fn write(&self, key: &str, headers: &[(&str, &str)]) -> ErrorCode {
        let headers = Vec::from_iter(headers.iter().map(|(key, value)| Header {
            key,
            value: Some(value.as_bytes()),
        }));
        let mut batch = BatchBuilder::default();
        batch.append(
            Timestamp::now(),
            Some(key.as_bytes()),
            Some(b"job"),
            &headers,
        );
        let batch = batch.build(Codec::Lz4, ProducerStamp::NONE).unwrap();
        self.broker
            .connect()
            .produce(TOPIC, 0, -1, batch)
            .error_code
    }

    fn run(&self, line: &str) -> String {
        self.try_run(line).unwrap()
    }

    fn try_run(&self, line: &str) -> Result<String, String> {
        run(&self.broker.address.to_string(), line)
    }

    /// Waiting for its end also waits for all processes that have inherited its stderr.
    fn spawn(&self, line: &str) -> Process {
        Process::start(command(&self.broker.address.to_string(), line), false)
    }

    fn counter(&self, name: &str) -> i64 {
        let (_, metrics) = get(http_address(&self.broker), "/metrics");
        let values = metrics.lines().filter(|it| it.starts_with(name));
        values
            .map(|it| it.rsplit(' ').next().unwrap().parse::<i64>().unwrap())
            .sum()
    }

    fn described(&self) -> serde_json::Value {
        serde_json::from_str(&self.run("queue describe workers -o json")).unwrap()
    }
}

/// `klamm` with these arguments. Everything after `sh -c` is one argument.
fn command(bootstrap: &str, line: &str) -> Command {
    let (mut command, mut parts) = (klamm(), line.splitn(2, "sh -c "));
    command.args(parts.next().unwrap().split_whitespace());
    command.args(parts.flat_map(|script| ["sh", "-c", script]));
    command.env("KLAMM_BOOTSTRAP", bootstrap);
    command
}

/// The stdout of [`command`], or the stderr of its failure.
fn run(bootstrap: &str, line: &str) -> Result<String, String> {
    let output = command(bootstrap, line).output().unwrap();
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}
