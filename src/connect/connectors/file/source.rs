//! `FileStreamSourceConnector`: the lines of one file.
//!
//! Its offset is Java's, `{"filename": …}` with `{"position": …}`. The additional field `files` has the [`Cursor`]s of the
//! file and its rotations, by which it notices that the file was replaced.

use klamm_connect::{
    Access, Batch, ConfigError, Connector, Error, Key, Plugin, Properties, Result, Sandbox,
    Settings, Source, SourceOffsets, TaskContext, async_trait,
};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::logs::config;
use crate::logs::cursor::Cursor;
use crate::logs::reader::Reader;
use crate::logs::selection::Selection;
use crate::logs::tail::{Beginning, Rules, Start, Tail};

const CLASS: &str = "org.apache.kafka.connect.file.FileStreamSourceConnector";

/// Reads the lines of a file.
pub static SOURCE: Connector = Connector::source::<FileSource>(Plugin::new(CLASS, KEYS))
    .local()
    .exactly_once();

const KEYS: &[Key] = &[
    Key::string("file", "The file to read. Standard input isn't supported.").required(),
    config::TOPIC,
    config::BATCH_SIZE,
    config::ENCODING,
    config::INVALID_BYTES,
    config::MAX_LINE_BYTES,
    config::LONG_LINES,
    config::LINE_TIMEOUT,
    config::UNREADABLE_FILES,
    config::ROTATION_DIRECTORY,
    config::SCAN_INTERVAL,
];

struct FileSource {
    reader: Reader,
    partition: Properties,
    /// Until there is an offset, a restart would take new rotations for those from before the connector.
    lacks_offset: bool,
}

#[async_trait]
impl Source for FileSource {
    async fn start(
        settings: &Settings,
        offsets: SourceOffsets,
        context: TaskContext,
    ) -> Result<FileSource> {
        let rules = rules(settings, &context.sandbox)?;
        let partition = Properties::from([("filename".into(), settings.text("file").into())]);
        let offset = offsets
            .iter()
            .find(|(stored, _)| *stored == partition)
            .map(|(_, offset)| offset);
        let cursors = offset.and_then(cursors);
        let position = offset.map(position).transpose()?.unwrap_or(0);
        let beginning = cursors.is_none().then(|| Beginning {
            previous: Selection::default(),
            start: Start::At(position),
        });
        let cursors = (0..).zip(cursors.unwrap_or_default()).collect();
        let tail = Tail::new(rules, Box::new(context.sandbox.clone()), cursors, beginning);
        Ok(FileSource {
            reader: Reader::start(tail, settings, context)?,
            partition,
            lacks_offset: offset.is_none(),
        })
    }

    async fn poll(&mut self) -> Result<Batch> {
        loop {
            let output = self.reader.read().await?;
            if !output.changed.is_empty() || (self.lacks_offset && self.reader.tail().has_begun()) {
                self.lacks_offset = false;
                let records = self.reader.records(output.entries, |_, _| ());
                return Ok(Batch::of(records)
                    .with_offset(self.partition.clone(), offset(self.reader.tail())));
            }
        }
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        rules(settings, sandbox).err().into_iter().collect()
    }

    fn check_offset(partition: &Properties, offset: &Properties) -> Result<()> {
        match partition.get("filename") {
            Some(Value::String(_)) => position(offset).map(drop),
            _ => Err(Error::data(r#"the partition must be {"filename": path}"#)),
        }
    }
}

fn rules(settings: &Settings, sandbox: &Sandbox) -> Result<Rules, ConfigError> {
    let path = settings.text("file");
    let selection = Selection::file(path).map_err(|error| ConfigError::new("file", error))?;
    for path in [path].into_iter().chain(selection.roots()) {
        sandbox
            .locate(path, Access::Read)
            .map_err(|error| ConfigError::new("file", error))?;
    }
    config::rules(settings, selection, sandbox)
}

fn offset(tail: &Tail) -> Properties {
    let position = tail.current().map_or(0, |cursor| cursor.position);
    let cursors: Vec<_> = tail.cursors().collect();
    Properties::from([
        ("position".into(), position.into()),
        (
            "files".into(),
            json!({ "position": position, "cursors": cursors }),
        ),
    ])
}

fn position(offset: &Properties) -> Result<u64> {
    let position = offset.get("position").and_then(Value::as_u64);
    position
        .ok_or_else(|| Error::data(r#"the offset must be {"position": number}, and not negative"#))
}

/// `None` for an offset that Java wrote, or whose position a user has changed.
fn cursors(offset: &Properties) -> Option<Vec<Cursor>> {
    let files = offset.get("files")?;
    let cursors = Vec::deserialize(&files["cursors"]).ok()?;
    (files.get("position") == offset.get("position")).then_some(cursors)
}
