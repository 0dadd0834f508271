//! The only code that writes to stdout and stderr; `clippy.toml` forbids it elsewhere.
//!
//! Text for people and JSON are always escaped. Data, such as a record's value, is escaped on a terminal, and goes to
//! a file or a pipe byte for byte.

#![expect(clippy::disallowed_methods)]

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::fd::AsFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

use super::{Text, escape};
use crate::error::CliError;

const BUFFER_BYTES: usize = 256 * 1024;
/// Moves the terminal's cursor to the top left and clears the screen.
const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[2J";

/// Prints one line on stdout.
pub fn print(line: &str) -> Result<(), CliError> {
    print_with(|out| out.line(line))
}

/// Prints text of several lines on stdout.
pub fn print_text(text: &Text) -> Result<(), CliError> {
    print_with(|out| out.text(text))
}

/// Prints the contents of a file, such as a schema, on stdout.
pub fn print_document(document: &str) -> Result<(), CliError> {
    print_with(|out| out.data(document.trim_end().as_bytes()))
}

/// Lets `write` write to stdout, and flushes it.
pub fn print_with(write: impl FnOnce(&mut Stdout) -> Result<(), CliError>) -> Result<(), CliError> {
    let mut out = Stdout::open()?;
    write(&mut out)?;
    out.flush()
}

/// Prints a problem on stderr, as one line after the program's name.
pub fn warn(problem: &str) {
    inform(&format!("klamm: {problem}"));
}

/// Prints progress or a summary on stderr, as one line.
pub fn inform(line: &str) {
    // If stderr is closed, there is nowhere to report that.
    _ = io::stderr().write_all((escape::line(line) + "\n").as_bytes());
}

/// Whether the reader of stdout or of stderr has ended, so that a child process that writes there gets SIGPIPE.
pub fn is_output_closed() -> bool {
    let (stdout, stderr) = (io::stdout(), io::stderr());
    let mut outputs =
        [stdout.as_fd(), stderr.as_fd()].map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::OUT));
    _ = poll(&mut outputs, Some(&Timespec::default()));
    let closed = PollFlags::ERR | PollFlags::HUP;
    outputs
        .iter()
        .any(|output| output.revents().intersects(closed))
}

/// Buffered stdout. Each method that writes a value ends it with a newline.
pub struct Stdout {
    /// Not `io::Stdout`: it is line-buffered, and searches everything that is written for newlines.
    out: BufWriter<File>,
    is_terminal: bool,
}

impl Stdout {
    pub fn open() -> Result<Stdout, CliError> {
        let descriptor = io::stdout().as_fd().try_clone_to_owned();
        let file = File::from(descriptor.map_err(CliError::stdout)?);
        Ok(Stdout {
            is_terminal: file.is_terminal(),
            out: BufWriter::with_capacity(BUFFER_BYTES, file),
        })
    }

    pub fn line(&mut self, line: &str) -> Result<(), CliError> {
        self.write_line(escape::line(line).as_bytes())
    }

    pub fn text(&mut self, text: &Text) -> Result<(), CliError> {
        text.lines().iter().try_for_each(|line| self.line(line))
    }

    pub fn data(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        match self.is_terminal {
            true => self.write_line(escape::document(bytes).as_bytes()),
            false => self.write_line(bytes),
        }
    }

    /// The value as a single line of JSON.
    pub fn json(&mut self, value: &impl Serialize) -> Result<(), CliError> {
        self.write_json(serde_json::to_string(value))
    }

    pub fn pretty_json(&mut self, value: &impl Serialize) -> Result<(), CliError> {
        self.write_json(serde_json::to_string_pretty(value))
    }

    /// For a binary format. `None` on a terminal.
    pub fn into_binary(self) -> Option<BufWriter<File>> {
        (!self.is_terminal).then_some(self.out)
    }

    /// Indents the next line.
    pub fn indent(&mut self) -> Result<(), CliError> {
        self.out.write_all(b"  ").map_err(CliError::stdout)
    }

    pub fn is_terminal(&self) -> bool {
        self.is_terminal
    }

    /// The terminal's rows and columns. `None` for a file or a pipe.
    pub fn screen_size(&self) -> Option<(usize, usize)> {
        let size = self.is_terminal.then(|| console::Term::stdout().size());
        size.map(|(rows, columns)| (rows.into(), columns.into()))
    }

    /// Replaces what a terminal shows with as much of the text as fits. A file or a pipe gets all of it.
    pub fn screen(&mut self, text: &Text) -> Result<(), CliError> {
        let Some((rows, columns)) = self.screen_size() else {
            return self.text(text);
        };
        self.out.write_all(CLEAR_SCREEN).map_err(CliError::stdout)?;
        // The cursor needs the last row.
        for line in text.lines().iter().take(rows.saturating_sub(1)) {
            self.write_line(console::truncate_str(&escape::line(line), columns, "…").as_bytes())?;
        }
        Ok(())
    }

    pub fn flush(&mut self) -> Result<(), CliError> {
        self.out.flush().map_err(CliError::stdout)
    }

    fn write_json(&mut self, json: serde_json::Result<String>) -> Result<(), CliError> {
        let json = json.map_err(|error| CliError::failed(format!("JSON: {error}")))?;
        self.data(escape::json(&json).as_bytes())
    }

    fn write_line(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        let written = self.out.write_all(bytes);
        written
            .and_then(|()| self.out.write_all(b"\n"))
            .map_err(CliError::stdout)
    }
}
