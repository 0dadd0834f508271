//! Logical types as people write them.

use super::{parse, record};
use crate::AvroJson::{Readable, Underlying};
use crate::avro::AvroSchema;

const PRICE: &str = r#"{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}"#;
const UUID: &str = r#""123e4567-e89b-12d3-a456-426614174000""#;

/// A type with this logical type. A field `v` has it, since bytes alone are encoded in a way of their own.
fn schema(logical: &str) -> AvroSchema {
    let fixed = |size| format!(r#""type":"fixed","name":"F","size":{size}"#);
    let field = match logical {
        "decimal" => PRICE.to_owned(),
        "fixed decimal" => PRICE.replace(r#""type":"bytes""#, &fixed(4)),
        "wide decimal" => PRICE.replace('9', "2000000000"),
        "invalid decimal" => PRICE.replace('9', "1"),
        "optional decimal" => format!(r#"["null",{PRICE}]"#),
        "fixed uuid" => format!(r#"{{{},"logicalType":"uuid"}}"#, fixed(16)),
        "duration" => format!(r#"{{{},"logicalType":"duration"}}"#, fixed(12)),
        _ => {
            let underlying = match logical {
                "big-decimal" => "bytes",
                "uuid" => "string",
                "date" | "time-millis" => "int",
                _ => "long",
            };
            format!(r#"{{"type":"{underlying}","logicalType":"{logical}"}}"#)
        }
    };
    parse(&record(&format!(r#"{{"name":"v","type":{field}}}"#)))
}

fn with_value(json: &str) -> String {
    format!(r#"{{"v":{json}}}"#)
}

#[test]
fn values_are_stored_as_the_specification_says_and_printed_as_they_were_written() {
    for (logical, readable, stored) in [
        ("decimal", r#""12.34""#, r#""\u0004\u00d2""#),
        ("decimal", r#""-12.34""#, r#""\u00fb.""#),
        ("decimal", r#""0.00""#, r#""\u0000""#),
        ("decimal", r#""-0.05""#, r#""\u00fb""#),
        ("decimal", r#""1.28""#, r#""\u0000\u0080""#),
        ("decimal", r#""9999999.99""#, r#"";\u009a\u00c9\u00ff""#),
        ("optional decimal", r#""12.34""#, r#""\u0004\u00d2""#),
        (
            "fixed decimal",
            r#""12.34""#,
            r#""\u0000\u0000\u0004\u00d2""#,
        ),
        ("fixed decimal", r#""-12.34""#, r#""\u00ff\u00ff\u00fb.""#),
        ("big-decimal", r#""1.234""#, r#""\u0004\u0004\u00d2\u0006""#),
        ("big-decimal", r#""12E+3""#, r#""\u0002\u000c\u0005""#),
        ("uuid", UUID, UUID),
        (
            "fixed uuid",
            r#""30313233-3435-3637-3839-616263646566""#,
            r#""0123456789abcdef""#,
        ),
        (
            "duration",
            r#""P1M2DT0.259S""#,
            r#""\u0001\u0000\u0000\u0000\u0002\u0000\u0000\u0000\u0003\u0001\u0000\u0000""#,
        ),
        ("date", r#""2024-02-29""#, "19782"),
        ("date", r#""1969-12-31""#, "-1"),
        ("date", r#""9999-12-31""#, "2932896"),
        ("time-millis", r#""23:59:59.999""#, "86399999"),
        ("time-micros", r#""00:00:01.000002""#, "1000002"),
        (
            "timestamp-millis",
            r#""2000-01-01T10:00:00.000Z""#,
            "946720800000",
        ),
        ("timestamp-millis", r#""1969-12-31T23:59:59.999Z""#, "-1"),
        (
            "timestamp-micros",
            r#""9999-12-31T23:59:59.999999Z""#,
            "253402300799999999",
        ),
        (
            "timestamp-nanos",
            r#""1970-01-01T00:00:01.000000002Z""#,
            "1000000002",
        ),
        (
            "local-timestamp-millis",
            r#""2000-01-01T12:00:00.000""#,
            "946728000000",
        ),
        // No date can be written for it.
        (
            "timestamp-millis",
            "9223372036854775807",
            "9223372036854775807",
        ),
    ] {
        let (schema, readable) = (schema(logical), with_value(readable));
        let bytes = schema.encode(&with_value(stored), Underlying).unwrap();
        assert_eq!(
            schema.encode(&readable, Readable).as_ref(),
            Ok(&bytes),
            "{readable}"
        );
        assert_eq!(schema.decode(&bytes, Readable), Ok(readable));
    }
}

#[test]
fn a_value_can_be_written_in_several_ways() {
    for (logical, written, printed) in [
        ("decimal", "12.34", r#""12.34""#),
        ("decimal", "12", r#""12.00""#),
        ("decimal", r#""+.5""#, r#""0.50""#),
        ("decimal", r#""-0.000""#, r#""0.00""#),
        ("decimal", r#""0012.3400""#, r#""12.34""#),
        ("decimal", "1.5e3", r#""1500.00""#),
        (
            "wide decimal",
            "12345678901234567890123456789012345678901.23",
            r#""12345678901234567890123456789012345678901.23""#,
        ),
        ("optional decimal", r#"{"bytes":"1.5"}"#, r#""1.50""#),
        ("optional decimal", "null", "null"),
        ("uuid", r#""123E4567E89B12D3A456426614174000""#, UUID),
        ("duration", r#""P1Y1WT1H""#, r#""P12M7DT3600.000S""#),
        ("date", "19782", r#""2024-02-29""#),
        ("time-millis", r#""14:30""#, r#""14:30:00.000""#),
        (
            "timestamp-millis",
            r#""2000-01-01 12:00:00+02:00""#,
            r#""2000-01-01T10:00:00.000Z""#,
        ),
        (
            "timestamp-millis",
            "946720800000",
            r#""2000-01-01T10:00:00.000Z""#,
        ),
    ] {
        let schema = schema(logical);
        let bytes = schema.encode(&with_value(written), Readable);
        let bytes = bytes.unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(schema.decode(&bytes, Readable), Ok(with_value(printed)));
    }
}

#[test]
fn a_value_that_would_be_changed_is_refused() {
    for (logical, written, reason) in [
        (
            "decimal",
            "12.345",
            "at most 2 digits after the point: 12.345",
        ),
        (
            "optional decimal",
            "12.345",
            "at most 2 digits after the point",
        ),
        (
            "decimal",
            r#""10000000""#,
            "at most 7 digits before the point",
        ),
        (
            "decimal",
            r#""12,34""#,
            r#"a decimal such as "12.34", found "12,34""#,
        ),
        ("decimal", r#""\u0004\u00d2""#, "expected a decimal"),
        ("decimal", r#""""#, "expected a decimal"),
        ("wide decimal", "1e1000000000", "at most 10000 digits"),
        ("big-decimal", "1e-1000000000", "at most 10000 digits"),
        ("invalid decimal", r#""12.34""#, "readers see only bytes"),
        ("uuid", r#""123""#, "expected a UUID"),
        ("duration", r#""-P1D""#, "can't be negative"),
        ("date", r#""2023-02-29""#, "expected a date"),
        ("date", r#""2024-02-29T10:00""#, "expected a date"),
        ("date", "3000000000", "expected a date"),
        (
            "time-millis",
            r#""10:00:00+02:00""#,
            "expected a time of day",
        ),
        ("time-millis", r#""1000""#, "expected a time of day"),
        ("time-millis", "86400000", "expected a time of day"),
        ("time-millis", r#""10:00:00.0001""#, "at most 3 digits"),
        (
            "timestamp-millis",
            r#""2000-01-01T10:00:00""#,
            "with Z or an offset",
        ),
        ("timestamp-millis", "946720800.5", "with Z or an offset"),
        (
            "timestamp-nanos",
            r#""2300-01-01T10:00:00Z""#,
            "1677 and 2262",
        ),
        (
            "local-timestamp-millis",
            r#""2000-01-01T10:00:00Z""#,
            "without an offset",
        ),
    ] {
        let error = schema(logical).encode(&with_value(written), Readable);
        let error = error.expect_err(written);
        assert!(error.message.contains(reason), "{error}");
        assert_eq!(error.place, "/v");
    }
}

#[test]
fn a_default_is_in_the_stored_form() {
    let fields =
        format!(r#"{{"name":"a","type":{PRICE},"default":"1"}},{{"name":"b","type":{PRICE}}}"#);
    let schema = parse(&record(&fields));
    let bytes = schema.encode(r#"{"b":"1"}"#, Readable).unwrap();
    assert_eq!(
        schema.decode(&bytes, Readable).unwrap(),
        r#"{"a":"0.49","b":"1.00"}"#
    );
}

#[test]
fn a_stored_value_that_its_type_cannot_have_is_still_shown() {
    for (logical, stored, printed) in [
        ("decimal", r#""""#, r#"{"base64":""}"#),
        ("big-decimal", r#""abc""#, r#"{"base64":"YWJj"}"#),
        ("uuid", r#""none""#, r#""none""#),
        ("time-millis", "-1", "-1"),
        ("time-millis", "86400000", "86400000"),
    ] {
        let schema = schema(logical);
        let bytes = schema.encode(&with_value(stored), Underlying).unwrap();
        assert_eq!(schema.decode(&bytes, Readable), Ok(with_value(printed)));
    }
}
