//! The leader's part in transactions: it holds a transaction's first batch until the coordinator has confirmed it, and
//! appends markers. The rules are in [`Verifications`](klamm_engine::replica::Verifications).

use std::sync::Arc;

use actix::prelude::*;
use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::PartitionLeader;
use crate::partition::messages::{AppendItem, AppendTicket};
use crate::partition::traffic::Appended;
use klamm_engine::replica::{Acks, FencingToken};
use klamm_model::{
    LeaderEpoch, Marker, Offset, PartitionId, ProducerIdentity, Refusal, Timestamp,
    TransactionVersion, Uptime,
};
use klamm_record::RecordError;
use klamm_storage::log::AppendedBatch;

/// Asks the coordinator of one transactional id. It comes with a batch, so the leader knows nothing of coordinators.
#[async_trait]
pub trait TransactionVerifier: Send + Sync {
    /// Whether the partition is in the producer's open transaction. A refusal is the answer for the producer. Returns
    /// within a few seconds.
    async fn verify(
        &self,
        producer: ProducerIdentity,
        partition: PartitionId,
    ) -> Result<FencingToken, Refusal>;
}

/// A marker for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkerRequest {
    /// Where to append it.
    pub partition: PartitionId,
    /// The only leader epoch in which to append it; -1 for any.
    pub leader_epoch: LeaderEpoch,
    /// What to append.
    pub marker: Marker,
    /// The protocol by which the transaction was ended.
    pub version: TransactionVersion,
    /// The position in the coordinator's [`FencingToken`]. `None` for an operator's marker.
    pub position: Option<Offset>,
}

/// Appends a marker, and answers when it is committed.
#[derive(Message)]
#[rtype(result = "()")]
pub struct AppendMarker {
    /// The marker.
    pub request: MarkerRequest,
    /// Until when to wait for the in-sync replicas.
    pub deadline: Uptime,
    /// Gets the result.
    pub ticket: AppendTicket,
}

impl PartitionLeader {
    /// Holds the batches that would begin a transaction, and returns the others.
    pub(super) fn hold_unverified(
        &mut self,
        items: Vec<AppendItem>,
        context: &mut Context<Self>,
    ) -> Vec<AppendItem> {
        if !items.iter().any(is_transactional) {
            return items;
        }
        let mut ready = Vec::with_capacity(items.len());
        for item in items {
            let producer = item.batch.header().producer();
            if !is_transactional(&item) || !self.needs_verification(producer) {
                ready.push(item);
            } else if let Some(verifier) = item.verifier.clone() {
                if self.verifications.hold(producer, item) {
                    self.verify(verifier, producer, context);
                }
            } else {
                let error = RecordError::Transactional;
                self.refuse_held(vec![item], &Refusal::new(error.code(), error.to_string()));
            }
        }
        ready
    }

    /// Not for a producer that the log refuses anyway.
    fn needs_verification(&self, producer: ProducerIdentity) -> bool {
        let log = &self.keeper.log;
        let is_fenced = || log.producer_epoch(producer.id) > Some(producer.epoch);
        self.verifications.is_pending(producer)
            || !(log.has_open_transaction(producer) || is_fenced())
    }

    fn verify(
        &self,
        verifier: Arc<dyn TransactionVerifier>,
        producer: ProducerIdentity,
        context: &mut Context<Self>,
    ) {
        let (partition, epoch) = (self.pushing.partition, self.replica.epoch());
        let answer = async move { verifier.verify(producer, partition).await };
        context.spawn(answer.into_actor(self).map(move |answer, leader, context| {
            if leader.replica.epoch() != epoch {
                return;
            }
            let last_coordinator = leader.keeper.log.coordinator_epoch(producer.id);
            match (leader.verifications).answered(producer, answer, last_coordinator) {
                (items, Ok(())) => leader.append(items, context),
                (items, Err(refusal)) => leader.refuse_held(items, &refusal),
            }
        }));
    }

    fn refuse_held(&self, items: Vec<AppendItem>, refusal: &Refusal) {
        let count = items.len() as u64;
        self.gauges.appended(Appended {
            requests: count,
            failed: count,
            ..Appended::default()
        });
        let tickets = items.into_iter().map(|item| item.ticket);
        AppendTicket::answer_all(tickets.map(|ticket| (ticket, Err(refusal.clone().into()))));
    }

    fn write_marker(
        &mut self,
        request: MarkerRequest,
        context: &mut Context<Self>,
    ) -> Result<AppendedBatch, Refusal> {
        self.check_serving(request.leader_epoch)?;
        self.replica.admit(Acks::All)?;
        let mut marker = request.marker;
        let producer_id = marker.producer.id;
        let token = match request.position {
            Some(position) => FencingToken {
                coordinator_epoch: marker.coordinator_epoch,
                position,
            },
            None => {
                // A mistyped epoch must not fence the real coordinator.
                let known = self.keeper.log.coordinator_epoch(producer_id);
                marker.coordinator_epoch = marker.coordinator_epoch.min(known.unwrap_or(0));
                FencingToken::MAX
            }
        };
        (self.verifications).admit_marker(marker.producer, request.version, token)?;
        let appended = self.append_marker(&marker, request.version, context)?;
        self.verifications.marker_appended(producer_id);
        Ok(appended)
    }

    pub(super) fn append_marker(
        &mut self,
        marker: &Marker,
        version: TransactionVersion,
        context: &mut Context<Self>,
    ) -> Result<AppendedBatch, Refusal> {
        let (epoch, now) = (self.replica.epoch(), Timestamp::now());
        let appended = self.keeper.log.append_marker(marker, version, epoch, now);
        let appended = appended.map_err(|error| self.append_failed(&error, context))?;
        appended.map_err(|error| Refusal::new(error.code(), error.to_string()))
    }
}

fn is_transactional(item: &AppendItem) -> bool {
    item.batch.header().attributes.is_transactional()
}

impl Handler<AppendMarker> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, append: AppendMarker, context: &mut Self::Context) {
        self.status.message_handled();
        let AppendMarker {
            request,
            deadline,
            ticket,
        } = append;
        let appended = match self.write_marker(request, context) {
            Ok(appended) => appended,
            Err(refusal) => return AppendTicket::answer_all([(ticket, Err(refusal.into()))]),
        };
        let released = (self.replica).appended(self.keeper.log.end_offset(), Uptime::now());
        // A coordinator replays results in the order in which they come, so earlier batches are answered first.
        self.release(released);
        AppendTicket::answer_all(self.settle(Acks::All, deadline, ticket, appended));
        self.commit_appended(context);
    }
}
