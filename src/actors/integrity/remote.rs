//! What nodes ask each other about their logs' files: to check a part, or to send one.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::Integrity;
use crate::peer::Handlers;
use crate::status::State;
use crate::supervisor::NodeResources;
use klamm_model::{BrokerId, LeaderEpoch, Offset, PartitionId};
use klamm_protocol::Records;
use klamm_protocol::peer::Kind;
use klamm_storage::log::{Excerpt, Known, LogError};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Limits the threads and the memory that these requests take.
static READS: Semaphore = Semaphore::const_new(4);

/// The answer to [`Kind::SCAN_LOG`], whose request is a partition and an offset.
#[derive(Serialize, Deserialize)]
pub(super) struct Scanned {
    /// `None` at the end of the log.
    pub next: Option<Offset>,
    /// `None` unless the replica runs or sleeps.
    pub end: Option<Offset>,
    pub bytes: u64,
    pub fingerprints: Bytes,
    pub flaw: Option<String>,
}

/// The answer to [`Kind::READ_LOG`], whose request is a partition and two offsets.
#[derive(Serialize, Deserialize)]
struct Excerpted {
    batches: Records,
    epoch_after: Option<LeaderEpoch>,
    clean_to: Offset,
}

impl Integrity {
    /// Answers other nodes from now on.
    pub(super) fn serve(&self, handlers: &Handlers) {
        let integrity = self.clone();
        handlers.answer(Kind::SCAN_LOG, move |(id, from)| {
            integrity.clone().read(move |node| scan(node, id, from))
        });
        let integrity = self.clone();
        handlers.answer(
            Kind::READ_LOG,
            move |(id, from, to): (PartitionId, Offset, Offset)| {
                integrity.clone().read(move |node| {
                    let Excerpt {
                        batches,
                        epoch_after,
                        clean_to,
                    } = node.log_files(id).excerpt(from..to)?;
                    Ok(Excerpted {
                        batches: Records(batches),
                        epoch_after,
                        clean_to,
                    })
                })
            },
        );
    }

    /// Has a broker check the next part of its log. It may be this one.
    pub(super) async fn scan_on(
        self,
        broker: BrokerId,
        id: PartitionId,
        from: Offset,
    ) -> Result<Scanned, String> {
        match broker == self.resources.node {
            true => self.read(move |node| scan(node, id, from)).await,
            false => self.ask(broker, Kind::SCAN_LOG, (id, from)).await,
        }
    }

    pub(super) async fn excerpt_of(
        self,
        broker: BrokerId,
        id: PartitionId,
        offsets: Range<Offset>,
    ) -> Result<Excerpt, String> {
        let asked = self.ask(broker, Kind::READ_LOG, (id, offsets.start, offsets.end));
        let Excerpted {
            batches,
            epoch_after,
            clean_to,
        } = asked.await?;
        Ok(Excerpt {
            batches: batches.0,
            epoch_after,
            clean_to,
        })
    }

    async fn ask<A: DeserializeOwned>(
        &self,
        broker: BrokerId,
        kind: Kind,
        request: impl Serialize,
    ) -> Result<A, String> {
        let peer = self
            .resources
            .controller
            .peer(broker)
            .ok_or("there is no connection to the node")?;
        let answer = peer.ask(kind, &request, ANSWER_TIMEOUT).await;
        answer.map_err(|error| error.to_string())
    }

    async fn read<T: Send + 'static>(
        self,
        read: impl FnOnce(&NodeResources) -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, String> {
        let turn = READS.acquire().await;
        let read = actix_rt::task::spawn_blocking(move || {
            let _turn = turn;
            read(&self.resources).map_err(|error| error.to_string())
        });
        read.await.map_err(|panic| panic.to_string())?
    }
}

/// Damage that it finds gets repaired.
fn scan(node: &NodeResources, id: PartitionId, from: Offset) -> Result<Scanned, LogError> {
    let handle = node.partitions.current().by_id(&id).cloned();
    let state = handle.as_ref().map(|it| it.status().state());
    let committed_to = handle.map_or(Offset::ZERO, |it| it.gauges().high_watermark());
    let scan = node.log_files(id).scan(from, committed_to)?;
    if let Some(flaw) = &scan.flaw {
        node.findings.suspect(id, flaw.clone());
    }
    let offline = || (state == Some(State::Offline)).then(|| "its log can't be opened".to_owned());
    Ok(Scanned {
        next: scan.next,
        end: match node.known_of(id) {
            Known::Offsets(offsets) => Some(offsets.end),
            Known::Epoch(_) => {
                (state == Some(State::Running) && scan.bytes == 0).then_some(Offset::ZERO)
            }
        },
        bytes: scan.bytes,
        fingerprints: scan.fingerprints.0.into(),
        flaw: scan.flaw.or_else(offline),
    })
}
