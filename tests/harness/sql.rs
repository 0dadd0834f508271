//! Runs `klamm sql` and its workers, as a user does.

use std::io::{Seek, Write};
use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::process::Process;
use crate::{WAIT_MAX, binary};

/// A wait may span several rebalances and restorations, and each of its attempts starts a large program.
pub const PATIENCE: Duration = WAIT_MAX.saturating_mul(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub fn klamm_sql() -> PathBuf {
    let beside = || binary::built().with_file_name("klamm-sql");
    let path = env::var_os("KLAMM_SQL").map_or_else(beside, PathBuf::from);
    path.canonicalize().expect("klamm-sql has been built")
}

pub struct User {
    pub home: TempDir,
    bootstrap: String,
    registry: String,
}

impl User {
    pub fn new(bootstrap: &str, registry: &str) -> User {
        User {
            home: TempDir::new().unwrap(),
            bootstrap: bootstrap.into(),
            registry: registry.into(),
        }
    }

    /// The program gets nothing of the developer's settings. It logs in if the home has the directory `profile`.
    pub fn command(&self, program: impl Into<PathBuf>) -> Command {
        let mut command = Command::new(program.into());
        let profile = self.home.path().join("profile");
        command
            .current_dir(&self.home)
            .env_clear()
            .envs(env::var_os("PATH").map(|path| ("PATH", path)))
            .envs(["HOME", "TMPDIR"].map(|name| (name, self.home.path())))
            .envs(
                profile
                    .exists()
                    .then_some(("KLAMM_CLIENT_PROFILE", profile)),
            )
            .env("KLAMM", binary::path())
            .env("KLAMM_SQL", klamm_sql())
            .env("KLAMM_BOOTSTRAP", &self.bootstrap)
            .env("KLAMM_REGISTRY", &self.registry);
        command
    }

    pub fn addresses(&self) -> [&str; 4] {
        ["--bootstrap", &self.bootstrap, "--registry", &self.registry]
    }

    pub fn write_file(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }

    /// Runs any command of `klamm`.
    pub fn klamm(&self, arguments: &[&str], input: &str) -> Ended {
        let mut stdin = tempfile::tempfile().unwrap();
        stdin.write_all(input.as_bytes()).unwrap();
        stdin.rewind().unwrap();
        let mut command = self.command("timeout");
        command
            .args(["--signal=KILL", &PATIENCE.as_secs().to_string()])
            .arg(binary::path());
        Ended(command.args(arguments).stdin(stdin).output().unwrap())
    }

    pub fn sql(&self, arguments: &[&str]) -> Ended {
        self.klamm(&[&["sql"], arguments, &self.addresses()].concat(), "")
    }

    #[track_caller]
    pub fn run(&self, statements: &str) -> String {
        self.sql(&[statements]).stdout()
    }

    /// The result's lines of CSV, without the header.
    #[track_caller]
    pub fn rows(&self, query: &str) -> Vec<String> {
        self.csv(&[query]).rows()
    }

    pub fn csv(&self, arguments: &[&str]) -> Ended {
        self.sql(&[arguments, &["--output", "csv"]].concat())
    }

    #[track_caller]
    pub fn objects(&self, query: &str) -> Vec<Value> {
        self.sql(&[query, "--output", "json"]).objects()
    }

    #[track_caller]
    pub fn await_rows(&self, query: &str, expected: &[&str]) {
        retry(|| match self.rows(query) {
            rows if rows == expected => Ok(()),
            rows => Err(format!(
                "{query} gives {rows:?} instead of {expected:?}\n{}",
                self.run("SHOW QUERIES")
            )),
        });
    }

    /// Waits until a row of `SHOW QUERIES` has these fields, and returns it.
    #[track_caller]
    pub fn await_status(&self, fields: Value) -> Value {
        let matches = |row: &&Value| {
            fields
                .as_object()
                .unwrap()
                .iter()
                .all(|(name, value)| row[name] == *value)
        };
        retry(|| {
            let rows = self.objects("SHOW QUERIES");
            rows.iter()
                .find(matches)
                .cloned()
                .ok_or_else(|| format!("no query has {fields}: {rows:?}"))
        })
    }

    /// A worker that keeps its partitions however slow the machine is.
    pub fn worker(&self, state_dir: &str) -> Process {
        self.worker_with(&["--state-dir", state_dir, "--session-timeout", "45s"])
    }

    pub fn worker_with(&self, options: &[&str]) -> Process {
        let mut command = self.command(binary::path());
        command
            .args(["sql", "serve"])
            .args(options)
            .args(self.addresses());
        Process::start(command, true)
    }
}

#[track_caller]
pub fn stop(mut worker: Process) {
    worker.signal(Signal::TERM);
    let status = worker.wait();
    assert!(status.success(), "{status}");
}

/// Panics with the last error after [`PATIENCE`].
#[track_caller]
pub fn retry<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(start.elapsed() < PATIENCE, "{error}"),
        }
        thread::sleep(RETRY_INTERVAL);
    }
}

#[track_caller]
pub fn assert_mentions(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in:\n{text}");
    }
}

/// A command that has ended.
pub struct Ended(pub Output);

impl Ended {
    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.0.stderr).into_owned()
    }

    /// The command must have succeeded.
    #[track_caller]
    pub fn stdout(&self) -> String {
        let stdout = String::from_utf8_lossy(&self.0.stdout).into_owned();
        assert!(
            self.0.status.success(),
            "{}\n{stdout}{}",
            self.0.status,
            self.stderr()
        );
        stdout
    }

    #[track_caller]
    pub fn rows(&self) -> Vec<String> {
        self.stdout().lines().skip(1).map(String::from).collect()
    }

    #[track_caller]
    pub fn objects(&self) -> Vec<Value> {
        self.stdout()
            .lines()
            .map(|line| serde_json::from_str(line).expect(line))
            .collect()
    }

    /// The command has reported an error with these words, and hasn't crashed.
    #[track_caller]
    pub fn assert_refused(&self, words: &[&str]) {
        assert_eq!(self.0.status.code(), Some(1), "{:?}", self.0);
        assert_mentions(&self.stderr(), words);
    }
}
