//! [`Witness`]: shows whether the log up to an offset is still the one that was read.
//!
//! A server that starts from a copy of its files keeps its timeline, and uses positions again. But its slot is from the copy
//! too, so it can repeat everything since the two logs parted. If the topics have something that the server has lost, the
//! last thing that was read is missing from that replay. If the server has something that the task would skip, that is in it.

use std::time::Duration;

use klamm_connect::Result;
use tokio::time::timeout;

use super::offset::{Lsn, Offset};
use super::pgoutput::{self, Message};
use super::server::Server;
use super::slot::{self, SlotState};

/// How often a silent server is asked how far it has come.
const PING_INTERVAL: Duration = Duration::from_millis(50);

/// The last transaction, or logical message outside of one, that the server has sent.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Witness {
    /// A stream from here begins with it, and has nothing else before the offset.
    pub from: Lsn,
    /// The time of the transaction's commit, or the message's position. `None` if nothing has been sent yet.
    pub stamp: Option<u64>,
}

impl Witness {
    /// For a task that has been told to begin at this position.
    pub fn none_since(from: Lsn) -> Witness {
        Witness { from, stamp: None }
    }

    /// For a slot that was created at this position. No transaction has this stamp, so the replay fails if the slot
    /// turns out to be older, as it is on a restored server.
    pub fn of_new_slot(start: Lsn) -> Witness {
        Witness {
            from: Lsn(start.0 - 1),
            stamp: Some(0),
        }
    }

    /// `read` is the position that the stream had reached before the message.
    pub fn of(message: &Message, lsn: Lsn, read: Lsn) -> Option<Witness> {
        let (from, stamp) = match *message {
            Message::Begin {
                commit, time_us, ..
            } => (commit, time_us as u64),
            Message::Logical {
                is_transactional: false,
                ..
            } => (read, lsn.0),
            _ => return None,
        };
        Some(Witness {
            from,
            stamp: Some(stamp),
        })
    }
}

/// Describes the gap if the log isn't the one that was read.
pub async fn gap(server: &mut Server, offset: &Offset) -> Result<Option<String>> {
    Ok((!replay_matches(server, offset).await?).then(|| {
        format!(
            "the server's log before the connector's offset {} isn't the one that was read, \
             so it has been restored",
            offset.lsn
        )
    }))
}

async fn replay_matches(server: &mut Server, offset: &Offset) -> Result<bool> {
    let (witness, end) = (offset.witness, offset.end());
    if witness.from >= end || is_confirmed(server, end).await? {
        return Ok(true);
    }
    let mut session = slot::start(server, witness.from).await?;
    // Only now that the slot is ours can nobody else advance it.
    let is_repeated = !is_confirmed(server, Lsn(witness.from.0 + 1)).await?;
    let mut expected = witness.stamp.filter(|_| is_repeated);
    loop {
        let mut should_ping = false;
        while let Some(data) = session.buffered_copy_data()? {
            let (lsn, message) = pgoutput::decode(data)?;
            if message.is_past(lsn, end) {
                return Ok(expected.is_none());
            }
            if let Some(sent) = Witness::of(&message, lsn, witness.from) {
                let is_expected = expected.take() == sent.stamp;
                // Nothing can lie between a half-read transaction and the offset.
                if !is_expected || witness.from >= offset.lsn {
                    return Ok(is_expected);
                }
            }
            should_ping |= message == Message::KeepAlive { wants_reply: true };
        }
        match timeout(PING_INTERVAL, session.exchange()).await {
            Ok(outcome) => outcome?,
            Err(_) => should_ping = true,
        }
        if should_ping {
            session.queue_copy_data(&server.status_update(true))?;
        }
    }
}

async fn is_confirmed(server: &mut Server, lsn: Lsn) -> Result<bool> {
    Ok(matches!(slot::state(server).await?, SlotState::At(confirmed) if confirmed >= lsn))
}
