//! Rewrites or rejects the strings that PostgreSQL would read by its locale, or whose offset it would ignore.

use std::sync::LazyLock;

use jiff::fmt::rfc2822;
use jiff::tz::{Offset, TimeZone};
use jiff::Timestamp;
use klamm_connect::{ConfigError, Error, Result, Settings, Text};
use regex::Regex;

/// A date that doesn't begin with a whole year, also within a range or an array.
static SHORT_DATE: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"(^|[\s\[({,"])(\d\d?|[a-z]{3,9})[-/. ]+(\d\d?|[a-z]{3,9})[-/., ]+(\d{4}|\d\d?)($|[\s\])},"T])"#,
    )
});
/// A time of day, and the zone after it.
static ZONE: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"\d:\d[\d:.]*(?:\s*[ap]m\b|\s+\d{4}\b|\s*(?:bc|ad)\b)*\s*([-+a-z][-+\w:/]*)?")
});
static UTC: LazyLock<Regex> = LazyLock::new(|| regex(r"^(z|utc|gmt)?([-+][0:]+)?$"));
/// An amount in which a dollar sign or a point shows that the commas separate thousands.
static GROUPED_AMOUNT: LazyLock<Regex> =
    LazyLock::new(|| regex(r"^-?(\$-?\d+(,\d{3})*(\.\d*)?|\d+(,\d{3})+\.\d*)$"));

fn regex(pattern: &str) -> Regex {
    Regex::new(&format!("(?i-u){pattern}")).expect("the pattern is valid")
}

/// An amount of money as a plain number. The server refuses what isn't one.
pub fn amount(text: &Text) -> Text {
    match GROUPED_AMOUNT.is_match(text) {
        true => text.replace(['$', ','], "").into(),
        false => text.clone(),
    }
}

/// What the config says about dates and times.
pub struct Calendar {
    /// For the columns that have none.
    pub zone: TimeZone,
    is_day_first: Option<bool>,
}

impl Calendar {
    pub fn new(settings: &Settings) -> Result<Calendar, ConfigError> {
        Ok(Calendar {
            zone: crate::zone::configured(settings, "db.timezone")?,
            is_day_first: settings.get("klamm.date.order").map(|it| it == "DMY"),
        })
    }

    /// Puts dates such as `01/02/2026` into the order of ISO 8601.
    pub fn year_first(&self, text: &Text) -> Result<Text> {
        let (mut ordered, mut rest) = (String::new(), &**text);
        while let Some(found) = SHORT_DATE.captures(rest) {
            let (_, [before, first, second, year, after]) = found.extract();
            let whole = found.get_match();
            let (start, end) = (whole.start() + before.len(), whole.end() - after.len());
            let words = [first, second].iter().filter(|it| it.len() > 2).count();
            let date = match (words, year.len(), self.is_day_first) {
                (2, ..) | (1, 4, _) => rest[start..end].into(),
                (_, 4, Some(true)) => format!("{year}-{second:0>2}-{first:0>2}"),
                (_, 4, Some(false)) => format!("{year}-{first:0>2}-{second:0>2}"),
                (_, 4, None) => return Err(Error::data("the date may begin with its day or its month: set klamm.date.order to DMY or MDY")),
                _ => return Err(Error::data("the date is ambiguous, since its year doesn't have four digits")),
            };
            ordered.extend([&rest[..start], &date]);
            rest = &rest[end..];
        }
        Ok(match ordered.is_empty() {
            true => text.clone(),
            false => (ordered + rest).into(),
        })
    }

    /// For a column without a zone. A timestamp with an offset is converted to the configured zone, and a time of day to UTC.
    pub fn local(&self, text: Text) -> Result<Text> {
        let iso = text
            .trim()
            .replace(" +", "+")
            .replace(" -", "-")
            .replace(" UTC", "Z");
        let instant = iso
            .parse::<Timestamp>()
            .or_else(|_| rfc2822::parse(&text).map(|it| it.timestamp()));
        if let Ok(instant) = instant {
            return Ok(self
                .zone
                .to_datetime(instant)
                .to_string()
                .replace('T', " ")
                .into());
        }
        if let Ok(instant) = format!("1970-01-01T{iso}").parse() {
            return Ok(Offset::UTC.to_datetime(instant).time().to_string().into());
        }
        let is_in_utc = self
            .zone
            .to_fixed_offset()
            .is_ok_and(|it| it == Offset::UTC);
        let is_lost = |zone: regex::Match| !(is_in_utc && UTC.is_match(zone.as_str()));
        match ZONE.captures_iter(&text).filter_map(|it| it.get(1)).any(is_lost) {
            true => Err(Error::data(
                "the column would ignore the value's time zone: write the value like 2026-01-02T03:04:05+01:00, \
                 or give the column a type with a time zone",
            )),
            false => Ok(text),
        }
    }
}
