//! The actor of a client's connection.
//!
//! The `reader` returns all complete requests of a read. The actor sends each partition one message with all batches
//! for it, and the `writer` sends several responses with one write. Requests other than Produce may have to wait, for
//! example a Fetch at the end of a log, so each runs as a task, which returns its result as a message. If the actor
//! panics, the connection is closed, and the client connects again.
//!
//! The encodings differ only in the order of requests and responses (`request_order`).
//!
//! The memory that a client can use is limited. Each request counts until its response is written, and nothing more is
//! read from a client that has reached its limit. There is also a limit for all clients together
//! ([`Budget`](super::Budget)).

mod answers;
mod close_silent;
mod login;
mod start;
mod throttling;

use std::fmt;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use actix::prelude::*;
use foldhash::HashMap;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

use super::budget::Reservation;
use super::listener::ListenerState;
use super::reader::{Arrival, Charge, Controls, Ended, FrameLimit, Received};
use super::request_order::{Action, RequestOrder};
use super::requests::{InFlight, Ticket, WaitingRequest, Work};
use super::socket::SocketReader;
use super::warnings::explain;
use super::writer::{Outbox, Outgoing};
use klamm_actors::partition::AppendReplies;
use klamm_actors::status::{ActorStatus, Gauges, Registration, gauge};
use klamm_actors::wake_filter::filter_future;
use klamm_api::produce::{Appends, PendingProduce, RequestAppends};
use klamm_api::request_times::answered;
use klamm_api::response_memory::ResponseHold;
use klamm_api::{self as api, ApiContext, Session};
use klamm_engine::pacing::{ReadPacer, Urgency};
use klamm_protocol::{Decoded, Encoding, Refused, Request, Response, Segments, produce};
use klamm_security::authentication::Login;
use klamm_security::quotas::Throttle;

use answers::Answered;
use throttling::timed;

/// The actor.
pub struct Connection {
    context: Arc<ApiContext>,
    encoding: Encoding,
    address: SocketAddr,
    outbox: Outbox,
    /// The remaining bytes of `in_flight_bytes_max`.
    in_flight: Arc<Semaphore>,
    /// The connection's part of the common memory budget.
    reservation: Rc<Reservation>,
    session: Session,
    /// The session's.
    throttle: Rc<Throttle>,
    login: Login,
    requests: HashMap<u64, InFlight>,
    pacer: ReadPacer,
    order: RequestOrder<WaitingRequest, Outgoing>,
    socket: Rc<SocketReader>,
    controls: Rc<Controls>,
    listener: Arc<ListenerState>,
    replies: Arc<dyn AppendReplies>,
    status: Arc<ActorStatus>,
    gauges: Arc<ConnectionGauges>,
    reading: Reading,
    /// Lets the broker disconnect a client whose socket this actor reads only through a relay.
    _socket_copy: Option<Arc<OwnedFd>>,
    _registration: Registration,
}

#[derive(Clone, Copy, PartialEq)]
enum Reading {
    Requests,
    /// The broker is stopping, the client has sent an invalid frame, or its login has failed. Requests in flight are still answered.
    Nothing,
}

impl Connection {
    fn take(
        &mut self,
        received: Received,
        arrived: Instant,
        appends: &mut Appends,
        actor: &mut Context<Self>,
    ) {
        let Received { frame, charge } = received;
        self.gauges.requests.fetch_add(1, Relaxed);
        if self.login.is_unframed() {
            return self.take_unframed(frame, charge, actor);
        }
        if let Err(refusal) = self.login.admit(&frame, arrived) {
            // A client whose session has ended gets no error, so that it connects again.
            let answer = self.encoding.refuse(&frame, &refusal);
            let refused = Refused {
                answer: answer.filter(|_| self.login.is_unauthenticated()),
                reason: refusal.message,
            };
            self.stop_reading(&refused.reason);
            return self.refuse(refused, charge, actor);
        }
        let Decoded {
            envelope,
            client_id,
            request,
        } = match self.encoding.decode(&frame) {
            Ok(decoded) => decoded,
            Err(refused) => return self.refuse(refused, charge, actor),
        };
        self.session.set_client_id(client_id);
        if self.throttle.is_active() {
            self.charge_request(&request, frame.len());
        }
        self.check_negotiated(&request);
        let ticket = |number| Ticket {
            number,
            envelope,
            charge,
            arrived,
        };
        match request {
            Request::Produce(request) => {
                let ticket = ticket(self.order.start_now());
                self.begin_produce(ticket, request, appends, actor);
            }
            Request::SaslHandshake(request) => {
                let ticket = ticket(self.order.start_now());
                self.sasl_handshake(ticket, &request, actor);
            }
            Request::SaslAuthenticate(request) => {
                let ticket = ticket(self.order.start_now());
                self.sasl_authenticate(ticket, request, actor);
            }
            Request::ActAs(request) => {
                let ticket = ticket(self.order.start_now());
                let response = api::act_as(&request, &mut self.session);
                self.respond(ticket, response.into(), None, actor);
            }
            request => {
                let action = self.order.add(|number| WaitingRequest {
                    ticket: ticket(number),
                    request,
                });
                self.perform(action, actor);
            }
        }
    }

    fn refuse(&mut self, refused: Refused, charge: Charge, actor: &mut Context<Self>) {
        if self.throttle.is_active() && !self.login.is_unauthenticated() {
            // Its decoding counts too.
            self.session.find_quotas();
        }
        log::debug!(
            "{}: a request was refused: {}",
            self.address,
            refused.reason
        );
        match refused.answer {
            Some(segments) => self.send(segments, charge, actor),
            None => {
                self.reservation.release(charge.budget);
                self.reading = Reading::Nothing;
            }
        }
    }

    /// Closes the connection once the requests in flight are answered.
    fn stop_reading(&mut self, reason: &str) {
        self.listener.warnings.closed(self.address, reason);
        self.reading = Reading::Nothing;
    }

    /// Sends the encoded answer to a frame that has just arrived.
    fn send(&mut self, segments: Segments, charge: Charge, actor: &mut Context<Self>) {
        self.reservation.release(charge.budget);
        let number = self.order.start_now();
        let outgoing = Outgoing {
            segments,
            charge: charge.in_flight,
            hold: ResponseHold::default(),
        };
        let action = self.order.done(number, Some(outgoing));
        self.perform(action, actor);
    }

    /// Allows larger frames after ApiVersions. Kafka's clients don't have to send it on each connection, so any request
    /// of them has the same effect.
    fn check_negotiated(&self, request: &Request) {
        let is_negotiated =
            self.encoding == Encoding::Kafka || matches!(request, Request::ApiVersions(_));
        if is_negotiated && self.controls.frame_limit.get() == FrameLimit::BeforeApiVersions {
            self.controls.frame_limit.set(FrameLimit::Full);
        }
    }

    fn begin_produce(
        &mut self,
        ticket: Ticket,
        request: produce::Request,
        appends: &mut Appends,
        actor: &mut Context<Self>,
    ) {
        self.pacer.produce_arrived();
        let appends = RequestAppends {
            request: ticket.number,
            arrived: ticket.arrived,
            replies: &self.replies,
            appends,
        };
        self.session.set_version(ticket.envelope.version);
        let pending = api::produce::begin(&self.context, request, &self.session, appends);
        if pending.is_complete() {
            return self.finish_produce(ticket, pending, actor);
        }
        let work = Work::Produce(pending);
        self.requests
            .insert(ticket.number, InFlight { ticket, work });
    }

    /// Performs this action and all that follow from it.
    fn perform(
        &mut self,
        mut action: Option<Action<WaitingRequest, Outgoing>>,
        actor: &mut Context<Self>,
    ) {
        while let Some(now) = action {
            match now {
                Action::Send(outgoing) => self.outbox.send(outgoing),
                Action::Start(WaitingRequest {
                    mut ticket,
                    request,
                }) => {
                    if matches!(request, Request::JoinGroup(_)) {
                        // It waits for other members, which may need this memory for their own JoinGroup.
                        self.reservation
                            .release(std::mem::take(&mut ticket.charge.budget));
                    }
                    let work = Work::Task(self.spawn(&ticket, request, actor));
                    self.requests
                        .insert(ticket.number, InFlight { ticket, work });
                }
            }
            action = self.order.next();
        }
    }

    /// Tells the reader whether to let more requests gather. Not if the client also uses the connection for other requests.
    fn pace(&mut self, appends: &Appends) {
        let only_produces = self.requests.len() == self.pacer.unanswered();
        let urgency = match only_produces && appends.await_commits() {
            true => Urgency::Patient,
            false => Urgency::Prompt,
        };
        self.controls.next_read.set(self.pacer.read_ended(urgency));
    }

    /// Sends the batches to their partitions. If some must be checked first, that happens on another thread, and the
    /// connection processes nothing else in the meantime, so that the batches keep their order.
    fn append(&self, appends: Appends, actor: &mut Context<Self>) {
        if appends.are_checked() {
            return appends.send();
        }
        let context = self.context.clone();
        // This task continues if the connection ends.
        let sent = actix_rt::spawn(async move { appends.check_and_send(&context.replicas).await });
        actor.wait(sent.into_actor(self).map(|_, _, _| ()));
    }

    /// Runs a request as a task, since it may have to wait. Under a quota it starts after the pause, and its time is
    /// charged.
    fn spawn(&self, ticket: &Ticket, request: Request, actor: &mut Context<Self>) -> AbortHandle {
        let is_throttled = self.throttle.is_active() && self.throttle.delays_starts();
        let must_wait = is_throttled && !self.throttle.starts_at_once();
        let context = self.context.clone();
        let session =
            self.session
                .for_request(request.key(), ticket.envelope.version, ticket.arrived);
        let id = ticket.number;
        let connection = actor.address();
        let status = self.status.clone();
        let budget = self.listener.budget.clone();
        // The future has several KiB, which a spawn would copy again and again.
        let task = actix_rt::spawn(Box::pin(async move {
            let throttle: &Throttle = session.throttle();
            if must_wait {
                let may_start = throttle.may_start();
                session.stopping().run_until_cancelled(may_start).await;
            }
            let charged = (is_throttled && throttle.is_timed()).then_some(throttle);
            let answer = pin!(api::answer(&context, request, &session, &budget.responses));
            let answer = timed(charged, answer).await;
            status.message_sent();
            connection.do_send(Answered { id, answer });
        }));
        task.abort_handle()
    }

    /// Returns the memory of answered requests. Closes the connection if no more requests are read and all are
    /// answered.
    fn finish_requests(&self, actor: &mut Context<Self>) {
        self.reservation.return_released();
        if self.reading == Reading::Nothing && self.requests.is_empty() {
            actor.stop();
        }
    }

    fn finish_produce(
        &mut self,
        ticket: Ticket,
        pending: PendingProduce,
        actor: &mut Context<Self>,
    ) {
        self.pacer
            .produce_finished(|| self.socket.has_unread_bytes());
        match pending.finish(&self.context, &self.session) {
            api::produce::Answer::Response(response) => {
                self.respond(ticket, response.into(), None, actor);
            }
            api::produce::Answer::Nothing => {
                self.reservation.release(ticket.charge.budget);
                self.in_flight.add_permits(ticket.charge.in_flight as usize);
                let action = self.order.done(ticket.number, None);
                self.perform(action, actor);
            }
            api::produce::Answer::Disconnect => actor.stop(),
        }
    }

    fn respond(
        &mut self,
        ticket: Ticket,
        mut response: Response,
        hold: Option<ResponseHold>,
        actor: &mut Context<Self>,
    ) {
        if self.throttle.is_active() {
            self.report_pause(&mut response);
        }
        let segments = match self.encoding.encode(ticket.envelope, &response) {
            Ok(segments) => segments,
            Err(error) => {
                log::error!(
                    "{}: the connection is closed: can't encode a response: {error}",
                    self.address
                );
                return actor.stop();
            }
        };
        answered(response.key(), ticket.arrived);
        self.reservation.release(ticket.charge.budget);
        let outgoing = Outgoing {
            segments,
            charge: ticket.charge.in_flight,
            hold: hold.unwrap_or_default(),
        };
        let action = self.order.done(ticket.number, Some(outgoing));
        self.perform(action, actor);
    }
}

impl Actor for Connection {
    type Context = Context<Self>;

    fn started(&mut self, actor: &mut Self::Context) {
        self.limit_login_time(actor);
        let stopping = filter_future(self.session.stopping().clone().cancelled_owned());
        actor.spawn(stopping.into_actor(self).map(|(), connection, actor| {
            connection.reading = Reading::Nothing;
            connection.finish_requests(actor);
        }));
    }

    fn stopped(&mut self, _: &mut Self::Context) {
        self.status.stopped();
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.in_flight.close();
        self.session.close();
        for request in self.requests.values() {
            if let Work::Task(task) = &request.work {
                task.abort();
            }
        }
    }
}

impl StreamHandler<Arrival> for Connection {
    fn handle(&mut self, arrival: Arrival, actor: &mut Self::Context) {
        self.status.message_sent();
        self.status.message_handled();
        match arrival {
            Ok(_) if self.reading == Reading::Nothing => {}
            Ok(received) => {
                let mut appends = Appends::default();
                let arrived = Instant::now();
                for request in received {
                    self.take(request, arrived, &mut appends, actor);
                    if self.reading == Reading::Nothing {
                        break;
                    }
                }
                self.pace(&appends);
                self.append(appends, actor);
                if self.throttle.is_active() && self.throttle.is_timed() {
                    self.throttle.charge_time(arrived.elapsed());
                }
                self.finish_requests(actor);
            }
            Err(Ended::ByClient) => actor.stop(),
            Err(Ended::Frame(error)) => {
                let bytes_max = self.listener.limits.frame_bytes_max;
                self.stop_reading(&explain(&error, self.session.listener.name, bytes_max));
                self.finish_requests(actor);
            }
            Err(ended @ Ended::TooMuchBeforeLogin) => {
                self.stop_reading(&ended.to_string());
                actor.stop();
            }
            Err(ended) => {
                log::debug!("{}: the connection is closed: {ended}", self.address);
                actor.stop();
            }
        }
    }

    /// Does nothing, since the last item of the stream has ended the actor or the reading.
    fn finished(&mut self, _: &mut Self::Context) {}
}

#[cfg(feature = "chaos")]
impl Handler<klamm_actors::chaos::Fault> for Connection {
    type Result = ();

    fn handle(&mut self, fault: klamm_actors::chaos::Fault, context: &mut Self::Context) {
        klamm_actors::chaos::apply(fault, self, context);
    }
}

/// The values that DescribeActors shows of a connection.
#[derive(Default)]
struct ConnectionGauges {
    requests: AtomicU64,
}

impl Gauges for ConnectionGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        vec![("requests", gauge(self.requests.load(Relaxed)))]
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.address)
    }
}
