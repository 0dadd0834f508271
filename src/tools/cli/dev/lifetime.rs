//! What ends `klamm dev`: a signal, or the end of its parent or of the user's command.

use std::io::{self, ErrorKind};
use std::os::unix::process::{ExitStatusExt, parent_id};
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use signal_hook::low_level::emulate_default_handler;
use signal_hook::low_level::siginfo::Origin;
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use klamm_platform::platform;

use crate::error::CliError;
use crate::output::warn;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);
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
    signals: mpsc::Receiver<Received>,
}

pub struct Received {
    pub signal: Signal,
    /// The terminal has sent it to the whole process group.
    is_from_keyboard: bool,
}

/// How the user's command, or the start, has ended.
pub enum Exit {
    Code(u8),
    Signal(i32),
}

impl Lifetime {
    pub fn new() -> Result<Lifetime, CliError> {
        let parent = parent_id();
        if platform().is_orphan() {
            return Err(CliError::failed(
                "`klamm dev` doesn't start, since its parent process has exited. For a broker in the background, use `klamm server`",
            ));
        }
        let signals = subscribe().map_err(|error| CliError::io("can't handle signals", error))?;
        Ok(Lifetime { parent, signals })
    }

    /// Waits for a signal. The end of the parent counts as SIGTERM.
    pub async fn next_signal(&mut self) -> Received {
        // The kernel's signal for this would already come when the parent's thread ends.
        let orphaned = async {
            while parent_id() == self.parent {
                sleep(CHECK_INTERVAL).await;
            }
            self.parent = parent_id();
            warn("stopping, since the parent process has exited");
        };
        tokio::select! {
            Some(received) = self.signals.recv() => received,
            () = orphaned => Received { signal: Signal::TERM, is_from_keyboard: false },
        }
    }

    /// Runs the user's command.
    pub async fn run(&mut self, command: &mut Command) -> Result<Exit, CliError> {
        platform().signal_when_orphaned(command, Signal::TERM);
        let child = match command.spawn() {
            Ok(child) => child,
            Err(error) => {
                warn(&format!(
                    "can't run {}: {error}",
                    command.get_program().display()
                ));
                return Ok(Exit::Code(match error.kind() {
                    ErrorKind::NotFound => EXIT_NOT_FOUND,
                    _ => EXIT_NOT_EXECUTABLE,
                }));
            }
        };
        let status = self
            .wait(child)
            .await
            .map_err(|error| CliError::io("can't wait for the command", error))?;
        Ok(match status.signal() {
            Some(signal) => Exit::Signal(signal),
            None => Exit::Code(status.code().map_or(1, |it| it as u8)),
        })
    }

    /// Forwards signals until the command has ended.
    async fn wait(&mut self, mut child: Child) -> io::Result<ExitStatus> {
        let (mut child_events, mut deadline) = (unix::signal(SignalKind::child())?, None);
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            let received = tokio::select! {
                // The parent may have blocked that signal.
                _ = timeout(CHECK_INTERVAL, child_events.recv()) => continue,
                received = self.next_signal() => received,
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    return child.kill().and_then(|()| child.wait());
                }
            };
            let process = Pid::from_child(&child);
            if ENDING_SIGNALS.contains(&received.signal) {
                deadline.get_or_insert(Instant::now() + GRACE_PERIOD);
            }
            // A second Ctrl-C would abort the command's teardown.
            if !(received.is_from_keyboard && platform().shares_process_group(process)) {
                kill_process(process, received.signal)?;
            }
        }
    }
}

impl Received {
    fn new(origin: Origin) -> Option<Received> {
        let signal = Signal::from_named_raw(origin.signal)?;
        Some(Received {
            signal,
            is_from_keyboard: origin.process.is_none() && KEYBOARD_SIGNALS.contains(&signal),
        })
    }
}

impl Exit {
    /// The code that a shell would report. After SIGINT this process dies of it too, or a shell would continue its script.
    pub fn finish(self) -> ExitCode {
        match self {
            Exit::Code(code) => code.into(),
            Exit::Signal(signal) => {
                // The first process of a container can't signal itself.
                if signal == Signal::INT.as_raw() && !getpid().is_init() {
                    _ = emulate_default_handler(signal);
                }
                ExitCode::from((EXIT_SIGNAL_BASE + signal) as u8)
            }
        }
    }
}

/// Unlike tokio's signals, these tell who has sent them.
fn subscribe() -> io::Result<mpsc::Receiver<Received>> {
    // If the parent had left it ignored, the kernel would discard the children's exit codes.
    drop(unix::signal(SignalKind::child())?);
    // Scripts have their background jobs ignore the keyboard.
    let ignores_keyboard = platform().ignores(Signal::INT);
    let mut handled = [ENDING_SIGNALS, KEYBOARD_SIGNALS, USER_SIGNALS].concat();
    // A handler would undo `nohup`, for the command too.
    handled.retain(|it| *it != Signal::HUP || !platform().ignores(*it));
    let mut signals = SignalsInfo::<WithOrigin>::new(handled.iter().map(|it| it.as_raw()))?;
    let (sender, receiver) = mpsc::channel(1);
    thread::Builder::new().spawn(move || {
        for received in signals.forever().filter_map(Received::new) {
            if !(received.is_from_keyboard && ignores_keyboard) {
                _ = sender.blocking_send(received);
            }
        }
    })?;
    Ok(receiver)
}
