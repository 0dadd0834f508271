//! Records that can't be read.

use super::*;
use crate::format::{Nullable, Raw};

type Bytes = Option<Vec<u8>>;

fn raw(name: &str) -> Topic<Bytes, Bytes> {
    Topic::new(name, Nullable(Raw), Nullable(Raw))
}

#[test]
fn a_malformed_record_stops_the_topology_or_becomes_a_dead_letter() {
    let some = |bytes: &[u8]| Some(bytes.to_vec());
    let cases = [
        (
            some(b"k"),
            some(b"\"1\""),
            0,
            "the value: invalid type: string",
        ),
        (some(b"k"), some(b"\0\0\0\0\x011"), 0, "Registered"),
        (some(b"k"), None, 0, "the value: it is null"),
        (None, some(b"1"), 0, "the key: it is null"),
        (some(b"caf\xe9!"), some(b"1"), 0, "the key: invalid utf-8"),
        (some(b"k"), some(b"1"), -1, "timestamp -1"),
        (some(b"k"), some(b"1"), i64::MAX, "out of range"),
        (some(b"k"), some(b"256"), 0, "number too large"),
        (some(&[b'k'; 70_000]), some(b"1"), 0, "at most 65000"),
    ];
    let count = |it: Stream<String, u32>| it.try_map_values(u8::try_from).count("counts").updates();
    for (key, value, timestamp, cause) in cases {
        let send = |pipe: &mut Pipe<String, u64>| {
            pipe.driver
                .send(&raw("in"), some(b"k"), some(b"\xef\xbb\xbf1\r\n"), 0)
                .unwrap();
            pipe.driver
                .send(&raw("in"), key.clone(), value.clone(), timestamp)
        };
        let error = send(&mut Pipe::new(count)).unwrap_err().to_string();
        assert!(
            error.contains("offset 1 of in-0") && error.contains(cause),
            "{error}"
        );

        let mut tolerant = Pipe::with(Config::new("test").dead_letters("dead"), count);
        send(&mut tolerant).unwrap();
        assert_eq!(tolerant.send("k", 0, 0), [1, 2]);
        let letter = Record::new(key, value, tolerant.driver.wall_clock().0);
        assert_eq!(tolerant.driver.read(&raw("dead")).unwrap(), [letter]);
        assert_eq!(tolerant.driver.counters().dead_letters, 1);
    }
}

#[test]
fn a_key_of_none_is_skipped_and_counted_but_the_unit_key_is_a_key() {
    let mut none = Pipe::new(|it| it.key_by(|_, _| None::<u8>).count("counts").updates());
    assert!(none.send("a", 0, 0).is_empty());
    assert_eq!(none.driver.counters().without_key, 1);
    assert_eq!(
        Pipe::new(|it| it.key_by(|_, _| ()).count("counts").updates()).send("a", 0, 0),
        [1]
    );
}

#[test]
fn a_row_whose_value_is_none_is_no_deletion() {
    let mut pipe = Pipe::new(|it| {
        let table = it
            .map_values(|_| None::<u8>)
            .to_table()
            .repartition("moved");
        table
            .group_by(|_, value| (0, value))
            .count("rows")
            .updates()
    });
    assert_eq!(
        ["a", "b", "a"].map(|key| pipe.send(key, 0, 0)),
        [[1], [2], [2]]
    );
}
