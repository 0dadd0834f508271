//! The answer to each request in each state of a transactional id. These functions change nothing.

use super::{
    AddPartitions, Answer, EPOCH_MAX, End, ID_BYTES_MAX, Init, Replaced, TransactionMetadata,
    TransactionSettings, TransactionState,
};
use klamm_model::{
    ErrorCode, Outcome, ProducerIdentity, Refusal, TopicPartition, TransactionVersion,
};

/// What to do about a request.
pub(super) enum Decision {
    /// Answer at once.
    Answer(Answer),
    /// The partitions are in the open transaction.
    Verified,
    /// Add the request's partitions, and answer when that is committed.
    Add,
    /// Write this state, and answer with its identity when it is committed.
    Write(TransactionMetadata),
    /// Write this state, and decide again afterwards.
    WriteFirst(TransactionMetadata),
    /// Decide again when the markers are committed.
    Wait,
}

pub(super) type Decided = Result<Decision, Refusal>;

/// The checks of InitProducerId that don't depend on the id's state.
pub(super) fn check_init(
    id: &str,
    init: &Init,
    settings: &TransactionSettings,
) -> Result<(), Refusal> {
    if id.is_empty() || id.len() > ID_BYTES_MAX {
        let message = format!("a transactional id must have 1 to {ID_BYTES_MAX} bytes");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let (asked, max) = (init.timeout_ms, settings.max_timeout_ms);
    if !(1..=max).contains(&asked) {
        let message = format!(
            "the producer asks for a transaction timeout of {asked} ms, but it must be 1 to {max} ms: change its \
             transaction.timeout.ms, or the broker's transactions.max_timeout_ms (Flink asks for an hour by default)"
        );
        return Err(Refusal::new(ErrorCode::InvalidTransactionTimeout, message));
    }
    Ok(())
}

pub(super) fn init(known: Option<&TransactionMetadata>, init: &Init) -> Decided {
    let unused = ProducerIdentity {
        id: init.unused_producer_id,
        epoch: 0,
    };
    let initialized =
        |producer| TransactionMetadata::initialized(producer, init.current, init.timeout_ms);
    let Some(known) = known else {
        return Ok(Decision::Write(initialized(unused)));
    };
    // Before anything else, so that a fenced producer can't abort its successor's transaction.
    let earlier = init.current.filter(|asked| !known.is_current(*asked));
    if earlier.is_some_and(|asked| known.replaced(asked).is_none()) {
        return Err(ErrorCode::ProducerFenced.into());
    }
    Ok(match known.state {
        TransactionState::Ongoing => {
            let replaced = init.current.map(|_| Replaced::ByInit);
            Decision::WriteFirst(known.prepared_with_next_epoch(Outcome::Abort, replaced))
        }
        TransactionState::Prepare(_) => Decision::Wait,
        // The producer repeats its request.
        TransactionState::Empty if earlier.is_some() => {
            Decision::Answer(Answer::Producer(known.producer))
        }
        _ if known.producer.epoch >= EPOCH_MAX => Decision::Write(initialized(unused)),
        _ => Decision::Write(initialized(ProducerIdentity {
            epoch: known.producer.epoch + 1,
            ..known.producer
        })),
    })
}

pub(super) fn add_partitions(known: Option<&TransactionMetadata>, add: &AddPartitions) -> Decided {
    let known = of_current_producer(known, add.producer)?;
    let has_all = || {
        add.partitions
            .iter()
            .all(|it| known.partitions.contains(it))
    };
    Ok(match known.state {
        TransactionState::Prepare(_) => Decision::Wait,
        // Only for a leader, which can tell a deposed coordinator by its token. A producer would begin its next
        // transaction before the markers of this one, so its answer always follows a write.
        TransactionState::Ongoing if add.connection.is_none() && has_all() => Decision::Verified,
        _ => Decision::Add,
    })
}

pub(super) fn verify(
    known: Option<&TransactionMetadata>,
    producer: ProducerIdentity,
    partition: &TopicPartition,
) -> Decided {
    let known = of_current_producer(known, producer)?;
    match known.state {
        TransactionState::Ongoing if known.partitions.contains(partition) => Ok(Decision::Verified),
        TransactionState::Prepare(_) => Err(ErrorCode::ConcurrentTransactions.into()),
        _ => Err(invalid_state(
            "the partition isn't in an open transaction of the producer",
        )),
    }
}

pub(super) fn end(known: Option<&TransactionMetadata>, end: &End) -> Decided {
    match end.version {
        TransactionVersion::V1 => end_in_epoch(of_current_producer(known, end.producer)?, end),
        TransactionVersion::V2 => match known.and_then(|it| Some((it, it.replaced(end.producer)?)))
        {
            Some((known, replaced)) => end_again(known, replaced, end),
            None => end_with_next_epoch(of_current_producer(known, end.producer)?, end),
        },
    }
}

fn end_in_epoch(known: &TransactionMetadata, end: &End) -> Decided {
    match known.state {
        TransactionState::Ongoing => Ok(Decision::Write(known.prepared(end.outcome))),
        // A deposed coordinator would take the request of a later transaction for a repetition, since the epoch is the
        // same. It can't commit a record, so one is written before the answer.
        TransactionState::Prepare(outcome) if outcome == end.outcome => Ok(Decision::Wait),
        TransactionState::Complete(outcome) if outcome == end.outcome => {
            Ok(Decision::Write(known.clone()))
        }
        _ => repeat_answer(known, end),
    }
}

fn end_with_next_epoch(known: &TransactionMetadata, end: &End) -> Decided {
    match (known.state, end.outcome) {
        (TransactionState::Prepare(_), _) => return Ok(Decision::Wait),
        // A producer whose first batch has failed doesn't know whether a transaction is open, so it may always abort.
        (TransactionState::Ongoing, _) | (_, Outcome::Abort) => {}
        (_, Outcome::Commit) => return Err(invalid_state("no transaction is open")),
    }
    let mut next = known.prepared_with_next_epoch(end.outcome, Some(Replaced::ByEnd));
    if next.producer.epoch > EPOCH_MAX {
        next.next_producer_id = Some(unused_producer_id(end)?);
    }
    if next.partitions.is_empty() {
        next.complete();
    }
    Ok(Decision::Write(next))
}

/// The producer asks with its earlier identity, so it only learns what became of that transaction.
fn end_again(known: &TransactionMetadata, replaced: Replaced, end: &End) -> Decided {
    let aborted = |reason| Err(Refusal::new(ErrorCode::TransactionAbortable, reason));
    match (replaced, end.outcome) {
        (Replaced::ByInit, _) => Err(ErrorCode::ProducerFenced.into()),
        (Replaced::ByTimeout, Outcome::Commit) => aborted("the transaction has timed out"),
        (Replaced::ByDisconnect, Outcome::Commit) => {
            aborted("the producer's connection was closed")
        }
        _ if known.current().epoch <= EPOCH_MAX => repeat_answer(known, end),
        // The coordinator's abort has used up the epochs.
        _ if known.state.is_running() => Ok(Decision::Wait),
        _ => Ok(Decision::Write(TransactionMetadata {
            producer: ProducerIdentity {
                id: unused_producer_id(end)?,
                epoch: 0,
            },
            ..known.clone()
        })),
    }
}

fn repeat_answer(known: &TransactionMetadata, end: &End) -> Decided {
    match known.state.outcome() == Some(end.outcome) {
        true => Ok(Decision::Answer(Answer::Producer(known.current()))),
        false => Err(invalid_state(format!(
            "the transaction's state is {}",
            known.state.name()
        ))),
    }
}

pub(super) fn disconnect(known: Option<&TransactionMetadata>) -> Decision {
    match known.map(|known| (known, known.state)) {
        Some((open, TransactionState::Ongoing)) => Decision::WriteFirst(
            open.prepared_with_next_epoch(Outcome::Abort, Some(Replaced::ByDisconnect)),
        ),
        _ => Decision::Answer(Answer::Done),
    }
}

/// The id's state, unless the producer is unknown or fenced.
fn of_current_producer(
    known: Option<&TransactionMetadata>,
    producer: ProducerIdentity,
) -> Result<&TransactionMetadata, Refusal> {
    let has_producer_id = |known: &&TransactionMetadata| {
        let earlier = known.predecessor.map_or(known.producer, |it| it.producer);
        [known.producer.id, known.current().id, earlier.id].contains(&producer.id)
    };
    let known = known
        .filter(has_producer_id)
        .ok_or(ErrorCode::InvalidProducerIdMapping)?;
    if known.is_current(producer) {
        return Ok(known);
    }
    let reason = match known.replaced(producer) {
        Some(Replaced::ByTimeout) => "the transaction has timed out",
        Some(_) => "the transaction has ended",
        None => "the transactional id has a newer producer epoch",
    };
    Err(Refusal::new(ErrorCode::ProducerFenced, reason))
}

fn unused_producer_id(end: &End) -> Result<i64, Refusal> {
    (end.unused_producer_id).ok_or_else(|| ErrorCode::CoordinatorNotAvailable.into())
}

fn invalid_state(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidTxnState, message)
}
