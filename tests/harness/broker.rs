//! A config and a data directory, and brokers that run on them at free ports.

use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;

use klamm_protocol::Encoding;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::binary;
use crate::node::free_address;
use crate::process::Process;
use crate::wire::Wire;

/// The encodings of the two listeners. Both must behave the same.
pub const ENCODINGS: [Encoding; 2] = [Encoding::MessagePack, Encoding::Kafka];

const HTTP_BIND: &str = "listeners.http.bind";
const PEER_BIND: &str = "listeners.peer.bind";

/// A config and a data directory, on which one broker after the other can run.
pub struct Setup {
    pub(crate) dir: Arc<TempDir>,
    data: PathBuf,
    address: String,
    kafka: String,
    http: String,
    /// Lines of the config file.
    config: Vec<String>,
}

impl Setup {
    /// An empty data directory, free ports, and two threads for actors on every machine.
    pub fn new() -> Setup {
        let any = "127.0.0.1:0";
        Setup::listening_at(any, any, any).with("actors.arbiters", 2)
    }

    /// An empty data directory, and the default config.
    pub(crate) fn listening_at(address: &str, kafka: &str, http: &str) -> Setup {
        let dir = Arc::new(tempfile::tempdir().expect("a directory can be made"));
        Setup {
            data: dir.path().join("data"),
            dir,
            address: address.into(),
            kafka: kafka.into(),
            http: http.into(),
            config: Vec::new(),
        }
    }

    /// Adds a line to the config. `key` is its whole path, `value` is TOML.
    pub fn with(mut self, key: &str, value: impl Display) -> Setup {
        self.config.push(format!("{key} = {value}"));
        self
    }

    /// Keeps the data in this directory, which is not removed.
    pub fn with_data_in(mut self, data: &Path) -> Setup {
        self.data = data.to_owned();
        self
    }

    /// The native listener has this address.
    pub fn bound_to(mut self, address: SocketAddr) -> Setup {
        self.address = address.to_string();
        self
    }

    /// The native listener has the same port after each restart.
    pub fn with_fixed_port(mut self) -> Setup {
        self.address = free_address();
        self
    }

    pub fn data_dir(&self) -> &Path {
        &self.data
    }

    /// Starts a broker, and returns when it listens.
    pub fn start(&self) -> Broker {
        self.try_start()
            .unwrap_or_else(|log| panic!("the broker doesn't listen:\n{log}"))
    }

    /// The same. The error is the log of a broker that has ended.
    pub fn try_start(&self) -> Result<Broker, String> {
        self.try_start_by(self.command())
    }

    /// Starts a broker under `ulimit -n`.
    pub fn start_with_open_files(&self, limit: usize) -> Broker {
        self.try_start_by(self.command_with_open_files(limit))
            .unwrap()
    }

    pub fn command_with_open_files(&self, limit: usize) -> Command {
        let (broker, mut shell) = (self.command(), Command::new("sh"));
        shell.args(["-c", &format!("ulimit -n {limit} && exec \"$@\""), "sh"]);
        shell.arg(broker.get_program()).args(broker.get_args());
        for (name, value) in broker.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        shell
    }

    /// [`Self::try_start`] with a changed [`Self::command`].
    pub fn try_start_by(&self, command: Command) -> Result<Broker, String> {
        let process = Process::start(command, false);
        let line = process
            .try_wait_for_log(" listens on ")
            .ok_or_else(|| process.log())?;
        // "… listens on ADDRESS for Klamm's own clients, on ADDRESS for Kafka's clients, data in …"
        let mut addresses = line.split(" on ").skip(1);
        let mut address = || addresses.next()?.split(' ').next()?.parse().ok();
        Ok(Broker {
            address: address().expect("the log names the native listener"),
            kafka: address().unwrap_or_else(|| ([0, 0, 0, 0], 0).into()),
            process,
            _dir: self.dir.clone(),
        })
    }

    /// Starts a broker that is expected to end before it listens. Returns its exit status and its log.
    pub fn start_fails(&self) -> (ExitStatus, String) {
        let mut process = Process::start(self.command(), false);
        (process.wait(), process.log())
    }

    /// Writes the config file, and returns the command that starts a broker with it.
    pub fn command(&self) -> Command {
        self.command_of(&binary::path())
    }

    /// The same for another binary.
    pub(crate) fn command_of(&self, program: &Path) -> Command {
        let config = self.dir.path().join("klamm.toml");
        let mut lines = vec![
            format!("node.data_dir = {:?}", self.data),
            format!("listeners.native.bind = {:?}", self.address),
            format!("listeners.kafka.bind = {:?}", self.kafka),
        ];
        lines.extend(self.config.iter().cloned());
        // An earlier build may not know it.
        if program == binary::path() && !lines.iter().any(|line| line.starts_with(HTTP_BIND)) {
            lines.push(format!("{HTTP_BIND} = {:?}", self.http));
        }
        if !lines.iter().any(|line| line.starts_with(PEER_BIND)) {
            lines.push(format!("{PEER_BIND} = '127.0.0.1:0'"));
        }
        std::fs::write(&config, lines.join("\n")).expect("a file can be written");
        let mut command = Command::new(program);
        command.arg("server").arg("--config").arg(&config);
        command.current_dir(self.dir.path());
        command.stdout(Stdio::null()).env_remove("RUST_LOG");
        command
    }
}

impl Default for Setup {
    fn default() -> Setup {
        Setup::new()
    }
}

/// A running broker. It is killed when it is dropped.
pub struct Broker {
    process: Process,
    /// The native listener's.
    pub address: SocketAddr,
    /// The Kafka listener's; port 0 if that is disabled.
    pub kafka: SocketAddr,
    /// Keeps the data while the broker runs.
    _dir: Arc<TempDir>,
}

impl Broker {
    /// A connection to the native listener, after the greeting.
    pub fn connect(&self) -> Wire {
        Wire::connect(self.address).unwrap_or_else(|error| panic!("{error}\n{}", self.log()))
    }

    /// A connection to the Kafka listener.
    pub fn connect_kafka(&self) -> Wire {
        Wire::kafka(self.kafka).unwrap_or_else(|error| panic!("{error}\n{}", self.log()))
    }

    /// A connection to the listener with this encoding, ready for any request.
    pub fn connect_as(&self, encoding: Encoding) -> Wire {
        match encoding {
            Encoding::MessagePack => self.connect(),
            Encoding::Kafka => self.connect_kafka(),
        }
    }

    /// `kill -9`. Returns when the process is gone.
    pub fn kill(mut self) {
        self.process.kill();
    }

    /// SIGTERM, and an orderly end.
    pub fn stop(mut self) {
        self.signal(Signal::TERM);
        let status = self.wait();
        assert!(status.success(), "{status}\n{}", self.log());
    }
}

impl Deref for Broker {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl DerefMut for Broker {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}
