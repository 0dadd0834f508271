//! The bytes of `__transaction_state`.

use super::*;

#[test]
fn a_record_has_kafkas_fields_in_kafkas_order() {
    let mut runtime = Runtime::open_in_epoch(3);
    runtime.ask(end(3, Commit, V2));
    let record = runtime.log.last().unwrap();
    assert_eq!(record.key(), b"\0\0\0\x01t");
    let fields: [&[u8]; 11] = [
        &1i16.to_be_bytes(),
        &7i64.to_be_bytes(),
        &4i16.to_be_bytes(),
        &TIMEOUT_MS.to_be_bytes(),
        &[2],
        b"\x02\x07orders\x02\0\0\0\0\0",
        &1_000i64.to_be_bytes(),
        &1_000i64.to_be_bytes(),
        // Two tagged fields: the transaction version, and the predecessor.
        &[2],
        &[2, 2, 0, 2],
        &[0x90, 0x4e, 11, 0, 0, 0, 0, 0, 0, 0, 7, 0, 3, 0],
    ];
    assert_eq!(record.value().unwrap(), fields.concat());
}

#[test]
fn a_truncated_record_is_an_error() {
    let record = Runtime::open_in_epoch(0).log.pop().unwrap();
    let value = record.value().unwrap();
    for length in 0..value.len() {
        assert!(TransactionRecord::decode(&record.key(), Some(&value[..length])).is_err());
    }
}
