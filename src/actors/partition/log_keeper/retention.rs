//! Deletes the log's old segments.

use actix::Context;

use super::{LogActor, LogKeeper};
use klamm_model::{Now, Offset, Timestamp};
use klamm_storage::log::{LogError, RemovalJob};
use klamm_storage::syncer::abort_if_fatal;

impl LogKeeper {
    pub(super) fn schedule_retention<A: LogActor>(&mut self, context: &mut Context<A>) {
        self.timers.run_later(
            context,
            self.settings.retention_interval,
            |actor, context| {
                Self::check_retention(actor);
                actor.keeper().schedule_retention(context);
            },
        );
    }

    pub fn check_retention(actor: &mut impl LogActor) {
        let now = actor.keeper().retention_clock.time(Now::read());
        if actor.keeper().apply_retention(now) {
            actor.log_start_moved();
        }
        actor.retention_checked(now);
    }

    /// Deletes the records below `offset`, as the leader has. `offset` must not be above the high watermark.
    pub fn start_at(&mut self, offset: Offset) {
        if offset > self.log.start_offset() {
            let removed = self.log.delete_records_before(offset);
            self.remove(removed);
        }
    }

    /// Deletes old segments. Returns whether the log has changed.
    fn apply_retention(&mut self, now: Timestamp) -> bool {
        let (start, size) = (self.log.start_offset(), self.log.size_bytes());
        self.start_at(
            self.tiering
                .log_start(&self.log)
                .min(self.log.high_watermark()),
        );
        let removed = self.tiering.apply_retention(&mut self.log, now);
        if self.log.start_offset() > start && !self.tiering.is_on() {
            let config = self.log.config();
            log::info!(
                "partition {}: retention deleted offsets {start} to {}, {} bytes (retention.ms={}, retention.bytes={})",
                self.status.name(),
                self.log.start_offset().0 - 1,
                size.saturating_sub(self.log.size_bytes()),
                config.retention_ms.unwrap_or(-1),
                config.retention_bytes.map_or(-1, i128::from),
            );
        }
        self.remove(removed) || self.log.start_offset() > start
    }

    /// Deletes the files on another thread. Returns whether there are any.
    fn remove(&mut self, removed: Result<RemovalJob, LogError>) -> bool {
        let name = self.status.name().to_owned();
        let mut removed = match removed {
            Ok(removed) => removed,
            Err(error) => {
                abort_if_fatal(&error);
                log::error!("partition {name}: can't delete old segments: {error}");
                return false;
            }
        };
        if removed.is_empty() {
            return false;
        }
        if self.tiering.is_on() {
            self.log.keep_producers(&mut removed);
        }
        actix_rt::task::spawn_blocking(move || {
            if let Err(error) = removed.run() {
                abort_if_fatal(&error);
                log::error!("partition {name}: can't delete the files of old segments: {error}");
            }
        });
        true
    }
}
