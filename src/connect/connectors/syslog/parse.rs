//! Parses messages of RFC 5424, and of RFC 3164 as it is used. Only what is clearly a field becomes one; the rest stays in
//! the text, unchanged.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use jiff::civil::{Date, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

const PRIORITY_MAX: u8 = 191;
const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];
/// A time without a year is the latest such time that isn't further in the future than this.
const CLOCK_SKEW_MAX: SignedDuration = SignedDuration::from_hours(31 * 24);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    Rfc5424,
    Rfc3164,
    #[default]
    Raw,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Message<'a> {
    pub format: Format,
    pub priority: Option<u8>,
    /// The time, and the text that it was read from.
    pub timestamp: Option<(Timestamp, &'a str)>,
    pub hostname: Option<&'a str>,
    pub app_name: Option<&'a str>,
    pub proc_id: Option<&'a str>,
    pub msg_id: Option<&'a str>,
    pub structured_data: Vec<Element<'a>>,
    pub text: &'a str,
}

/// An id with parameters, whose names may repeat.
pub type Element<'a> = (&'a str, Vec<(&'a str, Cow<'a, str>)>);

/// `zone` and `now` complete the times of RFC 3164.
pub fn parse<'a>(text: &'a str, zone: &TimeZone, now: Timestamp) -> Message<'a> {
    let parsed = priority(text).and_then(|(priority, rest)| {
        let message = match rest.as_bytes() {
            [b'1', b' ', b'-', b' ', ..] | [b'1', b' ', b'0'..=b'9', _, _, _, b'-', ..] => {
                rfc5424(&rest[2..])?
            }
            _ => rfc3164(rest, zone, now),
        };
        Some(Message {
            priority: Some(priority),
            ..message
        })
    });
    parsed.unwrap_or(Message {
        text,
        ..Message::default()
    })
}

fn priority(text: &str) -> Option<(u8, &str)> {
    let (digits, rest) = text.strip_prefix('<')?.split_once('>')?;
    Some((number(digits).filter(|&it| it <= PRIORITY_MAX)?, rest))
}

fn number<T: std::str::FromStr>(digits: &str) -> Option<T> {
    digits
        .parse()
        .ok()
        .filter(|_| digits.bytes().all(|it| it.is_ascii_digit()))
}

fn rfc5424(mut rest: &str) -> Option<Message<'_>> {
    let mut field = || {
        let field;
        (field, rest) = rest
            .split_once(' ')
            .filter(|(field, _)| !field.is_empty())?;
        Some(Some(field).filter(|field| *field != "-"))
    };
    let timestamp = match field()? {
        Some(text) => Some((text.parse().ok()?, text)),
        None => None,
    };
    let (hostname, app_name, proc_id, msg_id) = (field()?, field()?, field()?, field()?);
    let mut structured_data = Vec::new();
    match rest.strip_prefix('-') {
        Some(after) => rest = after,
        None => {
            while structured_data.is_empty() || rest.starts_with('[') {
                structured_data.push(element(&mut rest)?);
            }
        }
    }
    let text = if rest.is_empty() {
        rest
    } else {
        rest.strip_prefix(' ')?
    };
    Some(Message {
        format: Format::Rfc5424,
        priority: None,
        timestamp,
        hostname,
        app_name,
        proc_id,
        msg_id,
        structured_data,
        text: text.strip_prefix('\u{feff}').unwrap_or(text),
    })
}

/// `[id name="value" …]`
fn element<'a>(rest: &mut &'a str) -> Option<Element<'a>> {
    *rest = rest.strip_prefix('[')?;
    let (id, mut parameters) = (name(rest)?, Vec::new());
    while let Some(after) = rest.strip_prefix(' ') {
        *rest = after;
        parameters.push((name(rest)?, value(rest)?));
    }
    *rest = rest.strip_prefix(']')?;
    Some((id, parameters))
}

fn name<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let name;
    (name, *rest) = rest.split_at(rest.find([' ', '=', ']', '"']).filter(|&len| len > 0)?);
    Some(name)
}

/// `="value"`. A backslash escapes only `"`, `]` and itself.
fn value<'a>(rest: &mut &'a str) -> Option<Cow<'a, str>> {
    let (mut text, mut unescaped) = (rest.strip_prefix("=\"")?, String::new());
    loop {
        let (plain, special) = text.split_at(text.find(['"', '\\'])?);
        if let Some(after) = special.strip_prefix('"') {
            *rest = after;
            return Some(if unescaped.is_empty() {
                plain.into()
            } else {
                (unescaped + plain).into()
            });
        }
        let index = usize::from(special[1..].starts_with(['"', ']', '\\']));
        unescaped.extend([plain, &special[index..=index]]);
        text = &special[index + 1..];
    }
}

/// `time host tag[pid]: text`. Any of them may be missing, but without a time all is text.
fn rfc3164<'a>(text: &'a str, zone: &TimeZone, now: Timestamp) -> Message<'a> {
    let mut message = Message {
        format: Format::Rfc3164,
        text,
        ..Message::default()
    };
    let header = text.strip_prefix(' ').unwrap_or(text);
    let with_offset = || {
        let (time, rest) = header.split_once(' ')?;
        Some((time.parse().ok()?, rest))
    };
    let Some((timestamp, mut rest)) = local_time(header, zone, now).or_else(with_offset) else {
        return message;
    };
    message.timestamp = Some((timestamp, &header[..header.len() - rest.len() - 1]));
    if let (None, Some((hostname, after))) = (tag(rest), rest.split_once(' '))
        && !hostname.is_empty()
        && hostname
            .chars()
            .all(|it| it.is_alphanumeric() || "-_.:".contains(it))
    {
        (message.hostname, rest) = (Some(hostname), after);
    }
    if let Some((app_name, proc_id, after)) = tag(rest) {
        (message.app_name, message.proc_id, rest) = (Some(app_name), proc_id, after);
    }
    Message {
        text: rest,
        ..message
    }
}

/// `Oct  1 22:14:15`, and what follows after a space. The time may have a fraction, a year before or after it, and a zone.
fn local_time<'a>(text: &'a str, zone: &TimeZone, now: Timestamp) -> Option<(Timestamp, &'a str)> {
    let (month, rest) = text.split_once(' ')?;
    let month = MONTHS
        .iter()
        .position(|name| name.eq_ignore_ascii_case(month))? as i8
        + 1;
    let (day, mut rest) = rest.strip_prefix(' ').unwrap_or(rest).split_once(' ')?;
    let day = number(day)?;
    let latest = now.checked_add(CLOCK_SKEW_MAX).ok()?;
    let this_year = zone.to_datetime(latest).year();

    let mut year = take_year(&mut rest, 1000..=9999);
    let time = take_word(&mut rest, time_of_day)?;
    year = year.or_else(|| take_year(&mut rest, 1970..=this_year));
    let zone = take_zone(&mut rest, zone);

    let in_year = |year| {
        let date = Date::new(year, month, day).ok()?;
        // When clocks are set back, an hour occurs twice.
        let times = zone.to_ambiguous_timestamp(date.to_datetime(time));
        let times = [times.earlier().ok()?, times.later().ok()?];
        times
            .into_iter()
            .min_by_key(|time| time.duration_since(now).abs())
    };
    // Four years always have a February 29.
    let mut recent = (this_year - 4..=this_year).rev().filter_map(in_year);
    let timestamp = year.map_or_else(|| recent.find(|&time| time <= latest), in_year)?;
    Some((timestamp, rest))
}

/// Consumes the next word and its space if it can be parsed. A colon after it is ignored.
fn take_word<T>(rest: &mut &str, parse: impl FnOnce(&str) -> Option<T>) -> Option<T> {
    let (word, after) = rest.split_once(' ')?;
    let parsed = parse(word.strip_suffix(':').unwrap_or(word))?;
    *rest = after;
    Some(parsed)
}

fn take_year(rest: &mut &str, years: RangeInclusive<i16>) -> Option<i16> {
    take_word(rest, |word| number(word).filter(|it| years.contains(it)))
}

/// Refuses a time with an offset, which jiff would ignore.
fn time_of_day(word: &str) -> Option<Time> {
    let is_plain = word
        .bytes()
        .all(|it| it.is_ascii_digit() || b":.,".contains(&it));
    word.parse().ok().filter(|_| is_plain && word.contains(':'))
}

/// Consumes `UTC`, `GMT`, or the abbreviation that Cisco's devices put before `%`. Abbreviations are ambiguous, so they
/// stand for the configured zone.
fn take_zone<'a>(rest: &mut &str, configured: &'a TimeZone) -> &'a TimeZone {
    static UTC: TimeZone = TimeZone::UTC;
    let is_cisco = (rest.split_once(' '))
        .is_some_and(|(word, after)| word.ends_with(':') && after.starts_with('%'));
    let zone = take_word(rest, |word| match word {
        "UTC" | "GMT" => Some(&UTC),
        _ => {
            let is_abbreviation = word.ends_with('T')
                && word.len() <= 4
                && word.bytes().all(|it| it.is_ascii_uppercase());
            (is_cisco && is_abbreviation).then_some(configured)
        }
    });
    zone.unwrap_or(configured)
}

/// `name:` or `name[pid]:`, and what follows.
fn tag(text: &str) -> Option<(&str, Option<&str>, &str)> {
    let (word, rest) = text.split_once(' ').unwrap_or((text, ""));
    let tag = word
        .strip_suffix(':')
        .filter(|tag| !tag.is_empty() && !tag.ends_with(':'))?;
    Some(
        match tag.strip_suffix(']').and_then(|tag| tag.rsplit_once('[')) {
            Some((name, pid)) if !name.is_empty() => (name, Some(pid), rest),
            _ => (tag, None, rest),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const CASES: &[(&str, &str)] = &[
        (
            "<165>1 2025-10-11T22:14:15.003007-07:00 db.example.com app 81 ID47 - \u{feff} größe ",
            "Rfc5424 165 2025-10-12T05:14:15.003007Z|db.example.com|app|81|ID47|[]| größe ",
        ),
        ("<0>1 - - - - - -", "Rfc5424 0 |||||[]|"),
        (
            r#"<1>1 - - - - - [a@1 dir="C:\new\\" q="\"\]" q=""][b] [c] text"#,
            r#"Rfc5424 1 |||||[("a@1", [("dir", "C:\\new\\"), ("q", "\"]"), ("q", "")]), ("b", [])]|[c] text"#,
        ),
        (
            "<34>Dec 31 23:59:59 web su[7]: [sudo] failed",
            "Rfc3164 34 2025-12-31T22:59:59Z|web|su|7||[]|[sudo] failed",
        ),
        (
            "<34>Jan  2 00:00:00 postfix/smtpd:  two",
            "Rfc3164 34 2026-01-01T23:00:00Z||postfix/smtpd|||[]| two",
        ),
        (
            "<34>Feb 29 12:00:00.5 fe80::1 no tag: here",
            "Rfc3164 34 2024-02-29T11:00:00.5Z|fe80::1||||[]|no tag: here",
        ),
        (
            "<34>Jul 4 2020 12:00:00: %ASA-6-1: up",
            "Rfc3164 34 2020-07-04T10:00:00Z||%ASA-6-1|||[]|up",
        ),
        (
            "<34>2025-01-01T00:00:00+01:00 web cron: ran",
            "Rfc3164 34 2024-12-31T23:00:00Z|web|cron|||[]|ran",
        ),
        (
            "<34>Jul  4 12:00:00 2020 switch app: up",
            "Rfc3164 34 2020-07-04T10:00:00Z|switch|app|||[]|up",
        ),
        (
            "<34>Jul  4 12:00:00.5 UTC: %SYS-5-X: up",
            "Rfc3164 34 2025-07-04T12:00:00.5Z||%SYS-5-X|||[]|up",
        ),
        (
            "<34>Jul  4 12:00:00 CEST: %SYS-5-X: up",
            "Rfc3164 34 2025-07-04T10:00:00Z||%SYS-5-X|||[]|up",
        ),
        (
            "<34>Jul  4 12:00:00 CRON: ran",
            "Rfc3164 34 2025-07-04T10:00:00Z||CRON|||[]|ran",
        ),
        (
            "<34>Jul  4 12:00:00+05:00 web app: up",
            "Rfc3164 34 |||||[]|Jul  4 12:00:00+05:00 web app: up",
        ),
        ("<14>1 file: found", "Rfc3164 14 |||||[]|1 file: found"),
        (
            "<189>52: *Mar  1 00:00:01: up",
            "Rfc3164 189 |||||[]|52: *Mar  1 00:00:01: up",
        ),
    ];

    fn parsed(text: &str) -> Message<'_> {
        parsed_at(text, "2026-01-01T00:00:00Z".parse().unwrap())
    }

    fn parsed_at(text: &str, now: Timestamp) -> Message<'_> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        parse(text, &zone, now)
    }

    #[test]
    fn a_time_that_occurs_twice_is_the_nearer_one() {
        for now in ["2025-10-26T00:30:00Z", "2025-10-26T01:30:00Z"] {
            let now = now.parse().unwrap();
            let message = parsed_at("<1>Oct 26 02:30:00 web app: up", now);
            assert_eq!(message.timestamp.unwrap().0, now);
        }
    }

    #[test]
    fn fields_are_parsed_and_the_text_stays_as_it_is() {
        for (text, expected) in CASES {
            let it = parsed(text);
            let time = it.timestamp.map(|(time, _)| time.to_string());
            let fields = [
                time.as_deref(),
                it.hostname,
                it.app_name,
                it.proc_id,
                it.msg_id,
            ];
            let fields = fields.map(Option::unwrap_or_default).join("|");
            let priority = it.priority.unwrap();
            assert_eq!(
                format!(
                    "{:?} {priority} {fields}|{:?}|{}",
                    it.format, it.structured_data, it.text
                ),
                *expected
            );
        }
    }

    #[test]
    fn what_is_not_syslog_stays_whole() {
        for text in [
            "hello",
            "<192>x",
            "<+1>x",
            "<1>1 2025-13-01T00:00:00Z h a - - - x",
            r#"<1>1 - - - - - [a b="c] x"#,
        ] {
            assert_eq!(
                parsed(text),
                Message {
                    text,
                    ..Message::default()
                }
            );
        }
    }

    #[test]
    fn a_damaged_message_ends_with_its_text() {
        for (text, _) in CASES {
            for (index, _) in text.char_indices() {
                for insertion in ["", "ö", "\\", " ", "["] {
                    let cut = format!("{}{insertion}", &text[..index]);
                    for damaged in [format!("{cut}{}", &text[index..]), cut] {
                        assert!(damaged.ends_with(parsed(&damaged).text));
                    }
                }
            }
        }
    }
}
