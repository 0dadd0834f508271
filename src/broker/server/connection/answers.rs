//! The messages with which partitions and request tasks return their results to the connection.

use std::sync::Arc;
use std::time::Instant;

use actix::prelude::*;

use super::Connection;
use crate::requests::{InFlight, Work};
use klamm_actors::partition::{AppendKey, AppendReplies, AppendResult};
use klamm_actors::status::ActorStatus;
use klamm_api as api;

/// The results of appended batches, from a partition.
#[derive(Message)]
#[rtype(result = "()")]
struct Appended {
    results: Vec<(AppendKey, AppendResult)>,
}

impl Handler<Appended> for Connection {
    type Result = ();

    fn handle(&mut self, Appended { results }: Appended, actor: &mut Self::Context) {
        self.status.message_handled();
        for (key, result) in results {
            let Some(request) = self.requests.get_mut(&key.request) else {
                continue;
            };
            let Work::Produce(pending) = &mut request.work else {
                continue;
            };
            pending.set_result(key.batch, result);
            if !pending.is_complete() {
                continue;
            }
            if let Some(InFlight {
                ticket,
                work: Work::Produce(pending),
            }) = self.requests.remove(&key.request)
            {
                self.finish_produce(ticket, pending, actor);
            }
        }
        self.finish_requests(actor);
    }
}

/// Delivers the partitions' results. The mailbox needs no limit for them, since each one answers a message of the
/// connection.
pub(super) struct Replies {
    pub connection: Addr<Connection>,
    pub status: Arc<ActorStatus>,
}

impl AppendReplies for Replies {
    fn deliver(&self, results: Vec<(AppendKey, AppendResult)>) {
        self.status.message_sent();
        self.connection.do_send(Appended { results });
    }
}

/// The result of a request that ran as a task.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct Answered {
    pub id: u64,
    pub answer: api::Answer,
}

impl Handler<Answered> for Connection {
    type Result = ();

    fn handle(&mut self, answered: Answered, actor: &mut Self::Context) {
        self.status.message_handled();
        if let Some(request) = self.requests.remove(&answered.id) {
            let api::Answer { response, hold } = answered.answer;
            let is_timed = self.throttle.is_active() && self.throttle.is_timed();
            let encoding_since = is_timed.then(Instant::now);
            self.respond(request.ticket, response, Some(hold), actor);
            if let Some(since) = encoding_since {
                self.throttle.charge_time(since.elapsed());
            }
        }
        self.finish_requests(actor);
    }
}
