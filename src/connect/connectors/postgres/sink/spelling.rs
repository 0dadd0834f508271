//! Rewrites the strings that PostgreSQL would read by its locale, or whose offset it would ignore.
//!
//! The server's conventions count only where neither the string nor the config says what is meant, and then with a warning.

use std::sync::LazyLock;

use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};
use klamm_connect::{ConfigError, Losses, Result, Settings, Text};
use regex::Regex;

use crate::postgres::connection::{Connection, literal};

/// A date that doesn't begin with a whole year, also within a range or an array.
static SHORT_DATE: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"(^|[\s\[({,"])(\d\d?|[a-z]{3,9})[-/. ]+(\d\d?|[a-z]{3,9})[-/., ]+(\d{4}|\d\d?)($|[\s\])},"T])"#,
    )
});
/// A time of day, and the zone after it.
static ZONE: LazyLock<Regex> = LazyLock::new(|| {
    let names = "bc|ad|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec|mon|tue|wed|thu|fri|sat|sun";
    let rest =
        format!(r"\s*[ap]m\b|\s+\d+(?:-\w+-\d+)?\b,?|\s*(?:{names})(?:[a-z]*[ehlry]|ust)?\b,?");
    regex(&format!(
        r"(?:\d:\d|\d{{8}}[ T]\d)[\d:.]*(?:{rest})*\s*([-+a-z][-+\w:/]*)?"
    ))
});
/// `GMT+0100`, which PostgreSQL would take for 100 hours west.
static PREFIXED_OFFSET: LazyLock<Regex> = LazyLock::new(|| regex(r"([\s\d])(?:gmt|utc)([-+]\d)"));
static UTC: LazyLock<Regex> = LazyLock::new(|| regex(r"^(z|utc|gmt)?([-+][0:]+)?$"));
/// An amount's whole part, which may be grouped, and its fraction: after a point, and after a comma.
static AMOUNTS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    [(",", r"\."), (r"\.", ",")].map(|(group, point)| {
        regex(&format!(
            r"^(\d*|[1-9]\d{{0,2}}(?:{group}\d{{2,3}})*{group}\d{{3}})(?:{point}(\d+))?$"
        ))
    })
});
/// As in PostgreSQL, a year of two digits is within a century from this one.
const FIRST_SHORT_YEAR: &str = "70";

fn regex(pattern: &str) -> Regex {
    Regex::new(&format!("(?i-u){pattern}")).expect("the pattern is valid")
}

/// How strings are read as dates, times and money.
pub struct Locale {
    /// For the columns that have none.
    pub zone: TimeZone,
    /// `DMY` or `MDY`.
    configured_order: Option<String>,
    /// One of those, or `YMD`.
    server_order: String,
    /// How the server writes 1234 as money.
    sample_amount: String,
}

impl Locale {
    pub fn new(settings: &Settings) -> Result<Locale, ConfigError> {
        Ok(Locale {
            zone: crate::zone::configured(settings, "db.timezone")?,
            configured_order: settings.get("klamm.date.order").map(Into::into),
            server_order: String::new(),
            sample_amount: String::new(),
        })
    }

    /// Asks for the server's conventions.
    pub async fn complete(&mut self, connection: &mut Connection) -> Result<()> {
        let sql = "SELECT right(current_setting('DateStyle'), 3), 1234::money";
        for row in connection.query(sql).await? {
            (self.server_order, self.sample_amount) = (row.text(0).into(), row.text(1).into());
        }
        Ok(())
    }

    /// An amount of money as a plain number. The server refuses what isn't one, such as another currency.
    pub fn amount(&self, text: &Text, losses: Losses<'_>) -> Text {
        if text.trim().parse::<f64>().is_ok() {
            return text.clone();
        }
        let around = self.sample_amount.split(|it: char| it.is_ascii_digit());
        let symbol = String::from_iter(around.clone().take(1).chain(around.rev().take(1)));
        let mut signed = text.replacen(symbol.trim(), "", 1);
        signed.retain(|it| !it.is_whitespace() && !"$'’".contains(it));
        let negative = (signed.strip_prefix('-').or(signed.strip_suffix('-')))
            .or_else(|| signed.strip_prefix('(')?.strip_suffix(')'));
        let digits = negative.unwrap_or(signed.trim_start_matches('+'));
        let readings = AMOUNTS.each_ref().map(|pattern| {
            let parts = pattern.captures(digits)?;
            let (sign, fraction) = (
                negative.map_or("", |_| "-"),
                parts.get(2).map_or("", |it| it.as_str()),
            );
            Some(format!(
                "{sign}{}.{fraction}",
                parts[1].replace([',', '.'], "")
            ))
        });
        match readings {
            // Dollars have a decimal point, unless the server's own currency has their sign.
            [Some(point), Some(comma)]
                if point != comma && (symbol.contains('$') || !text.contains('$')) =>
            {
                let sample = &self.sample_amount;
                losses.report(&format!(
                    "an amount such as 1,234 is ambiguous, so it is read by the server's \
                     lc_monetary, which writes {sample}; send plain numbers"
                ));
                match sample.contains("1.2") || sample.contains("4,0") {
                    true => comma.into(),
                    false => point.into(),
                }
            }
            [point, comma] => point.or(comma).map_or_else(|| text.clone(), Text::from),
        }
    }

    fn date_order(&self, losses: Losses<'_>) -> &str {
        self.configured_order.as_ref().unwrap_or_else(|| {
            losses.report(&format!(
                "a date such as 01/02/03 is ambiguous, so it is read in the server's order {}; \
                 set klamm.date.order",
                self.server_order
            ));
            &self.server_order
        })
    }

    /// Puts dates such as `01/02/2026` into the order of ISO 8601, and leaves only the offset of `GMT+0100`.
    pub fn normalize(&self, text: &Text, losses: Losses<'_>) -> Text {
        let plain = PREFIXED_OFFSET.replace_all(text, "${1}${2}");
        let (mut ordered, mut rest) = (String::new(), &*plain);
        while let Some(found) = SHORT_DATE.captures(rest) {
            let (_, [before, first, second, year, after]) = found.extract();
            let whole = found.get_match();
            let (start, end) = (whole.start() + before.len(), whole.end() - after.len());
            let words = [first, second].iter().filter(|it| it.len() > 2).count();
            let is_clear = words == 2 || (words == 1 && year.len() == 4);
            let century = match year.len() {
                4 => "",
                2 if year >= FIRST_SHORT_YEAR => "19",
                _ => "20",
            };
            let date = match (!is_clear).then(|| self.date_order(losses)) {
                None | Some("YMD") => rest[start..end].into(),
                _ if words == 1 => format!("{first} {second} {century}{year:0>2}"),
                Some("DMY") => format!("{century}{year:0>2}-{second:0>2}-{first:0>2}"),
                _ => format!("{century}{year:0>2}-{first:0>2}-{second:0>2}"),
            };
            ordered.extend([&rest[..start], &date]);
            rest = &rest[end..];
        }
        match rest.len() == text.len() {
            true => text.clone(),
            false => (ordered + rest).into(),
        }
    }

    /// For a column without a zone. Converts a timestamp in ISO 8601 to the configured zone, and a time of day to UTC.
    pub fn local(&self, text: Text) -> Text {
        let iso = text
            .trim()
            .replace(" +", "+")
            .replace(" -", "-")
            .replace(" UTC", "Z");
        // The library would drop a leap second.
        if iso.contains(":60") {
            text
        } else if let Ok(instant) = iso.parse() {
            self.zone
                .to_datetime(instant)
                .to_string()
                .replace('T', " ")
                .into()
        } else if let Ok(instant) = format!("1970-01-01T{iso}").parse() {
            Offset::UTC.to_datetime(instant).time().to_string().into()
        } else if iso == "24:00:00Z" {
            "24:00:00".into()
        } else {
            text
        }
    }

    /// Whether the text names a zone other than the configured one.
    pub fn has_other_zone(&self, text: &str, losses: Losses<'_>) -> bool {
        let mut zones = ZONE.captures_iter(text).filter_map(|it| it.get(1));
        zones.any(|it| !self.is_own_zone(it.as_str(), losses))
    }

    /// What follows a parameter with such a text, so that the server converts it to the configured zone.
    pub fn conversion(&self) -> String {
        let zone = match self.zone.to_fixed_offset() {
            Ok(offset) => format!("INTERVAL '{} seconds'", offset.seconds()),
            // Without the colon, the zone CET would be the abbreviation, which has no summer time.
            Err(_) => literal(&format!(":{}", self.zone.iana_name().unwrap_or_default())),
        };
        format!("::timestamptz AT TIME ZONE {zone}")
    }

    /// Whether a time with this zone needs no conversion.
    fn is_own_zone(&self, written: &str, losses: Losses<'_>) -> bool {
        let seasons = ["2026-01-15T00:00Z", "2026-07-15T00:00Z"].map(|it| {
            it.parse::<Timestamp>()
                .expect("it is valid")
                .to_zoned_datetime(self.zone.clone())
        });
        let spells = |time: &ZonedDateTime, formats: &[&str]| {
            (time.offset() == Offset::UTC && UTC.is_match(written))
                || formats
                    .iter()
                    .any(|it| time.strftime(it).to_string().eq_ignore_ascii_case(written))
        };
        if seasons
            .iter()
            .all(|it| spells(it, &["%Q", "%Z", "%z", "%:z", "%:::z"]))
        {
            return true;
        }
        // An offset or UTC may be meant in any season, but programs write CET only in winter.
        let is_name = written.starts_with(char::is_alphabetic) && !UTC.is_match(written);
        let is_seasonal = is_name && seasons.iter().any(|it| spells(it, &["%Z"]));
        if is_seasonal {
            losses.report(&format!(
                "a time in {written} is stored as it is, as the local time of db.timezone"
            ));
        }
        is_seasonal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_decides_only_what_is_ambiguous() {
        let german = Locale {
            zone: TimeZone::UTC,
            configured_order: None,
            server_order: "DMY".into(),
            sample_amount: "1.234,00 €".into(),
        };
        for (text, number) in [
            ("12.34", "12.34"),
            ("1.234", "1.234"),
            ("1,234.50", "1234.50"),
            ("$1,234", "1234."),
            ("-1.234,50 €", "-1234.50"),
            ("1.234 €", "1234."),
            ("1,2,3", "1,2,3"),
            ("£5", "£5"),
        ] {
            assert_eq!(german.amount(&text.into(), Losses::IGNORED), number);
        }
        assert_eq!(
            german.normalize(&"1.2.26".into(), Losses::IGNORED),
            "2026-02-01"
        );
    }
}
