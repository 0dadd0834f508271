//! What connectors that listen have in common: their address, and [`ListenerTls`] with its keys.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use klamm_connect::{ConfigError, Key, Sandbox, Settings};
use klamm_transport::{ServerTls, Stream, TlsFile, begins_with_tls};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub const CERTIFICATE: Key = Key::string(
    "ssl.certificate.location",
    "The file with the listener's certificate. It turns TLS on.",
);
pub const KEY: Key = Key::string(
    "ssl.key.location",
    "The file with the certificate's key, if that is another one.",
);
pub const KEY_PASSWORD: Key = Key::password(
    "ssl.key.password",
    "The password of an encrypted key or a PKCS#12 file.",
);
pub const AUTHORITIES: Key = Key::string(
    "ssl.ca.location",
    "If it is set, senders need a certificate from an authority in this file.",
);

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The value of the key `listen`, if the node allows it.
pub fn address(settings: &Settings, sandbox: &Sandbox) -> Result<SocketAddr, ConfigError> {
    let address = settings.text("listen").parse::<SocketAddr>().ok();
    let address = address.filter(|it| it.port() != 0).ok_or_else(|| {
        let message = "must be an IP address with a port, such as 127.0.0.1:8080 or [::1]:8080";
        ConfigError::new("listen", message)
    })?;
    (sandbox.check_listen(address)).map_err(|error| ConfigError::new("listen", error))?;
    Ok(address)
}

pub struct ListenerTls {
    server: ServerTls,
    requires_certificate: bool,
}

impl ListenerTls {
    /// Reads the files. `None` if the settings have no certificate.
    pub fn load(
        settings: &Settings,
        sandbox: &Sandbox,
    ) -> Result<Option<ListenerTls>, ConfigError> {
        let read = |key: Key| {
            let file = settings
                .get(key.name)
                .map(|path| sandbox.tls_file(path))
                .transpose();
            file.map_err(|error| ConfigError::new(key.name, error))
        };
        let unlock = |file: TlsFile| file.with_password(settings.text(KEY_PASSWORD.name));
        let key = read(if settings.get(KEY.name).is_some() {
            KEY
        } else {
            CERTIFICATE
        })?;
        let (certificate, key, authorities) = match (read(CERTIFICATE)?, key, read(AUTHORITIES)?) {
            (Some(certificate), Some(key), authorities) => {
                (unlock(certificate), unlock(key), authorities)
            }
            (_, None, None) => return Ok(None),
            _ => {
                return Err(ConfigError::new(
                    CERTIFICATE.name,
                    "this key is required for TLS",
                ));
            }
        };
        let requires_certificate = authorities.is_some();
        let server = ServerTls::from_files(certificate, key, authorities);
        Ok(Some(ListenerTls {
            server: server.map_err(|error| ConfigError::new(CERTIFICATE.name, error))?,
            requires_certificate,
        }))
    }

    /// Does the handshake, within a time limit.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Stream> {
        let handshake = async {
            match begins_with_tls(&socket).await? {
                true => {
                    self.server
                        .accept_asking(socket, self.requires_certificate)
                        .await
                }
                false => Err(io::Error::other("the sender doesn't use TLS")),
            }
        };
        let stream = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        match self.requires_certificate && stream.peer_expiry().is_none() {
            true => Err(io::Error::other("the sender has no certificate")),
            false => Ok(stream),
        }
    }
}
