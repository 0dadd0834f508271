//! The keys that both file sources have.

use std::path::Path;
use std::time::Duration;

use klamm_connect::{Access, ConfigError, Key, Sandbox, Settings};

use super::charset::Charset;
use super::lines::{Format, LongLines};
use super::selection::Selection;
use super::tail::Rules;

pub const TOPIC: Key = Key::string("topic", "The topic to write to.").required();
pub const BATCH_SIZE: Key = Key::integer(
    "batch.size",
    1,
    i32::MAX as i64,
    "The most records in a batch.",
)
.default("2000");
pub const ENCODING: Key = Key::string(
    "encoding",
    "The encoding of files without a byte order mark, such as utf-8, latin1, utf-16le or \
     shift_jis.",
)
.default("utf-8");
pub const INVALID_BYTES: Key = Key::choice(
    "invalid.bytes",
    &["fail", "replace"],
    "Whether bytes that aren't valid in the encoding fail the task, or are replaced with U+FFFD.",
)
.default("fail");
pub const MAX_LINE_BYTES: Key = Key::integer(
    "max.line.bytes",
    16,
    1 << 30,
    "The longest line or entry, in bytes of the file.",
)
.default("1000000");
pub const LONG_LINES: Key = Key::choice(
    "long.lines",
    &["fail", "split", "truncate"],
    "Whether a longer line fails the task, is split into several records, or is truncated.",
)
.default("fail");
pub const LINE_TIMEOUT: Key = Key::integer(
    "line.timeout.ms",
    -1,
    i32::MAX as i64,
    "How long a file must stay unchanged until its last line is sent without a line break. \
         -1 waits until the file is rotated.",
)
.default("5000");
pub const UNREADABLE_FILES: Key = Key::choice(
    "unreadable.files",
    &["fail", "warn"],
    "Whether a file that can't be read fails the task, or is reported and tried again.",
)
.default("fail");
pub const ROTATION_DIRECTORY: Key = Key::string(
    "rotation.directory",
    "The directory to which files are rotated, as logrotate's olddir. A relative path begins in the file's directory.",
);
pub const SCAN_INTERVAL: Key = Key::integer(
    "scan.interval.ms",
    1,
    3_600_000,
    "How often files are checked for changes.",
)
.default("200");

/// The default of `max.open.files`.
const OPEN_FILES_MAX: usize = 128;

/// The rules that the keys above give.
pub fn rules(
    settings: &Settings,
    selection: Selection,
    sandbox: &Sandbox,
) -> Result<Rules, ConfigError> {
    let rotation_directory = settings.get(ROTATION_DIRECTORY.name);
    if let Some(directory) = rotation_directory {
        for root in selection.roots() {
            let located = sandbox.locate(Path::new(root).join(directory), Access::Read);
            located.map_err(|error| ConfigError::new(ROTATION_DIRECTORY.name, error))?;
        }
    }
    let charset = Charset::named(settings.text(ENCODING.name)).ok_or_else(|| {
        let examples =
            "utf-8, utf-16le, utf-16be, latin1, iso-8859-15, windows-1251, shift_jis or gbk";
        ConfigError::new(
            ENCODING.name,
            format!("must be the name of an encoding, such as {examples}"),
        )
    })?;
    let line_timeout_ms = u64::try_from(settings.integer::<i64>(LINE_TIMEOUT.name));
    Ok(Rules {
        selection,
        rotation_directory: rotation_directory.map(|it| it.trim_end_matches('/').into()),
        format: Format {
            charset,
            replaces_invalid_bytes: settings.text(INVALID_BYTES.name) == "replace",
            line_bytes_max: settings.integer(MAX_LINE_BYTES.name),
            long_lines: match settings.text(LONG_LINES.name) {
                "split" => LongLines::Split,
                "truncate" => LongLines::Truncate,
                _ => LongLines::Fail,
            },
            multiline: None,
        },
        line_timeout: line_timeout_ms.ok().map(Duration::from_millis),
        entry_timeout: Duration::ZERO,
        open_files_max: OPEN_FILES_MAX,
        batch_entries_max: settings.integer(BATCH_SIZE.name),
        tolerates_unreadable_files: settings.text(UNREADABLE_FILES.name) == "warn",
    })
}
