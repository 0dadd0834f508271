//! [`DateFormat`]: the patterns of Java's `SimpleDateFormat`, in UTC and with the names and weeks of the US.

mod calendar;
mod read;
mod write;

pub use calendar::MILLIS_PER_DAY;

/// The letters that stand for a field.
const LETTERS: &str = "GyYMLwWDdFEuaHkKhmsSzZX";

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];
const ERAS: [&str; 2] = ["BC", "AD"];
const HALVES_OF_DAY: [&str; 2] = ["AM", "PM"];
/// The letters in the short name of a month or a weekday.
const SHORT_NAME_LENGTH: usize = 3;

/// Writes and reads times as milliseconds since 1970.
#[derive(Clone)]
pub struct DateFormat {
    pattern: String,
    items: Vec<Item>,
}

#[derive(Clone, Copy)]
enum Item {
    Literal(char),
    /// A letter, and how often it is repeated.
    Field(char, usize),
}

impl DateFormat {
    pub fn new(pattern: &str) -> Result<DateFormat, String> {
        let (mut chars, mut items, mut is_quoted) = (pattern.chars().peekable(), Vec::new(), false);
        while let Some(c) = chars.next() {
            if c == '\'' && chars.next_if_eq(&'\'').is_none() {
                is_quoted = !is_quoted;
            } else if is_quoted || !c.is_ascii_alphabetic() {
                items.push(Item::Literal(c));
            } else {
                let width = 1 + std::iter::from_fn(|| chars.next_if_eq(&c)).count();
                if !LETTERS.contains(c) {
                    return Err(format!(
                        "{c} isn't a letter of SimpleDateFormat; write '{c}' for the character"
                    ));
                }
                if c == 'X' && width > 3 {
                    return Err("an offset from UTC is X, XX or XXX".into());
                }
                items.push(Item::Field(c, width));
            }
        }
        match is_quoted {
            true => Err("a quote isn't closed".into()),
            false => Ok(DateFormat {
                pattern: pattern.into(),
                items,
            }),
        }
    }
}
