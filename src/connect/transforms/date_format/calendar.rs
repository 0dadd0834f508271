//! The calendar of Java's `Date`: Julian until 4 October 1582, and Gregorian from the next day, the 15th.
//!
//! Days count from 1970-01-01. The year before 1 is 0.

pub const MILLIS_PER_DAY: i64 = 86_400_000;
/// 1582-10-15.
const FIRST_GREGORIAN_DAY: i64 = -141_427;

pub struct Date {
    pub year: i64,
    /// From 1.
    pub month: i64,
    /// From 1.
    pub day: i64,
}

impl Date {
    pub fn new(year: i64, month: i64, day: i64) -> Date {
        Date { year, month, day }
    }

    pub fn of(days: i64) -> Date {
        let start = |year, month| Date::new(year, month, 1).days();
        // Neither estimate is too early.
        let mut year = match days >= FIRST_GREGORIAN_DAY {
            true => 1971 + (days * 400).div_euclid(146_097),
            false => 1971 + (days * 4).div_euclid(1461),
        };
        while start(year, 1) > days {
            year -= 1;
        }
        let month = (2..=12)
            .rfind(|&month| start(year, month) <= days)
            .unwrap_or(1);
        let skipped = if (year, month) == (1582, 10) && days >= FIRST_GREGORIAN_DAY {
            10
        } else {
            0
        };
        Date::new(year, month, days - start(year, month) + 1 + skipped)
    }

    /// A month or a day outside its range carries over.
    pub fn days(&self) -> i64 {
        // Years that begin in March end with their leap day.
        let (year, month) = (
            self.year + (self.month - 3).div_euclid(12),
            (self.month - 3).rem_euclid(12),
        );
        let julian = year * 365 + year.div_euclid(4) + (153 * month + 2) / 5 + self.day - 719_471;
        let gregorian = julian + 2 - year.div_euclid(100) + year.div_euclid(400);
        if gregorian >= FIRST_GREGORIAN_DAY {
            gregorian
        } else {
            julian
        }
    }
}

/// 0 for Sunday.
pub fn weekday(days: i64) -> i64 {
    (days + 4).rem_euclid(7)
}

/// From 1.
pub fn day_of_year(days: i64, year: i64) -> i64 {
    days - Date::new(year, 1, 1).days() + 1
}
