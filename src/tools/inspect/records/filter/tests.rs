//! Filters as people write them, each on one record.

use klamm_model::Timestamp;
use klamm_record::{Batch, BatchBuilder, Codec, Header, ProducerStamp};

use super::*;

const ORDER: &str = r#"{"id": 9223372036854775807, "total": 12.50, "city": "K\u00f6ln",
        "items": [{"sku": "a-1"}, {"sku": "b-2"}], "note": null}"#;

fn matches(condition: &str, key: Option<&str>, value: &str) -> bool {
    apply(condition, key, value).0
}

/// Whether the record passes, and the warnings.
fn apply(condition: &str, key: Option<&str>, value: &str) -> (bool, String) {
    let headers = [Header {
        key: "trace.id",
        value: Some(b"abc"),
    }];
    let mut builder = BatchBuilder::default();
    builder.append(
        Timestamp(0),
        key.map(str::as_bytes),
        Some(value.as_bytes()),
        &headers,
    );
    let batch = Batch::parse(builder.build(Codec::None, ProducerStamp::NONE).unwrap());
    let records = batch.unwrap().records(1 << 20).unwrap();
    let view = (&records).into_iter().next().unwrap().unwrap();
    let (filter, record) = (
        Filter(vec![condition.parse().unwrap()]),
        Record::raw("t", 0, view),
    );
    let passes = filter.matches(&record);
    // Only later records take the shortcuts.
    assert_eq!(filter.matches(&record), passes, "{condition}");
    (passes, filter.doubts().chain(filter.misses()).collect())
}

#[test]
fn conditions_select_by_key_value_header_and_path() {
    for (condition, expected) in [
        ("key=order-7", true),
        ("KEY = \"order-7\"", true),
        ("key==order-7", true),
        ("key=order", false),
        ("key!=order", true),
        ("key~der-", true),
        ("key!~der-", false),
        (r"key=~^order-\d$", true),
        ("header.trace.id=abc", true),
        ("header.trace=abc", false),
        ("value.id=9223372036854775807", true),
        ("value.id=9223372036854775806", false),
        ("value.total=12.5", true),
        ("value.total=12.500", true),
        ("value.total=125", false),
        ("value.total='012.5'", false),
        ("value.city=Köln", true),
        ("value.items[1].sku=b-2", true),
        ("value.items.0.sku=b-2", false),
        ("value.items.sku=b-2", true),
        ("value.note=null", true),
        ("value.missing=null", false),
        ("value.missing!=1", true),
        ("key.id=7", false),
    ] {
        assert_eq!(
            matches(condition, Some("order-7"), ORDER),
            expected,
            "{condition}"
        );
    }
    assert!(matches("key=null", None, ""));
}

#[test]
fn numbers_are_ordered_as_numbers_and_texts_as_texts() {
    for (condition, expected) in [
        ("value.total>9", true),
        ("value.total >= 12.5", true),
        ("value.total>12.5", false),
        ("value.total<1e2", true),
        ("value.total<=-1", false),
        ("value.total<>12", true),
        ("value.id>9223372036854775806", true),
        ("value.items.sku>b", true),
        ("value.city>1", false),
        ("value.note>a", false),
        ("value.missing<1", false),
        ("key>=2026-01-31", true),
        ("key<2026-01-31", false),
        ("timestamp<1", true),
        ("timestamp>=1970-01-01T01:00:00+01:00", true),
        ("timestamp>1970-01-01T00:00:00Z", false),
    ] {
        let key = Some("2026-02-01T08:00:00Z");
        assert_eq!(matches(condition, key, ORDER), expected, "{condition}");
    }
    assert!(matches("<key>7</key>", None, "<a><key>7</key></a>"));
    assert!("value.total>12,5".parse::<Condition>().is_err());
}

#[test]
fn an_expression_matches_a_field_whatever_it_starts_with() {
    for pattern in [
        "^Kö",
        "ln$",
        "(?i)^KÖLN",
        "Bonn|Köln",
        "^(Alt-)?K",
        "^.{4}$",
        "x*",
    ] {
        for json in [r#"{"city":"Köln"}"#, ORDER] {
            assert!(
                matches(&format!("value.city=~{pattern}"), None, json),
                "{pattern}"
            );
        }
    }
    assert!(!matches("value.city=~^ln", None, ORDER));
}

#[test]
fn other_text_is_looked_for_everywhere() {
    for text in ["order", "user=ana", "abc", "\"key=1\""] {
        assert!(matches(text, Some("order-7"), "user=ana key=1"), "{text}");
    }
    assert!(!matches("trace.id", Some("order-7"), "user=ana"));
}

#[test]
fn an_invalid_or_huge_expression_is_refused_in_one_line() {
    for (condition, reason) in [
        ("key=~(", "unclosed group"),
        (r"key=~\w{999}", "size limit"),
    ] {
        let error = condition.parse::<Condition>().unwrap_err();
        assert!(error.contains(reason) && !error.contains('\n'), "{error}");
    }
}

#[test]
fn deep_nesting_does_not_overflow_the_stack() {
    let nested = "[".repeat(100_000) + "1" + &"]".repeat(100_000);
    assert!(!matches("value.a=1", None, &nested));
}

const EVENT: &str = r#"{"log.level":"ERROR","log":{"file.name":"a"},"n":1.2345E7,"ok":true,"v":"1.10","zero":-0.0,
    "at":"2026-01-31T13:00:00.000+01:00","tags":["red",7],"text":"now or never","tiny":0.10000000000000000001}"#;

#[test]
fn fields_match_by_their_types_and_comparisons_can_be_joined() {
    for (condition, expected) in [
        ("value.log.level=ERROR", true),
        ("value.log.file.name=a", true),
        (r#"value["log.level"] = 'ERROR'"#, true),
        ("headers['trace.id']=abc", true),
        ("value.n=12345000", true),
        ("value.n!=12345000.0", false),
        ("value.zero=0", true),
        ("value.tiny>0.1", true),
        ("value.ok=True", true),
        ("value.ok=false", false),
        ("value.v=1.1", false),
        ("value.at=2026-01-31T12:00:00Z", true),
        ("value.at>2026-01-31T12:30:00Z", false),
        ("value.tags=red", true),
        ("value.tags>7", false),
        ("key=a or key=k", true),
        ("key=a||key=b", false),
        ("key=k AND value.n<0", false),
        ("key=k or key=a and value.n<0", true),
        ("key=a && value.n>0 OR value.text='now or never'", true),
        (r#"key="a or key=k""#, false),
    ] {
        assert_eq!(
            apply(condition, Some("k"), EVENT),
            (expected, String::new()),
            "{condition}"
        );
    }
    assert!(matches("value.text=now or never", None, EVENT));
    assert!(matches("Köln", None, ORDER) && matches("value~Köln", None, ORDER));
}

#[test]
fn a_decimal_of_a_schema_equals_its_number() {
    for (operand, expected) in [("12.5", true), ("'12.5'", false), ("125", false)] {
        let outcome = Predicate::new("=", operand)
            .unwrap()
            .on_json(r#""12.50""#, Shown::BySchema);
        assert!(outcome == expected.into(), "{operand}");
    }
}

#[test]
fn what_is_not_understood_gets_a_message() {
    for (condition, message) in [
        ("level=ERROR", "value.FIELD"),
        ("value.v LIKE 1", "a comparison is"),
        ("value.ok:true", "a comparison is"),
        ("(key=a or key=b)", "no parentheses"),
        ("value.v=1 or 2", "whole comparisons"),
        ("value.v=1, value.n=2", "whole comparisons"),
        ("value.v=>1", "the operators are"),
        ("value.text=now*", "regular expression"),
        ("value.levle=ERROR", "is missing"),
        ("value.n>2026-01-31", "another type"),
        ("key=7", "binary"),
    ] {
        let (passes, warnings) = apply(condition, Some("\0\0\0\x07"), EVENT);
        assert!(
            !passes && warnings.contains(message),
            "{condition}: {warnings}"
        );
    }
    assert!("key=a and (key=b or key=c)".parse::<Condition>().is_err());
}

#[test]
fn local_times_are_compared_however_they_are_written() {
    let value = r#"{"at": "2026-07-01T02:00:00.250000", "opens": "09:00:00.000"}"#;
    for condition in [
        "value.at<2026-07-01 03:00",
        "value.at=2026-07-01T02:00:00.25",
        "value.opens<=09:00",
    ] {
        assert!(matches(condition, None, value), "{condition}");
    }
}
