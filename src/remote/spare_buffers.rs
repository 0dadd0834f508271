//! Reuses the memory of uploaded objects. The allocator would return it to the kernel each time, and the page faults of a new
//! buffer cost more CPU time than the rest of its upload.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use crate::OBJECT_BYTES;
use klamm_model::lock;

/// A buffer that isn't needed for this long is freed.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// A buffer, after the time of its last use.
type Spare = (Instant, Vec<u8>);

/// Buffers for objects of the full size. Clones share them.
#[derive(Clone, Default)]
pub struct SpareBuffers(Arc<Mutex<Vec<Spare>>>);

impl SpareBuffers {
    /// An empty buffer with at least this capacity.
    pub fn take(&self, bytes: usize) -> Vec<u8> {
        let spare = lock(&self.0).pop_if(|_| bytes >= OBJECT_BYTES);
        let mut buffer = spare.map_or_else(Vec::new, |(_, buffer)| buffer);
        buffer.clear();
        buffer.reserve_exact(bytes);
        buffer
    }

    /// Keeps an object's buffer, unless it is small or a request still uses it.
    pub fn give_back(&self, contents: Bytes) {
        let unshared = contents.try_into_mut().ok();
        let Some(buffer) = unshared.filter(|it| it.capacity() >= OBJECT_BYTES) else {
            return;
        };
        lock(&self.0).push((Instant::now(), buffer.into()));
        let spares = self.0.clone();
        tokio::spawn(async move {
            sleep(IDLE_MAX).await;
            lock(&spares).retain(|(used, _)| used.elapsed() < IDLE_MAX);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_large_buffer_is_reused_empty_unless_it_is_still_shared() {
        let spares = SpareBuffers::default();
        let mut buffer = spares.take(OBJECT_BYTES + 7);
        buffer.push(1);
        let contents = Bytes::from(buffer);
        spares.give_back(contents.clone());
        assert_eq!(spares.take(OBJECT_BYTES).capacity(), OBJECT_BYTES);
        spares.give_back(contents);
        assert_eq!(spares.take(10).capacity(), 10);
        let reused = spares.take(OBJECT_BYTES);
        assert_eq!((reused.len(), reused.capacity()), (0, OBJECT_BYTES + 7));
    }
}
