//! A coordinator's writes to its own partition. The results come in the order of the log, and so does the replay.

use std::sync::Arc;

use actix::prelude::*;

use super::actor::{Coordinator, Phase};
use super::{HostedCore, Ticket};
use crate::partition::{
    AppendItem, AppendKey, AppendMarker, AppendReplies, AppendResult, AppendTicket, MarkerRequest,
};
use crate::status::ActorStatus;
use klamm_engine::coordinator::{Record, Transaction};
use klamm_engine::replica::Acks;
use klamm_model::{ErrorCode, LeaderEpoch, Marker, Offset, Timestamp, Uptime};
use klamm_record::{Batch, BatchBuilder, Codec, ProducerStamp, RecordError};

/// No write has a deadline: nothing is answered before the outcome is known.
const NO_DEADLINE: Uptime = Uptime::NEVER;

/// A write that isn't committed yet.
pub(super) enum Write<C: HostedCore> {
    Records {
        records: Vec<C::Record>,
        /// Of the transaction that they belong to.
        producer_id: Option<i64>,
        purpose: C::Purpose,
    },
    Marker(Marker, Ticket<()>),
}

impl<C: HostedCore> Coordinator<C> {
    pub(super) fn batch(
        &self,
        records: &[C::Record],
        transaction: Option<&Transaction>,
    ) -> Result<Batch, RecordError> {
        let now = Timestamp::now();
        let mut builder = BatchBuilder::default();
        for record in records {
            builder.append(now, Some(&record.key()), record.value().as_deref(), &[]);
        }
        let (size, size_max) = (builder.size(), self.partition.batch_bytes_max);
        if size > size_max {
            return Err(RecordError::TooLarge { size, size_max });
        }
        Batch::parse(
            match transaction.map(|it| ProducerStamp::without_sequence(it.producer)) {
                Some(stamp) => builder.build_transactional(Codec::None, stamp)?,
                None => builder.build(Codec::None, ProducerStamp::NONE)?,
            },
        )
    }

    pub(super) fn item(
        &mut self,
        batch: Batch,
        records: Vec<C::Record>,
        transaction: Option<Transaction>,
        purpose: C::Purpose,
        context: &mut Context<Self>,
    ) -> AppendItem {
        let producer_id = transaction.as_ref().map(|it| it.producer.id);
        AppendItem {
            batch,
            acks: Acks::All,
            leader_epoch: self.partition.epoch,
            expected_offset: Offset::NONE,
            needs_known_producer: false,
            verifier: transaction.map(|it| self.partition.participants.verifier(&it)),
            deadline: NO_DEADLINE,
            ticket: self.ticket(
                Write::Records {
                    records,
                    producer_id,
                    purpose,
                },
                context,
            ),
        }
    }

    fn ticket(&mut self, write: Write<C>, context: &mut Context<Self>) -> AppendTicket {
        let key = AppendKey {
            request: self.next_write,
            batch: 0,
        };
        self.next_write += 1;
        self.writes.insert(key.request, write);
        let replies = Replies {
            coordinator: context.address(),
            status: self.status.clone(),
        };
        AppendTicket::new(Arc::new(replies), key)
    }

    fn written(&mut self, number: u64, result: AppendResult, context: &mut Context<Self>) {
        let Some(write) = self.writes.remove(&number) else {
            return;
        };
        let written = match result.map_err(|refused| refused.refusal) {
            Ok(_) => Ok(()),
            Err(refusal) if is_not_appended(refusal.code) => Err(refusal.code),
            Err(refusal) => return self.stop(&refusal, context),
        };
        self.decide(context, |core, now| match write {
            Write::Records {
                records,
                producer_id,
                purpose,
            } => {
                for record in records.iter().filter(|_| written.is_ok()) {
                    match producer_id {
                        Some(producer_id) => core.replay_pending(producer_id, record),
                        None => core.replay(record),
                    }
                }
                core.written(now, purpose, written)
            }
            Write::Marker(marker, to) => {
                if written.is_ok() {
                    core.replay_marker(marker.producer.id, marker.outcome);
                }
                // An error means that nobody waits for the answer any more.
                let _ = to.send(written);
                Vec::new()
            }
        });
    }
}

/// Whether the batch is certainly not in the log. After any other error it may be.
fn is_not_appended(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotEnoughReplicas
            | ErrorCode::MessageTooLarge
            | ErrorCode::ConcurrentTransactions
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
            | ErrorCode::TransactionAbortable
            | ErrorCode::TransactionCoordinatorFenced
    )
}

/// A marker for the coordinator's partition. It passes through the coordinator, which has to replay it.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct WriteMarker {
    pub request: MarkerRequest,
    pub to: Ticket<()>,
}

impl<C: HostedCore> Handler<WriteMarker> for Coordinator<C> {
    type Result = ();

    fn handle(&mut self, WriteMarker { request, to }: WriteMarker, context: &mut Self::Context) {
        self.status.message_handled();
        let leader_epoch = self.partition.epoch;
        let is_for_this_one = [leader_epoch, LeaderEpoch::NONE].contains(&request.leader_epoch);
        if !is_for_this_one || !matches!(self.phase, Phase::Active(_)) {
            // The sender tries again.
            return drop(to);
        }
        let ticket = self.ticket(Write::Marker(request.marker, to), context);
        self.partition.handle.append_marker(AppendMarker {
            request: MarkerRequest {
                leader_epoch,
                ..request
            },
            deadline: NO_DEADLINE,
            ticket,
        });
    }
}

/// The results of writes.
#[derive(Message)]
#[rtype(result = "()")]
struct Appended(Vec<(AppendKey, AppendResult)>);

impl<C: HostedCore> Handler<Appended> for Coordinator<C> {
    type Result = ();

    fn handle(&mut self, Appended(results): Appended, context: &mut Self::Context) {
        self.status.message_handled();
        for (key, result) in results {
            self.written(key.request, result, context);
        }
    }
}

/// Delivers the results of writes, whatever the mailbox holds: there is at most one for each write.
struct Replies<C: HostedCore> {
    coordinator: Addr<Coordinator<C>>,
    status: Arc<ActorStatus>,
}

impl<C: HostedCore> AppendReplies for Replies<C> {
    fn deliver(&self, results: Vec<(AppendKey, AppendResult)>) {
        self.status.message_sent();
        self.coordinator.do_send(Appended(results));
    }
}
