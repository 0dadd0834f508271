//! [`Loss`]: the details of values for which Debezium's types have no room.

use std::fmt;

/// `Display` completes "the field of a column …".
#[derive(Clone, Copy)]
pub enum Loss {
    /// A `timetz` loses its zone, because the time is converted to UTC.
    Zone,
    /// A `varbit` loses its leading zeros, because the bits become a number.
    LeadingZeros,
    /// An array that doesn't begin at index 1 loses its bounds.
    Bounds,
}

impl Loss {
    /// Whether a value with this text has the detail.
    pub fn affects(self, text: &str) -> bool {
        let is_utc = |zone: &str| zone.starts_with("00") && !zone.starts_with("00:");
        match self {
            Loss::Zone => !text.split(['+', '-']).skip(1).all(is_utc),
            Loss::LeadingZeros => text.starts_with('0'),
            Loss::Bounds => text.starts_with('['),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Loss::Zone => "loses the zones of its times: klamm.exact=true keeps them",
            Loss::LeadingZeros => {
                "loses the leading zeros of its bits: klamm.exact=true keeps them"
            }
            Loss::Bounds => {
                "loses the bounds of an array that doesn't begin at 1: \
                 name it in column.exclude.list, \
                 or accept that with event.converting.failure.handling.mode=skip"
            }
        })
    }
}
