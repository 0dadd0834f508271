//! [`LeaderInbox`]: where a leader gets the events that it waits for.

use std::sync::Arc;

use actix::WeakRecipient;
use actix::prelude::*;

use crate::status::ActorStatus;

/// Sends a leader one kind of message, unless it has ended. Counts the message in the leader's mailbox; the handler
/// has to count it out.
pub struct LeaderInbox<M>
where
    M: Message<Result = ()> + Send + 'static,
{
    leader: WeakRecipient<M>,
    status: Arc<ActorStatus>,
}

impl<M> Clone for LeaderInbox<M>
where
    M: Message<Result = ()> + Send + 'static,
{
    fn clone(&self) -> Self {
        LeaderInbox {
            leader: self.leader.clone(),
            status: self.status.clone(),
        }
    }
}

impl<M> LeaderInbox<M>
where
    M: Message<Result = ()> + Send + 'static,
{
    pub fn new(leader: &Recipient<M>, status: &Arc<ActorStatus>) -> LeaderInbox<M> {
        LeaderInbox {
            leader: leader.downgrade(),
            status: status.clone(),
        }
    }

    pub(super) fn send(&self, message: M) {
        if let Some(leader) = self.leader.upgrade() {
            self.status.message_sent();
            leader.do_send(message);
        }
    }
}
