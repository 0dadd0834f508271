//! The source and the sink with real sockets on loopback.

mod options;
pub(crate) mod sink;
mod source;

use std::path::Path;
use std::time::Duration;

use klamm_connect::{AddressRules, Config, Connector, Directories, Sandbox, Settings};
use klamm_transport::Authority;

/// From lines of `key=value`.
fn config(text: &str) -> Config {
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    pairs
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

pub(super) fn settings(connector: &Connector, text: &str) -> Settings {
    connector.plugin.settings(&config(text)).unwrap()
}

fn sandbox(files: &Path) -> Sandbox {
    Sandbox::new(Directories::new(files)).dialing(AddressRules::loopback())
}

/// A folder with `ca.pem`, and `server.pem` and `client.pem` with their keys.
fn certificates() -> tempfile::TempDir {
    let (folder, lifetime) = (tempfile::tempdir().unwrap(), Duration::from_secs(3600));
    let (authority, own) = Authority::create(lifetime).unwrap();
    let server = authority.server(&["127.0.0.1".into()], lifetime).unwrap();
    let client = authority.client("sink", lifetime).unwrap();
    let files = [
        ("ca.pem", own.certificate),
        ("server.pem", server.certificate + &server.key),
        ("client.pem", client.certificate + &client.key),
    ];
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

async fn assert_refused(connector: &Connector, keys: &str, beginning: &str) {
    let errors = connector
        .validate(&settings(connector, keys), &sandbox(Path::new("files")))
        .await;
    let message = errors.first().map(ToString::to_string).unwrap_or_default();
    assert!(
        message.starts_with(beginning) && !message.contains("s3cret"),
        "{keys}: {message}"
    );
}
