//! Starts a connection's actor, its reader and its writer.

use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;

use actix::prelude::*;
use tokio::sync::Semaphore;

use super::answers::Replies;
use super::close_silent::close_on_request;
use super::{Connection, ConnectionGauges, Reading};
use crate::ConnectionLimits;
use crate::budget::Reservation;
use crate::listener::{Accepted, ConnectionPermit, ListenerState, TURNED_AWAY};
use crate::reader::{Controls, FrameLimit, arrivals};
use crate::request_order::RequestOrder;
use crate::socket::{Socket, SocketReader, SocketWriter};
use crate::writer::{Outbox, SharedSocket, write_and_close};
use klamm_actors::status::{ActorStatus, Kind};
use klamm_actors::wake_filter::filter_stream;
use klamm_api::{ApiContext, Session};
use klamm_security::audit::LoginEvent;
use klamm_security::authentication::{ListenerSettings, Login, TlsSession};

impl Connection {
    /// Starts the actor on the current arbiter. The error is the reason why the connection is closed instead. `copy` is
    /// another descriptor of the client's socket.
    pub(crate) fn start(
        accepted: Accepted<impl Socket>,
        mut copy: Option<Arc<OwnedFd>>,
    ) -> Result<(), String> {
        let (listener, context, address) = (accepted.listener, accepted.context, accepted.peer);
        let (settings, limits) = (listener.settings.clone(), listener.limits.clone());
        let encoding = settings.encoding;
        let (login, mut session) = admit(&context, settings, &limits, address.ip(), accepted.tls)?;
        if let Some(caller) = &listener.caller {
            session.set_principal(caller.clone().into());
        }
        let in_flight = Arc::new(Semaphore::new(limits.in_flight_bytes_max));
        let reservation = Rc::new(Reservation::new(listener.budget.clone()));
        let (silent, close_request) = accepted.silent;
        let controls = Rc::new(Controls {
            frame_limit: Cell::new(match login.is_unauthenticated() {
                true => FrameLimit::BeforeLogin,
                false => FrameLimit::BeforeApiVersions,
            }),
            silent: Cell::new(Some(silent)),
            next_read: Cell::default(),
        });
        let gauges = Arc::new(ConnectionGauges::default());
        let status = ActorStatus::new(Kind::Connection, address.to_string(), gauges.clone());
        let halves = accepted
            .socket
            .into_split()
            .map_err(|error| error.to_string())?;
        if let Some(tcp) = halves.0.tcp() {
            if !context.clients.admit(tcp) {
                return Err(TURNED_AWAY.into());
            }
            copy = None;
        }
        let (reader, outbox) =
            start_writer(halves, &in_flight, &listener, address, accepted.permit);
        let arrivals = arrivals(
            reader.clone(),
            limits,
            controls.clone(),
            in_flight.clone(),
            reservation.clone(),
            &session,
        );
        Connection::create(|actor| {
            actor.add_stream(filter_stream(arrivals));
            actor.spawn(close_on_request(close_request));
            status.started();
            #[cfg(feature = "chaos")]
            status.faults.connect(actor.address().recipient());
            Connection {
                encoding,
                order: RequestOrder::new(encoding),
                _registration: context.registry.register(status.clone()),
                context,
                address,
                outbox,
                in_flight,
                reservation,
                throttle: session.throttle().clone(),
                session,
                login,
                requests: Default::default(),
                pacer: Default::default(),
                socket: reader,
                controls,
                listener,
                replies: Arc::new(Replies {
                    connection: actor.address(),
                    status: status.clone(),
                }),
                status,
                gauges,
                reading: Reading::Requests,
                _socket_copy: copy,
            }
        });
        Ok(())
    }
}

/// The caller is the user of the client's certificate, or anonymous until a login.
fn admit(
    context: &ApiContext,
    settings: Arc<ListenerSettings>,
    limits: &ConnectionLimits,
    address: IpAddr,
    tls: Option<TlsSession>,
) -> Result<(Login, Session), String> {
    let (listener, is_tls) = (settings.name, tls.is_some());
    let audit = |outcome| {
        context.security.audit.login(LoginEvent {
            listener,
            address,
            method: "certificate",
            outcome,
        });
    };
    let admitted = Login::new(&context.security.authenticator, settings.clone(), tls);
    let (login, certified) = admitted.inspect_err(|reason| audit(Err(reason.clone())))?;
    let (all, each) = (limits.in_flight_bytes_max, limits.fetch_bytes_max);
    let mut session = Session::new(context, settings, address, is_tls, all, each);
    if let Some(identity) = certified {
        audit(Ok(identity.principal.clone()));
        session.set_principal(identity);
    }
    Ok((login, session))
}

/// The writer shares the reading half, which it drains at the end.
fn start_writer(
    (reader, writer): (SocketReader, SocketWriter),
    in_flight: &Arc<Semaphore>,
    listener: &Arc<ListenerState>,
    peer: SocketAddr,
    permit: ConnectionPermit,
) -> (Rc<SocketReader>, Outbox) {
    let writer = SharedSocket::new(writer);
    let (outbox, to_write) = Outbox::new(&writer, in_flight.clone());
    let reader = Rc::new(reader);
    actix_rt::spawn(write_and_close(
        writer,
        reader.clone(),
        to_write,
        in_flight.clone(),
        listener.clone(),
        peer,
        permit,
    ));
    (reader, outbox)
}
