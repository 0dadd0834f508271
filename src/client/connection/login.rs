//! Logs a connection in, and again before its session ends (KIP-368).

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::sleep;

use super::Connection;
use crate::{ClientError, Security};
use klamm_model::ErrorCode;
use klamm_protocol::sasl::{Credentials, Mechanism, RENEWAL_INTERVAL_MIN};
use klamm_protocol::{ApiKey, Opaque, sasl_authenticate, sasl_handshake};

/// The part of a session after which the client logs in again.
const RENEWAL_SHARE: f64 = 0.75;

/// The task that renews a session. It ends with its connection.
#[derive(Debug)]
pub(super) struct Renewal(AbortHandle);

impl Drop for Renewal {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Connection {
    /// Does nothing for a client without credentials.
    pub(super) async fn log_in(self: &Arc<Self>, security: &Security) -> Result<(), ClientError> {
        let is_unsupported = !self.versions.contains_key(&ApiKey::SaslHandshake);
        let credentials = security.credentials();
        let Some(credentials) = credentials.filter(|_| !(is_unsupported && security.is_optional))
        else {
            return Ok(());
        };
        self.check_encryption(credentials.mechanism(), security)?;
        if let Some(lifetime) = self.authenticate(credentials).await? {
            let task = tokio::spawn(renew(Arc::downgrade(self), credentials.clone(), lifetime));
            self.renewal.get_or_init(|| Renewal(task.abort_handle()));
        }
        Ok(())
    }

    /// Returns the lifetime of the session, if it has one.
    async fn authenticate(
        self: &Arc<Self>,
        credentials: &Credentials,
    ) -> Result<Option<Duration>, ClientError> {
        self.choose(credentials.mechanism()).await?;
        let (mut message, mut exchange) = credentials.begin(self.binding);
        loop {
            let auth_bytes = Opaque(message.into());
            let request = sasl_authenticate::Request { auth_bytes };
            let response = self
                .call::<sasl_authenticate::Api>(&request, Duration::ZERO)
                .await?;
            if !response.error_code.is_ok() {
                let message = response.error_message.unwrap_or_default();
                return Err(self.login_refused(response.error_code, message));
            }
            let garbled = |error| ClientError::garbled(&self.address, "SaslAuthenticate", error);
            let next = exchange.step(&response.auth_bytes.0).map_err(garbled)?;
            let Some(next) = next else {
                let lifetime_ms = u64::try_from(response.session_lifetime_ms).ok();
                return Ok(lifetime_ms.filter(|it| *it > 0).map(Duration::from_millis));
            };
            message = next;
        }
    }

    /// Fails if the login would reveal its secret to whoever can read the traffic.
    fn check_encryption(
        &self,
        mechanism: Mechanism,
        security: &Security,
    ) -> Result<(), ClientError> {
        let needs_tls = match mechanism {
            Mechanism::Plain if security.plain_without_tls => None,
            Mechanism::Plain => Some(
                "PLAIN sends the password in cleartext, so it needs TLS, or Security::with_plain_without_tls",
            ),
            Mechanism::OAuthBearer => {
                Some("anyone who sees a token can log in with it, so it needs TLS")
            }
            Mechanism::Scram(_) | Mechanism::Node => None,
        };
        match needs_tls.filter(|_| self.binding.is_none()) {
            Some(reason) => Err(ClientError::Invalid(reason.into())),
            None => Ok(()),
        }
    }

    async fn choose(self: &Arc<Self>, mechanism: Mechanism) -> Result<(), ClientError> {
        let request = sasl_handshake::Request {
            mechanism: mechanism.name().into(),
        };
        let response = self
            .call::<sasl_handshake::Api>(&request, Duration::ZERO)
            .await?;
        let message = match &response.mechanisms[..] {
            _ if response.error_code.is_ok() => return Ok(()),
            [] => "its listener accepts no passwords or tokens".into(),
            accepted => format!("its listener accepts {}", accepted.join(", ")),
        };
        Err(self.login_refused(response.error_code, message))
    }

    fn login_refused(&self, code: ErrorCode, message: String) -> ClientError {
        ClientError::refused(&self.address, "the login", code, message)
    }
}

/// After a failure the client opens another connection, whose login reports the error.
async fn renew(connection: Weak<Connection>, credentials: Credentials, mut lifetime: Duration) {
    let mut is_renewed = false;
    loop {
        let pause = lifetime.mul_f64(RENEWAL_SHARE);
        sleep(pause).await;
        let Some(connection) = connection.upgrade() else {
            return;
        };
        let fail = |reason: &str| connection.shared.fail(&connection.address, reason);
        // Each session with the same token is shorter than the one before.
        if is_renewed && pause < RENEWAL_INTERVAL_MIN {
            return fail("its token is about to expire");
        }
        match connection.authenticate(&credentials).await {
            Ok(Some(next)) => (lifetime, is_renewed) = (next, true),
            Ok(None) => return,
            Err(error) => return fail(&error.to_string()),
        }
    }
}
