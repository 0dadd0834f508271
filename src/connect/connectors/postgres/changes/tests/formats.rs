//! Offsets and the server's messages, without a server.

use bytes::Bytes;
use serde_json::json;

use super::super::offset::Lsn;
use super::super::pgoutput::{Cell, Change, Message, OldRow, decode};
use super::super::position::Position;
use super::*;

fn parse(offset: serde_json::Value) -> Result<Stored> {
    Stored::parse(&serde_json::from_value(offset).unwrap())
}

/// Stores the offset, and starts from it.
fn restart(position: &Position) -> Position {
    match Stored::parse(&position.offset.to_properties()).unwrap() {
        Stored::Resumable(offset) => Position::new(offset),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_restart_anywhere_in_a_transaction_repeats_and_skips_nothing() {
    // A message ends where the next change begins, and may be sent before or after it.
    let steps = [
        (10, "INSERT"),
        (10, "INSERT"),
        (10, "INSERT"),
        (20, "MESSAGE"),
        (20, "UPDATE"),
        (30, "DELETE"),
        (30, "MESSAGE"),
        (30, "DELETE"),
    ];
    let feed = |position: &mut Position, steps: &[(u64, &'static str)]| -> Vec<bool> {
        let is_new = position.begin(7, Lsn(10), 0);
        let steps = steps.iter().map(|&(lsn, kind)| match kind {
            "MESSAGE" => position.message(Lsn(lsn)),
            _ => position.change(Lsn(lsn), kind),
        });
        [is_new].into_iter().chain(steps).collect()
    };
    for read in 0..=steps.len() {
        let mut position = Position::new(Offset::at(Lsn(5)));
        position.keep_alive(Lsn(25));
        feed(&mut position, &steps[..read]);
        position.keep_alive(Lsn(99));
        // A task that is stopped while it skips must not forget what it had read.
        let mut position = restart(&position);
        feed(&mut position, &steps[..read / 2]);
        let mut position = restart(&position);
        assert!((Lsn(25)..=Lsn(30)).contains(&position.offset.lsn));
        assert_eq!(
            feed(&mut position, &steps),
            (0..=steps.len()).map(|it| it > read).collect::<Vec<_>>()
        );
        position.commit(Lsn(40));
        assert!(restart(&position).begin(7, Lsn(40), 0));
    }
}

/// Later releases have to read this.
#[test]
fn an_offset_within_a_snapshot_keeps_its_form() {
    let stored = json!({
        "lsn": 90, "lsn_proc": 90, "messageType": "COMMIT", "ts_usec": 1, "snapshot": "INITIAL", "snapshot_completed": false,
        "snapshot_cursor": concat!(
            r#"{"table":16390,"columns":[["id",{"type_oid":23,"sql_type":"integer","xmin":700,"file":16390}]],"#,
            r#""hashed":false,"key":["7"],"count":1,"horizon":710}"#,
        ),
        "system_id": "77", "timeline": 2, "publication": "16400/705 16390:16401", "witness_lsn": 80, "witness": 1,
    });
    let Ok(Stored::Resumable(offset)) = parse(stored.clone()) else {
        panic!("it can't be resumed");
    };
    assert_eq!(json!(offset.to_properties()), stored);
}

#[test]
fn offsets_that_cant_be_continued_are_recognized() {
    for snapshot in [json!(true), json!("INITIAL")] {
        assert_eq!(
            parse(json!({"lsn": 1, "snapshot": snapshot, "last_snapshot_record": false})),
            Ok(Stored::AbandonedSnapshot)
        );
    }
    let invalid = [
        json!({}),
        json!({"lsn": "0/1"}),
        json!({"lsn": -1}),
        json!({"lsn": 1, "snapshot_cursor": "{}"}),
        json!({"lsn": 1, "incremental_snapshot_collections": "[]"}),
    ];
    for offset in invalid {
        assert!(parse(offset.clone()).is_err(), "{offset}");
    }
}

#[test]
fn an_update_takes_unchanged_values_from_its_old_row_and_may_not_be_truncated() {
    let update = b"U\0\0\0\x05O\0\x02t\0\0\0\x01anN\0\x02uu";
    let message = Bytes::from([&b"w\0\0\0\0\0\0\0\x09"[..], &[0; 16], update].concat());
    let old = OldRow {
        is_full: true,
        cells: vec![Cell::Text("a".into()), Cell::Null],
    };
    let change = Change::Update(Some(old), vec![Cell::Text("a".into()), Cell::Unchanged]);
    assert_eq!(
        decode(message.clone()).unwrap(),
        (Lsn(9), Message::Change { table: 5, change })
    );
    for length in 0..message.len() {
        assert!(decode(message.slice(..length)).is_err(), "{length}");
    }
}
