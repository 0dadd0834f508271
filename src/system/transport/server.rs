//! The server's side of TLS, with a certificate that can be replaced while it runs.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use arc_swap::ArcSwap;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::certificate::{Validity, flaw, names};
use super::password::read_with;
use super::stream::limited;
use super::trust::TrustedClients;
use super::{ServerPasswords, Stream, TlsError, TlsFile, crypto_provider};

/// The most that a client may send in its handshake and a record that follows at once, which bounds the memory of an
/// unauthenticated connection. A record has up to 16 KiB, and three certificates with 4,096-bit keys about 5 KiB.
const HANDSHAKE_BYTES_MAX: u64 = 24 * 1024;

/// The files of a server.
#[derive(Clone, Debug)]
pub struct ServerFiles {
    /// Its certificate, followed by those of intermediate authorities.
    pub certificate: PathBuf,
    /// The certificate's key. It may be the same file.
    pub key: PathBuf,
    /// The authorities of client certificates, or the certificates themselves. Without any, clients aren't asked for one.
    pub client_authorities: Option<PathBuf>,
}

/// Accepts TLS 1.2 and 1.3. Sessions aren't resumed, so each connection is checked against the present files.
pub struct ServerTls {
    loaded: ArcSwap<Loaded>,
    passwords: ServerPasswords,
}

struct Loaded {
    config: Arc<ServerConfig>,
    /// The same, but it asks for client certificates if there are authorities for them.
    asking: Arc<ServerConfig>,
    certificate: CertificateDer<'static>,
    /// `None` for a certificate that was never in a file.
    contents: Option<Contents>,
}

#[derive(PartialEq)]
struct Contents {
    certificate: TlsFile,
    key: TlsFile,
    client_authorities: Option<TlsFile>,
}

impl Contents {
    fn read(files: &ServerFiles, passwords: &ServerPasswords) -> Result<Contents, TlsError> {
        let client_authorities = files.client_authorities.as_deref();
        let client_authorities =
            client_authorities.map(|it| read_with(it, &passwords.client_authorities));
        Ok(Contents {
            certificate: read_with(&files.certificate, &passwords.key)?,
            key: read_with(&files.key, &passwords.key)?,
            client_authorities: client_authorities.transpose()?,
        })
    }

    fn load(self) -> Result<Loaded, TlsError> {
        let pair = self.certificate.with_key(&self.key)?;
        let loaded = Loaded::new(pair, self.client_authorities.as_ref())?;
        Ok(Loaded {
            contents: Some(self),
            ..loaded
        })
    }
}

impl Loaded {
    fn new(pair: CertifiedKey, client_authorities: Option<&TlsFile>) -> Result<Loaded, TlsError> {
        let verifier = match client_authorities {
            None => WebPkiClientVerifier::no_client_auth(),
            Some(file) => Arc::new(TrustedClients::new(file)?),
        };
        let certificate = pair.end_entity_cert()?.clone().into_owned();
        let pair = Arc::new(SingleCertAndKey::from(pair));
        let config = |verifier| -> Result<_, TlsError> {
            let mut config = ServerConfig::builder_with_provider(crypto_provider())
                .with_safe_default_protocol_versions()?
                .with_client_cert_verifier(verifier)
                .with_cert_resolver(pair.clone());
            config.ignore_client_order = true;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
            Ok(Arc::new(config))
        };
        Ok(Loaded {
            config: config(WebPkiClientVerifier::no_client_auth())?,
            asking: config(verifier)?,
            certificate,
            contents: None,
        })
    }
}

impl ServerTls {
    /// Reads the files.
    pub fn load(files: &ServerFiles) -> Result<ServerTls, TlsError> {
        ServerTls::load_with(files, ServerPasswords::default())
    }

    /// The same for files with passwords.
    pub fn load_with(
        files: &ServerFiles,
        passwords: ServerPasswords,
    ) -> Result<ServerTls, TlsError> {
        let loaded = ArcSwap::from_pointee(Contents::read(files, &passwords)?.load()?);
        Ok(ServerTls { loaded, passwords })
    }

    /// A server with files that have been read already. See [`ServerFiles`] for their meaning.
    pub fn from_files(
        certificate: TlsFile,
        key: TlsFile,
        client_authorities: Option<TlsFile>,
    ) -> Result<ServerTls, TlsError> {
        let contents = Contents {
            certificate,
            key,
            client_authorities,
        };
        Ok(ServerTls {
            loaded: ArcSwap::from_pointee(contents.load()?),
            passwords: ServerPasswords::default(),
        })
    }

    /// A server with a new certificate that nobody can verify, for clients that recognise it in another way.
    #[cfg(feature = "issue")]
    pub fn self_signed() -> Result<ServerTls, TlsError> {
        let loaded = Loaded::new(super::issue::self_signed()?, None)?;
        Ok(ServerTls {
            loaded: ArcSwap::from_pointee(loaded),
            passwords: ServerPasswords::default(),
        })
    }

    /// Reads the files again, and returns whether they have changed. Only new connections use them. After an error the
    /// previous ones stay in use. That includes a certificate with a [`flaw`](Self::flaw), unless the previous one has
    /// one too.
    pub fn reload(&self, files: &ServerFiles, hosts: &[String]) -> Result<bool, TlsError> {
        let contents = Contents::read(files, &self.passwords)?;
        if self.loaded.load().contents.as_ref() == Some(&contents) {
            return Ok(false);
        }
        let loaded = contents.load()?;
        if let (Some(flaw), None) = (flaw(&loaded.certificate, hosts), self.flaw(hosts)) {
            return Err(TlsError::in_file(&files.certificate, flaw));
        }
        self.loaded.store(Arc::new(loaded));
        Ok(true)
    }

    /// Why clients that connect to these hosts would refuse the certificate: its time, or its names.
    pub fn flaw(&self, hosts: &[String]) -> Option<String> {
        flaw(&self.loaded.load().certificate, hosts)
    }

    /// The host names and IP addresses in the certificate.
    pub fn names(&self) -> Vec<String> {
        names(&self.loaded.load().certificate).unwrap_or_default()
    }

    /// When the certificate expires.
    pub fn expiry(&self) -> Option<SystemTime> {
        Validity::of(&self.loaded.load().certificate).map(|validity| validity.end)
    }

    /// Does the handshake. The caller limits its time.
    pub async fn accept(&self, socket: TcpStream) -> io::Result<Stream> {
        self.accept_asking(socket, false).await
    }

    /// The same. If `for_certificate`, the client may show one, which must then be valid.
    pub async fn accept_asking(
        &self,
        socket: TcpStream,
        for_certificate: bool,
    ) -> io::Result<Stream> {
        let acceptor = TlsAcceptor::from(match for_certificate {
            true => self.loaded.load().asking.clone(),
            false => self.loaded.load().config.clone(),
        });
        let handshake = acceptor.accept(limited(socket, HANDSHAKE_BYTES_MAX));
        // rustls takes the limit for the end of the stream, also if it has read on into the first data.
        let mut stream = match handshake.into_fallible().await {
            Ok(stream) if stream.get_ref().0.reader().limit() > 0 => stream,
            Err((error, socket)) if socket.reader().limit() > 0 => return Err(error),
            _ => {
                let reason = format!("the client has sent more than {HANDSHAKE_BYTES_MAX} bytes");
                return Err(io::Error::other(reason));
            }
        };
        stream.get_mut().0.reader_mut().set_limit(u64::MAX);
        Ok(Stream::Tls(Box::new(stream.into())))
    }
}

impl fmt::Debug for ServerTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServerTls")
    }
}
