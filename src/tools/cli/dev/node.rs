//! One `klamm server` as a child process.

use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use klamm_platform::platform;

use super::settings::Settings;
use crate::config_file::KAFKA_ENV_VARIABLE;
use crate::error::CliError;

/// Dropping it kills the process.
pub struct NodeProcess {
    pub node: klamm_dev::Node,
    program: PathBuf,
    settings: Settings,
    process: Option<Child>,
    is_paused: bool,
}

impl NodeProcess {
    pub fn new(node: klamm_dev::Node, program: PathBuf, settings: Settings) -> NodeProcess {
        NodeProcess {
            node,
            program,
            settings,
            process: None,
            is_paused: false,
        }
    }

    /// False while it is paused.
    pub fn is_running(&self) -> bool {
        self.process.is_some() && !self.is_paused
    }

    /// Replaces the process, if there is one.
    pub fn start(&mut self) -> Result<(), CliError> {
        self.kill();
        let process = self
            .spawn()
            .map_err(|error| CliError::io(format!("can't start node {}", self.node.id), error))?;
        self.process = Some(process);
        Ok(())
    }

    fn spawn(&self) -> io::Result<Child> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(&self.node.log_file)?;
        let mut command = Command::new(&self.program);
        self.settings.apply_to(&mut command);
        platform().signal_when_orphaned(&mut command, Signal::KILL);
        command
            .arg("server")
            .env_remove("NOTIFY_SOCKET")
            .env_remove(KAFKA_ENV_VARIABLE)
            // Ctrl-C must not reach it, since the user's command may need it to shut down.
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
    }

    /// Returns when the process has ended.
    pub fn kill(&mut self) {
        self.is_paused = false;
        if let Some(mut process) = self.process.take() {
            // Neither can fail for a child that hasn't been waited for.
            _ = process.kill().and_then(|()| process.wait());
        }
    }

    /// Returns when all its threads have stopped.
    pub fn pause(&mut self) -> Result<(), CliError> {
        let process = self.signal(Signal::STOP)?;
        self.is_paused = true;
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let stopped = retry_on_intr(|| waitid(WaitId::Pid(process), options));
        stopped
            .map(drop)
            .map_err(|error| CliError::io("can't wait for the node", error.into()))
    }

    pub fn resume(&mut self) -> Result<(), CliError> {
        self.is_paused = false;
        self.signal(Signal::CONT).map(drop)
    }

    pub fn signal(&self, signal: Signal) -> Result<Pid, CliError> {
        let Some(process) = self.process.as_ref().map(Pid::from_child) else {
            return Err(CliError::failed(format!(
                "node {} is down: restart it first",
                self.node.id
            )));
        };
        kill_process(process, signal)
            .map_err(|error| CliError::io("can't signal the node", error.into()))?;
        Ok(process)
    }

    /// Describes the end of the process, if it has ended since the last call.
    pub fn take_exit(&mut self) -> Option<String> {
        let status = self.process.as_mut()?.try_wait().ok()??;
        self.process = None;
        let log = fs::read_to_string(&self.node.log_file).unwrap_or_default();
        Some(
            match log
                .lines()
                .next_back()
                .and_then(|it| it.strip_prefix("klamm: "))
            {
                Some(error) => format!("node {} has failed: {error}", self.node.id),
                None => format!("node {} has ended with {status}", self.node.id),
            },
        )
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        self.kill();
    }
}
