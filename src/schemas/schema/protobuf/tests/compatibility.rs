//! Which changes Confluent's registry refuses, and what it calls them.

use super::{ProtobufSchema, parse, parse_with, proto3, reference};

/// What changed, the writer's fields in a message `M` of proto3, the reader's, and the differences with their places.
const FIELDS: &str = "
nothing | int32 a = 1; | int32 a = 1; |
a new field |  | int32 a = 1; |
a removed field | int32 a = 1; |  |
a new name | int32 a = 1; | int32 b = 1; |
a new number | int32 a = 1; | int32 a = 2; |
one length of integers for another | int32 a = 1; | uint64 a = 1; |
an integer to bool | int64 a = 1; | bool a = 1; |
an enum to an integer | E a = 1; | int32 a = 1; |
zigzag to plain | sint32 a = 1; | int32 a = 1; | FIELD_SCALAR_KIND_CHANGED /M/1
fixed to variable length | fixed32 a = 1; | int32 a = 1; | FIELD_SCALAR_KIND_CHANGED /M/1
unsigned to signed fixed | fixed64 a = 1; | sfixed64 a = 1; |
fixed lengths | fixed64 a = 1; | fixed32 a = 1; | FIELD_SCALAR_KIND_CHANGED /M/1
float to double | float a = 1; | double a = 1; | FIELD_SCALAR_KIND_CHANGED /M/1
string to bytes | string a = 1; | bytes a = 1; |
string to an integer | string a = 1; | int32 a = 1; | FIELD_SCALAR_KIND_CHANGED /M/1
a message to a scalar | N a = 1; | int32 a = 1; | FIELD_KIND_CHANGED /M/1
a message to bytes | N a = 1; | bytes a = 1; | FIELD_KIND_CHANGED /M/1
one message for another | N a = 1; | O a = 1; | FIELD_NAMED_TYPE_CHANGED /M/1
a full name | N a = 1; | .N a = 1; |
a map to a message | map<string, N> a = 1; | N a = 1; | FIELD_KIND_CHANGED /M/1
a map's keys | map<string, N> a = 1; | map<int32, N> a = 1; | FIELD_SCALAR_KIND_CHANGED /M/1
a map's values | map<string, N> a = 1; | map<string, O> a = 1; | FIELD_NAMED_TYPE_CHANGED /M/1
a label where there was none | int32 a = 1; | repeated int32 a = 1; |
an optional number to a list | optional int32 a = 1; | repeated int32 a = 1; | FIELD_NUMERIC_LABEL_CHANGED /M/1
an optional string to a list | optional string a = 1; | repeated string a = 1; |
two changes | int32 a = 1; N b = 2; | string a = 1; string b = 2; | FIELD_SCALAR_KIND_CHANGED /M/1, FIELD_KIND_CHANGED /M/2
a field into a new oneof | int32 a = 1; | oneof x { int32 a = 1; int32 b = 2; } |
an optional field into a new oneof | optional int32 a = 1; | oneof x { int32 a = 1; } |
two fields into a oneof | int32 a = 1; int32 b = 2; | oneof x { int32 a = 1; int32 b = 2; } | MULTIPLE_FIELDS_MOVED_TO_ONEOF /M/x
a field into an old oneof | int32 a = 1; oneof x { int32 b = 2; } | oneof x { int32 a = 1; int32 b = 2; } | FIELD_MOVED_TO_EXISTING_ONEOF /M/x
two oneofs into one | oneof x { int32 a = 1; } oneof y { int32 b = 2; } | oneof z { int32 a = 1; int32 b = 2; } | FIELD_MOVED_TO_EXISTING_ONEOF /M/z
a oneof's name | oneof x { int32 a = 1; int32 b = 2; } | oneof y { int32 a = 1; int32 b = 2; } |
a new field in a oneof | oneof x { int32 a = 1; } | oneof x { int32 a = 1; int32 b = 2; } |
a removed field of a oneof | oneof x { int32 a = 1; int32 b = 2; } | oneof x { int32 a = 1; } | ONEOF_FIELD_REMOVED /M/x/2
a removed field of a renamed oneof | oneof x { int32 a = 1; int32 b = 2; } | oneof y { int32 a = 1; } | ONEOF_FIELD_REMOVED /M/x/2
a removed oneof | oneof x { int32 a = 1; int32 b = 2; } |  |
a field out of its oneof | oneof x { int32 a = 1; int32 b = 2; } | int32 a = 1; oneof x { int32 b = 2; } |
a type in a oneof | oneof x { int32 a = 1; } | oneof x { string a = 1; } | FIELD_SCALAR_KIND_CHANGED /M/x/1
a nested message | message I { int32 a = 1; } |  | MESSAGE_REMOVED /M/I
a field in a nested message | message I { int32 a = 1; } | message I { string a = 1; } | FIELD_SCALAR_KIND_CHANGED /M/I/1
a message to an enum | message I { int32 a = 1; } | enum I { Y = 0; } | MESSAGE_REMOVED /M/I
a removed map | map<string, string> a = 1; |  |
";

/// The same for whole files of proto2.
const FILES: &str = "
the package | package a; message M {} | package b; message M {} | PACKAGE_CHANGED /
a removed message | message M {} message N {} | message M {} | MESSAGE_REMOVED /N
a new message | message M {} | message M {} message N {} |
the order of messages | message M {} message N {} | message N {} message M {} |
an enum | enum E { A = 0; B = 1; } | enum F { A = 0; } |
a value of an enum | enum E { A = 0; B = 1; } | enum E { C = 0; } |
a required field | message M {} | message M { required int32 a = 1; } | REQUIRED_FIELD_ADDED /M/1
no required field | message M { required int32 a = 1; } | message M {} | REQUIRED_FIELD_REMOVED /M/1
required to optional | message M { required int32 a = 1; } | message M { optional int32 a = 1; } | FIELD_NUMERIC_LABEL_CHANGED /M/1
a group to a message | message M { optional group G = 1 {} } | message M { optional G g = 1; message G {} } | FIELD_KIND_CHANGED /M/1
recursive messages | message M { optional N n = 1; } message N { optional M m = 1; } | message M { optional N n = 1; } message N { repeated M m = 1; } |
";

fn differences(reader: &ProtobufSchema, writer: &ProtobufSchema) -> String {
    let differences = reader.differences_from(writer);
    let found = differences
        .iter()
        .map(|difference| format!("{} {}", difference.kind, difference.path));
    found.collect::<Vec<_>>().join(", ")
}

fn check(table: &str, file: impl Fn(&str) -> String) {
    for line in table.trim().lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [what, before, after, expected] = cells[..] else {
            panic!("not four cells: {line}");
        };
        let found = differences(&parse(&file(after)), &parse(&file(before)));
        assert_eq!(found, expected, "{what}");
    }
}

#[test]
fn changed_fields() {
    check(FIELDS, |fields| {
        proto3(&format!(
            "enum E {{ Z = 0; }} message N {{}} message O {{}} message M {{ {fields} }}"
        ))
    });
}

#[test]
fn changed_files() {
    check(FILES, str::to_owned);
}

#[test]
fn imported_types_are_compared_by_their_content() {
    let text = proto3("import \"i.proto\"; message M { p.T t = 1; map<string, p.T> m = 2; }");
    let with_import = |field: &str| {
        let import =
            format!("package p; message T {{ U u = 1; }} message U {{ T t = 1; {field} }}");
        parse_with(&text, &[reference("i.proto", &proto3(&import))])
    };
    let (before, after) = (with_import("int32 a = 2;"), with_import("string a = 2;"));
    let expected = "FIELD_SCALAR_KIND_CHANGED /U/2, FIELD_NAMED_TYPE_CHANGED /T/1, \
        FIELD_NAMED_TYPE_CHANGED /M/1, FIELD_NAMED_TYPE_CHANGED /M/2, FIELD_NAMED_TYPE_CHANGED /U/1";
    assert_eq!(differences(&after, &before), expected);
    assert_eq!(differences(&before, &with_import("int32 b = 2;")), "");
    let moved = proto3(
        "message M { T t = 1; map<string, T> m = 2; } message T { U u = 1; } message U { T t = 1; }",
    );
    assert_eq!(differences(&parse(&moved), &before), "");
}

#[test]
fn each_difference_says_what_changed() {
    let writer = parse(&proto3("message M { int32 a = 1; }"));
    let reader = parse(&proto3("message M { string a = 1; }"));
    let differences = reader.differences_from(&writer);
    assert_eq!(
        differences[0].message,
        "the type of `a` changed from int32 to string"
    );
}
