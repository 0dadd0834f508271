//! [`Layout`]: the path of a record's file, `<topics.dir>/<topic>/<directory>/<topic>+<partition>+<offset>.json`.

use std::borrow::Cow;
use std::fmt::Write;

use klamm_connect::{ConfigError, Error, Origin, Record, Result, Settings, Value};
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use super::keys::{BY_DAY, BY_FIELD, BY_HOUR, BY_PARTITION};
use super::time::Periods;

/// S3's limit.
const PATH_BYTES_MAX: usize = 1024;
/// The limit of stores that keep objects in files, and of the file systems that people copy them to.
const SEGMENT_BYTES_MAX: usize = 255;
/// The length of a file's id.
pub const ID_CHARS: usize = 16;

/// The path of a file.
#[derive(Serialize, Deserialize)]
pub struct Name {
    stem: String,
    extension: String,
}

impl Name {
    pub fn path(&self) -> Result<Path> {
        path(&format!("{}{}", self.stem, self.extension))
    }

    /// The path to use if another file has [`Name::path`].
    pub fn path_with(&self, id: &str) -> Result<Path> {
        path(&format!("{}-{id}{}", self.stem, self.extension))
    }
}

pub struct Layout {
    /// Empty, or with a delimiter at its end.
    root: String,
    directory_delimiter: String,
    name_delimiter: String,
    offset_digits: usize,
    partitioner: Partitioner,
    tombstones: String,
}

enum Partitioner {
    Partition,
    Fields(Vec<String>),
    Time(Periods),
}

impl Layout {
    pub fn new(settings: &Settings) -> Result<Layout, ConfigError> {
        let delimiter = plain_text(settings, "directory.delim", "/")?;
        let mut root = configured_directory(settings, "topics.dir")?;
        if !root.is_empty() {
            root += &delimiter;
        }
        let tombstones = configured_directory(settings, "tombstone.encoded.partition")?;
        if tombstones.is_empty() {
            let key = "tombstone.encoded.partition";
            return Err(ConfigError::new(key, "must not be empty"));
        }
        Ok(Layout {
            root,
            name_delimiter: plain_text(settings, "file.delim", "")?,
            offset_digits: settings.integer("filename.offset.zero.pad.width"),
            partitioner: Partitioner::new(settings, &delimiter)?,
            directory_delimiter: delimiter,
            tombstones,
        })
    }

    /// The record's directory below `topics.dir`. Directories by time need `time`, in milliseconds since 1970.
    pub fn directory(&self, record: &Record, origin: &Origin, time: Option<i64>) -> Result<String> {
        let delimiter = self.directory_delimiter.as_str();
        let mut directory = [&escape(&record.topic), delimiter].concat();
        match &self.partitioner {
            _ if record.value.value.is_null() => directory += &self.tombstones,
            Partitioner::Partition => {
                let _ = write!(directory, "partition={}", origin.partition.partition);
            }
            Partitioner::Fields(names) => {
                for (index, name) in names.iter().enumerate() {
                    let delimiter = if index == 0 { "" } else { delimiter };
                    let text = field_text(&record.value.value, name)?;
                    directory.extend([delimiter, &escape(name), "=", &escape_characters(&text)]);
                }
            }
            Partitioner::Time(periods) => {
                periods.write(time.expect("the partitioner needs a time"), &mut directory)?;
            }
        }
        Ok(directory)
    }

    /// The name of the file that begins with this record. It has the topic from which the record was read, since
    /// transforms may send two topics to one directory.
    pub fn name(&self, directory: &str, first: &Origin, extension: &str) -> Result<Name> {
        let (root, slash, plus) = (&self.root, &self.directory_delimiter, &self.name_delimiter);
        let (topic, partition) = (escape(&first.partition.topic), first.partition.partition);
        let (offset, digits) = (first.offset, self.offset_digits);
        let name = Name {
            stem: format!(
                "{root}{directory}{slash}{topic}{plus}{partition}{plus}{offset:0digits$}"
            ),
            extension: extension.to_owned(),
        };
        // After the commit it would be too late to refuse the record.
        name.path_with(&"0".repeat(ID_CHARS)).map_err(Error::data)?;
        Ok(name)
    }
}

impl Partitioner {
    fn new(settings: &Settings, delimiter: &str) -> Result<Partitioner, ConfigError> {
        let day = ["'year'=YYYY", "'month'=MM", "'day'=dd"].join(delimiter);
        let (pattern, duration_ms) = match settings.text("partitioner.class") {
            BY_PARTITION => return Ok(Partitioner::Partition),
            BY_FIELD => {
                let key = "partition.field.name";
                let names: Vec<_> = settings.list(key).map(str::to_owned).collect();
                return match names.is_empty() {
                    true => Err(ConfigError::new(key, "FieldPartitioner requires this key")),
                    false => Ok(Partitioner::Fields(names)),
                };
            }
            BY_DAY => (day, 86_400_000),
            BY_HOUR => (format!("{day}{delimiter}'hour'=HH"), 3_600_000),
            _ => (
                settings.text("path.format").trim_matches('/').to_owned(),
                settings.integer("partition.duration.ms"),
            ),
        };
        Periods::new(settings, &pattern, duration_ms).map(Partitioner::Time)
    }
}

/// A field of a struct or a map. A name with dots leads into nested ones, unless a field has the whole name.
pub fn field<'a>(value: &'a Value, name: &str) -> Result<&'a Value> {
    let step = |outer: &'a Value, name| match outer {
        Value::Null => Some(outer),
        Value::Map(_) => outer.get(name).or(Some(&Value::Null)),
        _ => outer.get(name),
    };
    (value.get(name))
        .or_else(|| name.split('.').try_fold(value, step))
        .ok_or_else(|| {
            let description = value.description();
            Error::data(format!("the value, {description}, has no field {name:?}"))
        })
}

fn field_text<'a>(value: &'a Value, name: &str) -> Result<Cow<'a, str>> {
    match field(value, name)? {
        Value::Null => Ok("null".into()),
        Value::String(text) => Ok(Cow::Borrowed(text)),
        Value::Boolean(flag) => Ok(flag.to_string().into()),
        other => other
            .as_i64()
            .map(|it| it.to_string().into())
            .ok_or_else(|| {
                Error::data(format!(
                    "the field {name:?} is {}, but a directory needs a string, an integer or a \
                     boolean",
                    other.description()
                ))
            }),
    }
}

/// Makes any text one segment of a path. Different texts stay different.
pub fn escape(text: &str) -> Cow<'_, str> {
    match text {
        "" => "%".into(),
        "." => "%2E".into(),
        ".." => "%2E%2E".into(),
        _ => escape_characters(text),
    }
}

/// Percent-encodes what has a meaning in a path, which readers of Hive's layout undo.
fn escape_characters(text: &str) -> Cow<'_, str> {
    let is_special = |c: char| c.is_ascii_control() || matches!(c, '/' | '\\' | '%' | '=');
    if !text.contains(is_special) {
        return text.into();
    }
    let mut escaped = String::new();
    for c in text.chars() {
        match is_special(c) {
            true => drop(write!(escaped, "%{:02X}", c as u8)),
            false => escaped.push(c),
        }
    }
    escaped.into()
}

/// Checks that stores accept a path.
pub fn path(text: &str) -> Result<Path> {
    if text.len() > PATH_BYTES_MAX || text.split('/').any(|it| it.len() > SEGMENT_BYTES_MAX) {
        return Err(Error::fatal(format!(
            "the path that begins with {text:.100} is too long; \
             the limits are {PATH_BYTES_MAX} bytes, and {SEGMENT_BYTES_MAX} between two slashes"
        )));
    }
    Path::parse(text).map_err(|_| {
        Error::fatal(format!(
            "the path {text:?} has a control character, or a directory that is empty, . or .."
        ))
    })
}

/// The value of a key that names a directory, without slashes around it.
pub fn configured_directory(settings: &Settings, key: &str) -> Result<String, ConfigError> {
    let directory = settings.text(key).trim_matches('/');
    path(directory).map_err(|error| ConfigError::new(key, error))?;
    Ok(directory.to_owned())
}

/// The value of a key that is part of a name. It has no slash, unless it is `exception`.
pub fn plain_text(settings: &Settings, key: &str, exception: &str) -> Result<String, ConfigError> {
    let text = settings.text(key);
    match text != exception && text.contains(|c: char| c == '/' || c.is_control()) {
        true => Err(ConfigError::new(
            key,
            "must not contain a slash or a control character",
        )),
        false => Ok(text.to_owned()),
    }
}
