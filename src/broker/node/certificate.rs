//! Keeps the listeners' certificate up to date with its files, and warns before it expires.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::signal::unix::{SignalKind, signal};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::NodeError;
use klamm_actors::service::{OnFailure, Services};
use klamm_config::{Config, Listener, Secret, TlsMode};
use klamm_transport::{Password, ServerFiles, ServerPasswords, ServerTls};

const CHECK_INTERVAL: Duration = Duration::from_secs(10);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// There is a warning each time that fewer days than these are left.
const WARNING_DAYS: [u32; 3] = [1, 7, 30];

/// Loads the certificate, if a listener uses it, and starts the service that follows its files.
pub fn start(config: &Config, services: &Services) -> Result<Option<Arc<ServerTls>>, NodeError> {
    let Some(watcher) = load(config)? else {
        return Ok(None);
    };
    let server = watcher.server.clone();
    services.start("certificate", OnFailure::Restart, move || {
        watcher.clone().run()
    });
    Ok(Some(server))
}

/// Loads the certificate, if a listener uses it, and warns of its flaws.
pub fn check(config: &Config) -> Result<(), NodeError> {
    load(config)?.iter_mut().for_each(Watcher::warn);
    Ok(())
}

fn load(config: &Config) -> Result<Option<Watcher>, NodeError> {
    let tls = config.tls.clone();
    let Some(certificate) = tls.certificate_file.filter(|_| config.has_tls_listener()) else {
        return Ok(None);
    };
    let files = ServerFiles {
        key: tls.key_file.unwrap_or_else(|| certificate.clone()),
        certificate,
        client_authorities: tls.ca_file,
    };
    let passwords = ServerPasswords {
        key: password(tls.key_password, tls.key_password_file),
        client_authorities: password(tls.ca_password, tls.ca_password_file),
    };
    Ok(Some(Watcher {
        server: Arc::new(ServerTls::load_with(&files, passwords)?),
        files,
        hosts: advertised_hosts(config),
        last_error: None,
        last_warning: None,
    }))
}

fn password(text: Option<Secret>, file: Option<PathBuf>) -> Option<Password> {
    let text = text.map(|it| String::from_utf8_lossy(it.as_bytes()).into_owned());
    text.map(Password::Text).or(file.map(Password::File))
}

/// The hosts to which clients with TLS connect.
fn advertised_hosts(config: &Config) -> Vec<String> {
    let listeners = config.listeners.for_clients().map(|(_, it)| it);
    let with_tls = listeners.filter(|it| it.tls != TlsMode::Off);
    with_tls.map(Listener::advertised_host).collect()
}

#[derive(Clone)]
struct Watcher {
    server: Arc<ServerTls>,
    files: ServerFiles,
    hosts: Vec<String>,
    /// Each is logged once.
    last_error: Option<String>,
    last_warning: Option<String>,
}

impl Watcher {
    async fn run(mut self) -> Result<(), Box<dyn Error>> {
        let mut hangup = signal(SignalKind::hangup())?;
        loop {
            self.warn();
            let _ = timeout(CHECK_INTERVAL, hangup.recv()).await;
            self = spawn_blocking(|| self.reload()).await?;
        }
    }

    fn reload(mut self) -> Watcher {
        let reloaded = self.server.reload(&self.files, &self.hosts);
        let error = reloaded.as_ref().err().map(ToString::to_string);
        if reloaded == Ok(true) {
            log::info!("the files in [tls] have changed, and new connections use them");
        } else if let Some(error) = error.as_ref().filter(|_| error != self.last_error) {
            log::error!(
                "the files in [tls] have changed, but the previous ones stay in use: {error}"
            );
        }
        self.last_error = error;
        self
    }

    fn warn(&mut self) {
        let warning = self.server.flaw(&self.hosts).or_else(|| {
            let left = self
                .server
                .expiry()?
                .duration_since(SystemTime::now())
                .ok()?;
            let days = WARNING_DAYS.into_iter().find(|days| left < *days * DAY)?;
            Some(match days {
                1 => "the certificate expires within a day".into(),
                days => format!("the certificate expires within {days} days"),
            })
        });
        if let Some(warning) = warning.as_ref().filter(|_| warning != self.last_warning) {
            log::warn!("{warning}: replace {}", self.files.certificate.display());
        }
        self.last_warning = warning;
    }
}
