//! `FileStreamSinkConnector`: appends each record's value to a file, as a line.
//!
//! A crash may cut a write short. The records of that write weren't committed, so the next task removes the torn line and
//! writes them again. It knows of the crash by a marker file, which has the file's inode while a task has it open. Without a
//! marker, an unterminated last line is somebody else's, and is kept.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};

use cap_std::fs::Dir;
use klamm_connect::{
    Access, ConfigError, Connector, Error, Key, Place, Plugin, Positions, Record, Result, Sandbox,
    Settings, Sink, TaskContext, Value, async_trait, java,
};

const CLASS: &str = "org.apache.kafka.connect.file.FileStreamSinkConnector";

/// Appends values to a file.
pub static SINK: Connector = Connector::sink::<FileSink>(Plugin::new(CLASS, KEYS)).local();

const KEYS: &[Key] = &[Key::string(
    "file",
    "The file to append to. Standard output isn't supported.",
)
.required()];

/// How much is read at a time in search of the last line break.
const SEARCH_BYTES: u64 = 64 * 1024;
/// This much is synced without waiting for the next commit. A large sync would hold up the partitions on the same disk.
const UNSYNCED_BYTES_MAX: usize = 64 * 1024;

struct FileSink {
    path: String,
    context: TaskContext,
    output: Output,
    lines: Vec<u8>,
}

#[async_trait]
impl Sink for FileSink {
    async fn start(settings: &Settings, context: TaskContext) -> Result<FileSink> {
        let path = settings.text("file");
        Ok(FileSink {
            output: Output::open(path, &context)?,
            path: path.into(),
            context,
            lines: Vec::new(),
        })
    }

    async fn put(&mut self, records: Vec<Record>) -> Result<()> {
        self.lines.clear();
        for record in &records {
            match &record.value.value {
                Value::String(text) => self.lines.extend_from_slice(text.as_bytes()),
                Value::Bytes(bytes) => self.lines.extend_from_slice(bytes),
                other => match java::to_string(other) {
                    Ok(text) => self.lines.extend_from_slice(text.as_bytes()),
                    Err(error) => {
                        self.context.reject(record, error).await?;
                        continue;
                    }
                },
            }
            self.lines.push(b'\n');
        }
        let failed = |error| write_error(&self.path, &error);
        // A file that is rotated during the write may be compressed without these lines, so its successor gets them too.
        for is_first_write in [true, false] {
            if self.output.is_rotated().map_err(failed)? {
                self.output.close().map_err(failed)?;
                self.output = Output::open(&self.path, &self.context)?;
            } else if !is_first_write {
                break;
            }
            self.output.append(&self.lines).map_err(failed)?;
        }
        if self.output.unsynced_bytes >= UNSYNCED_BYTES_MAX {
            self.output.sync().map_err(failed)?;
        }
        Ok(())
    }

    async fn flush(&mut self, _: &mut Positions) -> Result<()> {
        self.output
            .sync()
            .map_err(|error| write_error(&self.path, &error))
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        let located = sandbox.locate(settings.text("file"), Access::Write);
        Vec::from_iter(located.err().map(|error| ConfigError::new("file", error)))
    }
}

/// An open file with its marker. The tasks of a connector take turns through a lock on the file.
struct Output {
    place: Place,
    file: File,
    directory: Dir,
    /// `None` once the marker is removed, or has to stay.
    marker: Option<String>,
    unsynced_bytes: usize,
}

impl Output {
    fn open(path: &str, context: &TaskContext) -> Result<Output> {
        let place = context.sandbox.locate(path, Access::Write)?;
        let file = place.append().map_err(|error| write_error(path, &error))?;
        let parent = context
            .sandbox
            .locate(place.path().with_file_name(""), Access::Write)?;
        let name = place
            .path()
            .file_name()
            .unwrap_or_default()
            .to_string_lossy();
        // A task that was added after a crash has no marker, but the first one has.
        let [marker, first] = [context.task, 0].map(|task| format!(".{name}.open-{task}"));
        let prepare = || {
            let directory = parent.open_directory()?;
            let inode = file.metadata()?.ino().to_string();
            let has_inode = |marker| match directory.read(marker) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
                content => content.map(|content| content == inode.as_bytes()),
            };
            let has_crashed = has_inode(&marker)? || has_inode(&first)?;
            locked(&file, || end_last_line(&file, has_crashed))?;
            directory.write(&marker, inode)?;
            directory.open(&marker)?.sync_all()?;
            directory.open(".")?.sync_all()?;
            Ok(directory)
        };
        Ok(Output {
            directory: prepare().map_err(|error| write_error(path, &error))?,
            place,
            file,
            marker: Some(marker),
            unsynced_bytes: 0,
        })
    }

    /// Whether the path no longer leads to the file.
    fn is_rotated(&self) -> io::Result<bool> {
        let inode = |file: &File| file.metadata().map(|found| (found.dev(), found.ino()));
        match self.place.open() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
            opened => Ok(inode(&opened?)? != inode(&self.file)?),
        }
    }

    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        self.unsynced_bytes += lines.len();
        locked(&self.file, || {
            (&self.file).write_all(lines).inspect_err(|_| {
                if end_last_line(&self.file, true).is_err() {
                    self.marker = None;
                }
            })
        })
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.unsynced_bytes > 0 {
            self.file.sync_data().inspect_err(|_| self.marker = None)?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    fn close(&mut self) -> io::Result<()> {
        self.sync()?;
        match self
            .marker
            .take()
            .map(|marker| self.directory.remove_file(marker))
        {
            Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Err(error) = self.close() {
            log::warn!("can't close {}: {error}", self.place);
        }
    }
}

fn locked(file: &File, action: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    file.lock()?;
    action().and(file.unlock())
}

/// Makes the file end with a line break: by removing a last line that is torn, or else by adding one.
fn end_last_line(mut file: &File, is_torn: bool) -> io::Result<()> {
    let size = file.metadata()?.len();
    let mut line_start = size;
    while line_start > 0 {
        let mut bytes = vec![0; line_start.min(SEARCH_BYTES) as usize];
        line_start -= bytes.len() as u64;
        file.read_exact_at(&mut bytes, line_start)?;
        if let Some(index) = memchr::memrchr(b'\n', &bytes) {
            line_start += index as u64 + 1;
            break;
        }
    }
    match is_torn {
        _ if line_start == size => return Ok(()),
        true => file.set_len(line_start)?,
        false => file.write_all(b"\n")?,
    }
    file.sync_data()
}

fn write_error(path: &str, error: &io::Error) -> Error {
    let message = format!("can't write to {path}: {error}");
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::retriable(message),
        _ => Error::fatal(message),
    }
}
