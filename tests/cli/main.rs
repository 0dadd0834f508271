//! The command line against a broker, both real processes.

#![cfg(feature = "cli")]

use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use klamm_harness::Setup;
use klamm_harness::binary::klamm;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

mod access;
mod apply;
mod cluster;
mod config;
mod consume;
mod dev;
mod errors;
mod escaping;
mod export;
mod fault;
mod groups;
mod join;
mod kafka_config;
mod keys;
mod log;
mod overview;
mod perf;
mod produce;
mod quotas;
mod schemas;
mod security;
mod selecting;
mod stored;
mod topics;
mod transactions;

/// A running broker, and the command line that talks to it.
struct Broker {
    process: klamm_harness::Broker,
    address: String,
}

impl Broker {
    fn start(data_dir: &Path) -> Broker {
        Broker::start_at(data_dir, "127.0.0.1:0")
    }

    fn start_at(data_dir: &Path, address: &str) -> Broker {
        let process = setup(data_dir, address).start();
        let address = process.address.to_string();
        Broker { process, address }
    }

    fn klamm(&self, args: &[&str]) -> Command {
        let mut command = klamm();
        command.args(args).env("KLAMM_BOOTSTRAP", &self.address);
        command
    }

    fn run(&self, args: &[&str]) -> Output {
        self.klamm(args).output().unwrap()
    }

    /// Its stdout; it must succeed.
    fn stdout(&self, args: &[&str]) -> Vec<u8> {
        let output = self.run(args);
        assert!(
            output.status.success(),
            "klamm {args:?}: {}",
            stderr(&output)
        );
        output.stdout
    }

    /// Its stdout as text. The arguments are separated by spaces.
    fn output_of(&self, line: &str) -> String {
        String::from_utf8(self.stdout(&Vec::from_iter(line.split(' ')))).unwrap()
    }

    fn json(&self, args: &[&str]) -> Value {
        let stdout = self.stdout(args);
        serde_json::from_slice(&stdout)
            .unwrap_or_else(|error| panic!("klamm {args:?}: {error}: {stdout:?}"))
    }

    /// The one line on stderr of a command that fails with exit code 1.
    fn failure(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(!output.status.success(), "klamm {args:?} succeeds");
        failure(&output)
    }

    fn produce(&self, topic: &str, bytes: &[u8], args: &[&str]) -> Output {
        let mut producer = self
            .klamm(&[&["produce", topic], args].concat())
            .stdin(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        producer.stdin.take().unwrap().write_all(bytes).unwrap();
        producer.wait_with_output().unwrap()
    }

    fn kill(&mut self) {
        self.process.signal(Signal::KILL);
        self.process.wait();
    }
}

fn setup(data_dir: &Path, address: &str) -> Setup {
    let setup = Setup::new().with_data_in(data_dir);
    let setup = setup.bound_to(address.parse().unwrap());
    let setup = setup.with("listeners.kafka.enabled", false);
    let setup = setup.with("transactions.state_log_num_partitions", 2);
    setup.with("groups.initial_rebalance_delay_ms", 0)
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn failure(output: &Output) -> String {
    let message = stderr(output);
    assert_eq!(output.status.code(), Some(1), "{message}");
    assert!(message.starts_with("klamm: "), "{message}");
    assert_eq!(message.lines().count(), 1, "{message}");
    message
}

fn data_dir() -> TempDir {
    tempfile::tempdir().unwrap()
}

/// What the command shows on a pseudo-terminal of 20 rows and 70 columns, which util-linux's `script` provides.
fn on_terminal(broker: &Broker, arguments: &str) -> String {
    let command = format!("stty rows 20 columns 70; \"$KLAMM\" {arguments}");
    let output = Command::new("script")
        .args(["--quiet", "--command", &command, "/dev/null"])
        .env("KLAMM", klamm().get_program())
        .env("KLAMM_BOOTSTRAP", &broker.address)
        .env("NO_COLOR", "1")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    String::from_utf8_lossy(&output.stdout).replace("\r\n", "\n")
}
