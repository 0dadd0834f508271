//! Holds, during which no transaction commits.

use super::*;

const HOLD_MS: i64 = 2_000;
const HOLD: Request = Request::Hold {
    number: 1,
    ms: HOLD_MS,
};

#[test]
fn a_hold_is_answered_when_the_commits_before_it_have_their_markers() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.send(end(0, Commit, V2));
    let hold = runtime.send(HOLD);
    runtime.commit();
    assert_eq!(runtime.answers.get(&hold), None);
    runtime.commit_markers();
    assert_eq!(runtime.answers[&hold], Answer::Done);
}

#[test]
fn a_new_coordinator_waits_for_the_markers_of_the_previous_one() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(end(0, Commit, V2));
    runtime.fail_over();
    let hold = runtime.send(HOLD);
    assert_eq!(runtime.answers.get(&hold), None);
    runtime.commit_markers();
    assert_eq!(runtime.answers[&hold], Answer::Done);
}

#[test]
fn a_commit_waits_for_the_release_without_being_refused() {
    let mut runtime = Runtime::open_in_epoch(0);
    assert_eq!(runtime.ask(HOLD), Answer::Done);
    let commit = runtime.send(end(0, Commit, V2));
    runtime.advance(HOLD_MS - 1);
    assert!(runtime.writes.is_empty() && !runtime.answers.contains_key(&commit));
    assert_eq!(runtime.ask(Request::Release(1)), Answer::Done);
    assert_eq!(runtime.answers[&commit], goes_on_in(1));
}

#[test]
fn a_hold_ends_by_itself_and_its_release_then_fails() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(HOLD);
    let commit = runtime.send(end(0, Commit, V2));
    runtime.advance(HOLD_MS);
    runtime.commit();
    assert_eq!(runtime.answers[&commit], goes_on_in(1));
    let code = runtime.refusal(Request::Release(1));
    assert_eq!(code, ErrorCode::RequestTimedOut);
}

#[test]
fn an_abort_is_not_held() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(HOLD);
    assert_eq!(runtime.ask(end(0, Abort, V2)), goes_on_in(1));
}
