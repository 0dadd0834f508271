//! Single keys from the terminal, for views that fill the screen.

use std::future::pending;
use std::io::{self, Read, stdin};

use rustix::process::{Signal, getpgrp};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;
use tokio::time::{Duration, sleep};

const FOREGROUND_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until the user presses `q`. Without a terminal on stdin, it never returns.
pub async fn quit_key() {
    // In the background, reading would stop this process.
    while !tcgetpgrp(stdin()).is_ok_and(|group| group == getpgrp()) {
        sleep(FOREGROUND_CHECK_INTERVAL).await;
    }
    if read_until_quit().await.is_err() {
        pending().await
    }
}

async fn read_until_quit() -> io::Result<()> {
    let mut continued = signal(Signal::CONT.as_raw().into())?;
    // Its default action wouldn't restore the terminal.
    let mut terminated = signal(SignalKind::terminate())?;
    let saved = SavedMode(tcgetattr(stdin())?);
    let mut single_keys = saved.0.clone();
    single_keys.local_modes -= LocalModes::ICANON | LocalModes::ECHO;
    let mut pressed = spawn_blocking(|| {
        stdin()
            .lock()
            .bytes()
            .map_while(Result::ok)
            .any(|key| b"qQ".contains(&key))
    });
    loop {
        tcsetattr(stdin(), OptionalActions::Now, &single_keys)?;
        tokio::select! {
            // After Ctrl-Z, the shell has set its own mode.
            _ = continued.recv() => {}
            _ = terminated.recv() => return Ok(()),
            _ = &mut pressed => return Ok(()),
        }
    }
}

/// Dropping it restores the terminal.
struct SavedMode(Termios);

impl Drop for SavedMode {
    fn drop(&mut self) {
        // If this fails, the terminal is gone.
        _ = tcsetattr(stdin(), OptionalActions::Now, &self.0);
    }
}
