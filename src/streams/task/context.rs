//! [`Context`]: all that an operator can see and change.

use std::fmt::Display;
use std::ops::Range;

use klamm_record::{Header, RecordView};
use serde::Serialize;

use super::input_copy::{COPY_HEADER, InputCopy};
use super::outbox::{Outgoing, Span};
use super::{BufferId, Destination, Layout, NO_TIME, Outbox, SourceId, State, StoreId};
use crate::state::codec::{KEY_BYTES_MAX, NIL};
use crate::state::{Bytes, Key, Section, Store};
use crate::{Error, Result};

/// They describe the input's bytes, so a result inherits them only with those bytes.
const SCHEMA_HEADERS: [&str; 2] = ["__key_schema_id", "__value_schema_id"];
/// The time between two warnings of one kind from one task.
const WARNING_INTERVAL_MS: i64 = 60_000;
/// An error may quote a whole value, which a dead letter must not have twice.
const REASON_CHARS_MAX: usize = 500;
/// A window may close for millions of keys. After this many a task pauses, so that their results can be sent.
const EXPIRIES_PER_STEP: usize = 256;

/// Those of a record that an operator holds back.
pub type Headers = Vec<(String, Option<Vec<u8>>)>;

pub struct Context<'a> {
    pub layout: &'a Layout,
    pub state: &'a mut State,
    pub outbox: &'a mut Outbox,
    /// The wall clock.
    pub now: i64,
    /// The record that is being processed. `None` for what an operator has held back.
    pub origin: Option<(SourceId, &'a RecordView<'a>)>,
    /// What results inherit if there is no origin.
    headers: Headers,
    expiries_left: usize,
    is_dead_letter: bool,
    /// Whether results carry a copy of their input record.
    carries_copy: bool,
}

/// What is counted and logged.
#[derive(Clone, Copy)]
pub enum Anomaly {
    Late,
    InFuture,
    WithoutKey,
    DeadLetter,
}

impl<'a> Context<'a> {
    pub fn new(layout: &'a Layout, state: &'a mut State, outbox: &'a mut Outbox, now: i64) -> Self {
        Context {
            layout,
            state,
            outbox,
            now,
            origin: None,
            headers: Headers::new(),
            expiries_left: EXPIRIES_PER_STEP,
            is_dead_letter: false,
            carries_copy: layout.config.late_records.is_some(),
        }
    }

    pub fn store(&mut self, id: StoreId) -> &mut Store {
        &mut self.state.stores[id]
    }

    pub fn buffer<T: Default + Send + 'static>(&mut self, id: BufferId) -> &mut T {
        self.state.has_buffered = true;
        let buffer = self.state.buffers[id].get_or_insert_with(|| Box::new(T::default()));
        buffer.downcast_mut().expect("a buffer has one type")
    }

    /// The headers for a result that is sent later.
    #[inline]
    pub fn headers(&self) -> Headers {
        let has_none =
            (self.origin).map_or(self.headers.is_empty(), |(_, raw)| raw.headers.is_empty());
        match has_none && !self.carries_copy {
            true => Headers::new(),
            false => self.copy_headers(),
        }
    }

    /// The same for a result that waits in a buffer. A buffer mixes records, so with a copy it is flushed before the next one.
    #[inline]
    pub fn headers_in(&mut self, buffer: BufferId) -> Headers {
        let headers = self.headers();
        if self.carries_copy && headers.iter().any(|(key, _)| key == COPY_HEADER) {
            self.state.buffers_with_copies.insert(buffer);
        }
        headers
    }

    fn copy_headers(&self) -> Headers {
        let mut headers = match self.origin {
            None => self.headers.clone(),
            Some((_, raw)) => (raw.headers.iter())
                .filter(|header| !SCHEMA_HEADERS.contains(&header.key))
                .map(|header| (header.key.into(), header.value.map(Vec::from)))
                .collect(),
        };
        headers.retain(|(key, _)| key != COPY_HEADER);
        headers.extend(
            self.encoded_copy()
                .map(|copy| (COPY_HEADER.into(), Some(copy))),
        );
        headers
    }

    /// The input record from which the current record derives, if copies are carried.
    fn encoded_copy(&self) -> Option<Vec<u8>> {
        match self.origin {
            _ if !self.carries_copy => None,
            Some((source, raw)) if self.layout.plan.is_repartition(source) => {
                let header = raw
                    .headers
                    .iter()
                    .find(|header| header.key == COPY_HEADER)?;
                header.value.map(Vec::from)
            }
            Some((source, raw)) => Some(self.copy_of(source, raw).encode()),
            None => self
                .headers
                .iter()
                .find(|(key, _)| key == COPY_HEADER)?
                .1
                .clone(),
        }
    }

    fn copy_of(&self, source: SourceId, raw: &RecordView<'_>) -> InputCopy {
        InputCopy::of(&self.layout.topics[source], self.state.partition, raw)
    }

    /// Passes on results that don't stand for the current input record.
    #[inline]
    pub fn without_copy(&mut self, work: impl FnOnce(&mut Self) -> Result) -> Result {
        let outer = std::mem::take(&mut self.carries_copy);
        let outcome = work(self);
        self.carries_copy = outer;
        outcome
    }

    /// Does work that doesn't belong to the record that is being processed.
    pub fn with_headers(
        &mut self,
        headers: Headers,
        work: impl FnOnce(&mut Self) -> Result,
    ) -> Result {
        let outer = (
            self.origin.take(),
            std::mem::replace(&mut self.headers, headers),
        );
        let outcome = work(self);
        (self.origin, self.headers) = outer;
        outcome
    }

    /// A record's key as stores have it. `None` if the record has been rejected for it.
    pub fn encode_key<K: Serialize>(&mut self, key: &K) -> Result<Option<Bytes>> {
        let span = self.outbox.add_encoded(key)?;
        let bytes = Bytes::from_slice(&self.outbox.bytes[span.clone()]);
        self.outbox.bytes.truncate(span.start);
        if bytes.len() > KEY_BYTES_MAX {
            self.reject(format_args!(
                "a key has {} bytes, and a store takes at most {KEY_BYTES_MAX}",
                bytes.len()
            ))?;
            return Ok(None);
        }
        Ok(Some(bytes))
    }

    /// The same, but also `None` for a null key, which is counted.
    pub fn key<K: Serialize>(&mut self, key: &K) -> Result<Option<Bytes>> {
        let mut bytes = self.encode_key(key)?;
        if bytes.take_if(|it| is_null::<K>(it)).is_some() {
            self.report(Anomaly::WithoutKey, "its key is null, so it is skipped");
        }
        Ok(bytes)
    }

    pub fn is_in_future(&self, timestamp: i64) -> bool {
        timestamp > self.now + self.layout.config.future_tolerance_ms
    }

    /// Shows the store's operator a timestamp, and expires what is due by then. Returns the latest time that is closed, if that
    /// takes `delay`.
    pub fn observe(&mut self, id: StoreId, timestamp: i64, delay: i64) -> Result<i64> {
        if !self.is_in_future(timestamp) {
            let bounds = &mut self.state.bounds[id];
            (bounds.last_record_at, bounds.floor) = (self.now, NO_TIME);
            if timestamp > self.store(id).header.observed {
                self.store(id).header.observed = timestamp;
                self.expire(id)?;
            }
        }
        Ok(self.store(id).header.closed_until(delay))
    }

    /// The best guess of the operator's present event time.
    pub fn estimated_time(&self, id: StoreId) -> i64 {
        let (header, bounds) = (&self.state.stores[id].header, self.state.bounds[id]);
        header.observed.max(header.time).max(bounds.floor).max(0)
    }

    /// Advances the operator's time as far as its ceiling allows, and has it remove what is due.
    pub fn expire(&mut self, id: StoreId) -> Result {
        let (layout, ceiling) = (self.layout, self.state.bounds[id].ceiling);
        let header = &mut self.store(id).header;
        header.time = header.time.max(header.observed.min(ceiling));
        if let Some(expire) = &layout.plan.stores[id].expire {
            self.with_headers(Headers::new(), expire)?;
        }
        Ok(())
    }

    /// Removes the next entry whose event time passed at least `delay` ago.
    pub fn take_expired(&mut self, id: StoreId, delay: i64) -> Result<Option<(Key, Bytes)>> {
        let until = self
            .store(id)
            .header
            .closed_until(delay)
            .max(self.state.bounds[id].floor - delay);
        let expired = self.take_due(id, Section::ByEventTime, until)?;
        if let Some((key, _)) = &expired {
            let header = &mut self.store(id).header;
            header.expired = header.expired.max(key.split_time().0);
            // The floor is a guess, so time follows it no further than is needed.
            header.time = header.time.max(header.expired + delay);
        }
        Ok(expired)
    }

    /// Removes the section's next entry up to this time, unless the task has to pause.
    pub fn take_due(
        &mut self,
        id: StoreId,
        section: Section,
        until: i64,
    ) -> Result<Option<(Key, Bytes)>> {
        let Some(key) = self.store(id).first_due(section, until)? else {
            return Ok(None);
        };
        if self.expiries_left == 0 {
            self.state.needs_tick = true;
            return Ok(None);
        }
        self.expiries_left -= 1;
        Ok(self.store(id).remove(&key)?.map(|value| (key, value)))
    }

    /// Sends a record with the headers of the one that is being processed.
    pub fn send(
        &mut self,
        to: Destination,
        partition: Option<i32>,
        [key, value]: [Option<Span>; 2],
        timestamp: i64,
    ) {
        let start = self.add_inherited_headers([&key, &value]).start;
        let is_internal = matches!(to, Destination::Repartition(_));
        let copy = is_internal.then(|| self.encoded_copy()).flatten();
        let copy = copy.iter().map(|bytes| Header {
            key: COPY_HEADER,
            value: Some(bytes),
        });
        let headers = start..self.outbox.add_headers(copy).end;
        self.outbox.records.push(Outgoing {
            to,
            partition,
            key,
            value,
            headers,
            timestamp,
        });
    }

    fn add_inherited_headers(&mut self, [key, value]: [&Option<Span>; 2]) -> Range<usize> {
        let Some((_, raw)) = self.origin.filter(|(_, raw)| !raw.headers.is_empty()) else {
            let held = self.headers.iter().filter(|(key, _)| key != COPY_HEADER);
            return self.outbox.add_headers(held.map(|(key, value)| Header {
                key,
                value: value.as_deref(),
            }));
        };
        let is_changed = [(key, raw.key), (value, raw.value)]
            .map(|(sent, read)| self.outbox.slice(sent) != read);
        let is_outdated = |name| {
            let mut changes = SCHEMA_HEADERS.into_iter().zip(is_changed);
            name == COPY_HEADER || changes.any(|change| change == (name, true))
        };
        let inherited = raw.headers.iter().filter(|header| !is_outdated(header.key));
        self.outbox.add_headers(inherited)
    }

    /// Makes the record that is being processed a dead letter. Fails if there is no topic for that.
    pub fn reject(&mut self, reason: impl Display) -> Result {
        let printable = |char: char| if char.is_control() { ' ' } else { char };
        let reason: String = reason
            .to_string()
            .chars()
            .take(REASON_CHARS_MAX)
            .map(printable)
            .collect();
        let Some((source, raw)) = self.origin else {
            return Err(Error::Data(format!(
                "can't process the result of a window, timer or batch: {reason}"
            )));
        };
        if self.layout.config.dead_letters.is_none() {
            return Err(Error::Malformed {
                topic: self.layout.topics[source].clone(),
                partition: self.state.partition,
                offset: raw.offset,
                reason,
            });
        }
        if !std::mem::replace(&mut self.is_dead_letter, true) {
            self.report(Anomaly::DeadLetter, &reason);
            let record = self.copy_of(source, raw);
            record.set_aside(Destination::DeadLetters, &reason, self.now, self.outbox);
        }
        Ok(())
    }

    /// Counts the current record as late, and keeps its input record if there is a topic for that.
    pub fn report_late(&mut self, id: StoreId, timestamp: i64) {
        let (layout, behind) = (self.layout, self.store(id).header.time - timestamp);
        let store = &layout.plan.stores[id].name;
        let reason = format_args!(
            "it is {behind} ms behind the time of {store}, which its grace doesn't cover"
        );
        self.report(Anomaly::Late, reason);
        let Some(record) = self
            .encoded_copy()
            .and_then(|bytes| InputCopy::decode(&bytes))
        else {
            return;
        };
        // A record can be late for several windows.
        if self.state.last_kept.as_ref() != Some(&record.position) {
            record.set_aside(
                Destination::LateRecords,
                &reason.to_string(),
                self.now,
                self.outbox,
            );
            self.state.last_kept = Some(record.position);
        }
    }

    pub fn report(&mut self, anomaly: Anomaly, detail: impl Display) {
        let counters = &mut self.state.counters;
        let (counter, title) = match anomaly {
            Anomaly::Late => (&mut counters.late, "a late record"),
            Anomaly::InFuture => (&mut counters.in_future, "a record from the future"),
            Anomaly::WithoutKey => (&mut counters.without_key, "a record without a key"),
            Anomaly::DeadLetter => (&mut counters.dead_letters, "a dead letter"),
        };
        *counter += 1;
        let warned_at = &mut self.state.warned_at[anomaly as usize];
        if warned_at.is_none_or(|at| (self.now - at).abs() >= WARNING_INTERVAL_MS) {
            *warned_at = Some(self.now);
            let place = self.origin.map(|(source, raw)| {
                format!(
                    " at offset {} of {}-{}",
                    raw.offset, self.layout.topics[source], self.state.partition
                )
            });
            log::warn!(
                "{title}{}: {detail} (for a minute, others are only counted)",
                place.unwrap_or_default()
            );
        }
    }
}

/// `()` has the same bytes as `None`, but is an ordinary key.
pub fn is_null<K>(key: &[u8]) -> bool {
    key == NIL && size_of::<K>() > 0
}
