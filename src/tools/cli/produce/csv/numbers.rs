//! Numbers as spreadsheets write them: `1234.5`, `1,234.5` or `1.234,5`.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DecimalMark {
    #[value(alias = ".")]
    Point,
    #[value(alias = ",")]
    Comma,
}

impl DecimalMark {
    pub fn sign(self) -> char {
        match self {
            DecimalMark::Point => '.',
            DecimalMark::Comma => ',',
        }
    }

    /// The cell as a JSON number, with all its digits. `None` if it is no number with this mark. A leading zero or plus
    /// makes it none, as in postal codes and phone numbers.
    pub fn number(self, cell: &str) -> Option<String> {
        let (mark, group) = match self {
            DecimalMark::Point => ('.', ','),
            DecimalMark::Comma => (',', '.'),
        };
        let (sign, cell) = cell
            .strip_prefix(['-', '−'])
            .map_or(("", cell), |it| ("-", it));
        // Only with a sign, so that a hexadecimal id such as 12e45 stays text.
        let exponent = ["E+", "E-", "e+", "e-"].iter().find_map(|it| cell.find(it));
        let (cell, exponent) = cell.split_at(exponent.unwrap_or(cell.len()));
        let (whole, fraction) = cell
            .split_once(mark)
            .map_or((cell, None), |(a, b)| (a, Some(b)));
        let groups = Vec::from_iter(whole.split([group, '\'', '’', '\u{a0}', '\u{202f}']));
        let is_grouped = groups.len() == 1
            || (groups[0].len() <= 3 && groups[1..].iter().all(|it| it.len() == 3));
        let is_number = is_grouped
            && groups
                .iter()
                .copied()
                .chain(fraction)
                .chain(exponent.get(2..))
                .all(is_digits)
            && (whole == "0" || !whole.starts_with('0'));
        let point = if fraction.is_some() { "." } else { "" };
        is_number.then(|| {
            [
                sign,
                &groups.concat(),
                point,
                fraction.unwrap_or(""),
                exponent,
            ]
            .concat()
        })
    }
}

/// For a cell that is known to be a number: rewrites `+7`, `007`, `.5` and `1e5` as [`DecimalMark::number`] expects them.
pub fn normalized(cell: &str) -> String {
    let sign = if cell.starts_with('-') { "-" } else { "" };
    let unsigned = cell.strip_prefix(['-', '+']).unwrap_or(cell);
    let digits = unsigned.trim_start_matches('0');
    let lacks_zero = digits.starts_with(['.', ','])
        || (digits != unsigned && !digits.starts_with(char::is_numeric));
    let zero = if lacks_zero { "0" } else { "" };
    match digits.split_once(['e', 'E']) {
        Some((digits, exponent)) if is_digits(exponent) => {
            format!("{sign}{zero}{digits}e+{exponent}")
        }
        _ => format!("{sign}{zero}{digits}"),
    }
}

/// Rewrites pandas' `3.0` and R's `1e+05` as integers. Any other JSON number stays as it is.
pub fn integer(number: String) -> String {
    let (digits, exponent) = number.split_once(['e', 'E']).unwrap_or((&number, "0"));
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let fraction = fraction.trim_end_matches('0');
    let places = exponent
        .parse::<u8>()
        .ok()
        .map(usize::from)
        .filter(|it| *it >= fraction.len());
    let integer = places.and_then(|it| format!("{whole}{fraction:0<it$}").parse::<i128>().ok());
    integer.map_or(number, |it| it.to_string())
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::DecimalMark::{Comma, Point};

    #[test]
    fn a_number_depends_on_the_mark() {
        for (cell, with_point, with_comma) in [
            ("0", Some("0"), Some("0")),
            (
                "-9223372036854775808",
                Some("-9223372036854775808"),
                Some("-9223372036854775808"),
            ),
            ("12.50", Some("12.50"), None),
            ("0,125", None, Some("0.125")),
            ("1,234", Some("1234"), Some("1.234")),
            ("1.234,5", None, Some("1234.5")),
            ("1'234.5", Some("1234.5"), None),
            ("1,5E-07", None, Some("1.5E-07")),
        ] {
            assert_eq!(Point.number(cell).as_deref(), with_point, "{cell}");
            assert_eq!(Comma.number(cell).as_deref(), with_comma, "{cell}");
        }
        for text in [
            "",
            "-",
            "01234",
            "+4930123",
            "12e45",
            "1e+",
            "1.2.3",
            "31.12.2026",
            "12,34,56",
            "1.",
            "٣",
        ] {
            assert_eq!(
                (Point.number(text), Comma.number(text)),
                (None, None),
                "{text}"
            );
        }
    }
}
