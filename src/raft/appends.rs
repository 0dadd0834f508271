//! [`Appends`]: a leader's messages on their way.
//!
//! async-raft waits only a heartbeat's interval for an answer, and then sends the same message again. Over a slower link, or on
//! a busy machine, no answer would ever count. So each call runs to its end, and a late answer settles the repeated message.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, Mutex};

use anyhow::{Result, anyhow};
use async_raft::NodeId;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::followers::Followers;
use super::network::PeerClient;
use super::rpc::{Append, Appended, Reply, Request};
use klamm_model::lock;

/// A follower's answer, and when its message was sent.
type Answered = (Appended, Instant);

/// The term, the index and term of the previous entry, and the number of entries. A leader never changes its entries, so
/// messages with the same values differ only in the commit index.
type Identity = [u64; 4];

pub(super) struct Appends {
    client: Arc<PeerClient>,
    followers: Arc<Followers>,
    calls: Mutex<JoinSet<()>>,
    /// For each follower, the latest answer for which nobody waited any more.
    late: Arc<Mutex<HashMap<NodeId, (Identity, Answered)>>>,
}

impl Appends {
    pub fn new(client: Arc<PeerClient>, followers: Arc<Followers>) -> Appends {
        Appends {
            client,
            followers,
            calls: Mutex::default(),
            late: Arc::default(),
        }
    }

    /// Sends the message in any case, since it is also the follower's heartbeat.
    pub async fn send(&self, target: NodeId, request: Append, log_start: u64) -> Result<Answered> {
        let entries = request.entries.len() as u64;
        let identity = [
            request.term,
            request.prev_log_index,
            request.prev_log_term,
            entries,
        ];
        let earlier = lock(&self.late).remove(&target);
        let (answer, answered) = oneshot::channel();
        let (client, followers, late) = (
            self.client.clone(),
            self.followers.clone(),
            self.late.clone(),
        );
        self.spawn(async move {
            let outcome = call(&client, &followers, target, request, log_start).await;
            if let Err(Ok(unheard)) = answer.send(outcome) {
                lock(&late).insert(target, (identity, unheard));
            }
        });
        match earlier {
            // Nothing waits for the answer to a heartbeat, unless that names a conflict.
            Some((of, earlier)) if of == identity && (entries > 0 || !earlier.0.success) => {
                Ok(earlier)
            }
            _ => answered.await?,
        }
    }

    fn spawn(&self, call: impl Future<Output = ()> + Send + 'static) {
        let mut calls = lock(&self.calls);
        while calls.try_join_next().is_some() {}
        calls.spawn(call);
    }
}

async fn call(
    client: &PeerClient,
    followers: &Followers,
    target: NodeId,
    request: Append,
    log_start: u64,
) -> Result<Answered> {
    let (term, sent) = (request.term, Instant::now());
    let message = Request::Append {
        request,
        trim_to: 0,
        log_start,
    };
    let answer = match client.call(target, message).await? {
        Reply::Appended(answer) => answer,
        Reply::Storing => {
            followers.record_storing(term, target, sent);
            return Err(anyhow!("voter {target} is still waiting for its disk"));
        }
        _ => return Err(anyhow!("voter {target} sent an unexpected response")),
    };
    if answer.term == term {
        followers.record_contact(term, target, sent);
    }
    Ok((answer, sent))
}
