//! Resolves the addresses that schemas give themselves and each other, as RFC 3986 says in its section 5.2.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

/// An address without its fragment.
struct Uri<'a> {
    /// With its colon.
    scheme: &'a str,
    /// With its slashes.
    authority: &'a str,
    path: &'a str,
    /// With its question mark.
    query: &'a str,
}

impl<'a> Uri<'a> {
    fn of(text: &'a str) -> Uri<'a> {
        let (text, query) = text.split_at(text.find('?').unwrap_or(text.len()));
        let (scheme, text) = match text.find([':', '/']) {
            Some(end) if text.as_bytes()[end] == b':' && is_scheme(&text[..end]) => {
                text.split_at(end + 1)
            }
            _ => ("", text),
        };
        let (authority, path) = match text.strip_prefix("//") {
            Some(rest) => text.split_at(2 + rest.find('/').unwrap_or(rest.len())),
            None => ("", text),
        };
        Uri {
            scheme,
            authority,
            path,
            query,
        }
    }
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|sign: char| sign.is_ascii_alphabetic())
        && text
            .bytes()
            .all(|sign| sign.is_ascii_alphanumeric() || b"+-.".contains(&sign))
}

/// Whether an address without a fragment leads to another computer, wherever the schema is.
pub(super) fn is_remote(address: &str) -> bool {
    let address = Uri::of(address);
    !address.scheme.is_empty() && !address.authority.is_empty()
}

/// The part before `#`, and the part after it.
pub(super) fn split_fragment(text: &str) -> (&str, &str) {
    text.split_once('#').unwrap_or((text, ""))
}

/// The address that `reference` means in a schema at `base`. Neither has a fragment, and `base` may be empty or relative.
pub(super) fn resolve(base: &str, reference: &str) -> String {
    let target = Uri::of(reference);
    let base = Uri::of(base);
    let path = remove_dots(target.path);
    if !target.scheme.is_empty() {
        [target.scheme, target.authority, &path, target.query].concat()
    } else if !target.authority.is_empty() {
        [base.scheme, target.authority, &path, target.query].concat()
    } else if target.path.starts_with('/') {
        [base.scheme, base.authority, &path, target.query].concat()
    } else if reference.is_empty() {
        [base.scheme, base.authority, base.path, base.query].concat()
    } else if target.path.is_empty() {
        [base.scheme, base.authority, base.path, target.query].concat()
    } else {
        let folder = match base.path.rfind('/') {
            Some(end) => &base.path[..=end],
            None if !base.authority.is_empty() => "/",
            None => "",
        };
        let path = remove_dots(&format!("{folder}{}", target.path));
        [base.scheme, base.authority, &path, target.query].concat()
    }
}

/// Takes the steps `.` and `..` out of a path.
fn remove_dots(path: &str) -> String {
    if !path.split('/').any(|step| step == "." || step == "..") {
        return path.to_owned();
    }
    let (root, path) = match path.strip_prefix('/') {
        Some(rest) => ("/", rest),
        None => ("", path),
    };
    let mut steps = Vec::new();
    let mut ends_in_folder = false;
    for step in path.split('/') {
        ends_in_folder = step == "." || step == "..";
        match step {
            "." => {}
            ".." => {
                steps.pop();
            }
            step => steps.push(step),
        }
    }
    if ends_in_folder && !steps.is_empty() {
        steps.push("");
    }
    format!("{root}{}", steps.join("/"))
}

/// Replaces `%20` and its like. `None` if the result isn't UTF-8.
pub(super) fn decode(text: &str) -> Option<Cow<'_, str>> {
    percent_decode_str(text).decode_utf8().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_resolve_against_a_base() {
        for (base, reference, expected) in [
            ("http://a/b/c/d?q", "g", "http://a/b/c/g"),
            ("http://a/b/c/d?q", "./g/", "http://a/b/c/g/"),
            ("http://a/b/c/d?q", "/g", "http://a/g"),
            ("http://a/b/c/d?q", "//g", "http://g"),
            ("http://a/b/c/d?q", "?y", "http://a/b/c/d?y"),
            ("http://a/b/c/d?q", "", "http://a/b/c/d?q"),
            ("http://a/b/c/d?q", "../../../g", "http://a/g"),
            ("http://a/b/c/d?q", "..", "http://a/b/"),
            ("http://a", "g", "http://a/g"),
            ("http://a/b", "urn:x:y", "urn:x:y"),
            ("", "./g.json", "g.json"),
            ("dir/a.json", "b.json", "dir/b.json"),
        ] {
            assert_eq!(resolve(base, reference), expected, "{base} {reference}");
        }
    }

    #[test]
    fn percent_signs_are_decoded() {
        assert_eq!(decode("a%20b%25%zz%C3%BC").as_deref(), Some("a b%%zzü"));
        assert_eq!(decode("%ff"), None);
    }
}
