//! The seal: a second file with the length and the checksum of the table. Without it, a table that has lost its end or
//! was replaced by an earlier copy would look intact, and bring revoked summaries back.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};

use bytes::Buf;

use crate::fs::{FileSystem, read_all, replace_file};
use klamm_record::checksum::crc32c_append;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Seal {
    pub len: u64,
    crc: u32,
}

impl Seal {
    pub fn path(table: &Path) -> PathBuf {
        table.with_extension("seal")
    }

    /// The seal of the table with these bytes appended.
    pub fn with(self, bytes: &[u8]) -> Seal {
        Seal {
            len: self.len + bytes.len() as u64,
            crc: crc32c_append(self.crc, bytes),
        }
    }

    /// Writes and syncs it. The table must be synced before.
    pub fn write(self, fs: &dyn FileSystem, table: &Path) -> io::Result<()> {
        let bytes = [&self.len.to_be_bytes()[..], &self.crc.to_be_bytes()].concat();
        let Ok(file) = fs.open(&Seal::path(table)) else {
            return replace_file(fs, &Seal::path(table), &bytes);
        };
        file.write_vectored_at(&[IoSlice::new(&bytes)], 0)?;
        file.sync_data()
    }

    /// Splits a table's content into the sealed part and the rest. `None` if the seal doesn't match.
    pub fn split<'a>(
        fs: &dyn FileSystem,
        table: &Path,
        content: &'a [u8],
    ) -> Option<(&'a [u8], &'a [u8])> {
        let bytes = read_all(fs, &Seal::path(table)).ok()?;
        let mut bytes = &bytes[..];
        let (len, crc) = (bytes.try_get_u64().ok()?, bytes.try_get_u32().ok()?);
        let (sealed, rest) = content.split_at_checked(len.try_into().ok()?)?;
        (Seal::default().with(sealed) == Seal { len, crc }).then_some((sealed, rest))
    }
}
