//! The shell on a pseudo-terminal, which util-linux's `script` provides.

use std::fs;
use std::io::Write;
use std::process::{Child, Stdio};

use klamm_harness::sql::{User, retry};
use tempfile::NamedTempFile;

use crate::server::{Server, numbers};

/// The line editor turns bracketed paste on when it begins to read keys.
const READY: &str = "\x1b[?2004h";
const UP: &str = "\x1b[A";
const CTRL_C: &str = "\x03";
const CTRL_D: &str = "\x04";

struct Terminal {
    script: Child,
    screen: NamedTempFile,
    seen_bytes: usize,
}

impl Terminal {
    fn open(user: &User) -> Terminal {
        let screen = NamedTempFile::new().unwrap();
        let line = format!("exec \"$KLAMM\" sql {}", user.addresses().join(" "));
        let script = user
            .command("script")
            .args(["--quiet", "--return", "--command", &line, "/dev/null"])
            .env("TERM", "xterm")
            .stdin(Stdio::piped())
            .stdout(screen.reopen().unwrap())
            .spawn()
            .unwrap();
        Terminal {
            script,
            screen,
            seen_bytes: 0,
        }
    }

    fn press(&mut self, keys: &str) {
        self.script
            .stdin
            .as_mut()
            .unwrap()
            .write_all(keys.as_bytes())
            .unwrap();
    }

    #[track_caller]
    fn enter(&mut self, keys: &str) {
        self.expect(READY);
        self.press(&format!("{keys}\r"));
    }

    /// Waits for the text to appear after the one that was expected last.
    #[track_caller]
    fn expect(&mut self, text: &str) {
        self.seen_bytes += retry(|| {
            let screen = fs::read(&self.screen).unwrap();
            let new = String::from_utf8_lossy(&screen[self.seen_bytes..]);
            new.find(text)
                .ok_or_else(|| format!("{text:?} is missing in {new:?}"))
        }) + text.len();
    }

    fn close(mut self) {
        self.expect(READY);
        self.press(CTRL_D);
        let status = retry(|| {
            self.script
                .try_wait()
                .unwrap()
                .ok_or("the shell doesn't end".into())
        });
        assert!(status.success(), "{status}");
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        _ = self.script.kill();
        _ = self.script.wait();
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn the_shell_survives_errors_and_remembers_statements() {
    let server = Server::start();
    let mut terminal = Terminal::open(&server);
    terminal.enter("SELECT sum(n) FROM t;");
    terminal.expect("klamm: ");
    server.fill("t", &numbers([12_000, 345]));
    terminal.enter(UP);
    terminal.expect("12345");
    server.send("t", &numbers([1]));
    terminal.enter(UP);
    terminal.expect("12346");
    terminal.close();

    let mut terminal = Terminal::open(&server);
    terminal.enter(UP);
    terminal.expect("12346");
    terminal.close();
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_long_query_shows_progress_and_can_be_cancelled() {
    let server = Server::start();
    server.fill("t", &numbers(0..2000));
    let mut terminal = Terminal::open(&server);
    terminal.enter("SELECT max(a.n + b.n + c.n + d.n) FROM t a, t b, t c, t d;");
    terminal.expect("offsets");
    terminal.press(CTRL_C);
    terminal.enter("SELECT sum(n) FROM t;");
    terminal.expect("1999000");
    terminal.close();
}
