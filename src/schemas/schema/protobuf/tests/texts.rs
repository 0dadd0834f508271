//! The stored text, the normal text and the text of a descriptor.

use base64::prelude::{BASE64_STANDARD, Engine};

use super::{parse, parse_with, proto3, reference};
use crate::protobuf::descriptor_text;

pub const WRITTEN: &str = r#"// An order.
syntax = "proto3"; package shop;
import public "google/type/money.proto"; import 'google/protobuf/timestamp.proto';
import "confluent/meta.proto";
option java_package = "org.shop"; option go_package = 'it\'s';
enum State { reserved 7, 5 to max; option allow_alias = true; NEW = 0; OLD = 2; PAID = 1; DONE = 2 [deprecated=true]; }
message Order {
  /* ids */ string id = 2 [json_name = "ID", deprecated = true]; int32 count = 0x1;
  map<string, Item> items = 3; oneof paid { google.type.Money money = 9; string card = 8; }
  reserved "x", "a"; reserved 100, 20 to 30;
  message Item { optional bytes key = 1; State state = 2; message Empty {} }
  google.protobuf.Timestamp time = 6 [(confluent.field_meta).tags = "PII", (confluent.field_meta).doc = "when"];
};
service Shop { rpc Buy(Order) returns (stream Order.Item) { option deprecated = true; }
  rpc Ask(stream Order) returns (Order); }
"#;

const STORED: &str = r#"syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";
import "confluent/meta.proto";
import public "google/type/money.proto";

option java_package = "org.shop";
option go_package = "it\'s";

message Order {
  reserved "x", "a";
  reserved 100, 20 to 30;

  string id = 2 [
    deprecated = true,
    json_name = "ID"
  ];
  int32 count = 1;
  map<string, Item> items = 3;
  google.protobuf.Timestamp time = 6 [
    (confluent.field_meta).tags = "PII",
    (confluent.field_meta).doc = "when"
  ];

  oneof paid {
    google.type.Money money = 9;
    string card = 8;
  }

  message Item {
    optional bytes key = 1;
    State state = 2;
  
    message Empty {}
  }
}
enum State {
  reserved 7, 5 to max;
  option allow_alias = true;
  NEW = 0;
  OLD = 2;
  PAID = 1;
  DONE = 2 [deprecated = true];
}

service Shop {
  rpc Buy (Order) returns (stream Order.Item) {
    option deprecated = true;
  };
  rpc Ask (stream Order) returns (Order);
}
"#;

const NORMAL: &str = r#"syntax = "proto3";
package shop;

import "confluent/meta.proto";
import "google/protobuf/timestamp.proto";
import public "google/type/money.proto";

option go_package = "it\'s";
option java_package = "org.shop";

message Order {
  reserved 20 to 30;
  reserved 100;
  reserved "a";
  reserved "x";

  int32 count = 1;
  string id = 2 [
    deprecated = true,
    json_name = "ID"
  ];
  map<string, .shop.Order.Item> items = 3;
  .google.protobuf.Timestamp time = 6 [(confluent.field_meta) = {
    doc: "when",
    tags: "PII"
  }];

  oneof paid {
    string card = 8;
    .google.type.Money money = 9;
  }

  message Item {
    optional bytes key = 1;
    .shop.State state = 2;
  
    message Empty {}
  }
}
enum State {
  reserved 5 to max;
  reserved 7;
  option allow_alias = true;
  NEW = 0;
  PAID = 1;
  DONE = 2 [deprecated = true];
  OLD = 2;
}

service Shop {
  rpc Buy (.shop.Order) returns (stream .shop.Order.Item) {
    option deprecated = true;
  };
  rpc Ask (stream .shop.Order) returns (.shop.Order);
}
"#;

#[test]
fn the_text_keeps_the_order_but_not_the_layout() {
    let schema = parse(WRITTEN);
    assert_eq!(schema.text(), STORED);
    assert_eq!(parse(STORED).text(), STORED);
    assert_eq!(schema.normalized_text(), NORMAL);
    assert_eq!(parse(NORMAL).normalized_text(), NORMAL);
}

#[test]
fn a_descriptor_has_the_same_normal_text() {
    let serialized = parse(&parse(WRITTEN).serialized());
    assert_eq!(serialized.normalized_text(), NORMAL);
    for part in [
        "  repeated .shop.Order.ItemsEntry items = 3;\n",
        "  message ItemsEntry {\n    option map_entry = true;\n  \n    string key = 1;\n",
        "  optional bytes key = 1;\n",
    ] {
        assert!(serialized.text().contains(part), "{}", serialized.text());
    }
}

#[test]
fn a_descriptor_of_a_client_is_printed() {
    // A file with the message `M`, which has the field `int32 a = 1`.
    let bytes = b"\x0a\x07m.proto\x22\x0c\x0a\x01M\x12\x07\x0a\x01a\x18\x01\x28\x05\x62\x06proto3";
    let text = "syntax = \"proto3\";\n\nmessage M {\n  int32 a = 1;\n}\n";
    assert_eq!(descriptor_text(bytes).as_deref(), Ok(text));
    assert_eq!(parse(&BASE64_STANDARD.encode(bytes)).text(), text);
}

#[test]
fn strings_keep_their_bytes() {
    let written = r#"message M { optional bytes a = 1 [default = "\xff\0é\u00e9" '\n?"\'']; }"#;
    let schema = parse(written);
    assert!(
        schema.text().contains(r#"[default = "\377\000éé\n?\"\'"]"#),
        "{}",
        schema.text()
    );
    assert!(
        parse(&schema.serialized())
            .text()
            .contains(r#"[default = "\377\000éé\n?\"\'"]"#)
    );
}

#[test]
fn large_numbers_get_an_exponent() {
    let schema = parse("message M { optional double a = 1 [default = 123.456e78]; }");
    assert!(schema.text().contains("[default = 123.456e78]"));
    assert!(schema.normalized_text().contains("[default = 1.23456e80]"));
    assert!(
        parse(&schema.serialized())
            .text()
            .contains("[default = 1.23456e80]")
    );
}

#[test]
fn parts_of_an_option_become_one_in_the_normal_text() {
    let rules = "package rules; import \"google/protobuf/descriptor.proto\";
        message Rule { Range range = 1; repeated string tags = 2; } message Range { double min = 1; double max = 2; }
        extend google.protobuf.FieldOptions { Rule rule = 50000; }";
    let references = [reference("rules.proto", &proto3(rules))];
    let written = "import \"rules.proto\"; message M { int32 a = 1 [
        (rules.rule).tags = \"b\", (.rules.rule).range.min = 0x10,
        (rules.rule).tags = \"a\", (rules.rule).range.max = 1e30
    ]; }";
    let normal = parse_with(&proto3(written), &references).normalized_text();
    let option = "  int32 a = 1 [(rules.rule) = {
    range: {
      max: 1e30,
      min: 16
    },
    tags: [
      \"b\",
      \"a\"
    ]
  }];\n";
    assert!(normal.contains(option), "{normal}");
}

#[test]
fn texts_of_confluents_registry_compile() {
    let odd = [
        // Options without their import, in a package that hides them, and with a list as the value.
        "package io.confluent; message M { int32 a = 1 [(confluent.field_meta).tags = [\"PII\"]]; }",
        // Negative numbers first, as in its normal text.
        "enum E { B = -1; A = 0; }",
        "enum E { A = 1; }",
        // Reserved, but used.
        "message M { reserved 1; int32 a = 1; }",
        // An option that is newer than the compiler.
        "message M { int32 a = 1 [brand_new = 5]; }",
        "message M { reserved 1, \"a\"; extensions 5 [verification = UNVERIFIED]; }",
    ];
    for body in odd {
        parse(&proto3(body));
    }
}

#[test]
fn all_built_in_files_compile() {
    let google = "any api descriptor duration empty field_mask source_context struct timestamp type wrappers";
    let types = "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text \
        money month phone_number postal_address quaternion timeofday";
    let google = google
        .split_whitespace()
        .map(|name| format!("google/protobuf/{name}.proto"));
    let types = types
        .split_whitespace()
        .map(|name| format!("google/type/{name}.proto"));
    let confluent =
        ["meta", "type/decimal", "type/variant"].map(|name| format!("confluent/{name}.proto"));
    for path in google.chain(types).chain(confluent) {
        let schema = parse(&format!("import \"{path}\";"));
        let file = schema.file().parent_pool().get_file_by_name(&path);
        assert!(
            file.is_some_and(|file| file.messages().len() + file.enums().len() > 0),
            "{path}"
        );
        assert!(parse(&schema.serialized()).text().contains(&path));
    }
}
