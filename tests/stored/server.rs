//! [`Server`]: a single node on a fixture's directory, and clients for it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use klamm::client::Client;
use klamm_harness::node::free_address;
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::raw_producer::STATE_PARTITIONS;
use klamm_harness::wire::Wire;
use klamm_harness::{Cluster, Connect, NODES, Node, WAIT_MAX, binary};

use crate::fixture::{self, Release};
use crate::{access, bucket};

/// The data directory in a fixture's directory.
pub const DATA: &str = "data";

pub struct Server {
    /// The release that writes the fixture, or has written it.
    pub release: Release,
    pub directory: PathBuf,
    cluster: Cluster,
}

impl Server {
    /// Starts today's broker.
    pub fn start(directory: &Path, release: Release) -> Server {
        Server::start_with(directory, release, &[])
    }

    /// The node gets these environment variables, and only such settings as the release knows.
    pub fn start_with(directory: &Path, release: Release, variables: &[(&str, &str)]) -> Server {
        let path = |name| directory.join(name).display().to_string();
        let (data, url, key_file) = (path(DATA), path(bucket::DIRECTORY), path("backup.key"));
        let http = free_address();
        let mut settings = vec![("KLAMM__NODE__DATA_DIR", &*data)];
        if release >= access::SUBJECT.since {
            settings.extend([
                (STATE_PARTITIONS, "2"),
                ("KLAMM__LISTENERS__HTTP__BIND", &http),
                ("KLAMM__LISTENERS__KAFKA__AUTHENTICATION", "none,scram"),
                ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
                ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
            ]);
        }
        if release >= bucket::SUBJECT.since {
            fs::create_dir_all(&url).unwrap();
            fs::write(&key_file, bucket::BACKUP_KEY).unwrap();
            settings.extend([
                ("KLAMM__REMOTE__URL", &*url),
                ("KLAMM__REMOTE__BACKUP_KEY_FILE", &key_file),
                // The machine's own disk may be nearly full.
                ("KLAMM__REMOTE__BACKLOG_DISK_PERCENT_MAX", "100"),
            ]);
        }
        let mut cluster = Cluster::start_single(&[&settings, variables].concat()).when_active();
        cluster.node(NODES[0]).http = http.parse().unwrap();
        Server {
            release,
            directory: directory.to_owned(),
            cluster,
        }
    }

    pub fn node(&mut self) -> &mut Node {
        self.cluster.node(NODES[0])
    }

    pub fn addresses(&self) -> &Node {
        &self.cluster.nodes()[0]
    }

    /// A connection to the Kafka listener, where all releases know the harness's versions of the requests.
    pub fn wire(&self) -> Wire {
        Wire::kafka(self.addresses().kafka.parse().unwrap()).unwrap()
    }

    pub fn raw(&self) -> RawCluster {
        RawCluster::of(&self.cluster)
    }

    /// For the HTTP listener, and for topics of text.
    pub fn connect(&self) -> Connect {
        Connect::of_cluster(&self.cluster)
    }

    /// The stdout of a command of `klamm`, which must succeed.
    #[track_caller]
    pub fn run(&self, line: &str) -> String {
        // A restore keeps waiting for a partition that can't be read.
        let mut command = Command::new("timeout");
        command.args(["--verbose", &WAIT_MAX.as_secs().to_string()]);
        command.arg(binary::path()).args(line.split_whitespace());
        fixture::run(command.env("KLAMM_BOOTSTRAP", &self.addresses().address))
    }

    pub fn with_client<T>(&self, work: impl AsyncFnOnce(&Client) -> T) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let worked = async { work(&self.cluster.client().await).await };
        runtime.unwrap().block_on(worked)
    }

    /// Creates a topic that keeps its records forever, and waits until its first partition has a leader.
    pub fn create_topic(&self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let configs = [&[("retention.ms", "-1")], configs].concat();
        self.wire().create_topic(name, partitions, &configs);
        self.raw().bounds(name, 0);
    }
}
