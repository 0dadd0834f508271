//! [`Claim`]: commits the slot's name as the offset before the first snapshot creates the slot.
//!
//! The server doesn't know whom a slot belongs to. By the claim, a task that was killed before its first rows were committed
//! tells its own slot from another connector's.

use klamm_connect::{Batch, Error, ErrorKind, Properties, Result};
use tokio::sync::oneshot;

use super::offset::{Offset, CLAIMED_SLOT, REPEATED};
use super::server::Server;
use super::slot::Purpose;
use super::snapshot::Snapshot;

pub struct Claim {
    committed: oneshot::Receiver<()>,
    /// Why it is being withdrawn, if it is.
    failure: Option<Error>,
}

pub enum Step {
    Commit(Batch, Claim),
    Read(Box<Snapshot>),
}

/// Makes the claim, or continues once it is committed.
pub async fn step(server: &mut Server, offset: &Offset, claim: Option<Claim>) -> Result<Step> {
    let Some(Claim { committed, failure }) = claim else {
        return Ok(commit(server, offset, None));
    };
    (committed.await).map_err(|_| Error::retriable("the offset hasn't been committed"))?;
    if let Some(error) = failure {
        return Err(error);
    }
    match Snapshot::take(server, Some(Purpose::ChangesAndSnapshot)).await {
        // Another connector may have been quicker.
        Err(error) if error.kind() == ErrorKind::Fatal => Ok(commit(server, offset, Some(error))),
        snapshot => Ok(Step::Read(Box::new(snapshot?))),
    }
}

fn commit(server: &Server, offset: &Offset, failure: Option<Error>) -> Step {
    let options = &server.options;
    let offset = Properties::from([
        (CLAIMED_SLOT.into(), options.slot.clone().into()),
        (REPEATED.into(), offset.is_repeat.into()),
    ]);
    let mut batch = Batch::default();
    batch.offsets = vec![(options.partition(), failure.is_none().then_some(offset))];
    let (sender, committed) = oneshot::channel();
    let batch = batch.on_commit(move || _ = sender.send(()));
    Step::Commit(batch, Claim { committed, failure })
}
