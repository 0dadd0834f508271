//! Keeps a partition from opening a transaction that no coordinator will end (KIP-890).
//!
//! The first batch of a transaction is held until the coordinator has confirmed that the partition is in the transaction.
//! Later batches of the same producer queue behind it. Nobody else waits, and batches of an open transaction cost
//! nothing.
//!
//! A confirmation and a marker may each be delayed until the other has arrived. Both carry a [`FencingToken`], by which
//! the leader knows which of them the coordinator has issued later. The tokens are only in memory, since a marker is
//! addressed to one leader epoch.

use std::collections::btree_map::{BTreeMap, Entry};

use serde::{Deserialize, Serialize};

use klamm_model::{ErrorCode, Offset, ProducerIdentity, Refusal, TransactionVersion};

/// When a transaction coordinator has said something. A transaction's markers have a larger token than its
/// confirmations, and a smaller one than those of the producer's next transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FencingToken {
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: i32,
    /// How far that partition was committed.
    pub position: Offset,
}

impl FencingToken {
    /// For an operator's marker, which ends whatever is open.
    pub const MAX: FencingToken = FencingToken {
        coordinator_epoch: i32::MAX,
        position: Offset(i64::MAX),
    };
}

/// A question to a coordinator that isn't answered yet.
struct Pending<B> {
    batches: Vec<B>,
    /// The largest token of the markers that have arrived meanwhile.
    marker: Option<FencingToken>,
}

/// The verifications of one leader epoch. `B` is a batch that is held.
pub struct Verifications<B> {
    pending: BTreeMap<ProducerIdentity, Pending<B>>,
    /// By producer id, until the transaction's marker arrives.
    confirmed: BTreeMap<i64, FencingToken>,
}

impl<B> Default for Verifications<B> {
    fn default() -> Self {
        Verifications {
            pending: BTreeMap::new(),
            confirmed: BTreeMap::new(),
        }
    }
}

impl<B> Verifications<B> {
    /// Whether no batch is held, and no confirmed transaction awaits its marker.
    pub fn is_empty(&self) -> bool {
        self.pending.is_empty() && self.confirmed.is_empty()
    }

    /// Whether batches of this producer are held. Its next one must be held too.
    pub fn is_pending(&self, producer: ProducerIdentity) -> bool {
        self.pending.contains_key(&producer)
    }

    /// Holds a batch. Returns whether it is the first, for which the coordinator has to be asked.
    pub fn hold(&mut self, producer: ProducerIdentity, batch: B) -> bool {
        match self.pending.entry(producer) {
            Entry::Occupied(mut pending) => {
                pending.get_mut().batches.push(batch);
                false
            }
            Entry::Vacant(vacant) => {
                vacant.insert(Pending {
                    batches: vec![batch],
                    marker: None,
                });
                true
            }
        }
    }

    /// The coordinator has answered. Returns the held batches, and whether they may be appended, which must happen
    /// before the next marker. `last_coordinator_epoch` is that of the producer's last marker in the log.
    pub fn answered(
        &mut self,
        producer: ProducerIdentity,
        answer: Result<FencingToken, Refusal>,
        last_coordinator_epoch: Option<i32>,
    ) -> (Vec<B>, Result<(), Refusal>) {
        let Some(Pending { batches, marker }) = self.pending.remove(&producer) else {
            return (Vec::new(), Ok(()));
        };
        let verdict = answer.and_then(|token| {
            if marker > Some(token) || last_coordinator_epoch > Some(token.coordinator_epoch) {
                // With this code all clients send the batch again, and learn the transaction's present state.
                let message = "the coordinator's confirmation of the transaction is out of date";
                return Err(Refusal::new(ErrorCode::NotEnoughReplicas, message));
            }
            let confirmed = self.confirmed.entry(producer.id).or_insert(token);
            *confirmed = token.max(*confirmed);
            Ok(())
        });
        (batches, verdict)
    }

    /// A marker has arrived. Refuses it if it belongs to an earlier transaction than the confirmed one.
    pub fn admit_marker(
        &mut self,
        producer: ProducerIdentity,
        version: TransactionVersion,
        token: FencingToken,
    ) -> Result<(), Refusal> {
        if self.confirmed.get(&producer.id) > Some(&token) {
            let message = "the marker is late: the producer has begun another transaction";
            return Err(Refusal::new(ErrorCode::InvalidProducerEpoch, message));
        }
        let in_epoch = |epoch| ProducerIdentity { epoch, ..producer };
        for (_, pending) in self
            .pending
            .range_mut(in_epoch(i16::MIN)..=in_epoch(i16::MAX))
        {
            pending.marker = pending.marker.max(Some(token));
        }
        // A producer that keeps its epoch writes only after the markers of its previous transaction. So its held batches
        // are late, even if the coordinator confirms the next transaction.
        if let (TransactionVersion::V1, Some(pending)) = (version, self.pending.get_mut(&producer))
        {
            pending.marker = Some(FencingToken::MAX);
        }
        Ok(())
    }

    /// The marker is in the log.
    pub fn marker_appended(&mut self, producer_id: i64) {
        self.confirmed.remove(&producer_id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TransactionVersion::{V1, V2};

    const PRODUCER: ProducerIdentity = ProducerIdentity { id: 7, epoch: 0 };

    fn token(coordinator_epoch: i32, position: i64) -> FencingToken {
        FencingToken {
            coordinator_epoch,
            position: Offset(position),
        }
    }

    fn holding() -> Verifications<char> {
        let mut verifications = Verifications::default();
        assert!(verifications.hold(PRODUCER, 'a'));
        assert!(!verifications.hold(PRODUCER, 'b'));
        verifications
    }

    #[test]
    fn a_confirmation_counts_only_if_it_is_later_than_all_markers() {
        for (marker, is_confirmed) in [
            (token(1, 4), true),
            (token(1, 6), false),
            (FencingToken::MAX, false),
        ] {
            let mut verifications = holding();
            verifications.admit_marker(PRODUCER, V2, marker).unwrap();
            let (batches, verdict) = verifications.answered(PRODUCER, Ok(token(1, 5)), None);
            assert_eq!((batches, verdict.is_ok()), (vec!['a', 'b'], is_confirmed));
        }
    }

    #[test]
    fn a_late_batch_does_not_get_into_the_next_transaction_of_its_epoch() {
        let mut verifications = holding();
        verifications
            .admit_marker(PRODUCER, V1, token(1, 4))
            .unwrap();
        assert!(
            verifications
                .answered(PRODUCER, Ok(token(1, 5)), None)
                .1
                .is_err()
        );
    }

    #[test]
    fn a_replaced_coordinator_confirms_nothing() {
        let (_, verdict) = holding().answered(PRODUCER, Ok(token(1, 5)), Some(2));
        assert!(verdict.is_err());
    }

    #[test]
    fn a_late_marker_does_not_end_the_next_transaction() {
        let mut verifications = holding();
        verifications
            .answered(PRODUCER, Ok(token(1, 5)), None)
            .1
            .unwrap();
        assert!(
            verifications
                .admit_marker(PRODUCER, V2, token(1, 4))
                .is_err()
        );
        assert!(
            verifications
                .admit_marker(PRODUCER, V2, token(1, 6))
                .is_ok()
        );
    }
}
