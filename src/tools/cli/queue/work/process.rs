//! Runs jobs so that they, and all processes that they start, end with their lock and their worker.
//!
//! Jobs join the process group of a guard: a shell that reads a pipe from the worker, and kills the group when the pipe
//! ends. That also works if the worker gets SIGKILL. And the terminal's Ctrl-C doesn't reach the group.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};

use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process, kill_process_group, waitid,
};
use tokio::task::{JoinHandle, spawn_blocking};

use klamm_platform::platform;

/// Each line has the id of the running job, which may have made a group of its own, or is empty.
const GUARD_SCRIPT: &str = r#"
trap '' HUP INT QUIT TERM
while read -r line; do [ "$line" != leave ] || exit; job=$line; done
kill -s KILL -- ${job:+-$job $job} 0
"#;

/// Starts one job at a time.
#[derive(Default)]
pub struct Launcher {
    guard: Option<Child>,
}

/// A running job. Dropping it kills its process group.
pub struct Job<'a> {
    launcher: &'a mut Launcher,
    child: Child,
    /// Ends when the process has exited, which then keeps its id until it is reaped.
    exited: JoinHandle<()>,
    is_reaped: bool,
}

impl Launcher {
    pub fn start(&mut self, mut command: Command) -> io::Result<Job<'_>> {
        self.guard
            .take_if(|guard| !matches!(guard.try_wait(), Ok(None)));
        if self.guard.is_none() {
            self.guard = start_guard()?;
        }
        if self.guard.is_none() {
            platform().signal_when_orphaned(&mut command, Signal::KILL);
        }
        let group = self.guard.as_ref().map_or(0, |guard| guard.id() as i32);
        let child = command.process_group(group).spawn()?;
        let (id, options) = (
            Pid::from_child(&child),
            WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
        );
        let exited = spawn_blocking(move || _ = retry_on_intr(|| waitid(WaitId::Pid(id), options)));
        self.tell_guard(&child.id().to_string());
        Ok(Job {
            launcher: self,
            child,
            exited,
            is_reaped: false,
        })
    }

    fn tell_guard(&mut self, line: &str) {
        if let Some(pipe) = self.guard.as_mut().and_then(|guard| guard.stdin.as_mut()) {
            _ = pipe.write_all(format!("{line}\n").as_bytes());
        }
    }
}

/// `None` on a system without a shell, such as a minimal container.
fn start_guard() -> io::Result<Option<Child>> {
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", GUARD_SCRIPT])
        .env_clear()
        .process_group(0);
    match shell
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        started => started.map(Some),
    }
}

/// What finished jobs have left in the background may outlive a worker that ends in order.
impl Drop for Launcher {
    fn drop(&mut self) {
        self.tell_guard("leave");
    }
}

impl Job<'_> {
    /// It can be cancelled, and called again.
    pub async fn exited(&mut self) {
        if !self.exited.is_finished() {
            _ = (&mut self.exited).await;
        }
    }

    /// For a job that has exited. Its children may go on.
    pub fn status(mut self) -> io::Result<ExitStatus> {
        self.is_reaped = true;
        self.launcher.tell_guard("");
        self.child.wait()
    }

    pub fn signal(&self, signal: Signal) {
        let id = Pid::from_child(&self.child);
        let group = self.launcher.guard.as_ref().map_or(id, Pid::from_child);
        _ = kill_process_group(group, signal);
        // A job may have made a group of its own, as `timeout` and `setsid` do.
        if group != id {
            _ = kill_process_group(id, signal);
        }
        if signal == Signal::KILL {
            _ = kill_process(id, signal);
        }
    }
}

impl Drop for Job<'_> {
    fn drop(&mut self) {
        if !self.is_reaped {
            self.signal(Signal::KILL);
            _ = self.child.wait();
            _ = self.launcher.guard.take().map(|mut guard| guard.wait());
        }
    }
}
