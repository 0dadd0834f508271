//! [`Worker`]: an instance in a process of its own.

use std::env;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use klamm::client::ClientConfig;
use klamm_harness::eventually_async;
use klamm_harness::process::Process;
use klamm_streams::{Client, Config, Error};
use rustix::process::Signal;
use tempfile::TempDir;

use super::workload::topology;
use crate::app::in_time;
use crate::topics::POLL_INTERVAL;

const BOOTSTRAP: &str = "KLAMM_WORKER_BOOTSTRAP";
const INSTANCE_ID: &str = "KLAMM_WORKER_INSTANCE_ID";
/// It also limits a transaction, so it must be enough for one on a busy machine.
const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

pub struct Worker {
    pub process: Process,
    pub dir: TempDir,
    settings: Vec<(&'static str, String)>,
}

impl Worker {
    pub fn start(bootstrap: String, instance_id: Option<&str>) -> Worker {
        let (dir, mut settings) = (TempDir::new().unwrap(), vec![(BOOTSTRAP, bootstrap)]);
        settings.extend(instance_id.map(|it| (INSTANCE_ID, it.into())));
        Worker {
            process: launch(&dir, &settings),
            dir,
            settings,
        }
    }

    pub fn restart(&mut self) {
        self.process = launch(&self.dir, &self.settings);
    }

    pub async fn stop(&mut self) {
        self.process.signal(Signal::TERM);
        eventually_async("the worker has stopped", || !self.process.is_running()).await;
        let status = self.process.wait();
        // While it starts, it doesn't handle the signal yet.
        assert!(
            status.success() || status.signal() == Some(Signal::TERM.as_raw()),
            "{status}"
        );
    }

    pub fn assert_running(&mut self) {
        assert!(
            self.process.is_running(),
            "a worker has ended by itself: {}",
            self.process.wait()
        );
    }

    /// Waits until it is in the group, or no longer.
    pub async fn await_membership(&self, client: &Client, is_member: bool) {
        let (admin, id) = (client.admin(), self.process.id().to_string());
        in_time(async {
            loop {
                let group = admin.group_members("app").await.ok().flatten();
                if group
                    .is_some_and(|it| it.members.iter().any(|it| it.client_id == id) == is_member)
                {
                    break;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
        .await;
    }
}

fn launch(dir: &TempDir, settings: &[(&str, String)]) -> Process {
    // Unlike the program's path, this survives a rebuild during a long run.
    let mut command = Command::new("/proc/self/exe");
    command.args([
        "chaos::worker::run_worker",
        "--exact",
        "--ignored",
        "--nocapture",
    ]);
    command
        .envs(settings.to_vec())
        .current_dir(dir)
        .stdout(Stdio::null());
    Process::start(command, true)
}

#[tokio::test]
#[ignore = "not a test, but a process that tests start"]
async fn run_worker() {
    let Ok(bootstrap) = env::var(BOOTSTRAP) else {
        return;
    };
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let client = connect(&bootstrap).await;
    let mut config = Config::new("app")
        .cache_bytes(32 * 1024)
        .session_timeout(SESSION_TIMEOUT)
        .idle_timeout(Duration::MAX);
    if let Ok(id) = env::var(INSTANCE_ID) {
        config = config.instance_id(id);
    }
    match topology().run(&client, config).await {
        // It was stopped during an outage. The test notices a worker that ends unasked.
        Err(Error::Unavailable(_)) => {}
        outcome => outcome.unwrap(),
    }
}

async fn connect(bootstrap: &str) -> Client {
    let config = ClientConfig {
        client_id: std::process::id().to_string(),
        ..ClientConfig::from(bootstrap)
    };
    loop {
        match Client::connect(config.clone()).await {
            Err(error) if error.is_retriable() => tokio::time::sleep(POLL_INTERVAL).await,
            outcome => return outcome.unwrap(),
        }
    }
}
