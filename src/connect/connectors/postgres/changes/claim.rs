//! [`Claim`]: commits the slot's name and position as the offset before a snapshot creates the slot.
//!
//! The server doesn't know whom a slot belongs to. By the claim, a task that was killed before its first rows were committed
//! tells its own slot from another connector's. To know the position in advance, it takes the snapshot with a temporary slot,
//! and then copies that. A claim without a position covers no slot.
//!
//! Two connectors can claim the same position, and one may then replace the other's slot. The new slot is ahead of the other's
//! offset, which is a gap like any other.

use klamm_connect::{Batch, Error, ErrorKind, Properties, Result};
use tokio::sync::oneshot;

use super::offset::{CLAIMED_LSN, CLAIMED_SLOT, Offset, REPEATED};
use super::server::Server;
use super::snapshot::Snapshot;

pub struct Claim {
    committed: oneshot::Receiver<()>,
    next: Next,
}

/// What follows the commit.
enum Next {
    TakeSnapshot,
    KeepSlot(Box<Snapshot>),
    Fail(Error),
}

pub enum Step {
    Commit(Batch, Claim),
    Read(Box<Snapshot>),
}

/// Makes the claim, or continues once it is committed.
pub async fn step(server: &mut Server, offset: &Offset, claim: Option<Claim>) -> Result<Step> {
    let Some(Claim { committed, next }) = claim else {
        // The snapshot may have to wait, and an earlier offset would vouch for a slot that appears meanwhile.
        return Ok(commit(server, offset, Next::TakeSnapshot));
    };
    (committed.await).map_err(|_| Error::retriable("the offset hasn't been committed"))?;
    let next = match next {
        Next::TakeSnapshot => Next::KeepSlot(Box::new(Snapshot::take(server).await?)),
        Next::KeepSlot(mut snapshot) => match snapshot.keep_slot(server).await {
            // Another connector may have been quicker.
            Err(error) if error.kind() == ErrorKind::Fatal => Next::Fail(error),
            outcome => return outcome.map(|()| Step::Read(snapshot)),
        },
        Next::Fail(error) => return Err(error),
    };
    Ok(commit(server, offset, next))
}

fn commit(server: &Server, offset: &Offset, next: Next) -> Step {
    let options = &server.options;
    let mut claim = Properties::from([
        (CLAIMED_SLOT.into(), options.slot.clone().into()),
        (REPEATED.into(), offset.is_repeat.into()),
    ]);
    if let Next::KeepSlot(snapshot) = &next {
        claim.insert(CLAIMED_LSN.into(), snapshot.lsn.0.into());
    }
    let (sender, committed) = oneshot::channel();
    let batch = Batch::default()
        .with_offset(options.partition(), claim)
        .on_commit(move || _ = sender.send(()));
    Step::Commit(batch, Claim { committed, next })
}
