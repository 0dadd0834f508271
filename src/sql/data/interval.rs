//! How a result stores an interval: as its seconds in ISO 8601, such as `PT-90.5S`. Both PostgreSQL and Java read that.

use datafusion::arrow::compute::kernels::cast_utils::parse_decimal;
use datafusion::arrow::datatypes::{Decimal128Type, DecimalType};

use super::DECIMAL_DIGITS_MAX;

/// The places of a second.
const SCALE: i8 = 6;

/// The stored form of an interval in microseconds.
pub fn format_interval(micros: i64) -> String {
    let seconds = Decimal128Type::format_decimal(micros.into(), DECIMAL_DIGITS_MAX, SCALE);
    format!("PT{}S", seconds.trim_end_matches('0').trim_end_matches('.'))
}

/// The microseconds of a stored interval.
pub fn parse_interval(text: &str) -> Option<i64> {
    let seconds = text.strip_prefix("PT")?.strip_suffix('S')?;
    let micros = parse_decimal::<Decimal128Type>(seconds, DECIMAL_DIGITS_MAX, SCALE);
    micros.ok()?.try_into().ok()
}

#[test]
fn an_interval_is_read_as_it_was_written() {
    for micros in [0, 1, -1, 100_000_000, -90_500_000, i64::MIN, i64::MAX] {
        assert_eq!(parse_interval(&format_interval(micros)), Some(micros));
    }
    assert_eq!(format_interval(-90_500_000), "PT-90.5S");
    assert_eq!(format_interval(100_000_000), "PT100S");
}
