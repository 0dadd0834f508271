//! The client's side of TLS.

use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::stream::limited;
use super::trust::TrustedServers;
use super::version_1::{verify_tls12_signature, verify_tls13_signature};
use super::{Stream, TlsError, TlsFile, crypto_provider};

/// The authorities that a client trusts, and its own certificate if it has one. Clones are cheap.
#[derive(Clone)]
pub struct ClientTls(Arc<ClientConfig>);

impl ClientTls {
    /// Trusts the authorities in this file, and no others. A server's own certificate may be in it instead.
    pub fn trusting(ca_file: impl AsRef<Path>) -> Result<ClientTls, TlsError> {
        ClientTls::trusting_file(&TlsFile::read(ca_file)?)
    }

    /// Like [`ClientTls::trusting`], for a file that may need a password.
    pub fn trusting_file(ca_file: &TlsFile) -> Result<ClientTls, TlsError> {
        ClientTls::verifying(Arc::new(TrustedServers::new(ca_file)?))
    }

    /// Like [`ClientTls::trusting_file`], but the certificate may be for any host name.
    pub fn trusting_any_name(ca_file: &TlsFile) -> Result<ClientTls, TlsError> {
        ClientTls::verifying(Arc::new(TrustedServers::new(ca_file)?.with_any_name()))
    }

    /// TLS 1.2 or 1.3 with any server. This keeps out eavesdroppers, but not somebody who poses as the server.
    pub fn trusting_anyone() -> Result<ClientTls, TlsError> {
        let algorithms = crypto_provider().signature_verification_algorithms;
        ClientTls::verifying(Arc::new(AnyCertificate(algorithms)))
    }

    fn verifying(verifier: Arc<dyn ServerCertVerifier>) -> Result<ClientTls, TlsError> {
        let config = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_no_client_auth();
        Ok(ClientTls(Arc::new(config)))
    }

    /// Trusts the operating system's authorities.
    pub fn trusting_system() -> Result<ClientTls, TlsError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            let reason = "this system has no trusted CA certificates: specify a CA file";
            return Err(TlsError(reason.into()));
        }
        let config = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_no_client_auth();
        Ok(ClientTls(Arc::new(config)))
    }

    /// TLS 1.3 with any server. This is safe only if the server then proves itself with the
    /// [`channel_binding`](Stream::channel_binding).
    pub fn unverified() -> ClientTls {
        let provider = crypto_provider();
        let verifier = AnyCertificate(provider.signature_verification_algorithms);
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the provider supports TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        config.resumption = Resumption::disabled();
        ClientTls(Arc::new(config))
    }

    /// Presents this certificate to servers that ask for one. The two files may be the same.
    pub fn with_certificate(
        self,
        certificate_file: impl AsRef<Path>,
        key_file: impl AsRef<Path>,
    ) -> Result<ClientTls, TlsError> {
        self.with_certificate_files(&TlsFile::read(certificate_file)?, &TlsFile::read(key_file)?)
    }

    /// Like [`ClientTls::with_certificate`], for files that may need a password.
    ///
    /// ```no_run
    /// # use klamm_transport::{ClientTls, TlsError, TlsFile};
    /// let store = TlsFile::read("client.p12")?.with_password("secret");
    /// let tls = ClientTls::trusting("ca.crt")?.with_certificate_files(&store, &store)?;
    /// # Ok::<(), TlsError>(())
    /// ```
    pub fn with_certificate_files(
        self,
        certificate: &TlsFile,
        key: &TlsFile,
    ) -> Result<ClientTls, TlsError> {
        let pair = certificate.with_key(key)?;
        let mut config = Arc::unwrap_or_clone(self.0);
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(pair));
        config.resumption = Resumption::disabled();
        Ok(ClientTls(Arc::new(config)))
    }

    /// Performs the handshake with the server that has this name or IP address. The caller sets the timeout.
    pub async fn connect(&self, host: &str, socket: TcpStream) -> io::Result<Stream> {
        let connector = TlsConnector::from(self.0.clone());
        let socket = limited(socket, u64::MAX);
        let stream = connector.connect(server_name(host)?, socket).await?;
        Ok(Stream::Tls(Box::new(stream.into())))
    }

    /// A session before its handshake, for a blocking socket.
    pub fn session(&self, host: &str) -> io::Result<ClientConnection> {
        ClientConnection::new(self.0.clone(), server_name(host)?).map_err(io::Error::other)
    }
}

/// An IPv6 address may be in brackets.
fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(|_| {
        let reason = format!("{host:?} is not a valid TLS server name");
        io::Error::new(io::ErrorKind::InvalidInput, reason)
    })
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClientTls")
    }
}

/// Checks only that the server has the key of its certificate.
#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
