//! What bad disks and restored backups do to files.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

const BLOCK_BYTES: u64 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    FlippedBit,
    ZeroedBlock,
    LostTail,
    MissingFile,
}

impl Damage {
    pub const ALL: [Damage; 4] = [
        Damage::FlippedBit,
        Damage::ZeroedBlock,
        Damage::LostTail,
        Damage::MissingFile,
    ];

    /// Damages the file at this position.
    pub fn apply(self, path: &Path, at: u64) -> io::Result<()> {
        let file = File::options().read(true).write(true).open(path)?;
        match self {
            Damage::FlippedBit => {
                let mut byte = [0];
                file.read_exact_at(&mut byte, at)?;
                file.write_all_at(&[byte[0] ^ 1 << (at % 8)], at)
            }
            Damage::ZeroedBlock => {
                let start = at - at % BLOCK_BYTES;
                let len = BLOCK_BYTES.min(file.metadata()?.len().saturating_sub(start));
                file.write_all_at(&vec![0; len as usize], start)
            }
            Damage::LostTail => file.set_len(at),
            Damage::MissingFile => fs::remove_file(path),
        }
    }
}

/// The file, or all files below the directory, in order.
pub fn files_below(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::from_iter(path.is_file().then(|| path.to_owned()));
    };
    let mut files = Vec::from_iter(entries.flatten().flat_map(|it| files_below(&it.path())));
    files.sort();
    files
}

/// A copy of a file or a directory, in memory.
pub struct Backup {
    path: PathBuf,
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl Backup {
    /// Leaves out files that a running broker removes meanwhile.
    pub fn of(path: &Path) -> Backup {
        let read = |path: PathBuf| fs::read(&path).ok().map(|bytes| (path, bytes));
        Backup {
            path: path.to_owned(),
            files: files_below(path).into_iter().filter_map(read).collect(),
        }
    }

    /// Replaces what is there now.
    pub fn restore(&self) {
        if self.path.is_dir() {
            fs::remove_dir_all(&self.path).unwrap();
        }
        for (path, bytes) in &self.files {
            write(path, bytes);
        }
    }

    /// Restores a directory as a new one.
    pub fn restore_elsewhere(&self) -> TempDir {
        let copy = TempDir::new().unwrap();
        for (path, bytes) in &self.files {
            write(
                &copy.path().join(path.strip_prefix(&self.path).unwrap()),
                bytes,
            );
        }
        copy
    }
}

fn write(path: &Path, bytes: &[u8]) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, bytes).unwrap();
}
