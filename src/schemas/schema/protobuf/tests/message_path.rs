//! The bytes before a record's data.

use super::super::{decode_message_path, encode_message_path};
use super::{parse, parse_with, proto3, reference};

#[test]
fn messages_are_found_by_their_path() {
    let schema = parse(&proto3(
        "package shop; enum E { Z = 0; } message A { message B {} message C { message D {} } } message F {}",
    ));
    for (name, path) in [
        ("shop.A", &[0][..]),
        ("shop.A.B", &[0, 0]),
        ("shop.A.C.D", &[0, 1, 0]),
        ("shop.F", &[1]),
    ] {
        assert_eq!(schema.message_name(path).as_deref(), Some(name));
    }
    assert_eq!(schema.message_name(&[]).as_deref(), Some("shop.A"));
    assert_eq!(schema.message_name(&[2]), None);
    assert_eq!(schema.message_name(&[0, -1]), None);
}

#[test]
fn a_file_that_only_imports_another_stands_for_it() {
    let references = [reference(
        "a.proto",
        &proto3("package a; message A {} message B {}"),
    )];
    let schema = parse_with("import public \"a.proto\";", &references);
    assert_eq!(schema.message_name(&[1]).as_deref(), Some("a.B"));
    assert_eq!(schema.message_name(&[0]).as_deref(), Some("a.A"));
    let built_in = parse("import public \"google/protobuf/timestamp.proto\";");
    let name = built_in.message_name(&[0]);
    assert_eq!(name.as_deref(), Some("google.protobuf.Timestamp"));
    let private = parse_with("import \"a.proto\";", &references);
    assert_eq!(private.message_name(&[1]), None);
}

#[test]
fn paths_are_encoded_as_kafka_writes_numbers() {
    for (path, bytes) in [
        (&[0][..], &[0][..]),
        (&[1], &[2, 2]),
        (&[0, 0], &[4, 0, 0]),
        (&[2, 0, 1], &[6, 4, 0, 2]),
        (&[300], &[2, 0xd8, 4]),
    ] {
        assert_eq!(encode_message_path(path), bytes);
        let record = [bytes, b"data"].concat();
        assert_eq!(
            decode_message_path(&record),
            Some((path.to_vec(), &b"data"[..]))
        );
    }
}

#[test]
fn bytes_without_a_path_are_refused() {
    for bytes in [
        &[][..],
        &[2],
        &[1],
        &[4, 0],
        &[2, 1],
        &[0xff; 6],
        &[0xfe, 0xff, 0xff, 0xff, 0x0f],
    ] {
        assert_eq!(decode_message_path(bytes), None, "{bytes:?}");
    }
}
