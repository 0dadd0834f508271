//! `klamm.LogSource`: the lines or multi-line entries of many files.
//!
//! Its offsets are `{"file": number}` with a [`Cursor`] for each file, and `{"config": "patterns"}` with the patterns whose
//! existing files have been given their start position.

use klamm_connect::{
    Access, Batch, ConfigError, Connector, Data, Error, Header, Key, Plugin, Properties, Record,
    Result, Sandbox, Settings, Source, SourceOffsets, TaskContext, Text, async_trait,
};
use regex::Regex;
use serde_json::Value;

use super::config;
use super::cursor::Cursor;
use super::lines::Multiline;
use super::reader::Reader;
use super::selection::{Selection, patterns};
use super::tail::{Beginning, CursorId, Rules, Start, Tail};

/// Reads log files through their rotations.
pub static SOURCE: Connector = Connector::source::<LogSource>(Plugin::new("klamm.LogSource", KEYS))
    .local()
    .exactly_once();

const KEYS: &[Key] = &[
    config::TOPIC,
    Key::list(
        "paths",
        "Files, directories and patterns with *, **, ?, [a-z] and {a,b}.",
    )
    .required(),
    Key::list(
        "exclude",
        "Patterns for the paths or names of files and directories to leave out.",
    ),
    Key::choice(
        "start.position",
        &["beginning", "end"],
        "Where to start in the files that exist when a pattern is first used.",
    )
    .default("beginning"),
    Key::boolean(
        "path.key",
        "Whether a record's key is the path of its file, which keeps a file's records in order.",
    )
    .default("true"),
    Key::string(
        "path.header",
        "The name of a header for the path of a record's file.",
    ),
    Key::string(
        "multiline.start.pattern",
        "A regular expression that is found in the first line of each entry, and in no other.",
    ),
    Key::integer(
        "multiline.timeout.ms",
        0,
        i32::MAX as i64,
        "How long a file must stay unchanged until its last entry is sent.",
    )
    .default("1000"),
    Key::integer(
        "multiline.max.lines",
        1,
        1_000_000,
        "The most lines in an entry. Further lines begin a new one.",
    )
    .default("1000"),
    Key::integer(
        "max.open.files",
        1,
        65_536,
        "How many files stay open. An open file is read to its end even if it is deleted.",
    )
    .default("128"),
    config::ENCODING,
    config::INVALID_BYTES,
    config::MAX_LINE_BYTES,
    config::LONG_LINES,
    config::LINE_TIMEOUT,
    config::UNREADABLE_FILES,
    config::ROTATION_DIRECTORY,
    config::SCAN_INTERVAL,
    config::BATCH_SIZE,
];

struct LogSource {
    reader: Reader,
    has_path_key: bool,
    path_header: Option<Text>,
    /// The patterns, until they are in the offsets.
    new_patterns: Option<Properties>,
}

#[async_trait]
impl Source for LogSource {
    async fn start(
        settings: &Settings,
        offsets: SourceOffsets,
        context: TaskContext,
    ) -> Result<LogSource> {
        let patterns = configured_patterns(settings, &context.sandbox);
        let rules = rules(settings, &context.sandbox)?;
        let (mut cursors, mut previous) = (Vec::new(), Properties::new());
        for (partition, offset) in offsets {
            match cursor_id(&partition) {
                Some(id) => cursors.push((id, Cursor::parse(&offset)?)),
                None if partition == patterns_partition() => previous = offset,
                None => {}
            }
        }
        let beginning = (previous != patterns).then(|| Beginning {
            previous: selection(&previous).unwrap_or_default(),
            start: match settings.text("start.position") {
                "end" => Start::End,
                _ => Start::At(0),
            },
        });
        let new_patterns = beginning.is_some().then_some(patterns);
        let tail = Tail::new(rules, Box::new(context.sandbox.clone()), cursors, beginning);
        Ok(LogSource {
            reader: Reader::start(tail, settings, context)?,
            has_path_key: settings.boolean("path.key"),
            path_header: settings.get("path.header").map(Text::from),
            new_patterns,
        })
    }

    async fn poll(&mut self) -> Result<Batch> {
        loop {
            let output = self.reader.read().await?;
            let tail = self.reader.tail();
            let mut batch = Batch::of(
                self.reader
                    .records(output.entries, |record, path| self.add_path(record, path)),
            );
            batch.offsets.extend(output.changed.into_iter().map(|id| {
                let partition = Properties::from([("file".into(), id.into())]);
                (partition, tail.cursor(id).map(Cursor::to_offset))
            }));
            if let Some(patterns) = self.new_patterns.take_if(|_| tail.has_begun()) {
                batch = batch.with_offset(patterns_partition(), patterns);
            }
            if !batch.offsets.is_empty() {
                return Ok(batch);
            }
        }
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        rules(settings, sandbox).err().into_iter().collect()
    }

    fn check_offset(partition: &Properties, offset: &Properties) -> Result<()> {
        match cursor_id(partition) {
            Some(_) => Cursor::parse(offset).map(drop),
            None if *partition == patterns_partition() => Ok(()),
            None => Err(Error::data(r#"the partition must be {"file": number}"#)),
        }
    }
}

impl LogSource {
    fn add_path(&self, record: &mut Record, path: &Data) {
        if self.has_path_key {
            record.key = path.clone();
        }
        if let Some(name) = &self.path_header {
            record.headers.push(Header {
                name: name.clone(),
                data: path.clone(),
            });
        }
    }
}

fn cursor_id(partition: &Properties) -> Option<CursorId> {
    partition.get("file")?.as_u64()
}

fn patterns_partition() -> Properties {
    Properties::from([("config".into(), "patterns".into())])
}

/// The patterns in the form in which they are stored. Those of existing directories end with `/`.
fn configured_patterns(settings: &Settings, sandbox: &Sandbox) -> Properties {
    let is_directory = |path: &str| {
        sandbox
            .locate(path, Access::Read)
            .is_ok_and(|place| place.open_directory().is_ok())
    };
    let paths = patterns(settings.text("paths")).map(|path| {
        match is_directory(path) && !path.ends_with('/') {
            true => format!("{path}/"),
            false => path.into(),
        }
    });
    Properties::from([
        ("paths".into(), paths.collect()),
        (
            "exclude".into(),
            patterns(settings.text("exclude")).collect(),
        ),
    ])
}

fn selection(patterns: &Properties) -> Result<Selection, ConfigError> {
    let list = |key| {
        patterns
            .get(key)
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
            .filter_map(Value::as_str)
    };
    let mut selection = Selection::default();
    for pattern in list("paths") {
        selection
            .include(pattern)
            .map_err(|error| ConfigError::new("paths", error))?;
    }
    for pattern in list("exclude") {
        selection
            .exclude(pattern)
            .map_err(|error| ConfigError::new("exclude", error))?;
    }
    Ok(selection)
}

pub(super) fn rules(settings: &Settings, sandbox: &Sandbox) -> Result<Rules, ConfigError> {
    let selection = selection(&configured_patterns(settings, sandbox))?;
    if selection.roots().next().is_none() {
        return Err(ConfigError::new("paths", "must have at least one path"));
    }
    for root in selection.roots() {
        sandbox
            .locate(root, Access::Read)
            .map_err(|error| ConfigError::new("paths", error))?;
    }
    let mut rules = config::rules(settings, selection, sandbox)?;
    rules.open_files_max = settings.integer("max.open.files");
    if let Some(pattern) = settings.get("multiline.start.pattern") {
        let start = Regex::new(pattern)
            .map_err(|error| ConfigError::new("multiline.start.pattern", error))?;
        let lines_max = settings.integer("multiline.max.lines");
        rules.format.multiline = Some(Multiline { start, lines_max });
        rules.entry_timeout = settings.duration_ms("multiline.timeout.ms");
    }
    Ok(rules)
}
