//! Limits and expiry.

use super::*;

#[test]
fn ids_and_timeouts_beyond_their_limits_are_refused() {
    let mut runtime = Runtime::new();
    for id in [String::new(), "x".repeat(ID_BYTES_MAX + 1)] {
        assert_eq!(
            runtime.refusal(init_id(&id, None)),
            ErrorCode::InvalidRequest
        );
    }
    for timeout_ms in [0, SETTINGS.max_timeout_ms + 1] {
        let init = Init {
            timeout_ms,
            current: None,
            unused_producer_id: UNUSED_ID,
        };
        assert_eq!(
            runtime.refusal(Request::Init("t".into(), init)),
            ErrorCode::InvalidTransactionTimeout
        );
    }
    assert!(runtime.log.is_empty());
}

#[test]
fn a_transaction_takes_no_more_partitions_than_fit_its_records() {
    let mut runtime = Runtime::open_in_epoch(0);
    let numbers: Vec<i32> = (0..6_000).collect();
    assert_eq!(runtime.refusal(add(0, &numbers[..4_000])), ErrorCode::None);
    assert_eq!(
        runtime.refusal(add(0, &numbers)),
        ErrorCode::TransactionAbortable
    );
    assert_eq!(runtime.ask(end(0, Abort, V2)), goes_on_in(1));
}

#[test]
fn an_idle_id_expires() {
    let mut runtime = Runtime::new();
    runtime.ask(init(None));
    runtime.advance(SETTINGS.id_expiration_ms - 1);
    assert!(runtime.writes.is_empty());
    runtime.advance(1);
    runtime.commit();
    runtime.fail_over();
    assert_eq!(runtime.describe("t"), None);
}

#[test]
fn the_longest_idle_id_makes_room_for_a_new_one() {
    let mut runtime = Runtime::open_in_epoch(0);
    runtime.ask(init_id("oldest", None));
    runtime.advance(1);
    for number in 1..IDS_MAX {
        runtime.ask(init_id(&number.to_string(), None));
    }
    assert_eq!(runtime.describe("oldest"), None);
    assert!(runtime.describe("1").is_some());
    assert_eq!(runtime.state(), "Ongoing");
}
