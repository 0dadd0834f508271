//! Time zones in configs.

use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use klamm_connect::{ConfigError, Settings};

/// The zone that a key names, by default UTC.
pub fn configured(settings: &Settings, key: &str) -> Result<TimeZone, ConfigError> {
    let zone = match settings.text(key) {
        "" | "UTC" => Ok(TimeZone::UTC),
        name => DateTimeParser::new().parse_time_zone(name),
    };
    zone.map_err(|_| {
        let message = "must be UTC, an offset such as +02:00, \
             or a zone in this machine's database such as Europe/Vienna";
        ConfigError::new(key, message)
    })
}
