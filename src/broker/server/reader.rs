//! The reading half of a connection. It splits the received bytes into frames, within limits of size, memory and time.
//!
//! Memory is reserved for a large frame when its beginning has arrived, and before the rest is read. Small frames are
//! read first, and reserved together. If the requests in flight use too much memory, those of this connection or those
//! of all ([`Reservation`]), the reader waits and reads nothing. It also waits while the client is over a quota, and for a
//! moment while a producer pipelines small requests ([`ReadPacer`](klamm_engine::pacing::ReadPacer)).

mod pause;

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{self, Stream};
use smallvec::SmallVec;
use thiserror::Error;
use tokio::sync::Semaphore;
use tokio::time::{Instant, Sleep, sleep};

use super::budget::{Reservation, UNBUDGETED_BYTES};
use super::silent::SilentGuard;
use super::socket::SocketReader;
use klamm_api::Session;
use klamm_engine::pacing::NextRead;
use klamm_model::Uptime;
use klamm_protocol::frame::{FRAME_LENGTH_BYTES, FrameError, split_frame};
use klamm_security::quotas::Throttle;

/// The usual minimum and the maximum size of a read, beside the rest of a large frame. The size grows while reads fill the
/// buffer, and shrinks while they don't, so that an idle connection needs little memory. After a large frame it is the
/// minimum: the next frame is probably large too, and bytes that are read before its length is known must be copied.
const READ_BYTES_MIN: usize = 4 * 1024;
const READ_BYTES_MAX: usize = 256 * 1024;
/// The size of a read while requests are tiny. glibc's allocator is much quicker up to this size.
const TINY_READ_BYTES: usize = 1024;
/// The maximum buffer that is allocated for a frame in advance, unless memory is scarce. For a larger frame the buffer
/// grows as the bytes arrive.
const PREALLOCATED_BYTES_MAX: usize = 2 * 1024 * 1024;
/// The memory that a request in flight needs in addition to its frame.
const REQUEST_OVERHEAD_BYTES: usize = 2 * 1024;

/// A pipelining producer's requests gather for this time, or up to this size. The coarse timer makes it one or two milliseconds.
const GATHERING_TIME: Duration = Duration::from_micros(500);
const GATHERED_BYTES: u16 = 16 * 1024;

/// The maximum size of a frame before the client has logged in.
pub const UNAUTHENTICATED_FRAME_BYTES_MAX: usize = 8 * 1024;
/// The same once it has chosen OAUTHBEARER: the largest token, and a kilobyte for the rest.
pub const TOKEN_FRAME_BYTES_MAX: usize = 16 * 1024;
/// The maximum size of all TLS records before the login. Unfinished messages of TLS need memory beside the frame's.
const UNAUTHENTICATED_TLS_BYTES_MAX: u64 = 20 * 1024;

/// For each of these bytes that have arrived, `frame_timeout` is granted once more.
pub const BYTES_PER_TIMEOUT: usize = 16 * 1024 * 1024;
/// The timeout of frames with reserved memory is divided by this while other connections wait for memory.
pub const SCARCITY_DIVISOR: u32 = 10;

/// The limits of a connection.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    /// The maximum size of a frame: Kafka's `socket.request.max.bytes`.
    pub frame_bytes_max: usize,
    /// The same before the client has sent ApiVersions.
    pub initial_frame_bytes_max: usize,
    /// The maximum size of requests without a response, and separately of responses that aren't sent.
    pub in_flight_bytes_max: usize,
    /// The maximum size of the records in a response.
    pub fetch_bytes_max: usize,
    /// The time for the TLS handshake, and again for the login.
    pub greeting_timeout: Duration,
    /// The time for a frame to arrive, or for each 16 MiB of a larger one.
    pub frame_timeout: Duration,
    /// The time without a request after which a connection is closed, and the time for a write.
    pub idle_timeout: Duration,
}

/// Which limit applies to the size of the next frame.
#[derive(Clone, Copy, PartialEq)]
pub enum FrameLimit {
    BeforeLogin,
    BeforeToken,
    BeforeApiVersions,
    Full,
}

/// What the reader and its connection's actor tell each other.
pub struct Controls {
    pub frame_limit: Cell<FrameLimit>,
    /// `None` after the first bytes.
    pub silent: Cell<Option<SilentGuard>>,
    pub next_read: Cell<NextRead>,
}

/// The reason why a connection ends.
#[derive(Debug, Error)]
pub enum Ended {
    #[error("the client closed it")]
    ByClient,
    #[error("the client closed it in the middle of a frame")]
    InFrame,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("a frame didn't arrive in time")]
    SlowFrame,
    #[error("a frame arrived too slowly while other connections waited for memory")]
    MemoryScarce,
    #[error("the client sent more than {UNAUTHENTICATED_TLS_BYTES_MAX} bytes before its login")]
    TooMuchBeforeLogin,
    #[error("it was idle for too long (idle_timeout_ms)")]
    Idle,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the connection's actor has ended")]
    Closed,
}

/// The shares of the limits that a request uses.
#[derive(Clone, Copy)]
pub struct Charge {
    /// The share of the connection's `in_flight_bytes_max`, until the response is written. A larger request uses the
    /// whole limit.
    pub in_flight: u32,
    /// The share of the common memory budget, until the request is answered.
    pub budget: u32,
}

pub struct Received {
    pub frame: Bytes,
    pub charge: Charge,
}

/// A large frame that is still arriving, and for which memory is reserved.
struct LargeFrame {
    charge: Charge,
    since: Instant,
}

/// The complete frames of one read, or the end of the connection.
pub type Arrival = Result<Frames, Ended>;
type Frames = SmallVec<[Received; 1]>;

/// Reads frames until the connection ends. The last item is the reason.
pub fn arrivals(
    socket: Rc<SocketReader>,
    limits: ConnectionLimits,
    controls: Rc<Controls>,
    in_flight: Arc<Semaphore>,
    reservation: Rc<Reservation>,
    session: &Session,
) -> impl Stream<Item = Arrival> + use<> {
    let reader = Reader {
        socket,
        limits,
        controls,
        in_flight,
        reservation,
        throttle: session.throttle().clone(),
        locks_end: session.locks_end(),
        large: None,
        buffer: BytesMut::new(),
        frames: VecDeque::new(),
        read_bytes: READ_BYTES_MIN,
        timer: Box::pin(sleep(Duration::ZERO)),
        yield_first: false,
    };
    // The stream moves its state for each item.
    stream::unfold(Some(Box::new(reader)), |reader| async {
        let mut reader = reader?;
        match reader.next().await {
            Ok(received) => Some((Ok(received), Some(reader))),
            Err(ended) => Some((Err(ended), None)),
        }
    })
}

struct Reader {
    socket: Rc<SocketReader>,
    limits: ConnectionLimits,
    controls: Rc<Controls>,
    in_flight: Arc<Semaphore>,
    reservation: Rc<Reservation>,
    throttle: Rc<Throttle>,
    locks_end: Rc<Cell<Uptime>>,
    large: Option<LargeFrame>,
    buffer: BytesMut,
    /// Complete frames that aren't returned yet.
    frames: VecDeque<Bytes>,
    read_bytes: usize,
    /// For the timeouts. Postponing a timer is much cheaper than starting one for each read.
    timer: Pin<Box<Sleep>>,
    /// Set after a large frame, so that it is processed while it is in the CPU's cache, and its memory can be reused.
    yield_first: bool,
}

impl Reader {
    async fn next(&mut self) -> Arrival {
        let next_read = self.controls.next_read.take();
        let has_handled_all = self.frames.is_empty() && self.buffer.is_empty();
        if std::mem::take(&mut self.yield_first) {
            tokio::task::yield_now().await;
        } else if next_read == NextRead::AfterPause && has_handled_all {
            Box::pin(self.socket.gather(GATHERED_BYTES, GATHERING_TIME)).await;
        }
        let mut frame_start = None;
        loop {
            if self.throttle.refresh() && self.must_pause() {
                Box::pin(self.pause()).await?;
                frame_start = None;
            }
            let split = self.split();
            if !self.frames.is_empty() {
                // An error after these frames is found again by the next call.
                return self.take_frames().await;
            }
            split?;
            if self.is_large() && self.buffer.len() >= READ_BYTES_MIN {
                self.reserve_large().await?;
                // The time in which the client couldn't send doesn't count.
                frame_start = Some(Instant::now());
            } else if !self.buffer.is_empty() && frame_start.is_none() {
                frame_start = Some(Instant::now());
            }
            self.read(frame_start).await?;
        }
    }

    fn split(&mut self) -> Result<(), FrameError> {
        loop {
            let bytes_max = self.frame_bytes_max();
            let Some(frame) = split_frame(&mut self.buffer, bytes_max)? else {
                return Ok(());
            };
            self.frames.push_back(frame);
            if self.controls.frame_limit.get() != FrameLimit::Full {
                // The limit for the next frame depends on this one, which the actor decodes first.
                return Ok(());
            }
        }
    }

    fn is_unauthenticated(&self) -> bool {
        let limit = self.controls.frame_limit.get();
        matches!(limit, FrameLimit::BeforeLogin | FrameLimit::BeforeToken)
    }

    fn frame_bytes_max(&self) -> usize {
        match self.controls.frame_limit.get() {
            FrameLimit::BeforeLogin => UNAUTHENTICATED_FRAME_BYTES_MAX,
            FrameLimit::BeforeToken => TOKEN_FRAME_BYTES_MAX,
            FrameLimit::BeforeApiVersions => self.limits.initial_frame_bytes_max,
            FrameLimit::Full => self.limits.frame_bytes_max,
        }
    }

    /// The size of the incomplete frame, including its length field. 0 if it isn't known yet.
    fn frame_bytes(&self) -> usize {
        let length = self.buffer.first_chunk::<FRAME_LENGTH_BYTES>();
        length.map_or(0, |length| {
            u32::from_be_bytes(*length) as usize + FRAME_LENGTH_BYTES
        })
    }

    /// Whether the incomplete frame is large and has no reservation yet.
    fn is_large(&self) -> bool {
        self.large.is_none() && self.frame_bytes() > UNBUDGETED_BYTES
    }

    /// Waits until memory is reserved for the incomplete large frame.
    async fn reserve_large(&mut self) -> Result<(), Ended> {
        let cost = self.frame_bytes() - FRAME_LENGTH_BYTES + REQUEST_OVERHEAD_BYTES;
        let in_flight = cost.min(self.limits.in_flight_bytes_max) as u32;
        self.acquire_in_flight(in_flight).await?;
        let budget = self.reservation.reserve(cost).await?;
        self.large = Some(LargeFrame {
            charge: Charge { in_flight, budget },
            since: Instant::now(),
        });
        Ok(())
    }

    /// Returns the large frame, or as many small ones as can be in flight together.
    async fn take_frames(&mut self) -> Arrival {
        let Some(LargeFrame { charge, .. }) = self.large.take() else {
            return self.take_small_frames().await;
        };
        self.read_bytes = READ_BYTES_MIN;
        self.yield_first = true;
        let frame = self.frames.pop_front();
        let received = frame.map(|frame| Received { frame, charge });
        Ok(Frames::from_iter(received))
    }

    /// Waits until the connection may have these frames in flight.
    async fn take_small_frames(&mut self) -> Arrival {
        let all = self.limits.in_flight_bytes_max as u32;
        let count = match self.throttle.is_active() {
            true => self.frames_before_pause(),
            false => self.frames.len(),
        };
        let mut received = Frames::with_capacity(count);
        let mut sum = 0;
        for _ in 0..count {
            let in_flight = self.cost(self.frames[0].len());
            if sum + in_flight > all {
                break;
            }
            sum += in_flight;
            let charge = Charge {
                in_flight,
                budget: 0,
            };
            let frame = self.frames.pop_front();
            received.extend(frame.map(|frame| Received { frame, charge }));
        }
        self.acquire_in_flight(sum).await?;
        if self.in_flight_bytes() > UNBUDGETED_BYTES {
            self.reservation.reserve(sum as usize).await?;
            for Received { charge, .. } in &mut received {
                charge.budget = charge.in_flight;
            }
        }
        Ok(received)
    }

    /// The memory that a request in flight needs, up to the connection's limit.
    fn cost(&self, frame_bytes: usize) -> u32 {
        (frame_bytes + REQUEST_OVERHEAD_BYTES).min(self.limits.in_flight_bytes_max) as u32
    }

    fn in_flight_bytes(&self) -> usize {
        let all = self.limits.in_flight_bytes_max;
        all.saturating_sub(self.in_flight.available_permits())
    }

    /// Waits until `in_flight_bytes_max` allows for another request of this size.
    async fn acquire_in_flight(&self, bytes: u32) -> Result<(), Ended> {
        let permits = self.in_flight.acquire_many(bytes).await;
        permits.map_err(|_| Ended::Closed)?.forget();
        Ok(())
    }

    async fn read(&mut self, frame_start: Option<Instant>) -> Result<(), Ended> {
        if self.buffer.is_empty() {
            // An idle connection keeps no memory.
            self.buffer = BytesMut::new();
        }
        loop {
            self.readable(frame_start).await?;
            self.grow_buffer();
            let capacity = self.buffer.capacity() - self.buffer.len();
            let read = self.socket.try_read(&mut self.buffer);
            if self.is_unauthenticated()
                && self.socket.tls_bytes_received() > UNAUTHENTICATED_TLS_BYTES_MAX
            {
                return Err(Ended::TooMuchBeforeLogin);
            }
            match read {
                Ok(0) if self.buffer.is_empty() => return Err(Ended::ByClient),
                Ok(0) => return Err(Ended::InFrame),
                Ok(read) => {
                    self.controls.silent.take();
                    if self.large.is_none() {
                        self.adapt_read_size(read, capacity);
                    }
                    return Ok(());
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits for more bytes, until a timeout.
    async fn readable(&mut self, frame_start: Option<Instant>) -> Result<(), Ended> {
        loop {
            let deadline = self.deadline(frame_start)?;
            self.timer.as_mut().reset(deadline);
            tokio::select! {
                biased;
                ready = self.socket.readable() => return Ok(ready?),
                () = &mut self.timer => {}
            }
            // A client isn't idle while it waits for a response or the end of a pause, or works on a queue's records.
            let is_busy =
                self.awaits_response() || self.must_pause() || Uptime::now() < self.locks_end.get();
            if frame_start.is_none() && !is_busy {
                return Err(Ended::Idle);
            }
        }
    }

    /// The time at which to check the timeouts again. Fails if one is over.
    fn deadline(&self, frame_start: Option<Instant>) -> Result<Instant, Ended> {
        let now = Instant::now();
        let Some(start) = frame_start else {
            return Ok(now + self.limits.idle_timeout);
        };
        let times = 1 + (self.buffer.len() / BYTES_PER_TIMEOUT) as u32;
        let end = start + times * self.limits.frame_timeout;
        if now >= end {
            return Err(Ended::SlowFrame);
        }
        let Some(large) = &self.large else {
            return Ok(end);
        };
        let short_timeout = self.limits.frame_timeout / SCARCITY_DIVISOR;
        if now >= large.since + times * short_timeout && self.reservation.budget().has_waiters() {
            return Err(Ended::MemoryScarce);
        }
        Ok(end.min(now + short_timeout))
    }

    fn awaits_response(&self) -> bool {
        // The writer closes the semaphore when it can't send responses any more.
        !self.in_flight.is_closed() && self.in_flight_bytes() > 0
    }

    /// Reserves buffer space for the rest of the incomplete frame, up to a limit, since the length may be wrong.
    fn grow_buffer(&mut self) {
        if self.is_large() {
            return self.buffer.reserve(READ_BYTES_MIN);
        }
        let (bytes_max, read_bytes) = match self.reservation.budget().is_scarce() {
            true => (UNBUDGETED_BYTES, self.read_bytes.min(UNBUDGETED_BYTES)),
            false => (PREALLOCATED_BYTES_MAX, self.read_bytes),
        };
        let allocated = self.frame_bytes().min(bytes_max.max(2 * self.buffer.len()));
        let missing = allocated.saturating_sub(self.buffer.len());
        // Room beyond the end of a frame isn't worth copying the part that has arrived.
        if missing == 0 || self.buffer.capacity() < allocated {
            self.buffer.reserve(missing.max(read_bytes));
        }
    }

    fn adapt_read_size(&mut self, read: usize, capacity: usize) {
        if read == capacity {
            self.read_bytes = (2 * self.read_bytes).min(READ_BYTES_MAX);
        } else if read < self.read_bytes / 4 {
            self.read_bytes = (self.read_bytes / 2).max(TINY_READ_BYTES);
        }
    }
}
