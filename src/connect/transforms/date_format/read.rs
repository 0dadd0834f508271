//! Text as a time. Like Java, it is lenient: numbers outside their range carry over, and trailing text is ignored.

use std::time::{SystemTime, UNIX_EPOCH};

use super::calendar::{Date, MILLIS_PER_DAY};
use super::{DateFormat, ERAS, HALVES_OF_DAY, Item, MONTHS, SHORT_NAME_LENGTH, WEEKDAYS};

/// A year of two digits is at most this many years ago, and less than the rest of a century ahead.
const YEARS_BACK: i64 = 80;
/// What may precede a number.
const BLANKS: [char; 2] = [' ', '\t'];

impl DateFormat {
    /// Fails for a pattern that Java reads by its rules for weeks, or for fields that contradict each other.
    pub fn check_readable(&self) -> Result<(), String> {
        let has = |letters: &str| {
            self.items
                .iter()
                .any(|item| matches!(item, Item::Field(c, _) if letters.contains(*c)))
        };
        let flaw = if has("Y") {
            "Y, the year of a week (y is the year)"
        } else if has("wWF") {
            "w, W or F"
        } else if has("Eu") && !has("dD") {
            "a weekday but no day"
        } else if has("d") && has("D") || has("Hk") && has("hK") {
            "two kinds of day or hour"
        } else {
            return Ok(());
        };
        Err(format!("text can't be read by a pattern with {flaw}"))
    }

    pub fn read(&self, text: &str) -> Result<i64, String> {
        self.check_readable()?;
        let mut reader = Reader {
            rest: text,
            fields: Fields::default(),
        };
        for (index, item) in self.items.iter().enumerate() {
            let position = text.len() - reader.rest.len();
            let read = match *item {
                Item::Literal(c) => reader.eat(c).then_some(()),
                Item::Field(letter, width) => reader.field(
                    letter,
                    width,
                    self.items.get(index + 1).is_some_and(is_number),
                ),
            };
            read.ok_or_else(|| {
                format!(
                    "the text doesn't match the pattern {} at byte {position}",
                    self.pattern
                )
            })?;
        }
        reader
            .fields
            .millis()
            .ok_or_else(|| "the time is out of range".into())
    }
}

fn is_number(item: &Item) -> bool {
    match *item {
        Item::Field('M' | 'L', width) => width < SHORT_NAME_LENGTH,
        Item::Field(letter, _) => !"GEazZX".contains(letter),
        Item::Literal(_) => false,
    }
}

#[derive(Default)]
struct Fields {
    is_before_christ: bool,
    year: Option<i64>,
    has_short_year: bool,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    hour_of_day: Option<i64>,
    hour_of_half: i64,
    half_of_day: i64,
    minute: i64,
    second: i64,
    millisecond: i64,
    offset_minutes: i64,
}

impl Fields {
    fn millis(&self) -> Option<i64> {
        let year = self.year.unwrap_or(1970);
        if !self.has_short_year {
            return self.millis_in(year);
        }
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_millis() as i64;
        let today = Date::of(now / MILLIS_PER_DAY);
        let first = Date {
            year: today.year - YEARS_BACK,
            ..today
        };
        let year = first.year + (year - first.year).rem_euclid(100);
        let earliest = first.days() * MILLIS_PER_DAY + now % MILLIS_PER_DAY;
        match self.millis_in(year)? {
            millis if year == first.year && millis < earliest => self.millis_in(year + 100),
            millis => Some(millis),
        }
    }

    fn millis_in(&self, year: i64) -> Option<i64> {
        let year = if self.is_before_christ {
            1 - year
        } else {
            year
        };
        let date = match self.day_of_year {
            Some(day) => Date::new(year, 1, day),
            None => Date::new(year, self.month.unwrap_or(1), self.day.unwrap_or(1)),
        };
        let hour = self
            .hour_of_day
            .unwrap_or(self.half_of_day * 12 + self.hour_of_half);
        let seconds = (hour * 60 + self.minute - self.offset_minutes) * 60 + self.second;
        date.days()
            .checked_mul(MILLIS_PER_DAY)?
            .checked_add(seconds * 1000 + self.millisecond)
    }
}

struct Reader<'a> {
    rest: &'a str,
    fields: Fields,
}

impl Reader<'_> {
    fn eat(&mut self, c: char) -> bool {
        self.rest
            .strip_prefix(c)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    /// Only a number that abuts the next one is limited to its width.
    fn field(&mut self, letter: char, width: usize, abuts_number: bool) -> Option<()> {
        match letter {
            'G' => self.fields.is_before_christ = self.name(&ERAS)? == 0,
            'M' | 'L' if width >= SHORT_NAME_LENGTH => {
                self.fields.month = Some(self.name(&MONTHS)? + 1)
            }
            'E' => drop(self.name(&WEEKDAYS)?),
            'a' => self.fields.half_of_day = self.name(&HALVES_OF_DAY)?,
            'z' | 'Z' => self.fields.offset_minutes = self.zone()?,
            'X' => self.fields.offset_minutes = self.iso_offset(width)?,
            _ => {
                let (number, digits) = self.number(abuts_number.then_some(width))?;
                let fields = &mut self.fields;
                match letter {
                    'y' => {
                        (fields.year, fields.has_short_year) =
                            (Some(number), width <= 2 && digits == 2 && number >= 0)
                    }
                    'M' | 'L' => fields.month = Some(number),
                    'd' => fields.day = Some(number),
                    'D' => fields.day_of_year = Some(number),
                    'H' => fields.hour_of_day = Some(number),
                    'k' => fields.hour_of_day = Some(if number == 24 { 0 } else { number }),
                    'K' => fields.hour_of_half = number,
                    'h' => fields.hour_of_half = if number == 12 { 0 } else { number },
                    'm' => fields.minute = number,
                    's' => fields.second = number,
                    'S' => fields.millisecond = number,
                    _ => {}
                }
            }
        }
        Some(())
    }

    /// The number and the count of its digits. Spaces before it count towards the width.
    fn number(&mut self, width: Option<usize>) -> Option<(i64, usize)> {
        let window = self.rest.get(..width.unwrap_or(self.rest.len()))?;
        let signed = window.trim_start_matches(BLANKS);
        let sign = usize::from(signed.starts_with('-'));
        let digits = signed
            .bytes()
            .skip(sign)
            .take_while(u8::is_ascii_digit)
            .count();
        let number: i32 = signed[..sign + digits].parse().ok()?;
        self.rest = &self.rest[window.len() - signed.len() + sign + digits..];
        Some((number.into(), digits))
    }

    /// The position of the name, long or short and in any letter case, that comes next.
    fn name(&mut self, names: &[&str]) -> Option<i64> {
        let long = names.iter().copied().zip(0..);
        let short = long
            .clone()
            .filter_map(|(name, position)| Some((name.get(..SHORT_NAME_LENGTH)?, position)));
        long.chain(short)
            .find(|(name, _)| self.word(name))
            .map(|(_, position)| position)
    }

    fn word(&mut self, word: &str) -> bool {
        let found = self
            .rest
            .split_at_checked(word.len())
            .filter(|(start, _)| start.eq_ignore_ascii_case(word));
        found.map(|(_, rest)| self.rest = rest).is_some()
    }

    /// `+0100`, `GMT+1:00`, `GMT` or `UTC`.
    fn zone(&mut self) -> Option<i64> {
        if self.word("UTC") || self.word("Coordinated Universal Time") {
            return Some(0);
        }
        if self.word("GMT") {
            let Some(sign) = self.sign() else {
                return Some(0);
            };
            let hours = self.digits(2, 23).or_else(|| self.digits(1, 9))?;
            return self
                .eat(':')
                .then(|| Some(sign * (hours * 60 + self.digits(2, 59)?)))?;
        }
        self.rest = self.rest.trim_start_matches(BLANKS);
        Some(self.sign()? * (self.digits(2, 23)? * 60 + self.digits(2, 59)?))
    }

    /// `Z`, or by the width `+01`, `+0100` or `+01:00`.
    fn iso_offset(&mut self, width: usize) -> Option<i64> {
        self.rest = self.rest.trim_start_matches(BLANKS);
        if self.eat('Z') {
            return Some(0);
        }
        let (sign, hours) = (self.sign()?, self.digits(2, 23)?);
        let minutes = match width {
            1 => 0,
            3 if !self.eat(':') => return None,
            _ => self.digits(2, 59)?,
        };
        Some(sign * (hours * 60 + minutes))
    }

    fn sign(&mut self) -> Option<i64> {
        [('+', 1), ('-', -1)]
            .into_iter()
            .find(|(c, _)| self.eat(*c))
            .map(|(_, sign)| sign)
    }

    fn digits(&mut self, count: usize, max: i64) -> Option<i64> {
        let (digits, rest) = self.rest.split_at_checked(count)?;
        let number = digits
            .parse()
            .ok()
            .filter(|number| *number <= max && !digits.starts_with(['+', '-']))?;
        self.rest = rest;
        Some(number)
    }
}
