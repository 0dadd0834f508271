//! The block device under a directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use klamm_platform::platform;

/// A block device, whose statistics tell whether it responds.
#[derive(Clone, Debug)]
pub struct BlockDevice {
    id: u64,
}

impl BlockDevice {
    /// `None` if the directory isn't on a single block device, or if the kernel has no statistics of it.
    pub fn under(dir: &Path) -> Option<BlockDevice> {
        let id = fs::metadata(dir).ok()?.dev();
        platform()
            .completed_requests(id)
            .map(|_| BlockDevice { id })
    }

    /// How many requests the device has completed since it was attached. Doesn't wait for the device.
    pub fn completed(&self) -> Option<u64> {
        platform().completed_requests(self.id)
    }
}
