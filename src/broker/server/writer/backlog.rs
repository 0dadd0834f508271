//! The responses of a connection that aren't completely written, and the memory that they hold.

use std::collections::VecDeque;
use std::future::pending;
use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Outgoing;
use crate::reader::BYTES_PER_TIMEOUT;
use klamm_api::response_memory::{
    EvictedRecords, Pool, ResponseBudget, ResponseHold, UNLEASED_BYTES,
};

/// A client that takes a response within this time keeps it in memory, even if others wait.
const EVICTION_DELAY: Duration = Duration::from_millis(20);
/// After this time it is evicted in any case, since it may hold a much larger part of the tail cache.
const EVICTION_DELAY_MAX: Duration = Duration::from_secs(1);

/// Invariant: a response either has a lease, or counts in `unleased_bytes`.
pub struct Backlog<'a> {
    budget: &'a ResponseBudget,
    responses: VecDeque<Unsent>,
    /// The parts of all responses, in order. None is empty.
    parts: VecDeque<Part>,
    unleased_bytes: usize,
}

struct Unsent {
    part_count: usize,
    /// Without the evicted records.
    memory_bytes: usize,
    charge: u32,
    hold: ResponseHold,
    since: Instant,
}

enum Part {
    InMemory(Bytes),
    Evicted(Box<EvictedRecords>),
}

impl<'a> Backlog<'a> {
    pub fn new(budget: &'a ResponseBudget) -> Backlog<'a> {
        Backlog {
            budget,
            responses: VecDeque::new(),
            parts: VecDeque::new(),
            unleased_bytes: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.responses.is_empty()
    }

    /// Adds a response, whose lease gets its actual size.
    pub fn push(&mut self, outgoing: Outgoing, now: Instant) {
        let Outgoing {
            segments,
            charge,
            mut hold,
        } = outgoing;
        let (part_count, mut memory_bytes) = (segments.pieces().len(), 0);
        for bytes in segments {
            self.parts
                .push_back(match hold.placeholders.exchange(&bytes) {
                    Some(records) => Part::Evicted(records),
                    None => {
                        memory_bytes += bytes.len();
                        Part::InMemory(bytes)
                    }
                });
        }
        assert!(hold.placeholders.is_empty(), "a placeholder was copied");
        if self.unleased_bytes + memory_bytes <= UNLEASED_BYTES {
            self.unleased_bytes += memory_bytes;
            (hold.lease, hold.sources) = Default::default();
        } else {
            let lease = hold.lease.get_or_insert_with(|| self.budget.other.lease());
            lease.resize(memory_bytes);
        }
        self.responses.push_back(Unsent {
            part_count,
            memory_bytes,
            charge,
            hold,
            since: now,
        });
    }

    /// If the next bytes were evicted and can't be sent from their file, reads a chunk of them again.
    pub async fn load_next(&mut self) -> io::Result<()> {
        let Some(Part::Evicted(records)) = self.parts.front_mut() else {
            return Ok(());
        };
        if records.is_sendable() {
            return Ok(());
        }
        let chunk = Part::InMemory(Box::pin(records.next_chunk()).await?);
        if records.is_empty() {
            self.parts[0] = chunk;
        } else {
            self.parts.push_front(chunk);
            self.responses[0].part_count += 1;
        }
        Ok(())
    }

    /// The next bytes, if they are to be sent from their file.
    pub fn sendable(&mut self) -> Option<&mut EvictedRecords> {
        match self.parts.front_mut()? {
            Part::Evicted(records) => Some(records),
            Part::InMemory(_) => None,
        }
    }

    /// The next bytes, as far as they are in memory.
    pub fn slices(&self) -> impl Iterator<Item = IoSlice<'_>> {
        self.parts.iter().map_while(|part| match part {
            Part::InMemory(bytes) => Some(IoSlice::new(bytes)),
            Part::Evicted(_) => None,
        })
    }

    /// Removes `written` bytes from memory, and what was sent from files.
    /// Returns the charges of the responses that are complete now.
    pub fn advance(&mut self, mut written: usize) -> usize {
        let mut charges = 0;
        while let Some(response) = self.responses.front_mut() {
            while response.part_count > 0 {
                match &mut self.parts[0] {
                    Part::InMemory(bytes) if written < bytes.len() => {
                        bytes.advance(written);
                        return charges;
                    }
                    Part::InMemory(bytes) => written -= bytes.len(),
                    Part::Evicted(records) if records.is_empty() => {}
                    Part::Evicted(_) => return charges,
                }
                self.parts.pop_front();
                response.part_count -= 1;
            }
            charges += response.charge as usize;
            if response.hold.lease.is_none() {
                self.unleased_bytes -= response.memory_bytes;
            }
            self.responses.pop_front();
        }
        charges
    }

    /// Returns when others may need memory that [`Self::evict`] would free.
    pub async fn eviction_due(&self) {
        let Some(oldest) = self.responses.iter().find(|it| it.is_evictable()) else {
            return pending().await;
        };
        let _ = timeout_at(
            oldest.since + EVICTION_DELAY_MAX,
            self.budget.records.scarce(),
        )
        .await;
        sleep_until(oldest.since + EVICTION_DELAY).await;
    }

    /// Returns when others need memory of this pool that can't be evicted, and the client has had `timeout` for each
    /// 16 MiB of it.
    pub async fn overdue(&self, pool: &Arc<Pool>, timeout: Duration) {
        let is_of_pool = |it: &&Unsent| it.hold.lease.as_ref().is_some_and(|it| it.is_from(pool));
        let mut leased = self.responses.iter().filter(is_of_pool);
        let Some(oldest) = leased.find(|it| !it.is_evictable()) else {
            return pending().await;
        };
        let times = 1 + (oldest.memory_bytes / BYTES_PER_TIMEOUT) as u32;
        sleep_until(oldest.since + times * timeout).await;
        pool.scarce().await;
    }

    /// Closes deleted segments, so that their space is freed. Evicted records that are in one return to memory. It fails if
    /// there is none to spare.
    pub async fn release_deleted(&mut self) -> io::Result<()> {
        let mut parts = self.parts.iter_mut();
        for response in &mut self.responses {
            response.hold.sources.release_deleted();
            for part in parts.by_ref().take(response.part_count) {
                let records = match part {
                    Part::Evicted(records) if records.are_deleted() => records,
                    _ => continue,
                };
                if response.hold.lease.take().is_none() {
                    self.unleased_bytes -= response.memory_bytes;
                }
                response.memory_bytes += records.len();
                response.hold.lease = self.budget.records.try_lease(response.memory_bytes);
                if response.hold.lease.is_none() {
                    return Err(io::Error::other(
                        "they were deleted while the client didn't read",
                    ));
                }
                *part = Part::InMemory(records.read_rest().await?);
            }
        }
        Ok(())
    }

    /// Drops all records that can be read again. What remains leaves the pool for records, if there is room elsewhere.
    pub fn evict(&mut self) {
        let mut end = 0;
        for response in &mut self.responses {
            end += response.part_count;
            if !response.is_evictable() {
                continue;
            }
            response.evict(self.parts.range_mut(end - response.part_count..end));
            let (lease, rest) = (&mut response.hold.lease, response.memory_bytes);
            if self.unleased_bytes + rest <= UNLEASED_BYTES {
                self.unleased_bytes += rest;
                *lease = None;
            } else if let Some(other) = self.budget.other.try_lease(rest) {
                *lease = Some(other);
            } else if let Some(lease) = lease {
                lease.resize(rest);
            }
        }
    }
}

impl Unsent {
    fn is_evictable(&self) -> bool {
        !self.hold.sources.is_empty()
    }

    fn evict<'a>(&mut self, parts: impl Iterator<Item = &'a mut Part>) {
        let mut sources = std::mem::take(&mut self.hold.sources);
        self.memory_bytes = 0;
        for part in parts {
            let Part::InMemory(bytes) = part else {
                continue;
            };
            *part = match sources.evict(bytes) {
                Some(records) => Part::Evicted(Box::new(records)),
                None => {
                    self.memory_bytes += bytes.len();
                    // It shares its buffer with what was sent already.
                    Part::InMemory(Bytes::copy_from_slice(bytes))
                }
            };
        }
    }
}
