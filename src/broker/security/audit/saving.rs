//! Hands the backlog to the service that saves it, and lets changes wait for that.

use std::time::Duration;

use tokio::time::timeout;

use super::backlog::{self, BacklogUpdate};
use super::{Audit, Class, Shared};

/// After this long a change continues anyway: it may be the one that moves partitions off a hanging disk.
const SAVE_TIMEOUT: Duration = Duration::from_secs(10);

impl Audit {
    /// Queues the records that the previous run has left in its backlog's file.
    pub fn recover(&self, file: &str) {
        let Some(shared) = &self.0 else { return };
        let (records, damaged) = backlog::parse(file);
        let queue = &mut shared.state().queue;
        queue.lose(Class::Changes, damaged);
        for record in records {
            queue.push_record(Class::Changes, record.to_owned());
        }
    }

    /// Waits until the backlog has changed. `is_intact` says whether its file has all earlier updates.
    pub async fn next_update(&self, is_intact: bool) -> BacklogUpdate {
        let Some(shared) = &self.0 else {
            return std::future::pending().await;
        };
        while shared.backlog_version() == *shared.saved.borrow() {
            shared.unsaved.notified().await;
        }
        shared.state().queue.backlog.take_update(is_intact)
    }

    /// Releases the changes that wait for this update.
    pub fn finish_update(&self, update: &BacklogUpdate) {
        if let Some(shared) = &self.0 {
            shared.saved.send_replace(update.version);
        }
    }

    /// Returns when the node's disk has the changes that were recorded so far.
    pub async fn saved(&self) {
        if let Some(shared) = &self.0 {
            shared.saved().await;
        }
    }
}

impl Shared {
    fn backlog_version(&self) -> u64 {
        self.state().queue.backlog.version()
    }

    pub(super) async fn saved(&self) {
        let (version, mut saved) = (self.backlog_version(), self.saved.subscribe());
        self.unsaved.notify_one();
        if timeout(SAVE_TIMEOUT, saved.wait_for(|saved| *saved >= version))
            .await
            .is_err()
        {
            log::warn!("the disk is too slow to save audit events, so a crash may lose some");
        }
    }
}
