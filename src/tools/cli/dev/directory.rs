//! The temporary directory of a cluster. If SIGKILL leaves it behind, the user's next `klamm dev` removes it.

use std::fs::{self, DirEntry, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::{env, io};

use rustix::process::geteuid;
use tempfile::TempDir;

const PREFIX: &str = "klamm-dev-";
/// It is locked while the directory is in use. It contains the directory's name, so a copy isn't taken for abandoned.
const LOCK_FILE: &str = "dev.lock";

pub struct Directory {
    directory: TempDir,
    _lock: File,
}

impl Directory {
    pub fn create() -> io::Result<Directory> {
        for entry in fs::read_dir(env::temp_dir())
            .into_iter()
            .flatten()
            .flatten()
        {
            // Another start may be removing it too.
            _ = remove_if_abandoned(&entry);
        }
        let directory = tempfile::Builder::new()
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let lock_file = directory.path().join(LOCK_FILE);
        let lock = File::create(&lock_file)?;
        lock.lock()?;
        fs::write(
            lock_file,
            directory
                .path()
                .file_name()
                .unwrap_or_default()
                .as_encoded_bytes(),
        )?;
        Ok(Directory {
            directory,
            _lock: lock,
        })
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

fn remove_if_abandoned(entry: &DirEntry) -> io::Result<()> {
    let name = entry.file_name().into_encoded_bytes();
    if !name.starts_with(PREFIX.as_bytes()) || entry.metadata()?.uid() != geteuid().as_raw() {
        return Ok(());
    }
    let lock_file = entry.path().join(LOCK_FILE);
    if fs::read(&lock_file)? == name && File::open(lock_file)?.try_lock_shared().is_ok() {
        fs::remove_dir_all(entry.path())?;
    }
    Ok(())
}
