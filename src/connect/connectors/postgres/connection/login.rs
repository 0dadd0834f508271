//! Opens a session: the socket, TLS and the password.

use std::io;
use std::str::FromStr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use klamm_connect::{Error, Result, Sandbox};
use klamm_transport::{ClientTls, Stream, explain};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;
use rustix::net::sockopt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::wire::{Wire, tag};
use super::{Connection, Reader, SqlError};

/// How long a login may take in all.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may take while a config is validated, for which the runtime allows 20 s.
pub const VALIDATION_LOGIN_TIMEOUT: Duration = Duration::from_secs(5);
/// A host that answers none of this many TCP probes at this interval is gone.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
const PROBES: u32 = 3;
/// `pg_hba.conf` has no entry for this kind of connection.
const INVALID_AUTHORIZATION: &str = "28000";

/// Poolers such as PgBouncer accept these too.
const SESSION: [(&str, &str); 4] = [
    ("application_name", "Klamm"),
    ("client_encoding", "UTF8"),
    ("DateStyle", "ISO"),
    ("TimeZone", "UTC"),
];

const NO_PASSWORD: &str = "the server asks for a password, but none is set";
const WRONG_PASSWORD: &str = "(SQLSTATE 28P01)";

/// Whether a login has failed because the password is wrong or missing.
pub fn is_about_password(error: &Error) -> bool {
    let message = error.to_string();
    message.contains(NO_PASSWORD) || message.contains(WRONG_PASSWORD)
}

/// A database, and how to log in to it. It has no `Debug`, since it holds passwords.
#[derive(Clone)]
pub struct Endpoint {
    /// A name or an IP address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// The database's name.
    pub database: String,
    /// The role to log in as.
    pub user: String,
    /// For servers that ask for one.
    pub password: Option<String>,
    /// Whether and how to encrypt.
    pub tls: Tls,
    /// How long the server may be silent while an answer is due. A host that is gone is noticed sooner.
    pub timeout: Duration,
}

/// The settings of TLS. The files are in the sandbox's directories.
#[derive(Clone, Default)]
pub struct Tls {
    /// `sslmode`.
    pub mode: SslMode,
    /// `sslrootcert`: the trusted authorities. Without it, `verify-full` trusts the system's.
    pub root_certificate: Option<String>,
    /// `sslcert`: the client's certificate, unless it is in the file of the key.
    pub certificate: Option<String>,
    /// `sslkey`: the key of the client's certificate.
    pub key: Option<String>,
    /// `sslpassword`: the password of the key.
    pub key_password: Option<String>,
}

/// libpq's `sslmode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SslMode {
    /// No TLS.
    Disable,
    /// TLS if the server insists.
    Allow,
    /// TLS if the server offers it.
    #[default]
    Prefer,
    /// TLS. The certificate is checked only if there is a root certificate.
    Require,
    /// TLS with a certificate of a trusted authority.
    VerifyCa,
    /// TLS with a certificate of a trusted authority for the host's name.
    VerifyFull,
}

impl SslMode {
    /// The names of the modes, in the order of the variants.
    pub const NAMES: &[&str] = &[
        "disable",
        "allow",
        "prefer",
        "require",
        "verify-ca",
        "verify-full",
    ];
}

impl FromStr for SslMode {
    type Err = String;

    fn from_str(name: &str) -> Result<SslMode, String> {
        use SslMode::*;
        let index = SslMode::NAMES
            .iter()
            .position(|it| it.eq_ignore_ascii_case(name));
        let mode =
            index.map(|index| [Disable, Allow, Prefer, Require, VerifyCa, VerifyFull][index]);
        mode.ok_or_else(|| format!("sslmode must be one of: {}", SslMode::NAMES.join(", ")))
    }
}

impl Tls {
    fn client(&self, sandbox: &Sandbox) -> Result<ClientTls> {
        let read =
            |path: &Option<String>| path.as_ref().map(|path| sandbox.tls_file(path)).transpose();
        let client = match (self.mode, read(&self.root_certificate)?) {
            (SslMode::VerifyFull, Some(roots)) => ClientTls::trusting_file(&roots),
            (SslMode::VerifyFull, None) => ClientTls::trusting_system(),
            (SslMode::VerifyCa | SslMode::Require, Some(roots)) => {
                ClientTls::trusting_any_name(&roots)
            }
            (SslMode::VerifyCa, None) => {
                return Err(Error::fatal("sslmode verify-ca needs sslrootcert"));
            }
            _ => ClientTls::trusting_anyone(),
        };
        let client = client.map_err(Error::fatal)?;
        let certificate = read(&self.certificate)?;
        let key = match (read(&self.key)?, &self.key_password) {
            (Some(key), Some(password)) => key.with_password(password),
            (Some(key), None) => key,
            (None, _) if certificate.is_some() => return Err(Error::fatal("sslcert needs sslkey")),
            (None, _) => return Ok(client),
        };
        client
            .with_certificate_files(certificate.as_ref().unwrap_or(&key), &key)
            .map_err(Error::fatal)
    }
}

/// Why an attempt has failed.
enum Failure {
    /// The opposite choice about TLS may succeed.
    Encryption(Error),
    Other(Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Other(error)
    }
}

impl From<SqlError> for Failure {
    fn from(error: SqlError) -> Failure {
        match error.state == INVALID_AUTHORIZATION {
            true => Failure::Encryption(error.into()),
            false => Failure::Other(error.into()),
        }
    }
}

pub async fn open(
    endpoint: &Endpoint,
    sandbox: &Sandbox,
    parameters: &[(&str, &str)],
) -> Result<Connection> {
    let (first, second) = match endpoint.tls.mode {
        SslMode::Disable => (None, None),
        SslMode::Allow => (None, Some(Some(endpoint.tls.client(sandbox)?))),
        SslMode::Prefer => (Some(endpoint.tls.client(sandbox)?), Some(None)),
        _ => (Some(endpoint.tls.client(sandbox)?), None),
    };
    let attempts = async {
        match (attempt(endpoint, sandbox, first, parameters).await, second) {
            (Err(Failure::Encryption(error)), Some(second)) => {
                let drops_tls = second.is_none();
                match attempt(endpoint, sandbox, second, parameters).await {
                    Ok(connection) => Ok(Connection {
                        tls_failure: drops_tls.then_some(error),
                        ..connection
                    }),
                    Err(Failure::Encryption(_)) => Err(error),
                    Err(Failure::Other(error)) => Err(error),
                }
            }
            (outcome, _) => {
                outcome.map_err(|(Failure::Encryption(error) | Failure::Other(error))| error)
            }
        }
    };
    let limit = LOGIN_TIMEOUT.min(endpoint.timeout);
    let silent = |_| {
        Error::retriable(format!(
            "{}:{} hasn't answered for {limit:?}",
            endpoint.host, endpoint.port
        ))
    };
    timeout(limit, attempts).await.map_err(silent)?
}

async fn attempt(
    endpoint: &Endpoint,
    sandbox: &Sandbox,
    tls: Option<ClientTls>,
    parameters: &[(&str, &str)],
) -> Result<Connection, Failure> {
    let socket = sandbox.connect(&endpoint.host, endpoint.port).await?;
    probe_when_idle(&socket).map_err(Error::retriable)?;
    let stream = match tls {
        Some(tls) => encrypt(socket, endpoint, &tls).await?,
        None => Stream::Plain(socket),
    };
    let mut wire = Wire::new(stream, endpoint.timeout);
    let login = [
        ("user", endpoint.user.as_str()),
        ("database", &endpoint.database),
    ];
    let parameters = login.iter().chain(&SESSION).chain(parameters).copied();
    frontend::startup_message(parameters, wire.outgoing()).map_err(SqlError::unsendable)?;
    let (mut scram, mut version) = (None, 0);
    loop {
        match wire.receive().await? {
            (tag::AUTHENTICATION, body) => {
                authenticate(endpoint, body, &mut scram, wire.outgoing())?
            }
            (tag::PARAMETER_STATUS, body) => version = major_version(body).unwrap_or(version),
            (tag::ERROR, body) => return Err(SqlError::parse(body).into()),
            (tag::READY, _) if scram.is_none() => {
                return Ok(Connection {
                    wire,
                    version,
                    tls_failure: None,
                });
            }
            _ => {}
        }
    }
}

fn probe_when_idle(socket: &TcpStream) -> io::Result<()> {
    sockopt::set_socket_keepalive(socket, true)?;
    sockopt::set_tcp_keepidle(socket, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepintvl(socket, PROBE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(socket, PROBES)?;
    // No probes are sent while data is unacknowledged.
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(socket, (PROBE_INTERVAL * (PROBES + 1)).as_millis() as u32)?;
    Ok(())
}

async fn encrypt(
    mut socket: TcpStream,
    endpoint: &Endpoint,
    tls: &ClientTls,
) -> Result<Stream, Failure> {
    let lost = |error| {
        Error::retriable(format!(
            "can't connect to {}:{}: {error}",
            endpoint.host, endpoint.port
        ))
    };
    let mut request = BytesMut::new();
    frontend::ssl_request(&mut request);
    socket.write_all(&request).await.map_err(lost)?;
    match socket.read_u8().await.map_err(lost)? {
        b'S' => tls
            .connect(&endpoint.host, socket)
            .await
            .map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData | io::ErrorKind::InvalidInput => {
                    Failure::Encryption(Error::fatal(format!(
                        "TLS with {} has failed: {}",
                        endpoint.host,
                        explain(&error)
                    )))
                }
                _ => lost(error).into(),
            }),
        b'N' if matches!(endpoint.tls.mode, SslMode::Allow | SslMode::Prefer) => {
            Ok(Stream::Plain(socket))
        }
        b'N' => Err(Error::fatal("the server doesn't offer TLS, which sslmode requires").into()),
        // The server couldn't start a process. Its message isn't authenticated, so it isn't shown.
        tag::ERROR => Err(lost(io::ErrorKind::ConnectionRefused.into()).into()),
        _ => Err(
            SqlError::malformed("something that isn't PostgreSQL's protocol; check the port")
                .into(),
        ),
    }
}

/// Answers one request of the server. `scram` is an exchange that the server has yet to finish.
fn authenticate(
    endpoint: &Endpoint,
    body: Bytes,
    scram: &mut Option<ScramSha256>,
    out: &mut BytesMut,
) -> Result<()> {
    const OK: u32 = 0;
    const CLEARTEXT: u32 = 3;
    const MD5: u32 = 5;
    const SASL: u32 = 10;
    const SASL_CONTINUE: u32 = 11;
    const SASL_FINAL: u32 = 12;

    let password = || {
        let password = endpoint.password.as_deref().map(str::as_bytes);
        password.ok_or_else(|| Error::fatal(NO_PASSWORD))
    };
    let mut reader = Reader::new(body.clone());
    let answered = match (reader.u32()?, scram.take()) {
        (OK, None) => Ok(()),
        (CLEARTEXT, None) => frontend::password_message(password()?, out),
        (MD5, None) => {
            let hash = md5_hash(
                endpoint.user.as_bytes(),
                password()?,
                reader.u32()?.to_be_bytes(),
            );
            frontend::password_message(hash.as_bytes(), out)
        }
        (SASL, None) => {
            let exchange =
                scram.insert(ScramSha256::new(password()?, ChannelBinding::unsupported()));
            frontend::sasl_initial_response(SCRAM_SHA_256, exchange.message(), out)
        }
        (SASL_CONTINUE, Some(exchange)) => {
            let exchange = scram.insert(exchange);
            (exchange.update(&body[4..]))
                .and_then(|()| frontend::sasl_response(exchange.message(), out))
        }
        (SASL_FINAL, Some(mut exchange)) => exchange.finish(&body[4..]),
        (_, Some(_)) => Err(io::Error::other(
            "the server hasn't proved that it knows the password",
        )),
        (_, None) => Err(io::Error::other(
            "the server asks for a method other than scram-sha-256, md5, password or cert",
        )),
    };
    answered.map_err(|error| Error::fatal(format!("can't log in to PostgreSQL: {error}")))
}

/// From a ParameterStatus with a value such as `15.8 (Debian)` or `19beta1`.
fn major_version(body: Bytes) -> Option<u32> {
    let mut reader = Reader::new(body);
    reader
        .string()
        .ok()
        .filter(|name| name == "server_version")?;
    reader
        .string()
        .ok()?
        .split(|it: char| !it.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}
