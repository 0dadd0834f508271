//! Reuses the buffers of reads. New memory costs more than copying from the page cache, since the
//! kernel zeroes and maps each page.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use klamm_model::lock;

/// The smallest and the largest buffer that is kept. Sizes double, and are a little above powers of two: those are the
/// usual limits of consumers, and a read may begin with batches to skip.
const BUFFER_BYTES_MIN: usize = (4 << 10) + 64;
const BUFFER_BYTES_MAX: usize = BUFFER_BYTES_MIN << 10;
const CLASSES: usize = (BUFFER_BYTES_MAX / BUFFER_BYTES_MIN).ilog2() as usize + 1;

/// The limit for all unused buffers together. By default a consumer fetches 1 MiB of each
/// partition, and all of them at the same time.
const FREE_BYTES_MAX: usize = 8 * BUFFER_BYTES_MAX;

static FREE: Mutex<FreeBuffers> = Mutex::new(FreeBuffers::new());

fn free_buffers() -> MutexGuard<'static, FreeBuffers> {
    lock(&FREE)
}

/// The unused buffers.
struct FreeBuffers {
    by_class: [Vec<Vec<u8>>; CLASSES],
    bytes: usize,
}

impl FreeBuffers {
    const fn new() -> FreeBuffers {
        FreeBuffers {
            by_class: [const { Vec::new() }; CLASSES],
            bytes: 0,
        }
    }

    fn take(&mut self, class: usize) -> Option<Vec<u8>> {
        let buffer = self.by_class[class].pop()?;
        self.bytes -= buffer.len();
        Some(buffer)
    }

    /// Keeps a buffer. Returns it if the limit is reached.
    fn keep(&mut self, class: usize, buffer: Vec<u8>) -> Option<Vec<u8>> {
        if self.bytes + buffer.len() > FREE_BYTES_MAX {
            return Some(buffer);
        }
        self.bytes += buffer.len();
        self.by_class[class].push(buffer);
        None
    }
}

/// A buffer that is reused after it is dropped.
pub(super) struct Buffer(Vec<u8>);

/// The index of the smallest size that holds `bytes`. `None` if such buffers aren't kept. The smallest
/// come from the allocator, which takes no lock that all threads share.
fn class_of(bytes: usize) -> Option<usize> {
    let class = bytes.div_ceil(BUFFER_BYTES_MIN).next_power_of_two().ilog2() as usize;
    (bytes > BUFFER_BYTES_MIN / 2 && class < CLASSES).then_some(class)
}

impl Buffer {
    /// A buffer of at least `bytes`, with arbitrary content.
    pub fn take(bytes: usize) -> Buffer {
        let Some(class) = class_of(bytes) else {
            return Buffer(vec![0; bytes]);
        };
        let free = free_buffers().take(class);
        Buffer(free.unwrap_or_else(|| vec![0; BUFFER_BYTES_MIN << class]))
    }

    pub fn bytes_mut(&mut self, len: usize) -> &mut [u8] {
        &mut self.0[..len]
    }

    /// Shares the whole buffer. It is reused after the last slice is dropped.
    pub fn into_bytes(self: Arc<Self>) -> Bytes {
        Bytes::from_owner(Shared(self))
    }
}

struct Shared(Arc<Buffer>);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        Buffer::as_ref(&self.0)
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let buffer = std::mem::take(&mut self.0);
        if let Some(class) = class_of(buffer.len()) {
            // Freeing a buffer can take a while, so it happens after the lock is released.
            let too_much = free_buffers().keep(class, buffer);
            drop(too_much);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_large_enough_and_comes_back() {
        for bytes in [
            1,
            4096,
            4097,
            1 << 20,
            BUFFER_BYTES_MAX,
            BUFFER_BYTES_MAX + 1,
        ] {
            assert!(Buffer::take(bytes).as_ref().len() >= bytes);
        }
        assert_eq!(class_of(BUFFER_BYTES_MAX), Some(CLASSES - 1));
        assert_eq!(class_of(BUFFER_BYTES_MAX + 1), None);
        let shared = Arc::new(Buffer::take(100_000)).into_bytes();
        let slice = shared.slice(5..10);
        drop(shared);
        assert_eq!(slice.len(), 5);
    }

    #[test]
    fn no_more_is_kept_than_may_be() {
        let mut free = FreeBuffers::new();
        let (class, buffer_bytes) = (CLASSES - 1, BUFFER_BYTES_MAX);
        for _ in 0..FREE_BYTES_MAX / buffer_bytes {
            assert!(free.keep(class, vec![0; buffer_bytes]).is_none());
        }
        assert!(free.keep(0, vec![0; BUFFER_BYTES_MIN]).is_some());
        assert!(free.take(class).is_some());
        assert!(free.keep(0, vec![0; BUFFER_BYTES_MIN]).is_none());
    }
}
