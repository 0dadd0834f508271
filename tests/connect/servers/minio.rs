//! A MinIO server for one test, started by `minio.sh`. The tests of `klamm-connectors` use this file too.

#![allow(dead_code, reason = "each test program uses a part of it")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A server on loopback with one bucket. It ends when it is dropped.
pub struct Minio {
    directory: TempDir,
    port: u16,
    region: Option<&'static str>,
    process: Option<Child>,
}

impl Minio {
    /// Starts a new server, and waits until it serves requests.
    pub fn start() -> Minio {
        Minio::start_in(None)
    }

    /// Likewise, and with a region the server refuses requests that are signed for another.
    pub fn start_in(region: Option<&'static str>) -> Minio {
        assert!(script().arg("install").status().unwrap().success());
        let mut server = Minio {
            directory: tempfile::tempdir().unwrap(),
            port: 0,
            region,
            process: None,
        };
        server.launch(|| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            listener.local_addr().unwrap().port()
        });
        server
    }

    /// The keys with which the S3 sink reaches the bucket.
    pub fn config(&self) -> [(&'static str, String); 4] {
        [
            ("store.url", format!("http://127.0.0.1:{}", self.port)),
            ("s3.bucket.name", "archive".into()),
            ("aws.access.key.id", "klamm".into()),
            ("aws.secret.access.key", "klamm-secret".into()),
        ]
    }

    /// For each path that begins with the prefix, the file's `records` and `encryption`.
    pub fn files(&self, prefix: &str) -> BTreeMap<String, Value> {
        let port = self.port.to_string();
        let output = script().args(["read", &port, prefix]).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{errors}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    /// Ends the server with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Kills the server if it runs, and starts it again on the same port.
    pub fn restart(&mut self) {
        self.kill();
        let port = self.port;
        self.launch(|| port);
    }

    /// Tries again if another test has taken the port.
    fn launch(&mut self, port: impl Fn() -> u16) {
        let (began, log) = (Instant::now(), self.directory.path().join("server.log"));
        loop {
            if (self.process.as_mut()).is_none_or(|it| it.try_wait().unwrap().is_some()) {
                self.port = port();
                let (mut command, output) = (script(), File::create(&log).unwrap());
                command
                    .arg("run")
                    .arg(self.directory.path())
                    .arg(self.port.to_string())
                    .envs(self.region.map(|region| ("MINIO_SITE_REGION", region)));
                command.stdout(output.try_clone().unwrap()).stderr(output);
                self.process = Some(command.spawn().unwrap());
            }
            thread::sleep(Duration::from_millis(20));
            let log = fs::read_to_string(&log).unwrap();
            // The server ends if the port was taken before its start. If that happens during its start, it still prints the address.
            if log.contains("Unable to listen") {
                self.kill();
            } else if log.contains("API: http://")
                && TcpStream::connect(("127.0.0.1", self.port)).is_ok()
            {
                return;
            }
            assert!(
                began.elapsed() < START_TIMEOUT,
                "MinIO doesn't start: {log}"
            );
        }
    }
}

impl Drop for Minio {
    fn drop(&mut self) {
        self.kill();
    }
}

fn script() -> Command {
    let directories = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let mut candidates = directories.map(|it| it.join("tests/connect/servers/minio.sh"));
    Command::new(candidates.find(|it| it.exists()).unwrap())
}
