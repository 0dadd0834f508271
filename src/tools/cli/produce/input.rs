//! Reads the input of `klamm produce` on a thread of its own, since reading a pipe or a terminal blocks.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal, Read};
use std::thread;

use bytes::Bytes;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::sync::mpsc;

use super::entry::Entry;
use super::{Args, Encoding, Input, LINE_BYTES_MAX, csv, json_lines, plain_lines};
use crate::error::CliError;
use crate::lines::{Lines, is_utf_16};

/// The reading thread sends chunks of entries, and may be this many chunks ahead.
const CHUNK_ENTRIES_MAX: usize = 4096;
const CHUNK_BYTES_MAX: usize = 1 << 20;
const CHUNKS_AHEAD: usize = 4;
/// Size of the input's beginning in which UTF-16 is detected.
const ENCODING_SAMPLE_BYTES: usize = 16 * 1024;
pub const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// An error is the last item.
pub type Chunks = mpsc::Receiver<io::Result<Vec<Entry>>>;

/// Takes the entries from a parser, and sends them on in chunks. They may be far larger than their lines.
pub struct Outbox {
    sender: mpsc::Sender<io::Result<Vec<Entry>>>,
    chunk: Vec<Entry>,
    bytes: usize,
}

impl Outbox {
    pub fn channel() -> (Outbox, Chunks) {
        let (sender, receiver) = mpsc::channel(CHUNKS_AHEAD);
        (
            Outbox {
                sender,
                chunk: Vec::new(),
                bytes: 0,
            },
            receiver,
        )
    }

    pub fn push(&mut self, entry: Entry) {
        self.bytes += entry.value.as_ref().map_or(0, |it| it.bytes().len());
        self.chunk.push(entry);
        if self.chunk.len() >= CHUNK_ENTRIES_MAX || self.bytes >= CHUNK_BYTES_MAX {
            self.flush();
        }
    }

    /// Returns whether the receiver wants more.
    pub fn flush(&mut self) -> bool {
        self.bytes = 0;
        let chunk = std::mem::take(&mut self.chunk);
        chunk.is_empty() || self.sender.blocking_send(Ok(chunk)).is_ok()
    }
}

/// Turns the lines of an input into entries.
pub trait Parser: Send {
    /// Adds the entries that this line completes. Lines count from 1. The error names the line.
    fn line(&mut self, number: u64, line: Bytes, entries: &mut Outbox) -> Result<(), String>;

    /// Adds the entries that are left at the end of the input.
    fn end(&mut self, _entries: &mut Outbox) -> Result<(), String> {
        Ok(())
    }
}

pub fn read_entries(
    args: &Args,
    encoding: &Encoding,
    source: Box<dyn Read + Send>,
) -> Result<Chunks, CliError> {
    let (mut entries, receiver) = Outbox::channel();
    let mut parser: Box<dyn Parser> = match args.input {
        Input::Lines => Box::new(plain_lines::PlainLines::new(args)),
        Input::Json => Box::new(json_lines::JsonLines),
        Input::Csv | Input::Tsv => Box::new(csv::Table::new(args, encoding.value_schema())),
    };
    entries.chunk.extend(Entry::tombstones(args));
    let read = move || {
        let parsed = parse(source, &mut *parser, &mut entries);
        // The entries before an error are written.
        entries.flush();
        if let Err(error) = parsed {
            _ = entries.sender.blocking_send(Err(error));
        }
    };
    let started = thread::Builder::new().name("input".into()).spawn(read);
    started.map_err(|error| CliError::io("can't start a thread", error))?;
    Ok(receiver)
}

/// Flushes the entries before each read that may block.
fn parse(source: impl Read, parser: &mut dyn Parser, entries: &mut Outbox) -> io::Result<()> {
    let invalid = |reason| io::Error::new(io::ErrorKind::InvalidData, reason);
    let mut source = BufReader::with_capacity(ENCODING_SAMPLE_BYTES, source);
    match source.fill_buf() {
        Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
        start => check_encoding(start?)?,
    }
    let (mut lines, mut number) = (Lines::new(source, LINE_BYTES_MAX), 0);
    while let Some(line) = lines.next_line()? {
        number += 1;
        parser.line(number, line, entries).map_err(invalid)?;
        if !lines.has_next() && !entries.flush() {
            return Ok(());
        }
    }
    parser.end(entries).map_err(invalid)
}

fn check_encoding(start: &[u8]) -> io::Result<()> {
    match is_utf_16(start) {
        true => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "UTF-16 isn't supported: save the text as UTF-8, or convert it with iconv -f UTF-16 -t UTF-8",
        )),
        false => Ok(()),
    }
}

/// Opens the input, with a progress bar that is visible only on a terminal.
pub fn open(args: &Args) -> Result<(Box<dyn Read + Send>, ProgressBar), CliError> {
    if !args.tombstones.is_empty() {
        return Ok((Box::new(io::empty()), ProgressBar::hidden()));
    }
    let Some(path) = args.input_file() else {
        let progress = match io::stdin().is_terminal() {
            true => ProgressBar::hidden(),
            false => ProgressBar::no_length(),
        };
        return Ok((Box::new(io::stdin()), progress));
    };
    let failed = |error| CliError::io(path.display().to_string(), error);
    let file = File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_dir() {
        return Err(failed(io::ErrorKind::IsADirectory.into()));
    }
    let progress = ProgressBar::new(metadata.len());
    let style = "{bar:40} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
    if let Ok(style) = ProgressStyle::with_template(style) {
        progress.set_style(style);
    }
    Ok((Box::new(file), progress))
}
