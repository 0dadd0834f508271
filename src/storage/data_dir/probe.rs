//! [`DiskProbe`]: times a small write and its sync.

use std::io::{self, IoSlice};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::DataDir;
use crate::fs::{BLOCK_BYTES, FileSystem};

const PROBE_FILE: &str = "disk-probe";

/// Asks the same of each node's disk, so that their times can be compared.
#[derive(Clone, Debug)]
pub struct DiskProbe {
    fs: Arc<dyn FileSystem>,
    path: PathBuf,
}

impl DataDir {
    /// The probe of this directory's disk.
    pub fn disk_probe(&self) -> DiskProbe {
        DiskProbe {
            fs: self.fs.clone(),
            path: self.path.join(PROBE_FILE),
        }
    }
}

impl DiskProbe {
    /// Blocks for as long as the disk takes. Its file holds no data, so a failed sync loses nothing.
    pub fn run(&self) -> io::Result<Duration> {
        let began = Instant::now();
        let file = (self.fs.open(&self.path)).or_else(|_| self.fs.create(&self.path))?;
        // Not zeros, which a file system that compresses wouldn't write.
        file.write_vectored_at(&[IoSlice::new(&[1; BLOCK_BYTES])], 0)?;
        file.sync_data()?;
        Ok(began.elapsed())
    }
}
