//! The pause of a client that is over a quota.

use tokio::time::{sleep, timeout};

use super::{Ended, READ_BYTES_MIN, Reader};

impl Reader {
    /// A large frame is completed first, since it holds memory that all connections share.
    pub(super) fn must_pause(&self) -> bool {
        self.large.is_none() && self.throttle.pause().is_some()
    }

    /// Waits until the pause is over. Without unhandled bytes it reads a few, to notice a client that has gone. What a
    /// client has sent before it went is still handled, at the quota's pace: with acks=0 it counts as delivered.
    pub(super) async fn pause(&mut self) -> Result<(), Ended> {
        while let Some(wait) = self.throttle.next_wait() {
            if self.in_flight.is_closed() {
                return Err(Ended::Closed);
            }
            if self.frames.is_empty() && self.buffer.is_empty() {
                self.read_bytes = READ_BYTES_MIN;
                match timeout(wait, self.read(None)).await {
                    // After a stall both timers have expired, but a pause isn't idleness.
                    Ok(Err(Ended::Idle)) | Err(_) => {}
                    Ok(read) => read?,
                }
            } else {
                sleep(wait).await;
            }
        }
        Ok(())
    }

    /// How many of the complete frames may be handled before the quotas are checked again. At least one.
    pub(super) fn frames_before_pause(&self) -> usize {
        self.throttle.note_arrival();
        let bytes_max = self.throttle.request_bytes_max();
        let mut bytes = 0;
        let within = self.frames.iter().take_while(|frame| {
            bytes += frame.len();
            bytes <= bytes_max
        });
        within.count().max(1)
    }
}
