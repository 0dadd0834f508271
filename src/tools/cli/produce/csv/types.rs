//! The type of a column: how the sample shows it, and how it turns a cell into JSON.

use std::net::Ipv4Addr;

use klamm_value::Logical;
use serde_json::Value;

use super::numbers::DecimalMark::{self, Comma, Point};
use super::numbers::{integer, normalized};

/// How R, pandas, spreadsheets and databases write a missing value.
const MISSING: [&str; 11] = [
    "NA", "N/A", "n/a", "#N/A", "<NA>", "NaN", "nan", "NULL", "null", "None", r"\N",
];

#[derive(Clone, Copy, PartialEq)]
pub enum Type {
    Text,
    Boolean,
    Number,
    // Only schemas give the others, which accept more spellings.
    /// An empty cell is an empty text.
    RequiredText,
    /// A boolean, also as `1` or `yes`.
    Flag,
    Integer,
    Decimal,
    Float,
    /// Text, or the number that Avro stores.
    Time(Logical),
}

/// What is known of a column's decimal mark.
#[derive(Clone, Copy, PartialEq)]
pub enum Mark {
    Known(DecimalMark),
    /// `1.234` is taken to have a decimal point, but `1,234` and `1.234.567` are ambiguous.
    LikelyPoint,
    Unknown,
}

pub enum Misfit {
    OtherType,
    Ambiguous,
}

pub fn means_missing(cell: &str) -> bool {
    MISSING.contains(&cell)
}

pub fn is_number(cell: &str) -> bool {
    Point.number(cell).or_else(|| Comma.number(cell)).is_some()
}

impl Type {
    /// `cells` are without missing values. For a text, it also returns the first cell that keeps it from being a number,
    /// if at least half of them are numbers.
    pub fn of<'a>(cells: &[&'a str], mark: Option<DecimalMark>) -> (Type, Option<&'a str>) {
        let marks = [Point, Comma]
            .into_iter()
            .filter(|it| mark.is_none_or(|only| only == *it));
        let others = marks.map(|mark| {
            Vec::from_iter(cells.iter().copied().filter(|it| mark.number(it).is_none()))
        });
        let others = others.min_by_key(Vec::len).unwrap_or_default();
        let addresses = cells.iter().filter(|it| it.parse::<Ipv4Addr>().is_ok());
        match others.first() {
            _ if cells.is_empty() => (Type::Number, None),
            _ if 2 * addresses.count() >= cells.len() => (Type::Text, None),
            None => (Type::Number, None),
            _ if cells
                .iter()
                .all(|it| Type::Boolean.json(it, Mark::Unknown).is_ok()) =>
            {
                (Type::Boolean, None)
            }
            Some(first) => (
                Type::Text,
                (2 * others.len() <= cells.len()).then_some(*first),
            ),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            _ if self.is_text() => "text",
            _ if self.is_number() => "number",
            Type::Time(_) => "time",
            _ => "boolean",
        }
    }

    pub fn is_text(self) -> bool {
        matches!(self, Type::Text | Type::RequiredText)
    }

    pub fn is_number(self) -> bool {
        matches!(
            self,
            Type::Number | Type::Integer | Type::Decimal | Type::Float
        )
    }

    pub fn json(self, cell: &str, mark: Mark) -> Result<String, Misfit> {
        match self {
            Type::Text | Type::RequiredText => return Ok(Value::from(cell).to_string()),
            Type::Number => return mark.number(cell),
            Type::Time(_) if means_missing(cell) => return Err(Misfit::OtherType),
            Type::Time(_) => {
                return Ok(cell
                    .parse::<i64>()
                    .map_or(Value::from(cell), Value::from)
                    .to_string());
            }
            _ => {}
        }
        Ok(String::from(match (self, &*cell.to_ascii_lowercase()) {
            (Type::Boolean, "true") | (Type::Flag, "true" | "t" | "yes" | "y" | "1") => "true",
            (Type::Boolean, "false") | (Type::Flag, "false" | "f" | "no" | "n" | "0") => "false",
            (Type::Boolean | Type::Flag, _) => return Err(Misfit::OtherType),
            (Type::Float, "nan") => r#""NaN""#,
            (Type::Float, "inf" | "infinity") => r#""Infinity""#,
            (Type::Float, "-inf" | "-infinity") => r#""-Infinity""#,
            // As an integer, 1.000 may well be a thousand.
            (Type::Integer, _) if mark == Mark::LikelyPoint => {
                return self.json(cell, Mark::Unknown);
            }
            (Type::Integer, _) => return mark.number(&normalized(cell)).map(integer),
            _ => return mark.number(&normalized(cell)),
        }))
    }
}

impl Mark {
    fn number(self, cell: &str) -> Result<String, Misfit> {
        let number = match self {
            Mark::Known(mark) => mark.number(cell),
            _ => match (Point.number(cell), Comma.number(cell)) {
                (Some(one), Some(other)) if one == other => Some(one),
                (point, Some(_)) if self == Mark::LikelyPoint && !cell.contains(',') => {
                    Some(point.ok_or(Misfit::Ambiguous)?)
                }
                (Some(_), Some(_)) => return Err(Misfit::Ambiguous),
                (one, other) => one.or(other),
            },
        };
        number.ok_or(Misfit::OtherType)
    }

    /// The mark of each column, given the cells of those with numbers. A column that doesn't show its own gets that of the others.
    pub fn of(columns: &[Vec<&str>], separator: char) -> Vec<Mark> {
        let only_mark = |cell: &&str| match (Point.number(cell), Comma.number(cell)) {
            (Some(_), None) => Some(Point),
            (None, Some(_)) => Some(Comma),
            _ => None,
        };
        // Groups alone prove little, since versions and lists have them too.
        let by_fraction = |cell: &&str| only_mark(cell).filter(|it| cell.contains(it.sign()));
        let shown = Vec::from_iter(columns.iter().map(|it| it.iter().find_map(by_fraction)));
        // Semicolons are mostly used where the decimal mark is a comma, and commas hardly ever.
        let common = match (shown.contains(&Some(Point)), shown.contains(&Some(Comma))) {
            (true, false) => Mark::Known(Point),
            (false, true) if separator != ',' => Mark::Known(Comma),
            (false, false) if separator != ';' => Mark::LikelyPoint,
            _ => Mark::Unknown,
        };
        let usual = if separator == ';' { Comma } else { Point };
        let marks = columns.iter().zip(shown).map(|(cells, own)| {
            match (own, cells.iter().find_map(only_mark)) {
                (Some(own), _) => Mark::Known(own),
                (None, None) => common,
                (None, Some(by_groups))
                    if by_groups == usual || common == Mark::Known(by_groups) =>
                {
                    Mark::Known(by_groups)
                }
                // Its groups don't fit the table, so the cells that depend on them are ambiguous.
                (None, Some(Comma)) => Mark::LikelyPoint,
                (None, Some(Point)) => Mark::Unknown,
            }
        });
        marks.collect()
    }
}
