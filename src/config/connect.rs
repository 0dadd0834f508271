//! `[connect]`: whether this node runs connectors, and what they may touch.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::checks::{key, require};
use super::{Config, ConfigError};

/// A slower source would keep its transactions open for too long.
const PACED_BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

section! {
    /// `[connect]`: connectors, and Kafka Connect's REST API on the HTTP listener.
    Connect {
        /// Whether this node runs tasks and serves the REST API.
        enabled: bool = true,
        /// Whether callers without a login may use the REST API, even if [`Config::admits_anonymous_to_connect`] wouldn't
        /// let them by default.
        allow_anonymous: bool = false,
        /// Directories that connectors may read, besides `files` in the data directory.
        read_directories: List = List::default(),
        /// Directories that they may also write.
        write_directories: List = List::default(),
        /// The addresses that they may listen on.
        listen: List = List::from("127.0.0.0/8, ::1".to_owned()),
        /// The hosts that they may connect to.
        hosts: List = List::from("*".to_owned()),
        /// The buckets in which S3 sinks may use the credentials of `[remote]`.
        s3_buckets: List = List::default(),
        /// Directories for `${file:…}` and `${directory:…}`, besides `secrets` in the data directory.
        secret_directories: List = List::default(),
        /// Environment variables for `${env:…}`. A name that ends with `*` is a prefix.
        secret_variables: List = List::default(),
        /// The converters of connectors that name none, and their keys, each as `KEY=VALUE`.
        defaults: List = List::default(),
        /// How fast a source or a file sink may write while other topics of its node are being written. 0 sets no limit.
        paced_bytes_per_second: u64 = 16 * 1024 * 1024,
    }
}

/// Items, separated by commas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct List(pub Vec<String>);

impl From<String> for List {
    fn from(text: String) -> List {
        let items = text.split(',').map(str::trim).filter(|it| !it.is_empty());
        List(items.map(str::to_owned).collect())
    }
}

impl From<List> for String {
    fn from(list: List) -> String {
        list.0.join(", ")
    }
}

impl Connect {
    /// Replaces the values in `defaults` whose keys suggest a secret, so that the config can be shown.
    pub fn hide_secrets(&mut self) {
        const SECRETS: [&str; 4] = ["password", "secret", "token", "user.info"];
        for entry in &mut self.defaults.0 {
            let key = entry.split('=').next().unwrap_or_default();
            if SECRETS.iter().any(|it| key.to_lowercase().contains(it)) {
                *entry = format!("{key}=hidden");
            }
        }
    }

    /// The keys and values of `defaults`.
    pub fn default_entries(&self) -> impl Iterator<Item = (String, String)> + '_ {
        let entries = self.defaults.0.iter().filter_map(|it| it.split_once('='));
        entries.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned()))
    }

    /// Each allowed directory, with its key.
    pub fn directories(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let lists = [
            ("connect.read_directories", &self.read_directories),
            ("connect.write_directories", &self.write_directories),
            ("connect.secret_directories", &self.secret_directories),
        ];
        let lists = lists.into_iter();
        lists.flat_map(|(key, list)| list.0.iter().map(move |it| (key, Path::new(it))))
    }
}

impl Config {
    /// Whether callers without a login may use connectors. By default they may only if the HTTP listener is on loopback
    /// and a listener for clients admits them too. A port that was opened for the metrics then gives nobody more.
    pub fn admits_anonymous_to_connect(&self) -> bool {
        self.connect.allow_anonymous || self.is_open_to_this_machine()
    }
}

pub(super) fn validate(connect: &Connect) -> Result<(), ConfigError> {
    key!(connect.paced_bytes_per_second).require(
        |rate| rate == 0 || rate >= PACED_BYTES_PER_SECOND_MIN,
        format!("must be 0 or at least {PACED_BYTES_PER_SECOND_MIN}"),
    )?;
    let has_values = connect.default_entries().count() == connect.defaults.0.len();
    require(
        has_values,
        "connect.defaults",
        "must be KEY=VALUE, separated by commas",
    )?;
    connect.directories().try_for_each(|(key, directory)| {
        let reason = format!("must list absolute paths, but has {directory:?}");
        require(directory.is_absolute(), key, reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anonymous_callers_get_no_access_that_they_lacked() {
        let open_port = "listeners.http = { bind = '0.0.0.0:8081', authentication = 'none' }";
        let logins = "listeners.native.authentication = 'scram'\nlisteners.kafka.enabled = false";
        let admits = |text: &str| {
            Config::parse(Some(text), [])
                .unwrap()
                .admits_anonymous_to_connect()
        };
        assert!(admits(""));
        for text in [open_port, logins] {
            assert!(!admits(text), "{text}");
            assert!(admits(&format!("{text}\nconnect.allow_anonymous = true")));
        }
    }
}
