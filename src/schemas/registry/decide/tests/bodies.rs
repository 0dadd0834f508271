//! The forms of JSON that Confluent's registry reads.

use super::{Topic, read, schema};
use crate::Request;

fn register(body: &[u8]) -> Result<Request, String> {
    Request::from_http("POST", "/subjects/a/versions", "", body).map_err(|error| error.message)
}

#[test]
fn a_body_can_be_in_any_encoding_of_unicode() {
    let plain = r#"{"schema":"grün 😀"}"#;
    let expected = Ok(register(plain.as_bytes()).unwrap());
    for text in [plain.to_owned(), format!("\u{feff}{plain}")] {
        let utf_32 = || text.chars().map(u32::from);
        for body in [
            text.clone().into_bytes(),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            utf_32().flat_map(u32::to_le_bytes).collect(),
            utf_32().flat_map(u32::to_be_bytes).collect(),
        ] {
            assert_eq!(register(&body), expected, "{body:?}");
        }
    }
    let latin_1 = register(b"{\"schema\":\"gr\xfcn\"}").unwrap_err();
    assert!(latin_1.contains("not valid UTF-8"), "{latin_1}");
}

#[test]
fn scalars_are_converted_and_the_last_of_two_keys_counts() {
    let exact = r#"{"schema":"b","id":7,"references":[{"name":"n","subject":"1","version":2}],
        "metadata":{"properties":{"major":"2","beta":"true"}}}"#;
    let loose = r#"{"schema":"a","schema":"b","id":7.0,"references":[{"name":"n","subject":1,"version":"2"}],
        "metadata":{"properties":{"major":2,"beta":true}}}"#;
    assert_eq!(
        register(loose.as_bytes()),
        Ok(register(exact.as_bytes()).unwrap())
    );
    Topic::with(&[(
        "PUT /config",
        r#"{"normalize":"True"}"#,
        r#"{"normalize":true}"#,
    )]);
}

#[test]
fn an_error_names_the_field() {
    let body = r#"{"references":[{"name":"n","subject":"s","version":"one"}]}"#;
    let error = read("POST /subjects/a", body).unwrap_err();
    assert!(error.message.contains("references[0].version"), "{error}");
}

#[test]
fn a_protobuf_schema_that_does_not_compile_can_only_be_imported() {
    let text = "message A { optional Missing m = 1; } enum B { NONE = 0; }";
    let body = |more: &str| schema(text, &format!(r#","schemaType":"PROTOBUF"{more}"#));
    let mut topic = Topic::with(&[
        ("POST /subjects/a/versions", &body(""), "42201"),
        ("PUT /mode", r#"{"mode":"IMPORT"}"#, r#"{"mode":"IMPORT"}"#),
    ]);
    let (status, answer) = topic.ask("POST /subjects/a/versions", &body(r#","id":5"#));
    assert_eq!(status, 200, "{answer}");
    assert!(topic.ask("GET /schemas/ids/5", "").1.contains("enum B"));
}
