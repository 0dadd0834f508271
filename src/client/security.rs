//! How a client encrypts its connections, and who it logs in as.

use std::path::Path;

use crate::{ClientError, token_file};
use klamm_protocol::sasl::Credentials;
use klamm_protocol::sasl::node::NodeKey;
use klamm_transport::ClientTls;

/// TLS and credentials for [`Client::connect_with`](crate::Client::connect_with). By default there are none.
///
/// ```no_run
/// # mod klamm { pub mod client { pub use klamm_client::*; } }
/// use klamm::client::{Client, ClientTls, Credentials, ScramMechanism, Security};
///
/// # async fn run(password: &str) -> Result<(), Box<dyn std::error::Error>> {
/// let security = Security::default()
///     .with_tls(ClientTls::trusting("shop/ca.crt")?)
///     .with_credentials(Credentials::scram(ScramMechanism::Sha256, "shop", password));
/// let client = Client::connect_with("broker.example.com:7070", security).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Security {
    tls: Option<ClientTls>,
    credentials: Option<Credentials>,
    pub(crate) plain_without_tls: bool,
    /// Whether a broker without TLS, or of a build without logins, is accepted too. Only for the nodes of a cluster,
    /// which get these one after the other.
    pub(crate) is_optional: bool,
}

impl Security {
    /// Encrypts all connections.
    pub fn with_tls(self, tls: ClientTls) -> Security {
        let tls = Some(tls);
        Security { tls, ..self }
    }

    /// Logs in on each connection, and again before its session ends.
    pub fn with_credentials(self, credentials: Credentials) -> Security {
        let credentials = Some(credentials);
        Security {
            credentials,
            ..self
        }
    }

    /// Lets [`Credentials::plain`] log in without TLS, although anyone who can read the traffic can then read the
    /// password.
    pub fn with_plain_without_tls(self) -> Security {
        Security {
            plain_without_tls: true,
            ..self
        }
    }

    /// Logs in with the token in this file, which needs TLS. The file is read again for each login, so a client stays
    /// logged in if the token is replaced before it expires. Fails if the file has no token now.
    pub fn with_token_file(self, file: impl AsRef<Path>) -> Result<Security, ClientError> {
        Ok(self.with_credentials(token_file::credentials(file.as_ref())?))
    }

    /// For a node that is a client of its own cluster, in plaintext.
    #[doc(hidden)]
    pub fn of_node(key: NodeKey) -> Security {
        Security {
            credentials: Some(Credentials::node(key)),
            is_optional: true,
            ..Security::default()
        }
    }

    /// The same with TLS. The login proves the other node, so its certificate isn't verified.
    #[doc(hidden)]
    pub fn of_node_with_tls(key: NodeKey, is_required: bool) -> Security {
        Security {
            tls: Some(ClientTls::unverified()),
            is_optional: !is_required,
            ..Security::of_node(key)
        }
    }

    /// `None` for plaintext.
    pub fn tls(&self) -> Option<&ClientTls> {
        self.tls.as_ref()
    }

    /// `None` for a client that doesn't log in.
    pub fn credentials(&self) -> Option<&Credentials> {
        self.credentials.as_ref()
    }
}
