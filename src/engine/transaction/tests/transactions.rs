//! The course of a transaction.

use std::assert_matches;

use super::*;

#[test]
fn markers_follow_the_committed_outcome_and_are_repeated_by_the_next_coordinator() {
    let mut runtime = Runtime::open_in_epoch(0);
    let ticket = runtime.send(end(0, Commit, V2));
    assert!(runtime.markers.is_empty() && runtime.answers.is_empty());
    runtime.commit();
    assert_eq!(runtime.answers[&ticket], goes_on_in(1));
    runtime.fail_over();
    let markers = runtime.commit_markers();
    assert_eq!(
        (markers.marker.producer, markers.marker.outcome),
        (producer(1), Commit)
    );
    assert_eq!(markers.marker.coordinator_epoch, runtime.epoch);
    assert_eq!(markers.partitions, [partition(0)]);
    runtime.advance(1_000);
    runtime.commit();
    runtime.fail_over();
    assert!(runtime.markers.is_empty());
    assert_eq!(runtime.state(), "CompleteCommit");
}

#[test]
fn the_next_transaction_waits_for_the_markers_and_takes_one_write() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(end(0, Commit, V2));
    let tickets = [0, 1, 2].map(|number| runtime.send(add(1, &[number])));
    assert!(runtime.answers.is_empty() && runtime.writes.is_empty());
    let written = runtime.log.len();
    let markers = runtime.commit_markers();
    assert_eq!(runtime.log.len(), written + 1);
    for ticket in tickets {
        let answer = &runtime.answers[&ticket];
        assert_matches!(answer, Answer::Verified(token) if token.position > markers.position);
    }
    assert_eq!(runtime.describe("t").unwrap().partitions.len(), 3);
}

#[test]
fn a_request_waits_only_for_a_limited_time() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(end(0, Commit, V1));
    let ticket = runtime.send(add(0, &[1]));
    runtime.advance(WAIT_MS_MAX);
    assert_eq!(
        code(&runtime.answers[&ticket]),
        ErrorCode::ConcurrentTransactions
    );
}

#[test]
fn only_partitions_of_the_open_transaction_are_verified() {
    let verify = |number| Request::Verify("t".into(), producer(0), partition(number));
    let mut runtime = Runtime::open_in_epoch(0);
    let Answer::Verified(token) = runtime.ask(verify(0)) else {
        panic!("not verified");
    };
    assert_eq!(runtime.refusal(verify(1)), ErrorCode::InvalidTxnState);
    runtime.ask(end(0, Abort, V1));
    assert_eq!(
        runtime.refusal(verify(0)),
        ErrorCode::ConcurrentTransactions
    );
    assert!(runtime.commit_markers().position > token.position);
    assert_eq!(runtime.refusal(verify(0)), ErrorCode::InvalidTxnState);
}

#[test]
fn a_repeated_end_gets_the_same_answer_also_from_the_next_coordinator() {
    for (version, next) in [(V1, 0), (V2, 1)] {
        let mut runtime = Runtime::open_in_epoch(0);
        assert_eq!(runtime.ask(end(0, Commit, version)), goes_on_in(next));
        for _ in 0..2 {
            assert_eq!(
                runtime.refusal(end(0, Abort, version)),
                ErrorCode::InvalidTxnState
            );
            runtime.fail_over();
        }
        let ticket = runtime.send(end(0, Commit, version));
        runtime.commit_markers();
        assert_eq!(runtime.answers[&ticket], goes_on_in(next));
        assert_eq!(runtime.ask(end(0, Commit, version)), goes_on_in(next));
    }
}

/// Without a new epoch, the requests may be those of the next transaction, which only the next coordinator knows of.
#[test]
fn a_coordinator_that_cannot_write_confirms_no_repeated_request_of_a_producer() {
    let refusal = |runtime: &mut Runtime, request| {
        let ticket = runtime.send(request);
        runtime.settle(Err(ErrorCode::NotEnoughReplicas));
        runtime.answers.get(&ticket).map(code)
    };
    let unavailable = Some(ErrorCode::CoordinatorNotAvailable);
    let mut runtime = Runtime::open_in_epoch(0);
    assert_eq!(refusal(&mut runtime, add(0, &[0])), unavailable);
    runtime.ask(end(0, Commit, V1));
    assert_eq!(refusal(&mut runtime, end(0, Commit, V1)), None);
    runtime.commit_markers();
    assert_eq!(refusal(&mut runtime, end(0, Commit, V1)), unavailable);
}

#[test]
fn a_late_end_leaves_the_next_transaction_open() {
    for (version, next, refusal) in [
        (V1, 0, ErrorCode::ConcurrentTransactions),
        (V2, 1, ErrorCode::ProducerFenced),
    ] {
        let mut runtime = Runtime::open_in_epoch(0);
        runtime.ask(end(0, Commit, version));
        runtime.commit_markers();
        runtime.ask(add(next, &[0]));
        assert_eq!(runtime.refusal(end_over(2, 0, Commit, version)), refusal);
        assert_eq!(runtime.state(), "Ongoing");
    }
}

#[test]
fn an_end_gets_through_on_a_newer_connection_and_when_it_is_repeated_on_an_older_one() {
    assert_eq!(
        Runtime::open_in_epoch(0).ask(end_over(6, 0, Commit, V1)),
        goes_on_in(0)
    );
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(end_over(2, 0, Commit, V1));
    assert_eq!(runtime.ask(end_over(2, 0, Commit, V1)), goes_on_in(0));
}

#[test]
fn a_new_coordinator_takes_an_end_of_version_1_only_when_it_is_repeated() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.fail_over();
    assert_eq!(
        runtime.refusal(end(0, Commit, V1)),
        ErrorCode::ConcurrentTransactions
    );
    assert_eq!(runtime.ask(end(0, Commit, V1)), goes_on_in(0));
}

#[test]
fn a_new_coordinator_takes_the_first_end_of_a_client_that_may_not_repeat_it() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.fail_over();
    let mut request = end(0, Commit, V1);
    if let Request::End(_, end) = &mut request {
        end.client_retries = false;
    }
    assert_eq!(runtime.ask(request), goes_on_in(0));
}

#[test]
fn nothing_can_be_aborted_but_not_committed() {
    let mut runtime = Runtime::in_epoch(0);
    assert_eq!(
        runtime.refusal(end(0, Abort, V1)),
        ErrorCode::InvalidTxnState
    );
    assert_eq!(
        runtime.refusal(end(0, Commit, V2)),
        ErrorCode::InvalidTxnState
    );
    assert_eq!(runtime.ask(end(0, Abort, V2)), goes_on_in(1));
    assert_eq!(runtime.refusal(add(0, &[0])), ErrorCode::ProducerFenced);
}

#[test]
fn a_transaction_is_aborted_at_its_timeout_and_its_producer_can_go_on() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.advance(i64::from(TIMEOUT_MS) - 1);
    runtime.fail_over();
    assert!(runtime.writes.is_empty());
    runtime.advance(1);
    // A failed write is repeated, and doesn't cost another epoch.
    runtime.settle(Err(ErrorCode::NotEnoughReplicas));
    runtime.advance(1_000);
    runtime.commit();
    let marker = runtime.commit_markers().marker;
    assert_eq!((marker.producer, marker.outcome), (producer(1), Abort));
    assert!(runtime.describe("t").unwrap().has_timed_out());
    assert_eq!(
        runtime.refusal(end(0, Commit, V1)),
        ErrorCode::ProducerFenced
    );
    assert_eq!(
        runtime.refusal(end(0, Commit, V2)),
        ErrorCode::TransactionAbortable
    );
    assert_eq!(runtime.ask(end(0, Abort, V2)), goes_on_in(1));
    assert_eq!(runtime.ask(init(Some(0))), goes_on_in(2));
}

#[test]
fn a_disconnect_aborts_a_transaction_that_is_just_beginning() {
    let mut runtime = Runtime::in_epoch(0);
    runtime.send(add(0, &[0]));
    runtime.ask(Request::Disconnect("t".into()));
    assert_eq!(runtime.commit_markers().marker.outcome, Abort);
}

#[test]
fn a_disconnect_refuses_a_waiting_transaction() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(end(0, Commit, V2));
    let waiting = runtime.send(add(1, &[0]));
    runtime.send(Request::Disconnect("t".into()));
    assert_eq!(runtime.commit_markers().marker.outcome, Commit);
    assert_eq!(code(&runtime.answers[&waiting]), ErrorCode::ProducerFenced);
    assert_eq!(runtime.state(), "CompleteCommit");
}

#[test]
fn a_request_after_a_disconnect_begins_no_transaction_and_the_id_expires_early() {
    let mut runtime = Runtime::in_epoch(0);
    runtime.ask(Request::Disconnect("t".into()));
    assert_eq!(runtime.refusal(add(0, &[0])), ErrorCode::ProducerFenced);
    assert_eq!(runtime.state(), "Empty");
    for _ in 0..2 {
        runtime.advance(SETTINGS.id_expiration_ms / 4);
        runtime.commit();
    }
    assert_eq!(runtime.describe("t"), None);
}
