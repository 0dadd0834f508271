//! The names that rotation gives to files. Paths are text, with `/` between their parts.

use std::net::Ipv4Addr;

/// A rotation's number has at most this many digits.
const NUMBER_DIGITS_MAX: usize = 3;
/// A rotation's date has at least this many digits.
const DATE_DIGITS_MIN: usize = 6;
/// Seconds since 1970 have this many.
const TIMESTAMP_DIGITS_MIN: usize = 10;
const DATE_SEPARATORS: [char; 5] = ['.', '-', '_', ':', 'T'];

/// How a file is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    Gzip,
    Zstd,
    Unsupported,
}

/// The path without the extension of a compression, and that compression.
fn split_compression(path: &str) -> (&str, Option<Compression>) {
    match path.rsplit_once('.') {
        Some((plain, "gz")) => (plain, Some(Compression::Gzip)),
        Some((plain, "zst")) => (plain, Some(Compression::Zstd)),
        Some((plain, "xz" | "bz2" | "lz4" | "zip")) => (plain, Some(Compression::Unsupported)),
        _ => (path, None),
    }
}

pub fn compression(path: &str) -> Option<Compression> {
    split_compression(path).1
}

/// The path that a file had before it was compressed.
pub fn uncompressed(path: &str) -> &str {
    split_compression(path).0
}

/// The last part of a path.
pub fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// All but the last part of a path.
pub fn directory(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) => "/",
        Some((directory, _)) => directory,
        None => "",
    }
}

/// The path of a directory's entry. Relative paths begin in the directory `""`.
pub fn join(directory: &str, name: &str) -> String {
    match directory {
        "" | "/" => format!("{directory}{name}"),
        _ => format!("{directory}/{name}"),
    }
}

/// The paths from which this one could have been rotated, shortest first. All of `app.log.1`, `app.log.old`,
/// `app.log-20250131.gz`, `app.1.log`, `app-2025-01-31.log` and `app.log.gz` give `app.log`.
pub fn originals(path: &str) -> Vec<String> {
    let plain = uncompressed(path);
    let name_start = plain.len() - file_name(plain).len();
    let stems = |end: usize| {
        let starts = name_start + 1..end;
        starts.filter(move |&start| {
            let parts = plain[..end].split_at_checked(start);
            parts.is_some_and(|(stem, suffix)| is_rotation_suffix(stem, suffix))
        })
    };
    let mut found: Vec<String> = stems(plain.len()).map(|end| plain[..end].into()).collect();
    if let Some(dot) = plain.rfind('.').filter(|_| found.is_empty()) {
        found.extend(stems(dot).map(|end| format!("{}{}", &plain[..end], &plain[dot..])));
    }
    if plain != path {
        found.push(plain.into());
    }
    found
}

/// The name that all rotations of a file have in common.
pub fn series(path: &str) -> String {
    let shortest = originals(path).into_iter().next();
    shortest.unwrap_or_else(|| path.into())
}

/// Orders rotated files of the same age: a higher number is older, and so is an earlier date.
pub fn age_order(path: &str) -> (std::cmp::Reverse<u16>, &str) {
    let parts = file_name(path).rsplit('.');
    let mut numbers = parts.filter(|part| part.len() <= NUMBER_DIGITS_MAX);
    let number = numbers.find_map(|part| part.parse().ok());
    (std::cmp::Reverse(number.unwrap_or(0)), path)
}

fn is_rotation_suffix(stem: &str, suffix: &str) -> bool {
    match suffix.as_bytes() {
        b".old" => true,
        [b'.', number @ ..] if (1..=NUMBER_DIGITS_MAX).contains(&number.len()) => {
            number.iter().all(u8::is_ascii_digit)
        }
        [b'.' | b'-' | b'_', b'0'..=b'9', ..] => {
            let numbers = Vec::from_iter(suffix[1..].split(DATE_SEPARATORS));
            let digits = numbers.concat();
            let first_word = suffix[1..].split(['-', '_', ':']).next();
            digits.len() >= DATE_DIGITS_MIN
                && digits.bytes().all(|byte| byte.is_ascii_digit())
                && first_word.is_some_and(|word| word.parse::<Ipv4Addr>().is_err())
                && (stem.ends_with(".log") || begins_with_date(&numbers))
        }
        _ => false,
    }
}

/// Whether groups of digits begin with a date in any common order, a timestamp, or a counter with leading zeros.
fn begins_with_date(numbers: &[&str]) -> bool {
    let is_in =
        |text: &str, min: u16, max: u16| text.parse().is_ok_and(|it| (min..=max).contains(&it));
    let has_year = |text: &str| text.get(..4).is_some_and(|year| is_in(year, 1970, 2199));
    let has_day = |a, b, c| {
        [(a, b), (b, a), (b, c)]
            .iter()
            .any(|&(month, day)| is_in(month, 1, 12) && is_in(day, 1, 31))
    };
    match *numbers {
        [first, ..] if has_year(first) || first.len() >= TIMESTAMP_DIGITS_MIN => true,
        [first, ..] if first.len() >= DATE_DIGITS_MIN => {
            first.starts_with('0')
                || (first.len() % 2 == 0 && has_day(&first[..2], &first[2..4], &first[4..6]))
        }
        [month, year] => month.len() == 2 && year.len() == 4 && has_year(year),
        [a, b, c, ..] => ([a, b, c].map(str::len) == [2; 3] || has_year(c)) && has_day(a, b, c),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_common_rotators_lead_back_to_the_original() {
        for rotated in [
            "d/app.log.1",
            "d/app.log.12.gz",
            "d/app.log.old",
            "d/app.log.zst",
            "d/app.log-20250131",
            "d/app.log.2025-01-31_10-00-00.xz",
            "d/app.1.log",
            "d/app-31.01.2025.log",
            "d/app-1-31-2025.log",
            "d/app_250131.log",
            "d/app-01312025.log",
            "d/app-2025-01.log",
            "d/app.1738281600.log",
            "d/app-000017.log",
            "d/app.log.987654",
            "d/app-2025-01-31T10-00-00.000.log",
            "d/app.2025-01-31.0.log.gz",
        ] {
            assert_eq!(series(rotated), "d/app.log", "{rotated}");
        }
        assert!(originals("web-1.2025-01-31").contains(&"web-1".to_owned()));
    }

    #[test]
    fn addresses_versions_and_ids_are_not_dates() {
        for suffix in [
            "10.0.0.11",
            "10.10.10.11",
            "192.168.178.101",
            "10-0-0-11",
            "10.0.0.11-20250131",
            "10.12.11.10_8080",
            "1.22.333",
            "483920",
            "2-20250131",
        ] {
            assert_ne!(
                series(&format!("host-{suffix}.log")),
                "host.log",
                "{suffix}"
            );
        }
        assert_ne!(series("host.log.10.0.0.11"), "host.log");
    }

    #[test]
    fn other_names_are_not_rotations() {
        for name in [
            "worker-2.log",
            "access.8080",
            "d.1/log",
            "d/.1",
            "größe",
            "20250131",
        ] {
            assert_eq!(originals(name), [""; 0], "{name}");
        }
    }
}
