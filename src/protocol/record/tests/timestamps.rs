//! The bounds of timestamps.

use super::*;
use klamm_model::ErrorCode;

#[test]
fn timestamps_before_1970_are_allowed() {
    let mut builder = BatchBuilder::default();
    for timestamp in [-5_000, -3_000] {
        builder.append(Timestamp(timestamp), None, None, &[]);
    }
    let old = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
    let limits = Limits {
        timestamps: TimestampRule::around(NOW, i64::MAX, 3_600_000),
        ..limits()
    };
    let batch = validate(old, &limits).unwrap();
    assert_eq!(batch.header().max_timestamp, Timestamp(-3_000));
}

#[test]
fn timestamps_outside_the_topics_limits_are_refused() {
    for base in [i64::MIN, -2, 0, NOW.0 + 3_600_001, i64::MAX - 2, i64::MAX] {
        let error = refused(changed(27, &base.to_be_bytes()));
        assert_eq!(error.code(), ErrorCode::InvalidTimestamp, "{base}: {error}");
    }
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp(5), None, None, &[]);
    let old = builder.build(Codec::None, ProducerStamp::NONE).unwrap();
    assert_eq!(refused(old.clone()).code(), ErrorCode::InvalidTimestamp);
    let any = Limits {
        timestamps: TimestampRule::Any,
        ..limits()
    };
    assert!(validate(old, &any).is_ok());
}
