//! [`Session`]: an open connection to a peer, for all who send on it.
//!
//! Messages are queued here, and written by the connection's own task. The queue is bounded in bytes. Above the bound
//! a push fails; a message that is larger than the whole bound is accepted while half of it is free. When the
//! connection ends, the queue is dropped, and requests without an answer fail.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use thiserror::Error;
use tokio::sync::{Notify, oneshot};

use super::PeerIdentity;
use super::traffic::Traffic;
use klamm_config::PEER_FRAME_BYTES_MAX;
use klamm_model::lock;
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, Kind, Lane, Outgoing, Refusal};

/// Requests of one connection that wait for an answer.
pub(super) const CALLS_MAX: usize = 1024;
/// One write collects messages up to this size. They count as in flight until all of them are written.
const WRITE_BYTES_MAX: usize = 256 * 1024;
/// The size of a frame without its body, at most.
const FRAME_OVERHEAD_BYTES: usize = 64;

/// Why a message can't be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum PushError {
    /// The link is down.
    #[error("there is no connection to the node")]
    Down,
    /// The queue is full. [`Session::room`] waits until it has room.
    #[error("too many bytes are in flight to the node")]
    Full,
    /// It will never fit.
    #[error("the message is larger than the node accepts (listeners.peer.frame_bytes_max there)")]
    TooLarge,
}

/// The limits of a connection.
#[derive(Clone, Copy, Debug)]
pub struct SessionLimits {
    /// The largest frame that the peer accepts.
    pub frame_bytes_max: usize,
    /// Both for messages that aren't sent yet, and for received ones that aren't handled yet.
    pub in_flight_bytes_max: usize,
}

/// The default of `listeners.peer.frame_bytes_max` in builds that don't send their limit.
const EARLIER_FRAME_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The limit of a peer that doesn't send it, derived from that of this node: either all nodes have the same setting,
/// or each uses the default of its build.
pub(super) fn assumed_frame_bytes_max(ours: usize) -> usize {
    match ours {
        PEER_FRAME_BYTES_MAX => EARLIER_FRAME_BYTES_MAX,
        configured => configured,
    }
}

/// The connection. Once closed it isn't used again.
pub struct Session {
    peer: PeerIdentity,
    lane: Lane,
    limits: SessionLimits,
    outbox: Mutex<Outbox>,
    /// Wakes the write loop.
    wake: Notify,
    /// The queue has room again.
    room: Notify,
    calls: Mutex<Calls>,
    received: Arc<InFlight>,
    traffic: Arc<Traffic>,
}

#[derive(Default)]
struct Outbox {
    messages: VecDeque<Outgoing>,
    /// Of the queued messages, and of those that are being written.
    bytes: usize,
    writer: Writer,
    state: State,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Writer {
    #[default]
    Writing,
    Waiting,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum State {
    #[default]
    Open,
    /// The queue is still written, but nothing is added.
    Closing,
    Closed,
}

#[derive(Default)]
struct Calls {
    last: u64,
    waiting: HashMap<u64, oneshot::Sender<Result<Bytes, CallError>>>,
}

/// The write loop's next action.
pub(super) enum NextWrite {
    /// Messages with this number of bytes in total.
    Messages(usize),
    Nothing,
    /// The session is closed.
    End,
}

/// A received one-way message. Its bytes count as in flight until it is dropped.
#[derive(Debug)]
pub struct Received {
    /// Tells how to decode the body.
    pub kind: Kind,
    /// Encoded.
    pub body: Bytes,
    _charge: Charge,
}

/// Received bytes that aren't handled yet.
#[derive(Debug, Default)]
struct InFlight {
    bytes: AtomicUsize,
    handled: Notify,
}

#[derive(Debug)]
struct Charge {
    bytes: usize,
    in_flight: Arc<InFlight>,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.in_flight.bytes.fetch_sub(self.bytes, Relaxed);
        self.in_flight.handled.notify_one();
    }
}

impl Session {
    pub(super) fn new(
        peer: PeerIdentity,
        lane: Lane,
        limits: SessionLimits,
        traffic: Arc<Traffic>,
    ) -> Arc<Session> {
        Arc::new(Session {
            peer,
            lane,
            limits,
            outbox: Mutex::default(),
            wake: Notify::new(),
            room: Notify::new(),
            calls: Mutex::default(),
            received: Arc::default(),
            traffic,
        })
    }

    /// The node at the other end.
    pub fn peer(&self) -> &PeerIdentity {
        &self.peer
    }

    /// Whether it is a control or a data connection.
    pub fn lane(&self) -> Lane {
        self.lane
    }

    /// Queues a one-way message. It arrives after the earlier ones, or not at all.
    pub fn push(&self, kind: Kind, body: Segments) -> Result<(), PushError> {
        self.enqueue(Outgoing::OneWay { kind, body })
    }

    /// Returns when the queue is at most half full, or when the connection has ended.
    pub async fn room(&self) {
        loop {
            let room = self.room.notified();
            tokio::pin!(room);
            room.as_mut().enable();
            {
                let outbox = lock(&self.outbox);
                if outbox.state == State::Closed || self.has_room(&outbox) {
                    return;
                }
            }
            room.await;
        }
    }

    /// Whether it accepts messages.
    pub fn is_open(&self) -> bool {
        lock(&self.outbox).state == State::Open
    }

    /// Bytes that wait to be sent.
    pub fn in_flight_bytes(&self) -> usize {
        lock(&self.outbox).bytes
    }

    /// Requests that wait for an answer.
    pub fn calls(&self) -> usize {
        lock(&self.calls).waiting.len()
    }

    fn has_room(&self, outbox: &Outbox) -> bool {
        outbox.bytes <= self.limits.in_flight_bytes_max / 2
    }

    /// Sends a request.
    pub(super) fn call(
        self: &Arc<Session>,
        kind: Kind,
        body: Segments,
    ) -> Result<PendingCall, PushError> {
        let (answer, answered) = oneshot::channel();
        let id = {
            let mut calls = lock(&self.calls);
            if calls.waiting.len() >= CALLS_MAX {
                return Err(PushError::Full);
            }
            calls.last += 1;
            let id = calls.last;
            calls.waiting.insert(id, answer);
            id
        };
        let call = PendingCall {
            session: self.clone(),
            id,
            answered,
        };
        self.enqueue(Outgoing::Request { id, kind, body })?;
        Ok(call)
    }

    /// An answer was received. Ignored if the caller has given up.
    pub(super) fn complete_call(&self, id: u64, outcome: Result<Bytes, CallError>) {
        let waiting = lock(&self.calls).waiting.remove(&id);
        if let Some(waiting) = waiting {
            // An error means that the caller has given up.
            let _ = waiting.send(outcome);
        }
    }

    /// Queues the answer to a request, even above the bound: a peer that doesn't read its answers isn't read from
    /// either ([`Self::may_read`]).
    pub(super) fn answer(&self, id: u64, outcome: Result<Segments, CallError>) {
        let answer = Outgoing::Answer { id, outcome };
        let bytes = answer.bytes();
        self.add(&mut lock(&self.outbox), answer, bytes);
    }

    fn enqueue(&self, message: Outgoing) -> Result<(), PushError> {
        let bytes = message.bytes();
        if bytes + FRAME_OVERHEAD_BYTES > self.limits.frame_bytes_max {
            return Err(PushError::TooLarge);
        }
        let mut outbox = lock(&self.outbox);
        if outbox.state != State::Open {
            return Err(PushError::Down);
        }
        if outbox.bytes + bytes > self.limits.in_flight_bytes_max && !self.has_room(&outbox) {
            return Err(PushError::Full);
        }
        self.add(&mut outbox, message, bytes);
        Ok(())
    }

    fn add(&self, outbox: &mut Outbox, message: Outgoing, bytes: usize) {
        if outbox.state != State::Open {
            return;
        }
        outbox.messages.push_back(message);
        outbox.bytes += bytes;
        if outbox.writer == Writer::Waiting {
            outbox.writer = Writer::Writing;
            self.wake.notify_one();
        }
    }

    /// Ends the connection when the queue is written. The peer gets the reason last, if there is one.
    pub(super) fn close(&self, goodbye: Option<Refusal>) {
        let mut outbox = lock(&self.outbox);
        if let Some(refusal) = goodbye {
            self.add(&mut outbox, Outgoing::Close(refusal), 0);
        }
        if outbox.state == State::Open {
            outbox.state = State::Closing;
        }
        outbox.writer = Writer::Writing;
        drop(outbox);
        self.wake.notify_one();
    }

    /// The connection has ended.
    pub(super) fn closed(&self) {
        let mut outbox = lock(&self.outbox);
        outbox.state = State::Closed;
        outbox.messages.clear();
        outbox.bytes = 0;
        drop(outbox);
        lock(&self.calls).waiting.clear();
        self.room.notify_waiters();
        self.wake.notify_one();
    }

    /// For the write loop: takes as many messages as one write holds.
    pub(super) fn take(&self, into: &mut Vec<Outgoing>) -> NextWrite {
        let mut outbox = lock(&self.outbox);
        let mut bytes = 0;
        while bytes < WRITE_BYTES_MAX {
            let Some(message) = outbox.messages.pop_front() else {
                break;
            };
            bytes += message.bytes();
            into.push(message);
        }
        if !into.is_empty() {
            return NextWrite::Messages(bytes);
        }
        if outbox.state != State::Open {
            return NextWrite::End;
        }
        outbox.writer = Writer::Waiting;
        NextWrite::Nothing
    }

    /// For the write loop: waits for messages.
    pub(super) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// For the write loop: these are written.
    pub(super) fn written(&self, messages: usize, bytes: usize) {
        self.traffic.sent(messages, bytes);
        let mut outbox = lock(&self.outbox);
        outbox.bytes = outbox.bytes.saturating_sub(bytes);
        let has_room = self.has_room(&outbox);
        drop(outbox);
        if has_room {
            self.room.notify_waiters();
        }
    }

    /// For the read loop: waits while too many received bytes aren't handled, or too many answers aren't sent.
    pub(super) async fn may_read(&self) {
        let bytes_max = self.limits.in_flight_bytes_max;
        while self.received.bytes.load(Relaxed) >= bytes_max {
            self.received.handled.notified().await;
        }
        if self.in_flight_bytes() > bytes_max {
            self.room().await;
        }
    }

    /// For the read loop: counts the bytes of a one-way message as in flight.
    pub(super) fn received(&self, kind: Kind, body: Bytes) -> Received {
        let bytes = body.len() + FRAME_OVERHEAD_BYTES;
        self.received.bytes.fetch_add(bytes, Relaxed);
        Received {
            kind,
            body,
            _charge: Charge {
                bytes,
                in_flight: self.received.clone(),
            },
        }
    }

    /// For the read loop.
    pub(super) fn count_received(&self, messages: usize, bytes: usize) {
        self.traffic.received(messages, bytes);
    }
}

/// A request without an answer yet. If it is dropped, the answer is ignored.
pub(super) struct PendingCall {
    session: Arc<Session>,
    id: u64,
    answered: oneshot::Receiver<Result<Bytes, CallError>>,
}

impl PendingCall {
    /// `None` if the connection has ended.
    pub async fn answer(&mut self) -> Option<Result<Bytes, CallError>> {
        (&mut self.answered).await.ok()
    }
}

impl Drop for PendingCall {
    fn drop(&mut self) {
        lock(&self.session.calls).waiting.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_build_gets_no_larger_frames_than_it_accepts_by_default() {
        assert_eq!(assumed_frame_bytes_max(PEER_FRAME_BYTES_MAX), 16 << 20);
        assert_eq!(assumed_frame_bytes_max(32 << 20), 32 << 20);
    }
}
