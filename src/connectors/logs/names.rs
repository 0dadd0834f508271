//! The names that rotation gives to files. Paths are text, with `/` between their parts.

/// A rotation's number has at most this many digits.
const NUMBER_DIGITS_MAX: usize = 3;
/// A rotation's date has at least this many digits.
const DATE_DIGITS_MIN: usize = 6;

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
        starts.filter(move |&start| is_rotation_suffix(&plain.as_bytes()[start..end]))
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

fn is_rotation_suffix(suffix: &[u8]) -> bool {
    let is_date = |text: &[u8]| {
        let is_spelled = |byte: &u8| byte.is_ascii_digit() || b".-_:T".contains(byte);
        text.iter().all(is_spelled)
            && text.iter().filter(|byte| byte.is_ascii_digit()).count() >= DATE_DIGITS_MIN
    };
    match suffix {
        b".old" => true,
        [b'.', number @ ..] if (1..=NUMBER_DIGITS_MAX).contains(&number.len()) => {
            number.iter().all(u8::is_ascii_digit)
        }
        [b'.' | b'-' | b'_', date @ ..] => {
            date[..].first().is_some_and(u8::is_ascii_digit) && is_date(date)
        }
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
            "d/app-2025-01-31T10-00-00.000.log",
            "d/app.2025-01-31.0.log.gz",
        ] {
            assert_eq!(series(rotated), "d/app.log", "{rotated}");
        }
        assert!(originals("web-1.2025-01-31").contains(&"web-1".to_owned()));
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
