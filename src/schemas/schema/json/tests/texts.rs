//! The texts that the registry stores.

use super::parse;

#[test]
fn text_has_no_white_space_and_keeps_the_rest() {
    for (text, expected) in [
        (" { \"type\" :\r\n\t\"string\" } ", r#"{"type":"string"}"#),
        (
            r#"{"z":[1, 2.50, 1e3],"a":null}"#,
            r#"{"z":[1,2.50,1E+3],"a":null}"#,
        ),
        (
            r#"{"x":"\u00e9\/\u001f\ud83d\ude00\n"}"#,
            r#"{"x":"é/\u001F😀\n"}"#,
        ),
        (r#"{"a":1,"b":2,"a":3}"#, r#"{"a":3,"b":2}"#),
        ("true", "true"),
    ] {
        assert_eq!(parse(text).text(), expected);
        assert_eq!(parse(expected).text(), expected);
    }
}

#[test]
fn normalized_text_has_sorted_names() {
    let one = parse(r#"{"type":"object","properties":{"b":{"title":"","type":"null"},"a":true}}"#);
    let other =
        parse(r#"{"properties":{"a":true,"b":{"type":"null","title":""}},"type":"object"}"#);
    assert_ne!(one.text(), other.text());
    assert_eq!(one.normalized_text(), other.normalized_text());
    assert_eq!(
        one.normalized_text(),
        r#"{"properties":{"a":true,"b":{"title":"","type":"null"}},"type":"object"}"#
    );
    // Arrays keep their order. Java sorts 😀 before the last signs of the basic plane.
    let text = "{\"\u{ffee}\":[2,1],\"\u{1f600}\":1,\"z\":1}";
    let sorted = "{\"z\":1,\"\u{1f600}\":1,\"\u{ffee}\":[2,1]}";
    assert_eq!(parse(text).normalized_text(), sorted);
}
