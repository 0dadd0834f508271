//! Carries out a connection's [`Login`](klamm_api::authentication::Login).

use actix::prelude::*;
use bytes::{BufMut, Bytes, BytesMut};

use super::{Connection, Reading};
use crate::reader::{Charge, FrameLimit};
use crate::requests::Ticket;
use klamm_api::authentication::{user_deleted, Progress};
use klamm_model::Principal;
use klamm_protocol::{sasl_authenticate, sasl_handshake};

impl Connection {
    /// Closes the connection of a stranger who doesn't log in.
    pub(super) fn limit_login_time(&self, actor: &mut Context<Self>) {
        if !self.login.is_stranger() {
            return;
        }
        actor.run_later(
            self.listener.limits.greeting_timeout,
            |connection, actor| {
                if connection.login.is_stranger() {
                    connection
                        .stop_reading("the client hasn't logged in within greeting_timeout_ms");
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
        let context = self.context.clone();
        let step = async move { exchange.step(&context, &message).await };
        actor.wait(step.into_actor(self).map(|step, connection, actor| {
            // Clients take any error in the response for a wrong password, and give up.
            let Some(step) = step else {
                connection.stop_reading("too many logins with PLAIN are waiting");
                return actor.stop();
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
            Progress::Failed(reason) => {
                self.listener.failed_logins.closed(self.address, reason);
                self.reading = Reading::Nothing;
            }
            Progress::LoggedIn(principal) => {
                log::debug!("{}: {principal} has logged in", self.address);
                self.close_when_deleted(&principal, actor);
                self.session.set_principal(principal);
                self.frame_limit.set(FrameLimit::Full);
            }
        }
    }

    fn close_when_deleted(&self, principal: &Principal, actor: &mut Context<Self>) {
        let Some(user) = principal.user_name().map(str::to_owned) else {
            return;
        };
        let context = self.context.clone();
        let deleted = async move { user_deleted(&context, &user).await };
        actor.spawn(deleted.into_actor(self).map(|(), connection, actor| {
            let principal = &connection.session.caller().principal;
            connection.stop_reading(&format!("{principal} was deleted"));
            actor.stop();
        }));
    }
}
