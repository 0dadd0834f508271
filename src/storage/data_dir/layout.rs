//! The version of the data directory's layout, which is a line of its identity file.

use std::io;
use std::path::Path;

use super::identity::with_value;
use super::{DataDirError, IDENTITY_FILE, read_text, value_of};
use crate::fs::{FileSystem, read_if_there, replace_file};

/// Earlier releases know only the plain layout, and refuse any other. A clean shutdown restores it.
#[derive(Clone, Copy)]
pub(crate) enum Layout {
    Plain,
    /// Acknowledged records may be only in the journal.
    WithJournal,
}

impl Layout {
    pub fn version(self) -> &'static str {
        match self {
            Layout::Plain => "1",
            Layout::WithJournal => "2",
        }
    }

    pub fn is_supported(version: &str) -> bool {
        [Layout::Plain, Layout::WithJournal]
            .map(Layout::version)
            .contains(&version)
    }

    /// Whether the identity file has this version.
    pub fn is_recorded(self, fs: &dyn FileSystem, data_dir: &Path) -> Result<bool, DataDirError> {
        let text = read_text(fs, &data_dir.join(IDENTITY_FILE))?.unwrap_or_default();
        Ok(value_of(&text, "version") == Some(self.version()))
    }

    /// Changes the identity file, if there is one.
    pub fn record(self, fs: &dyn FileSystem, data_dir: &Path) -> io::Result<()> {
        let path = data_dir.join(IDENTITY_FILE);
        let content = read_if_there(fs, &path)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&content);
        if value_of(&text, "version").is_none_or(|version| version == self.version()) {
            return Ok(());
        }
        let text = with_value(&text, "version", self.version());
        replace_file(fs, &path, text.as_bytes())
    }
}
