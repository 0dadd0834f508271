//! A time as text.

use std::fmt::Write;

use super::calendar::{Date, MILLIS_PER_DAY, day_of_year, weekday};
use super::{DateFormat, ERAS, HALVES_OF_DAY, Item, MONTHS, SHORT_NAME_LENGTH, WEEKDAYS};

impl DateFormat {
    pub fn write(&self, millis: i64) -> String {
        let days = millis.div_euclid(MILLIS_PER_DAY);
        let time = Time {
            days,
            date: Date::of(days),
            millis_of_day: millis.rem_euclid(MILLIS_PER_DAY),
        };
        let mut text = String::with_capacity(self.pattern.len());
        for item in &self.items {
            match *item {
                Item::Literal(c) => text.push(c),
                Item::Field(letter, width) => match time.name(letter, width) {
                    Some(name) => text.push_str(name),
                    None => {
                        let (number, width) =
                            (time.number(letter, width), width.min(u16::MAX.into()));
                        let _ = write!(text, "{number:0width$}");
                    }
                },
            }
        }
        text
    }
}

struct Time {
    days: i64,
    date: Date,
    millis_of_day: i64,
}

impl Time {
    fn hour(&self) -> i64 {
        self.millis_of_day / 3_600_000
    }

    /// `None` for a field that is a number.
    fn name(&self, letter: char, width: usize) -> Option<&'static str> {
        let is_long = width > SHORT_NAME_LENGTH;
        let fitted = |name: &'static str| {
            if is_long {
                name
            } else {
                &name[..SHORT_NAME_LENGTH]
            }
        };
        Some(match letter {
            'G' => ERAS[usize::from(self.date.year > 0)],
            'M' | 'L' if width >= SHORT_NAME_LENGTH => fitted(MONTHS[self.date.month as usize - 1]),
            'E' => fitted(WEEKDAYS[weekday(self.days) as usize]),
            'a' => HALVES_OF_DAY[usize::from(self.hour() >= 12)],
            'z' if is_long => "Coordinated Universal Time",
            'z' => "UTC",
            'Z' => "+0000",
            'X' => "Z",
            _ => return None,
        })
    }

    fn number(&self, letter: char, width: usize) -> i64 {
        let Date { year, month, day } = self.date;
        let shortened = |year: i64| if width == 2 { year % 100 } else { year };
        // A week begins on Sunday, and belongs to the year of its Saturday.
        let saturday = self.days + 6 - weekday(self.days);
        match letter {
            'y' => shortened(if year > 0 { year } else { 1 - year }),
            'Y' => shortened(Date::of(saturday).year),
            'M' | 'L' => month,
            'w' => (day_of_year(saturday, Date::of(saturday).year) + 6) / 7,
            'W' => (saturday - Date::new(year, month, 1).days()) / 7 + 1,
            'D' => day_of_year(self.days, year),
            'd' => day,
            'F' => (day + 6) / 7,
            'u' => (weekday(self.days) + 6) % 7 + 1,
            'H' => self.hour(),
            'k' => (self.hour() + 23) % 24 + 1,
            'K' => self.hour() % 12,
            'h' => (self.hour() + 11) % 12 + 1,
            'm' => self.millis_of_day / 60_000 % 60,
            's' => self.millis_of_day / 1000 % 60,
            _ => self.millis_of_day % 1000,
        }
    }
}
