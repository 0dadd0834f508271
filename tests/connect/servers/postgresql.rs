//! A PostgreSQL server for one test, started by `postgresql.sh`. The tests of `klamm-connectors` use this file too.

#![allow(dead_code, reason = "each test program uses a part of it")]

use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A server on loopback with `wal_level = logical` and the database `postgres`. It ends when it is dropped.
pub struct PostgreSql {
    directory: TempDir,
    port: u16,
    process: Option<Child>,
}

impl PostgreSql {
    /// The superuser.
    pub const USER: &str = "postgres";
    /// The superuser's password.
    pub const PASSWORD: &str = "secret";

    /// Starts a new server, and waits until it accepts connections.
    pub fn start() -> PostgreSql {
        let directory = tempfile::tempdir().unwrap();
        assert!(
            script()
                .arg("init")
                .arg(directory.path())
                .status()
                .unwrap()
                .success()
        );
        let mut server = PostgreSql {
            directory,
            port: 0,
            process: None,
        };
        server.launch(|| {
            TcpListener::bind("127.0.0.1:0")
                .unwrap()
                .local_addr()
                .unwrap()
                .port()
        });
        server
    }

    /// The port on 127.0.0.1, which stays the same across restarts.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// For libpq, with the superuser's login.
    pub fn connection_string(&self) -> String {
        format!(
            "host=127.0.0.1 port={} user={} password={}",
            self.port,
            Self::USER,
            Self::PASSWORD
        )
    }

    /// The data directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Writes a file of the data directory, for the next start.
    pub fn write(&self, name: &str, contents: &str) {
        let mut options = File::options();
        let file = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(self.directory().join(name));
        file.unwrap().write_all(contents.as_bytes()).unwrap();
    }

    /// Runs statements with psql, each in a transaction of its own unless they begin one. Returns a line for each row,
    /// with `|` between the columns. Panics if one fails.
    pub fn sql(&self, statements: &str) -> String {
        let mut input = tempfile::NamedTempFile::new().unwrap();
        input.write_all(statements.as_bytes()).unwrap();
        let output = self
            .psql()
            .arg("--file")
            .arg(input.path())
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap().trim_end().into()
    }

    /// psql, logged in as the superuser.
    pub fn psql(&self) -> Command {
        let mut command = script();
        command.arg("psql").arg(self.port.to_string());
        command
    }

    /// Ends all processes of the server with SIGKILL.
    pub fn kill(&mut self) {
        let Some(mut process) = self.process.take() else {
            return;
        };
        let id = process.id().to_string();
        signal("STOP", &id);
        signal(
            "KILL",
            &fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap(),
        );
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Shuts the server down in the ordinary way, unless it has been killed, and starts it again.
    pub fn restart(&mut self) {
        self.stop("INT");
        let port = self.port;
        self.launch(|| port);
    }

    /// Copies the data directory while the server is shut down.
    pub fn back_up(&mut self) -> TempDir {
        let backup = tempfile::tempdir().unwrap();
        self.stop("INT");
        copy(self.directory(), backup.path());
        self.restart();
        backup
    }

    /// Starts from such a copy, which keeps its timeline and its replication slots.
    pub fn restore(&mut self, backup: &TempDir) {
        self.stop("QUIT");
        fs::remove_dir_all(self.directory()).unwrap();
        copy(backup.path(), self.directory());
        self.restart();
    }

    fn stop(&mut self, how: &str) {
        if let Some(mut process) = self.process.take() {
            signal(how, &process.id().to_string());
            process.wait().unwrap();
        }
    }

    /// Tries again if the server ends, since the port may be taken and killed processes may still hold its memory.
    fn launch(&mut self, port: impl Fn() -> u16) {
        let (began, log) = (Instant::now(), self.directory().join("server.log"));
        loop {
            if self
                .process
                .as_mut()
                .is_none_or(|it| it.try_wait().unwrap().is_some())
            {
                self.port = port();
                let mut command = script();
                command
                    .arg("run")
                    .arg(self.directory())
                    .arg(self.port.to_string());
                self.process = Some(
                    command
                        .stdout(Stdio::null())
                        .stderr(File::create(&log).unwrap())
                        .spawn()
                        .unwrap(),
                );
            }
            thread::sleep(Duration::from_millis(20));
            let log = fs::read_to_string(&log).unwrap();
            if log.contains("ready to accept connections") {
                return;
            }
            assert!(
                began.elapsed() < START_TIMEOUT,
                "PostgreSQL doesn't start: {log}"
            );
        }
    }
}

impl Drop for PostgreSql {
    fn drop(&mut self) {
        self.stop("QUIT");
    }
}

/// A file of the repository, from the directory of any of its packages.
pub fn repository_file(path: &str) -> PathBuf {
    let mut candidates = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .map(|it| it.join(path));
    candidates.find(|it| it.exists()).expect(path)
}

fn script() -> Command {
    Command::new(repository_file("tests/connect/servers/postgresql.sh"))
}

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-RT").args([from, to]).status();
    assert!(status.unwrap().success());
}

/// Some of the processes may have ended already.
fn signal(name: &str, ids: &str) {
    let mut kill = Command::new("bash");
    kill.args(["-c", &format!("kill -{name} {ids}")])
        .stderr(Stdio::null())
        .status()
        .unwrap();
}
