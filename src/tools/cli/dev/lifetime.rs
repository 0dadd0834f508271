//! What ends `klamm dev`: a signal, or the end of its parent or of the user's command.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::process::{parent_id, ExitStatusExt};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::time::Duration;

use futures_util::future::{select_all, FutureExt};
use rustix::process::{getpgid, getpgrp, kill_process, Pid, Signal};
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

/// These tell the command to end. A debugger, a shell or a server may continue after the others.
const ENDING_SIGNALS: [Signal; 2] = [Signal::TERM, Signal::HUP];
const KEYBOARD_SIGNALS: [Signal; 2] = [Signal::INT, Signal::QUIT];
const USER_SIGNALS: [Signal; 2] = [Signal::USR1, Signal::USR2];

pub struct Lifetime {
    parent: u32,
    signals: Vec<(Signal, unix::Signal)>,
}

impl Lifetime {
    pub fn new() -> io::Result<Lifetime> {
        let subscribe = |signal: Signal| Ok((signal, unix::signal(signal.as_raw().into())?));
        let signals = [ENDING_SIGNALS, KEYBOARD_SIGNALS, USER_SIGNALS]
            .into_iter()
            .flatten();
        Ok(Lifetime {
            parent: parent_id(),
            signals: signals.map(subscribe).collect::<io::Result<_>>()?,
        })
    }

    /// Waits for a signal. The end of the parent counts as SIGTERM.
    pub async fn next_signal(&mut self) -> Signal {
        // The kernel's signal for this would already come when the parent's thread ends.
        let orphaned = async {
            while parent_id() == self.parent {
                sleep(PARENT_CHECK_INTERVAL).await;
            }
            self.parent = parent_id();
        };
        let receivers = self
            .signals
            .iter_mut()
            .map(|(signal, it)| Box::pin(it.recv().map(|_| *signal)));
        tokio::select! {
            (signal, ..) = select_all(receivers) => signal,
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
                signal = self.next_signal() => signal,
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    return child.kill().and_then(|()| child.wait());
                }
            };
            let process = Pid::from_child(&child);
            if ENDING_SIGNALS.contains(&signal) {
                deadline.get_or_insert(Instant::now() + GRACE_PERIOD);
            }
            // A second Ctrl-C would abort the command's teardown.
            if !(KEYBOARD_SIGNALS.contains(&signal) && shares_the_keyboard(process)) {
                kill_process(process, signal)?;
            }
        }
    }
}

/// Whether the terminal sends its signals to that process as well as to this one.
fn shares_the_keyboard(process: Pid) -> bool {
    File::open("/dev/tty").is_ok_and(is_in_foreground) && getpgid(Some(process)) == Ok(getpgrp())
}
