//! Schemas that Confluent's registry takes, although a Protobuf compiler doesn't.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

use super::{ProtobufSchema, parse, parse_with, proto3, reference};
use crate::{Reference, SchemaError};

fn assert_round_trip(schema: &ProtobufSchema, json: &str) {
    let data = schema
        .encode(json)
        .unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(schema.decode(&data).as_deref(), Ok(json));
}

fn descriptor(schema: &ProtobufSchema) -> FileDescriptorProto {
    let bytes = BASE64_STANDARD.decode(schema.serialized()).unwrap();
    FileDescriptorProto::decode(&*bytes).unwrap()
}

#[test]
fn fields_whose_names_are_alike_stay_apart() {
    for (syntax, first, second) in [
        ("proto2", "user_id", "userId"),
        ("proto3", "user_id", "userId"),
        ("proto3", "id", "ID"),
    ] {
        let fields = format!("optional int32 {first} = 1; optional int32 {second} = 2;");
        let schema = parse(&format!("syntax = \"{syntax}\"; message M {{ {fields} }}"));
        assert_round_trip(&schema, &format!(r#"{{"{first}":1,"{second}":2}}"#));
        assert!(!schema.text().contains("json_name"));
        let served = descriptor(&schema).message_type.remove(0).field;
        assert_eq!([served[0].name(), served[1].name()], [first, second]);
    }
}

#[test]
fn a_type_is_found_in_any_reference_whatever_is_imported() {
    let inner = reference("inner.proto", &proto3("package lib; enum Inner { A = 0; }"));
    let dep = Reference {
        references: vec![inner],
        ..reference(
            "dep.proto",
            &proto3(r#"package lib; import "lib/inner.proto"; message Dep { Inner i = 1; }"#),
        )
    };
    let body = "message M { lib.Dep d = 1; lib.Inner i = 2; google.protobuf.Duration t = 3; }";
    let schema = parse_with(
        &proto3(&format!(r#"import "lib/dep.proto"; {body}"#)),
        &[dep],
    );
    assert_round_trip(&schema, r#"{"d":{"i":"A"},"i":"A","t":"1s"}"#);
    // Clients look for the imports among the references.
    let imports = ["dep.proto", "google/protobuf/duration.proto", "inner.proto"];
    assert_eq!(descriptor(&schema).dependency, imports);
}

#[test]
fn a_file_can_be_imported_under_two_names() {
    let dep = proto3("message Dep {}");
    let other = proto3(r#"import "lib/dep.proto"; message Other { Dep d = 1; }"#);
    let references = [
        reference("dep.proto", &dep),
        reference("lib/dep.proto", &dep),
        reference("other.proto", &other),
    ];
    let text = proto3(
        r#"import "dep.proto"; import "other.proto"; message M { Dep d = 1; Other o = 2; }"#,
    );
    assert_round_trip(&parse_with(&text, &references), r#"{"d":{},"o":{"d":{}}}"#);
}

/// As `descriptor.proto` does since Protobuf 29.
#[test]
fn googles_own_files_are_schemas_and_references() {
    let text = r#"package google.protobuf;
        message FileDescriptorSet { extensions 536000000 [declaration = { number: 536000000 }]; }
        message FileOptions { extensions 1000 to max; }
        message MessageOptions { extensions 1000 to max; }
        message FieldOptions { extensions 1000 to max; }
        message EnumOptions { extensions 1000 to max; }
        message EnumValueOptions { extensions 1000 to max; }"#;
    parse(text);
    let references = [reference("google/protobuf/descriptor.proto", text)];
    let imports = r#"import "google/protobuf/descriptor.proto"; import "confluent/meta.proto";"#;
    parse_with(&proto3(imports), &references);
}

#[test]
fn faults_that_do_not_concern_records_are_tolerated() {
    for body in [
        "enum E { A = 0; B = 0; }",
        "message M { int32 a = 1 [default = 5]; }",
        "message M { int32 a = 1 [deprecated = true, deprecated = true]; }",
        "message M { int32 a = 1 [(confluent.unknown) = 1]; }",
        r#"message M { int32 a = 1 [json_name = "x"]; int32 b = 2 [json_name = "x"]; }"#,
        r#"option java_multiple_files = "true";"#,
        "message M { oneof empty {} oneof one { optional int32 a = 1; } }",
        "package a.b; message a {} message M { a.b.a shadowed = 1; }",
        "message M { google.type.Date a = 1; confluent.type.Decimal b = 2; }",
    ] {
        parse(&proto3(body));
    }
}

#[test]
fn the_error_is_about_the_fault_that_is_not_tolerated() {
    let text = proto3("message M { int32 a = 1 [default = 5]; Missing m = 2; }");
    let expected = SchemaError::new("name 'Missing' is not defined", "`Missing m = 2;`");
    assert_eq!(ProtobufSchema::parse(&text, &[]).unwrap_err(), expected);
}

#[test]
fn the_descriptor_of_a_file_with_an_edition_is_read_as_proto2() {
    let proto2 = parse("message M { optional int32 a = 1; }");
    let file = FileDescriptorProto {
        syntax: Some("editions".to_owned()),
        ..descriptor(&proto2)
    };
    assert_eq!(
        parse(&BASE64_STANDARD.encode(file.encode_to_vec())).text(),
        proto2.text()
    );
}

#[test]
fn enums_can_have_values_of_the_same_name() {
    let dep = [reference(
        "dep.proto",
        "enum A { UNKNOWN = 0; } enum B { X = 0; UNKNOWN = 1; }",
    )];
    let text = r#"import "dep.proto";
        enum C { M = 0; UNKNOWN = 2; }
        message M {
            enum D { UNKNOWN = 3; }
            enum E { Y = 0; UNKNOWN = 4; }
            optional B b = 1 [default = UNKNOWN];
            repeated C c = 2;
            optional E e = 3 [default = UNKNOWN];
        }"#;
    let schema = parse_with(text, &dep);
    let json = r#"{"b":"UNKNOWN","c":["M","UNKNOWN"],"e":"UNKNOWN"}"#;
    assert_eq!(schema.encode(json).unwrap(), [0, 8, 1, 16, 0, 16, 2, 24, 4]);
    assert_round_trip(&schema, json);
    let served = parse_with(&schema.serialized(), &dep);
    assert_eq!(served.normalized_text(), schema.normalized_text());
    parse(&proto3("enum A { UNKNOWN = 0; } enum B { UNKNOWN = 0; }"));
    assert!(ProtobufSchema::parse("enum A { X = 0; X = 1; }", &[]).is_err());
}
