//! Small text files whose last line is their checksum.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{DataDirError, read_text, storage};
use crate::fs::{FileSystem, replace_file};
use klamm_record::checksum::crc32c;

const CHECKSUM_PREFIX: &str = "\ncrc32c=";

fn with_checksum(text: &str) -> String {
    format!("{text}{CHECKSUM_PREFIX}{:08x}\n", crc32c(text.as_bytes()))
}

/// `None` if the file is missing or damaged.
pub(super) fn read(fs: &dyn FileSystem, file: &Path) -> Result<Option<String>, DataDirError> {
    let Some(content) = read_text(fs, file)? else {
        return Ok(None);
    };
    match content.rsplit_once(CHECKSUM_PREFIX) {
        Some((text, _)) if with_checksum(text) == content => Ok(Some(text.to_owned())),
        _ => {
            log::warn!("{} is damaged, and will be written again", file.display());
            Ok(None)
        }
    }
}

pub(super) fn write(fs: &dyn FileSystem, file: &Path, text: &str) -> Result<(), DataDirError> {
    replace_file(fs, file, with_checksum(text).as_bytes()).map_err(storage("write", file))
}

/// A text file in the data directory that can be rebuilt if it is damaged.
#[derive(Clone, Debug)]
pub struct CheckedFile {
    pub(super) fs: Arc<dyn FileSystem>,
    pub(super) path: PathBuf,
}

impl CheckedFile {
    /// `None` if the file is missing or damaged.
    pub fn read(&self) -> Result<Option<String>, DataDirError> {
        read(&*self.fs, &self.path)
    }

    /// Replaces the file. Blocks until it is on disk.
    pub fn write(&self, text: &str) -> Result<(), DataDirError> {
        write(&*self.fs, &self.path, text)
    }
}
