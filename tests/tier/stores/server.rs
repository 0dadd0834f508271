//! [`Server`]: a store for one test, started by its script in this folder.

use std::fs::{self, File};
use std::net::TcpListener;
use std::process::{Child, Command};

use tempfile::TempDir;

use crate::poll;

/// How a store is started.
pub struct Program {
    script: &'static str,
    port_count: usize,
    /// What its log says when it listens.
    ready: &'static str,
}

pub const AZURITE: Program = Program {
    script: "azurite.sh",
    port_count: 1,
    ready: "successfully listens",
};
pub const RCLONE: Program = Program {
    script: "rclone.sh",
    port_count: 1,
    ready: "Starting s3 server",
};
pub const SEAWEEDFS: Program = Program {
    script: "seaweedfs.sh",
    port_count: 8,
    ready: "Start Seaweed S3 API Server",
};

impl Program {
    fn command(&self, action: &str) -> Command {
        let root = env!("CARGO_MANIFEST_DIR");
        let mut command = Command::new(format!("{root}/tests/tier/stores/{}", self.script));
        command.arg(action);
        command
    }
}

/// A server on loopback with the bucket `archive`. It ends when it is dropped.
pub struct Server {
    process: Child,
    /// The first is the port of the store's API.
    ports: Vec<String>,
    directory: TempDir,
}

impl Server {
    /// Tries again if the server ends, since a port may have been taken.
    pub fn start(program: &Program) -> Server {
        assert!(program.command("install").status().unwrap().success());
        let mut server = Server::launch(program);
        let read_log = || {
            let log = fs::read_to_string(server.directory.path().join("server.log")).unwrap();
            if server.process.try_wait().unwrap().is_some() {
                server = Server::launch(program);
                return Err(log);
            }
            Ok(log)
        };
        poll(read_log, |log| {
            log.as_ref().is_ok_and(|log| log.contains(program.ready))
        })
        .unwrap();
        let mut prepare = program.command("prepare");
        prepare.arg(&server.ports[0]);
        poll(
            || prepare.output().unwrap(),
            |output| output.status.success(),
        );
        server
    }

    fn launch(program: &Program) -> Server {
        let bind = |_| TcpListener::bind("127.0.0.1:0").unwrap();
        let listeners = Vec::from_iter((0..program.port_count).map(bind));
        let port_of = |listener: TcpListener| listener.local_addr().unwrap().port().to_string();
        let ports = Vec::from_iter(listeners.into_iter().map(port_of));
        let directory = tempfile::tempdir().unwrap();
        let log = File::create(directory.path().join("server.log")).unwrap();
        let mut command = program.command("run");
        command.arg(directory.path()).args(&ports);
        command.stdout(log.try_clone().unwrap()).stderr(log);
        Server {
            process: command.spawn().unwrap(),
            ports,
            directory,
        }
    }

    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.ports[0])
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
        // SeaweedFS has no option for the place of these sockets.
        let grpc_ports = self.ports.iter().skip(1).step_by(2);
        for (part, port) in ["s3", "filer", "volume", "master"].iter().zip(grpc_ports) {
            _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{port}.sock"));
        }
    }
}
