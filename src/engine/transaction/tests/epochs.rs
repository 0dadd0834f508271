//! New epochs, fencing, and the end of a producer id's epochs.

use super::*;

const NEW_PRODUCER: Answer = Answer::Producer(ProducerIdentity {
    id: UNUSED_ID,
    epoch: 0,
});

#[test]
fn a_new_producer_aborts_the_open_transaction_and_fences_its_predecessor() {
    let mut runtime = Runtime::open_in_epoch(0);
    let ticket = runtime.send(init(None));
    runtime.commit();
    assert!(runtime.answers.is_empty());
    // The earlier producer must not learn an epoch with which it could go on.
    assert_eq!(
        runtime.refusal(end(0, Abort, V2)),
        ErrorCode::ProducerFenced
    );
    assert_eq!(runtime.commit_markers().marker.outcome, Abort);
    assert_eq!(runtime.answers[&ticket], goes_on_in(2));
}

#[test]
fn a_fenced_producer_cannot_abort_its_successors_transaction() {
    let mut runtime = Runtime::open_in_epoch(5);
    assert_eq!(runtime.refusal(init(Some(4))), ErrorCode::ProducerFenced);
    assert_eq!(runtime.state(), "Ongoing");
}

#[test]
fn a_repeated_request_for_an_epoch_gets_the_same_one_from_the_next_coordinator() {
    let mut runtime = Runtime::in_epoch(3);
    assert_eq!(runtime.ask(init(Some(3))), goes_on_in(4));
    runtime.fail_over();
    assert_eq!(runtime.ask(init(Some(3))), goes_on_in(4));
}

#[test]
fn a_producer_that_asks_for_an_epoch_in_a_transaction_gets_it_after_the_abort() {
    let mut runtime = Runtime::open_in_epoch(3);
    runtime.send(init(Some(3)));
    runtime.commit();
    runtime.fail_over();
    runtime.commit_markers();
    assert_eq!(runtime.ask(init(Some(3))), goes_on_in(5));
}

#[test]
fn the_last_transaction_of_a_producer_id_ends_with_a_new_id() {
    let mut runtime = Runtime::open_in_epoch(EPOCH_MAX);
    assert_eq!(runtime.ask(end(EPOCH_MAX, Commit, V2)), NEW_PRODUCER);
    runtime.fail_over();
    assert_eq!(runtime.commit_markers().marker.producer, producer(i16::MAX));
    runtime.advance(1_000);
    runtime.commit();
    runtime.fail_over();
    assert_eq!(runtime.ask(end(EPOCH_MAX, Commit, V2)), NEW_PRODUCER);
}

#[test]
fn a_timeout_in_the_last_epoch_leads_to_a_new_id() {
    for request in [end(EPOCH_MAX, Abort, V2), init(Some(EPOCH_MAX)), init(None)] {
        let mut runtime = Runtime::open_in_epoch(EPOCH_MAX);
        runtime.advance(TIMEOUT_MS.into());
        runtime.commit();
        runtime.commit_markers();
        assert_eq!(
            runtime.refusal(add(i16::MAX, &[0])),
            ErrorCode::ProducerFenced
        );
        assert_eq!(runtime.ask(request), NEW_PRODUCER);
    }
}

#[test]
fn an_unknown_producer_is_told_so() {
    assert_eq!(
        Runtime::new().refusal(add(0, &[0])),
        ErrorCode::InvalidProducerIdMapping
    );
}
