//! Temporary Klamm brokers and clusters for tests, on free ports.
//!
//! This is a thin layer over `klamm dev`, so it needs the `klamm` binary: in the variable `KLAMM`, or on the path.
//!
//! ```no_run
//! let cluster = klamm_dev::Cluster::builder().nodes(3).start()?;
//! cluster.run(&["topic", "create", "orders"])?;
//! println!("Kafka clients connect to {}", cluster.addresses().bootstrap_servers);
//!
//! let leader = cluster.leader("orders", 0)?;
//! cluster.kill(leader)?;
//! cluster.restart(leader)?;
//! # std::io::Result::Ok(())
//! ```

mod addresses;

use std::env;
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

use rustix::process::{Pid, Signal, kill_process};

pub use addresses::{Addresses, LOGIN_VARIABLES, Node};

/// The options of a [`Cluster`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    binary: PathBuf,
    nodes: u8,
    settings: Vec<String>,
}

impl Builder {
    /// Uses this `klamm` binary.
    pub fn binary(mut self, path: impl Into<PathBuf>) -> Builder {
        self.binary = path.into();
        self
    }

    /// The number of nodes. The default is one.
    pub fn nodes(mut self, count: u8) -> Builder {
        self.nodes = count;
        self
    }

    /// Changes a key of the config file, such as `topics.num_partitions`, on all nodes.
    pub fn set(mut self, key: &str, value: impl ToString) -> Builder {
        self.settings
            .push(format!("--set={key}={}", value.to_string()));
        self
    }

    /// Also serves Kafka's clients at `bind`, such as `0.0.0.0:9092`, and tells them to use the host `advertised`. Each
    /// further node takes the next port.
    pub fn kafka_address(mut self, bind: &str, advertised: &str) -> Builder {
        self.settings.push(format!("--kafka-address={bind}"));
        self.settings.push(format!("--advertise={advertised}"));
        self
    }

    /// Returns when all nodes serve clients.
    pub fn start(self) -> io::Result<Cluster> {
        let Builder {
            binary,
            nodes,
            settings,
        } = self;
        let spawned = Command::new(&binary)
            .args(["dev", "--output=json", &format!("--nodes={nodes}")])
            .args(settings)
            // It outlives a signal to the test's process group, and then cleans up.
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut process = spawned.map_err(|error| {
            let hint = "Put klamm on the path, or set KLAMM";
            io::Error::new(
                error.kind(),
                format!("can't start {}: {error}. {hint}", binary.display()),
            )
        })?;
        let mut line = String::new();
        BufReader::new(process.stdout.take().expect("it is piped")).read_line(&mut line)?;
        if line.is_empty() {
            return Err(failure(&process.wait_with_output()?));
        }
        Ok(Cluster {
            binary,
            _process: Process(process),
            addresses: serde_json::from_str(&line)?,
        })
    }
}

/// One or more running nodes, with IDs from 1. Dropping it ends them, and removes their data.
#[derive(Debug)]
pub struct Cluster {
    binary: PathBuf,
    addresses: Addresses,
    _process: Process,
}

impl Cluster {
    /// Starts a single broker.
    pub fn start() -> io::Result<Cluster> {
        Cluster::builder().start()
    }

    /// For more nodes, or other settings.
    pub fn builder() -> Builder {
        Builder {
            binary: env::var_os("KLAMM")
                .filter(|it| !it.is_empty())
                .unwrap_or("klamm".into())
                .into(),
            nodes: 1,
            settings: Vec::new(),
        }
    }

    /// Where clients connect.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Runs `klamm` with these arguments against the cluster, and returns its output.
    pub fn run(&self, arguments: &[&str]) -> io::Result<String> {
        let output = self
            .addresses
            .apply_to(&mut Command::new(&self.binary))
            .args(arguments)
            .output()?;
        match output.status.success() {
            true => String::from_utf8(output.stdout).map_err(io::Error::other),
            false => Err(failure(&output)),
        }
    }

    /// Waits until a running node leads the partition, and returns its ID.
    pub fn leader(&self, topic: &str, partition: i32) -> io::Result<i32> {
        let id = self.run(&["dev", "leader", "--", topic, &partition.to_string()])?;
        id.trim().parse().map_err(io::Error::other)
    }

    /// Ends the node with SIGKILL. It keeps its data and its ports.
    pub fn kill(&self, node: i32) -> io::Result<()> {
        self.control("kill", node)
    }

    /// Freezes the node. Its connections stay open, but it answers nothing.
    pub fn pause(&self, node: i32) -> io::Result<()> {
        self.control("pause", node)
    }

    /// Lets a paused node continue.
    pub fn resume(&self, node: i32) -> io::Result<()> {
        self.control("resume", node)
    }

    /// Shuts the node down if it is running, and starts it. Given a majority, this waits until the node is in sync.
    pub fn restart(&self, node: i32) -> io::Result<()> {
        self.control("restart", node)
    }

    fn control(&self, action: &str, node: i32) -> io::Result<()> {
        self.run(&["dev", action, &node.to_string()]).map(drop)
    }
}

/// `klamm dev`, until this is dropped.
#[derive(Debug)]
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // These fail only if it has ended already.
        _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        if let Some(Ok(warnings)) = self.0.stderr.take().map(io::read_to_string) {
            eprint!("{warnings}");
        }
        _ = self.0.wait();
    }
}

fn failure(output: &Output) -> io::Error {
    let message = String::from_utf8_lossy(&output.stderr);
    io::Error::other(format!("{} ({})", message.trim(), output.status))
}
