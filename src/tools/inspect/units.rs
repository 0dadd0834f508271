//! Durations, times, sizes and numbers, as people write and read them.

use std::time::Duration;

use klamm_model::Timestamp;

/// Their names and their bytes, the largest first.
pub const SIZE_UNITS: [(&str, f64); 9] = [
    ("TiB", (1_u64 << 40) as f64),
    ("TB", 1e12),
    ("GiB", (1 << 30) as f64),
    ("GB", 1e9),
    ("MiB", (1 << 20) as f64),
    ("MB", 1e6),
    ("KiB", 1024.0),
    ("kB", 1e3),
    ("B", 1.0),
];

/// Parses a duration such as `2h` or `30min`.
pub fn duration_ms(text: &str) -> Result<i64, String> {
    let with_days = || {
        let span = text.parse::<jiff::Span>()?;
        span.to_duration(jiff::SpanRelativeTo::days_are_24_hours())
    };
    let duration = (text.parse::<jiff::SignedDuration>()).or_else(|_| with_days());
    let expected = "expected a number with a unit, such as 500ms, 30s, 10m or 2h";
    let ms = duration.map_err(|_| expected)?.as_millis();
    i64::try_from(ms).map_err(|_| format!("{text} is too long"))
}

/// Like [`duration_ms`], for one that can't be negative.
pub fn duration(text: &str) -> Result<Duration, String> {
    let ms = u64::try_from(duration_ms(text)?).map_err(|_| format!("{text} is negative"))?;
    Ok(Duration::from_millis(ms))
}

/// Parses an RFC 3339 time. A time zone is required: a local one would differ between machines.
pub fn time(text: &str) -> Result<Timestamp, String> {
    if let Ok(time) = text.trim().parse::<jiff::Timestamp>() {
        return Ok(Timestamp(time.as_millisecond()));
    }
    Err(match text.parse::<jiff::civil::DateTime>() {
        Ok(local) => format!(
            "the time has no time zone: write {local}Z for UTC, or add an offset, as in {local}+01:00"
        ),
        Err(_) => "expected a time such as 2026-01-31T08:00:00Z".to_owned(),
    })
}

/// Splits `1.5 MiB` into the number and the bytes of its unit. A text that doesn't start with a digit stays whole.
pub fn split_size(text: &str) -> Result<(&str, f64), String> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let (digits, unit) = (&text[..text.len() - unit.len()], unit.trim_start());
    if digits.is_empty() || unit.is_empty() {
        return Ok((text, 1.0));
    }
    let may_be_bits = unit.starts_with(char::is_uppercase) && unit.ends_with('b');
    match unit_bytes(unit) {
        Some(bytes) if !may_be_bits => Ok((digits, bytes)),
        _ => Err("the unit must be B, kB, MB, GB, TB, KiB, MiB, GiB or TiB".into()),
    }
}

fn unit_bytes(unit: &str) -> Option<f64> {
    let mut units = SIZE_UNITS.into_iter();
    units.find_map(|(name, bytes)| name.eq_ignore_ascii_case(unit).then_some(bytes))
}

/// Parses an amount of memory. It needs a unit, and also takes `512M` and `512Mi` as `512MiB`.
pub fn memory_size(text: &str) -> Result<usize, String> {
    let text = text.replace(' ', "");
    let (digits, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let endings = ["", "iB", "B"];
    let factor = endings
        .iter()
        .find_map(|it| unit_bytes(&format!("{unit}{it}")));
    match (digits.parse::<f64>(), factor) {
        (Ok(number @ 0.0..f64::INFINITY), Some(factor)) if !unit.is_empty() || digits == "0" => {
            Ok((number * factor) as usize)
        }
        _ => Err("expected a size such as 512MiB or 2GiB".into()),
    }
}

/// The value of a setting as a broker takes it: `7d` for `retention.ms` becomes `604800000`. A value without a unit stays as
/// it is, for the broker to check.
pub fn setting_value(name: &str, value: &str) -> Result<String, String> {
    let text = value.trim();
    let is_endless = ["forever", "unlimited"].map(|it| it.eq_ignore_ascii_case(text));
    if name.contains("retention.") && is_endless.contains(&true) {
        return Ok("-1".into());
    }
    if !text.starts_with(|c: char| c.is_ascii_digit()) || !text.ends_with(char::is_alphabetic) {
        return Ok(value.to_owned());
    }
    if name.ends_with(".ms") {
        return duration_ms(text).map(|ms| ms.to_string());
    }
    if !name.contains(".bytes") && !name.ends_with(".rate") && !name.ends_with(".size") {
        return Ok(value.to_owned());
    }
    let (digits, factor) = split_size(text.strip_suffix("/s").unwrap_or(text))?;
    let number: f64 = digits
        .parse()
        .map_err(|_| format!("{digits} isn't a number"))?;
    Ok(format!("{:.0}", number * factor))
}

/// A number with thousands separators: `12,345,678`.
pub fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `512 B`, `1.5 MiB`.
pub fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} B"),
    }
}

/// A duration in at most two units: `350 ms`, `42 s`, `3 h 12 min`.
pub fn age(age_ms: i64) -> String {
    let seconds = age_ms / 1000;
    match seconds {
        _ if age_ms < 1000 => format!("{age_ms} ms"),
        0..=119 => format!("{seconds} s"),
        120..=7199 => format!("{} min", seconds / 60),
        7200..=172_799 => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
        _ => format!("{} d {} h", seconds / 86_400, seconds / 3600 % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed() {
        assert_eq!(duration_ms("2h"), Ok(7_200_000));
        assert_eq!(duration_ms("1m"), Ok(60_000));
        assert_eq!(duration_ms("1d"), Ok(86_400_000));
        assert!(duration_ms("soon").is_err());
        assert!(duration_ms("30").unwrap_err().contains("30s"));
    }

    #[test]
    fn a_time_without_a_zone_is_refused_with_a_suggestion() {
        let eight = Ok(Timestamp(1_769_846_400_000));
        assert_eq!(time("2026-01-31T08:00:00Z"), eight);
        assert_eq!(time("2026-01-31 09:00+01:00"), eight);
        for local in ["2026-01-31T08:00:00", "2026-01-31 08:00"] {
            let error = time(local).unwrap_err();
            assert!(
                error.contains("write 2026-01-31T08:00:00Z for UTC"),
                "{error}"
            );
        }
        let error = time("2026-01-31").unwrap_err();
        assert!(
            error.contains("write 2026-01-31T00:00:00Z for UTC"),
            "{error}"
        );
        for wrong in ["31.01.2026", "2026-13-01T00:00:00Z", ""] {
            let error = time(wrong).unwrap_err();
            assert!(error.contains("expected a time"), "{wrong}: {error}");
        }
    }

    #[test]
    fn settings_may_have_units() {
        for (name, value, expected) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "1 week", "604800000"),
            ("retention.ms", "1h 30m", "5400000"),
            ("retention.ms", "Forever", "-1"),
            ("retention.ms", "9223372036854775807", "9223372036854775807"),
            ("segment.bytes", "64MiB", "67108864"),
            ("retention.bytes", "1.5 gb", "1500000000"),
            ("leader.replication.throttled.rate", "1MB/s", "1000000"),
            ("compression.type", "lz4", "lz4"),
        ] {
            assert_eq!(
                setting_value(name, value).as_deref(),
                Ok(expected),
                "{value}"
            );
        }
        for (name, value) in [
            ("segment.bytes", "64M"),
            ("segment.ms", "1MiB"),
            ("segment.ms", "1 month"),
        ] {
            assert!(setting_value(name, value).is_err(), "{value}");
        }
    }

    #[test]
    fn memory_has_the_units_of_settings_and_their_short_forms() {
        for text in ["2GiB", "2 g", "2Gi", "2048M", "+2.0G", "2e0G"] {
            assert_eq!(memory_size(text), Ok(2 << 30), "{text}");
        }
        assert_eq!(memory_size("2GB"), Ok(2_000_000_000));
        assert_eq!(memory_size("1.5 Mb"), Ok(1_500_000));
        assert_eq!(memory_size("0"), Ok(0));
        for text in ["", "512", "G", "-1G", "1e999G", "1X"] {
            assert!(memory_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn thousands_are_separated() {
        for (number, text) in [
            (0, "0"),
            (999, "999"),
            (1000, "1,000"),
            (12_345_678, "12,345,678"),
        ] {
            assert_eq!(thousands(number), text);
        }
    }

    #[test]
    fn ages_have_at_most_two_units() {
        for (ms, text) in [
            (350, "350 ms"),
            (42_000, "42 s"),
            (600_000, "10 min"),
            (11_520_000, "3 h 12 min"),
            (180_000_000, "2 d 2 h"),
        ] {
            assert_eq!(age(ms), text);
        }
    }
}
