//! Carries out a connection's [`Login`](klamm_security::authentication::Login).

use actix::prelude::*;
use bytes::{BufMut, Bytes, BytesMut};

use super::{Connection, Reading};
use crate::reader::{Charge, FrameLimit};
use crate::requests::Ticket;
use klamm_model::Principal;
use klamm_protocol::{sasl_authenticate, sasl_handshake};
use klamm_security::audit::LoginEvent;
use klamm_security::authentication::{Admission, LoginEnd, Progress};

impl Connection {
    /// Closes an unauthenticated connection that doesn't log in soon enough.
    pub(super) fn limit_login_time(&self, actor: &mut Context<Self>) {
        if !self.login.is_unauthenticated() {
            return;
        }
        actor.run_later(
            self.listener.limits.greeting_timeout,
            |connection, actor| {
                if connection.login.is_unauthenticated() {
                    connection.stop_reading("the client didn't log in within greeting_timeout_ms");
                    actor.stop();
                }
            },
        );
    }

    pub(super) fn sasl_handshake(
        &mut self,
        ticket: Ticket,
        request: &sasl_handshake::Request,
        actor: &mut Context<Self>,
    ) {
        let (response, progress) = self.login.handshake(request, ticket.envelope.version);
        self.respond(ticket, response.into(), None, actor);
        self.proceed(progress, actor);
    }

    pub(super) fn sasl_authenticate(
        &mut self,
        ticket: Ticket,
        request: sasl_authenticate::Request,
        actor: &mut Context<Self>,
    ) {
        self.authenticate(
            request.auth_bytes.0,
            actor,
            move |connection, response, actor| {
                connection.respond(ticket, response.into(), None, actor);
            },
        );
    }

    /// Handles a message without a header. Its answer has none either, and so no place for an error.
    pub(super) fn take_unframed(
        &mut self,
        message: Bytes,
        charge: Charge,
        actor: &mut Context<Self>,
    ) {
        self.authenticate(message, actor, move |connection, response, actor| {
            if !response.error_code.is_ok() {
                return connection.reservation.release(charge.budget);
            }
            let mut frame = BytesMut::new();
            frame.put_u32(response.auth_bytes.0.len() as u32);
            frame.put(response.auth_bytes.0);
            connection.send(frame.freeze().into(), charge, actor);
        });
    }

    /// The connection handles nothing else until the message is answered.
    fn authenticate(
        &mut self,
        message: Bytes,
        actor: &mut Context<Self>,
        answer: impl FnOnce(&mut Self, sasl_authenticate::Response, &mut Context<Self>) + 'static,
    ) {
        let exchange = match self.login.take_exchange() {
            Ok(exchange) => exchange,
            Err((response, progress)) => {
                answer(self, response, actor);
                return self.proceed(progress, actor);
            }
        };
        let (security, token) = (self.context.security.clone(), self.login.token().cloned());
        let step = async move {
            let step = exchange.step(&security.authenticator, &message);
            let Some(token) = token else {
                return step.await;
            };
            // Requests in flight continue meanwhile, but the actor doesn't notice the end of its login.
            tokio::select! {
                biased;
                _ = token.ended(&security.authenticator) => Err("the client's token expired or was revoked while it was logging in again"),
                step = step => step,
            }
        };
        actor.wait(step.into_actor(self).map(|step, connection, actor| {
            // Clients take any error in the response for a wrong password, and give up.
            let step = match step {
                Ok(step) => step,
                Err(reason) => {
                    connection.stop_reading(reason);
                    return actor.stop();
                }
            };
            let (response, progress) = connection.login.finish(step);
            answer(connection, response, actor);
            connection.proceed(progress, actor);
            connection.finish_requests(actor);
        }));
    }

    fn proceed(&mut self, progress: Progress, actor: &mut Context<Self>) {
        match progress {
            Progress::Unchanged => {}
            Progress::AwaitsToken => {
                if self.controls.frame_limit.get() == FrameLimit::BeforeLogin {
                    self.controls.frame_limit.set(FrameLimit::BeforeToken);
                }
            }
            Progress::LoggedIn(admission) => self.logged_in(*admission, actor),
            Progress::Refused {
                mechanism,
                reason,
                continues,
            } => {
                self.listener.failed_logins.closed(self.address, &reason);
                self.audit_login(mechanism.name(), Err(reason));
                if !continues {
                    self.reading = Reading::Nothing;
                }
            }
            Progress::Acknowledged => self.reading = Reading::Nothing,
            Progress::Failed(reason) => {
                self.listener.failed_logins.closed(self.address, &reason);
                self.audit_login("SASL", Err(reason));
                self.reading = Reading::Nothing;
            }
        }
    }

    fn logged_in(&mut self, admission: Admission, actor: &mut Context<Self>) {
        let identity = admission.identity.clone();
        log::debug!("{}: {} has logged in", self.address, identity.principal);
        self.audit_login(admission.mechanism.name(), Ok(identity.principal.clone()));
        let roles = self.session.caller().roles.clone();
        self.session.set_principal(identity);
        self.controls.frame_limit.set(FrameLimit::Full);
        // A request that waits would keep the roles of the previous token.
        if roles != self.session.caller().roles && !self.requests.is_empty() {
            let address = self.address;
            log::debug!("{address}: the connection is closed: its roles changed during a request");
            return actor.stop();
        }
        let ended = admission
            .ended(self.context.security.clone())
            .into_actor(self);
        actor.spawn(ended.map(|end, connection, actor| {
            let address = connection.address;
            match end {
                None => return,
                // Clients renew their sessions only when they have something to send.
                Some(LoginEnd::Expired) => {
                    log::debug!("{address}: the connection is closed: its session has expired");
                }
                Some(LoginEnd::Revoked(reason)) => connection.stop_reading(&reason),
            }
            actor.stop();
        }));
    }

    fn audit_login(&self, method: &str, outcome: Result<Principal, String>) {
        self.context.security.audit.login(LoginEvent {
            listener: self.session.listener.name,
            address: self.address.ip(),
            method,
            outcome,
        });
    }
}
