//! Warnings about clients' errors, limited to one a minute for each address, so that no client can fill the log.

use std::collections::HashMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::reader::{TOKEN_FRAME_BYTES_MAX, UNAUTHENTICATED_FRAME_BYTES_MAX};
use klamm_model::lock;
use klamm_protocol::FrameError;

const INTERVAL: Duration = Duration::from_secs(60);
/// The maximum number of addresses with a warning in the last minute. There are no warnings about others.
const ADDRESSES_MAX: usize = 1_000;

/// The time of the last warning about each address.
#[derive(Default)]
pub struct Warnings(Mutex<HashMap<IpAddr, Instant>>);

impl Warnings {
    /// Logs a warning, or a debug message if there was a warning about this address in the last minute.
    pub fn log(&self, client: SocketAddr, message: impl fmt::Display) {
        let level = match self.is_due(client.ip(), Instant::now()) {
            true => log::Level::Warn,
            false => log::Level::Debug,
        };
        log::log!(level, "{client}: {message}");
    }

    /// The same for the reason why a connection is closed.
    pub fn closed(&self, client: SocketAddr, reason: impl fmt::Display) {
        self.log(client, format_args!("the connection is closed: {reason}"));
    }

    fn is_due(&self, address: IpAddr, now: Instant) -> bool {
        let mut warned = lock(&self.0);
        let is_recent = |at: &Instant| now.duration_since(*at) < INTERVAL;
        if warned.get(&address).is_some_and(is_recent) {
            return false;
        }
        if warned.len() >= ADDRESSES_MAX {
            warned.retain(|_, at| is_recent(at));
        }
        let is_due = warned.len() < ADDRESSES_MAX;
        if is_due {
            warned.insert(address, now);
        }
        is_due
    }
}

/// Explains an invalid frame, with the setting that concerns it. `frame_bytes_max` is the listener's limit.
pub fn explain(error: &FrameError, listener: &str, frame_bytes_max: usize) -> String {
    match *error {
        FrameError::TooLarge { length, bytes_max } if bytes_max < frame_bytes_max => {
            let before = match bytes_max {
                UNAUTHENTICATED_FRAME_BYTES_MAX | TOKEN_FRAME_BYTES_MAX => "the login",
                _ => "ApiVersions",
            };
            format!(
                "a request has {length} bytes, but before {before} at most {bytes_max} are allowed"
            )
        }
        FrameError::TooLarge { length, bytes_max } => {
            format!(
                "a request has {length} bytes, but listeners.{listener}.frame_bytes_max is {bytes_max}"
            )
        }
        FrameError::Foreign("TLS") => format!("{error}: listeners.{listener}.tls is \"off\""),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_limited_for_each_address_and_in_total() {
        let warnings = Warnings::default();
        let start = Instant::now();
        let address = |n: usize| IpAddr::from((n as u128).to_be_bytes());
        assert!(warnings.is_due(address(0), start));
        assert!(!warnings.is_due(address(0), start + INTERVAL / 2));
        assert!(warnings.is_due(address(0), start + INTERVAL));
        let later = start + 2 * INTERVAL;
        let due = (0..2 * ADDRESSES_MAX).filter(|n| warnings.is_due(address(*n), later));
        assert_eq!(due.count(), ADDRESSES_MAX);
    }
}
