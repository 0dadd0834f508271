//! Tests of the file sources, and what they share.

mod histories;
mod lines;
mod padding;
mod replacement;
mod rotation;
mod selection;
mod simulation;

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use klamm_connect::{Config, Connector, Directories, Result, Sandbox, Settings};
use tempfile::TempDir;

use super::cursor::Cursor;
use super::selection::Selection;
use super::tail::{Beginning, CursorId, Rules, Start, Tail};
use super::{SOURCE, source};

pub fn settings(connector: &Connector, keys: &[(&str, &str)]) -> Settings {
    let config: Config = keys
        .iter()
        .map(|&(key, value)| (key.into(), value.into()))
        .collect();
    connector.plugin.settings(&config).unwrap()
}

/// A directory that connectors may use.
pub struct Home(TempDir);

impl Home {
    pub fn new() -> Home {
        Home(TempDir::new().unwrap())
    }

    pub fn sandbox(&self) -> Sandbox {
        Sandbox::new(Directories::new(self.0.path()))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn append(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .unwrap();
        file.write_all(bytes.as_ref()).unwrap();
    }

    /// Truncates the file first.
    pub fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.path(name), bytes).unwrap();
    }

    fn set_modified(&self, name: &str, time: SystemTime) {
        let file = fs::File::open(self.path(name)).unwrap();
        file.set_modified(time).unwrap();
    }

    pub fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.path(name)).unwrap()
    }

    pub fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    pub fn remove(&self, name: &str) {
        fs::remove_file(self.path(name)).unwrap();
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// More than 64 KiB.
fn many_lines() -> String {
    (0..20_000).map(|it| format!("line {it}\n")).collect()
}

/// The rules for these keys. Without `paths` it is `*.log`.
fn rules(home: &Home, keys: &[(&str, &str)]) -> Rules {
    let keys = [&[("topic", "logs"), ("paths", "*.log")], keys].concat();
    source::rules(&settings(&SOURCE, &keys), &home.sandbox()).unwrap()
}

/// A [`Tail`] of real files, with a clock that the test moves.
struct Run<'a> {
    home: &'a Home,
    rules: Rules,
    tail: Tail,
    now: Duration,
    offsets: BTreeMap<CursorId, Cursor>,
    warnings: Vec<String>,
    /// The path of each entry of the last read.
    paths: Vec<String>,
    /// The entries of the last read, also if it failed.
    entries: Vec<String>,
}

impl<'a> Run<'a> {
    fn new(home: &'a Home, keys: &[(&str, &str)]) -> Run<'a> {
        Run::from(home, keys, Start::At(0))
    }

    fn from(home: &'a Home, keys: &[(&str, &str)], start: Start) -> Run<'a> {
        let rules = rules(home, keys);
        let previous = Selection::default();
        let beginning = Some(Beginning { previous, start });
        Run {
            tail: Tail::new(
                rules.clone(),
                Box::new(home.sandbox()),
                Vec::new(),
                beginning,
            ),
            home,
            rules,
            now: Duration::ZERO,
            offsets: BTreeMap::new(),
            warnings: Vec::new(),
            paths: Vec::new(),
            entries: Vec::new(),
        }
    }

    /// Closes all files. The next read starts at the offsets.
    fn restart(&mut self) {
        let stored = self.offsets.iter();
        let cursors = stored.map(|(&id, cursor)| (id, Cursor::parse(&cursor.to_offset()).unwrap()));
        self.tail = Tail::new(
            self.rules.clone(),
            Box::new(self.home.sandbox()),
            cursors.collect(),
            None,
        );
        self.now = Duration::ZERO;
    }

    /// Reads all that is there.
    fn read(&mut self) -> Vec<String> {
        self.try_read().unwrap();
        self.entries.clone()
    }

    fn read_after(&mut self, seconds: u64) -> Vec<String> {
        self.now += Duration::from_secs(seconds);
        self.read()
    }

    fn failure(&mut self) -> String {
        self.try_read().unwrap_err().to_string()
    }

    fn try_read(&mut self) -> Result<()> {
        (self.paths, self.entries) = Default::default();
        // A read finds a truncation, and the next scan deals with it.
        for _ in 0..2 {
            self.tail.scan(self.now)?;
            while {
                let output = self.tail.read(self.now)?;
                for (path, entries) in output.entries {
                    self.paths.extend(entries.iter().map(|_| path.to_string()));
                    self.entries.extend(entries.iter().map(ToString::to_string));
                }
                for id in output.changed {
                    self.offsets.remove(&id);
                    self.offsets
                        .extend(self.tail.cursor(id).map(|it| (id, it.clone())));
                }
                !self.tail.is_idle()
            } {}
        }
        self.warnings.extend(self.tail.take_warnings());
        Ok(())
    }

    fn has_warned(&self, text: &str) -> bool {
        self.warnings.iter().any(|warning| warning.contains(text))
    }
}

const NOTHING: [&str; 0] = [];
