//! Runs jobs so that they, and all processes that they start, end with their lock and their worker.
//!
//! Jobs join the process group of a guard: a shell that reads a pipe from the worker, and kills the group when the pipe
//! ends. That also works if the worker gets SIGKILL. And the terminal's Ctrl-C doesn't reach the group. Programs such as
//! `timeout` make groups of their own, which are found through their parents.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, kill_process_group, test_kill_process_group, waitid,
};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::sleep;

use klamm_platform::platform;

const GROUP_POLL: Duration = Duration::from_millis(20);
/// Each line has the id of the running job, or is empty. A job that uses the terminal would stay stopped for good.
const GUARD_SCRIPT: &str = r#"
trap '' HUP INT QUIT TERM
trap 'trap "" TTOU; echo "klamm: a job is killed, since it wants the terminal" >&2; kill -s KILL 0' TTIN TTOU
while read -r line; do [ "$line" != leave ] || exit; job=$line; done
family() { echo "-$1 $1"; for child in $(cat /proc/$1/task/*/children); do family $child; done; }
exec 2>/dev/null
kill -s KILL -- ${job:+$(family $job)} 0
"#;

/// Starts one job at a time.
#[derive(Default)]
pub struct Launcher {
    guard: Option<Child>,
}

/// A running job. Dropping it kills its process groups.
pub struct Job<'a> {
    launcher: &'a mut Launcher,
    child: Child,
    /// The guard's, and each process of the job that has been seen, since it may lead a group.
    groups: Vec<Pid>,
    /// Ends when the process has exited, which then keeps its id until it is reaped.
    exited: JoinHandle<()>,
    /// Whether the job's other processes may go on.
    has_succeeded: bool,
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
            groups: Vec::from_iter(Pid::from_raw(group)),
            has_succeeded: false,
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
    match shell.stdin(Stdio::piped()).stdout(Stdio::null()).spawn() {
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

    /// For a job that has exited. If it has failed, its children are killed, or they would overlap with its retry.
    pub fn finish(mut self) -> io::Result<ExitStatus> {
        self.launcher.tell_guard("");
        let status = self.child.wait()?;
        self.has_succeeded = status.success();
        Ok(status)
    }

    /// Sends SIGTERM, and waits until all processes of its groups have ended.
    pub async fn terminate(&mut self) {
        self.signal(Signal::TERM);
        self.exited().await;
        self.launcher.tell_guard("leave");
        _ = self.launcher.guard.take().map(|mut guard| guard.wait());
        _ = self.child.wait();
        while (self.groups.iter()).any(|group| test_kill_process_group(*group).is_ok()) {
            sleep(GROUP_POLL).await;
        }
    }

    fn signal(&mut self, signal: Signal) {
        let mut unvisited = vec![Pid::from_child(&self.child)];
        while let Some(process) = unvisited.pop() {
            if !self.groups.contains(&process) {
                self.groups.push(process);
            }
            unvisited.extend(platform().children_of(process));
        }
        for group in &self.groups {
            _ = kill_process_group(*group, signal);
        }
    }
}

impl Drop for Job<'_> {
    fn drop(&mut self) {
        if !self.has_succeeded {
            self.signal(Signal::KILL);
            _ = self.child.kill();
            _ = self.child.wait();
            _ = self.launcher.guard.take().map(|mut guard| guard.wait());
        }
    }
}
