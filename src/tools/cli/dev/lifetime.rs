//! What ends `klamm dev`: a signal, or the end of its parent or of the user's command.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::process::{parent_id, ExitStatusExt};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::time::Duration;

use rustix::process::{kill_process, Pid, Signal};
use tokio::signal::unix::{self, SignalKind};
use tokio::time::{sleep, sleep_until, Instant};

use klamm_platform::platform;

use crate::error::CliError;
use crate::keyboard::is_in_foreground;
use crate::output::warn;

const PARENT_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After this time, a command that was told to end is killed.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

// The exit codes that shells use.
const EXIT_NOT_EXECUTABLE: u8 = 126;
const EXIT_NOT_FOUND: u8 = 127;
const EXIT_SIGNAL_BASE: i32 = 128;

pub struct Lifetime {
    parent: u32,
    interrupt: unix::Signal,
    quit: unix::Signal,
    terminate: unix::Signal,
    hangup: unix::Signal,
}

impl Lifetime {
    pub fn new() -> io::Result<Lifetime> {
        Ok(Lifetime {
            parent: parent_id(),
            interrupt: unix::signal(SignalKind::interrupt())?,
            quit: unix::signal(SignalKind::quit())?,
            terminate: unix::signal(SignalKind::terminate())?,
            hangup: unix::signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal. The end of the parent counts as SIGTERM.
    pub async fn next_stop(&mut self) -> Signal {
        // The kernel's signal for this would already come when the parent's thread ends.
        let orphaned = async {
            while parent_id() == self.parent {
                sleep(PARENT_CHECK_INTERVAL).await;
            }
            self.parent = parent_id();
        };
        tokio::select! {
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.quit.recv() => Signal::QUIT,
            _ = self.terminate.recv() => Signal::TERM,
            _ = self.hangup.recv() => Signal::HUP,
            () = orphaned => Signal::TERM,
        }
    }

    /// Runs the user's command, and returns the exit code that a shell would.
    pub async fn run(&mut self, command: &mut Command) -> Result<ExitCode, CliError> {
        platform().signal_when_orphaned(command, Signal::TERM);
        let child = match command.spawn() {
            Ok(child) => child,
            Err(error) => {
                warn(&format!(
                    "can't run {}: {error}",
                    command.get_program().display()
                ));
                return Ok(ExitCode::from(match error.kind() {
                    ErrorKind::NotFound => EXIT_NOT_FOUND,
                    _ => EXIT_NOT_EXECUTABLE,
                }));
            }
        };
        let status = self
            .wait(child)
            .await
            .map_err(|error| CliError::io("can't wait for the command", error))?;
        let code = status
            .code()
            .or(status.signal().map(|it| EXIT_SIGNAL_BASE + it));
        Ok(code.map_or(ExitCode::FAILURE, |it| ExitCode::from(it as u8)))
    }

    /// Forwards signals until the command has ended.
    async fn wait(&mut self, mut child: Child) -> io::Result<ExitStatus> {
        let (mut child_events, mut deadline) = (unix::signal(SignalKind::child())?, None);
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            let signal = tokio::select! {
                _ = child_events.recv() => continue,
                signal = self.next_stop() => signal,
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    return child.kill().and_then(|()| child.wait());
                }
            };
            // A debugger or a shell continues after these. If they came from the terminal, the command has them too.
            if ![Signal::INT, Signal::QUIT].contains(&signal) {
                deadline.get_or_insert(Instant::now() + GRACE_PERIOD);
            } else if File::open("/dev/tty").is_ok_and(is_in_foreground) {
                continue;
            }
            kill_process(Pid::from_child(&child), signal)?;
        }
    }
}
