//! A broker that keeps its addresses when it restarts.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use klamm_model::PartitionId;
use rustix::process::Signal;

use crate::Wait;
use crate::binary;
use crate::broker::Setup;
use crate::log_files;
use crate::process::Process;

/// A broker with fixed addresses and its own data directory. It is killed when it is dropped. Warnings that it logs
/// go to the test's stderr.
pub struct Node {
    /// The native listener's.
    pub address: String,
    /// The Kafka listener's.
    pub kafka: String,
    /// The HTTP listener's.
    pub http: SocketAddr,
    /// Dropped before `setup`, so that the broker ends before its directory is removed.
    process: Process,
    setup: Setup,
    /// Variables of its environment.
    settings: Vec<(String, String)>,
}

impl Node {
    /// Starts a broker, and returns when it listens.
    pub fn start() -> Node {
        Node::start_with(&[])
    }

    /// The same with these environment variables, `KLAMM__…`.
    pub fn start_with(settings: &[(&str, &str)]) -> Node {
        let mut node = Node::launch_with(settings);
        node.await_listening();
        node
    }

    /// The same, but returns at once: a node of a cluster may listen only when others run too.
    pub fn launch_with(settings: &[(&str, &str)]) -> Node {
        let (address, kafka, http) = (free_address(), free_address(), free_address());
        let setup = Setup::listening_at(&address, &kafka, &http);
        let settings = [&[("RUST_LOG", "warn")], settings].concat();
        let settings = settings.iter();
        let settings = settings.map(|(key, value)| (key.to_string(), value.to_string()));
        let settings: Vec<_> = settings.collect();
        Node {
            process: launch(&setup, &settings),
            address,
            kafka,
            http: http.parse().expect("it is an address"),
            setup,
            settings,
        }
    }

    /// Changes these environment variables from the next start on.
    pub fn configure(&mut self, settings: &[(&str, &str)]) {
        for (key, value) in settings {
            self.unset(key);
            self.settings.push((key.to_string(), value.to_string()));
        }
    }

    /// Leaves this environment variable out from the next start on.
    pub fn unset(&mut self, key: &str) {
        self.settings.retain(|(name, _)| name != key);
    }

    /// Starts a node that has ended, and returns when it listens.
    pub fn restart(&mut self) {
        self.launch();
        self.await_listening();
    }

    /// Starts a node that has ended, and returns at once.
    pub fn launch(&mut self) {
        self.process = launch(&self.setup, &self.settings);
    }

    pub fn await_listening(&mut self) {
        let wait = Wait::begin();
        for address in [&self.address, &self.kafka] {
            while TcpStream::connect(address).is_err() {
                assert!(self.process.is_running(), "the broker has ended");
                wait.pause("the broker doesn't listen");
            }
        }
    }

    pub fn kill_and_restart(&mut self) {
        self.kill();
        self.restart();
    }

    /// SIGTERM. Returns when the process is gone.
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        self.wait();
    }

    /// Whether it has stopped in good order, and noted that on its disk.
    pub fn has_stopped_cleanly(&self) -> bool {
        self.data_dir().join("clean-shutdown").exists()
    }

    pub fn data_dir(&self) -> &Path {
        self.setup.data_dir()
    }

    /// Removes all its data. The node must not run.
    pub fn wipe(&mut self) {
        std::fs::remove_dir_all(self.data_dir()).expect("it has data");
    }

    /// Leaves the data on disk when the test ends, for a look at them. Returns where.
    pub(crate) fn keep_data(&mut self) -> PathBuf {
        let dir = Arc::get_mut(&mut self.setup.dir).expect("nobody else uses it");
        dir.disable_cleanup(true);
        self.data_dir().to_owned()
    }

    /// The size of all logs.
    pub fn logs_bytes(&self) -> u64 {
        log_files::size(&self.data_dir().join("logs"))
    }

    /// The directory of a partition's log.
    pub fn log_dir(&self, partition: PartitionId) -> PathBuf {
        self.data_dir().join("logs").join(partition.to_string())
    }

    /// The logs of the partitions with this number, one for each topic.
    pub fn logs_of_partition(&self, partition: i32) -> Vec<PathBuf> {
        log_files::logs_of_partition(self.data_dir(), partition)
    }
}

impl Deref for Node {
    type Target = Process;

    fn deref(&self) -> &Process {
        &self.process
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Process {
        &mut self.process
    }
}

fn launch(setup: &Setup, settings: &[(String, String)]) -> Process {
    let other = settings.iter().find(|(key, _)| key == binary::OVERRIDE);
    let binary = other.map_or_else(binary::path, |(_, path)| path.into());
    let mut command = setup.command_of(&binary);
    command.envs(settings.iter().map(|(key, value)| (key, value)));
    Process::start(command, true)
}

/// An address that stays free while the node that has it is down: its port is below those that the system gives
/// out, and no other caller gets it.
pub fn free_address() -> String {
    const PORTS: u16 = 12_000;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Far apart for test programs that start one after the other.
    let first = (std::process::id().wrapping_mul(4_583) % u32::from(PORTS)) as u16;
    for _ in 0..PORTS {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let port = 20_000 + first.wrapping_add(number) % PORTS;
        let address = SocketAddr::from(([127, 0, 0, 1], port));
        if TcpListener::bind(address).is_ok() {
            return address.to_string();
        }
    }
    panic!("no port is free");
}
