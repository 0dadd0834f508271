//! Lists, addresses and excerpts as text.

use std::fmt::Display;

/// The items with a separator between them.
pub fn join(items: impl IntoIterator<Item: Display>, separator: &str) -> String {
    Vec::from_iter(items.into_iter().map(|it| it.to_string())).join(separator)
}

/// `host:port`, with an IPv6 address in brackets.
pub fn host_port(host: &str, port: impl Display) -> String {
    match host.contains(':') {
        true => format!("[{host}]:{port}"),
        false => format!("{host}:{port}"),
    }
}

/// As many whole characters from the beginning as fit in `bytes_max`.
pub fn truncated(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
