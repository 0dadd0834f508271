//! [`KeptFile`]: a sealed segment that stays open for its next read, as long as descriptors are left for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::fs::File;
use klamm_model::Offset;
use klamm_platform::descriptors;

/// In all logs of the process.
static KEPT_FILES: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
pub(in crate::log) struct KeptFile {
    pub base: Offset,
    pub file: Arc<dyn File>,
}

impl KeptFile {
    /// `None` if too many are open.
    pub fn new(base: Offset, file: Arc<dyn File>) -> Option<KeptFile> {
        let has_room = KEPT_FILES.fetch_add(1, Relaxed) < descriptors::for_sealed_segments();
        has_room.then_some(KeptFile { base, file })
    }
}

impl Drop for KeptFile {
    fn drop(&mut self) {
        KEPT_FILES.fetch_sub(1, Relaxed);
    }
}
