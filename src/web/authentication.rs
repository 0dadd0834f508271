//! Finds out who sends a request, before its body is read: by a password, by a client certificate, or as anonymous.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::HeaderValue;
use axum::middleware::Next;
use axum::response::Response;
use axum::Extension;
use base64::prelude::{Engine, BASE64_STANDARD};

use crate::broker::Services;
use crate::registry::refusal;
use klamm_api::ApiContext;
use klamm_config::{Authentication, HttpListener};
use klamm_model::{Caller, Principal};
use klamm_registry::ApiError;

const UNAUTHORIZED: u32 = 401;
const BASIC_CHALLENGE: &str = r#"Basic realm="klamm", charset="UTF-8""#;
/// Where no password is accepted. It keeps clients from sending one, above all in plaintext.
const TLS_CHALLENGE: &str = r#"TLS realm="klamm""#;
/// Between two warnings about wrong passwords. Those in between are logged at the level debug.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// What a connection knows of its client. Each request has it as an extension.
#[derive(Clone)]
pub struct Remote {
    pub address: SocketAddr,
    pub is_tls: bool,
    /// Of a client certificate that the TLS handshake has verified.
    pub subject: Option<Arc<str>>,
}

/// Shared by all requests that need a caller.
pub struct Logins {
    services: Arc<Services>,
    methods: Authentication,
    warned: Mutex<Option<Instant>>,
}

impl Logins {
    pub fn new(services: Arc<Services>, config: &HttpListener) -> Logins {
        Logins {
            services,
            methods: config.authentication.unwrap_or(Authentication::NONE),
            warned: Mutex::default(),
        }
    }

    /// A password counts before a certificate. Credentials that aren't accepted never make a caller anonymous.
    async fn principal(
        &self,
        remote: &Remote,
        header: Option<&HeaderValue>,
    ) -> Result<Principal, ApiError> {
        // The header may be meant for a proxy in front of the listener.
        if self.methods == Authentication::NONE {
            return Ok(Principal::anonymous());
        }
        let starting = || ApiError::new(503, "The broker is starting");
        let context = &self.services.broker.get().ok_or_else(starting)?.context;
        let subject = remote.subject.as_ref().filter(|_| self.methods.certificate);
        match (header, subject) {
            (Some(header), _) if self.methods.plain => self.log_in(context, remote, header).await,
            (_, Some(subject)) => {
                let principal = context.authenticator.principal_of_certificate(subject);
                let reason = "no rule of security.principal_mapping_rules matches the certificate";
                principal.ok_or_else(|| unauthorized(reason))
            }
            (Some(_), None) => Err(unauthorized(
                "this listener accepts client certificates, and no passwords",
            )),
            (None, None) if self.methods.none => Ok(Principal::anonymous()),
            (None, None) => Err(unauthorized(match self.methods.plain {
                true => "send a user and a password, by Basic authentication over HTTPS",
                false => "connect with a client certificate",
            })),
        }
    }

    async fn log_in(
        &self,
        context: &ApiContext,
        remote: &Remote,
        header: &HeaderValue,
    ) -> Result<Principal, ApiError> {
        if !remote.is_tls {
            return Err(unauthorized("passwords are accepted over HTTPS only"));
        }
        let (user, password) = basic_credentials(header.as_bytes())
            .ok_or_else(|| unauthorized("the header Authorization has no Basic credentials"))?;
        let image = context.images.borrow().clone();
        let login = context
            .authenticator
            .check_password(&image, &user, &password);
        match login.await {
            Some(login) => Ok(login.principal),
            None => {
                self.log_failure(remote);
                Err(unauthorized("wrong user or password"))
            }
        }
    }

    /// Without the user's name, which may be a password in the wrong place.
    fn log_failure(&self, remote: &Remote) {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        let mut level = log::Level::Debug;
        if warned.is_none_or(|time| time.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            level = log::Level::Warn;
        }
        let address = remote.address;
        log::log!(level, "{address}: wrong user or password on listener http");
    }

    fn refuse(&self, remote: &Remote, error: &ApiError) -> Response {
        let mut response = refusal(error);
        if error.code == UNAUTHORIZED {
            let challenge = HeaderValue::from_static(match self.methods.plain && remote.is_tls {
                true => BASIC_CHALLENGE,
                false => TLS_CHALLENGE,
            });
            response.headers_mut().insert(WWW_AUTHENTICATE, challenge);
        }
        response
    }
}

/// Passes the request on with its [`Caller`] as an extension, or refuses it.
pub async fn authenticate(
    State(logins): State<Arc<Logins>>,
    Extension(remote): Extension<Remote>,
    mut request: Request,
    next: Next,
) -> Response {
    let header = request.headers_mut().remove(AUTHORIZATION);
    match logins.principal(&remote, header.as_ref()).await {
        Ok(principal) => {
            let caller = Caller::new(principal, remote.address.ip());
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(error) => logins.refuse(&remote, &error),
    }
}

fn unauthorized(reason: &str) -> ApiError {
    ApiError::new(UNAUTHORIZED, format!("Unauthorized: {reason}"))
}

/// The user and the password of RFC 7617.
fn basic_credentials(header: &[u8]) -> Option<(String, String)> {
    let (scheme, encoded) = std::str::from_utf8(header).ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("Basic") {
        return None;
    }
    let decoded = String::from_utf8(BASE64_STANDARD.decode(encoded.trim()).ok()?).ok()?;
    let (user, password) = decoded.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_basic_credentials() {
        for (header, user, password) in [
            (
                "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==",
                "Aladdin",
                "open sesame",
            ),
            ("basic  dGVzdDoxMjPCow==", "test", "123£"),
            ("BASIC YTpiOmM=", "a", "b:c"),
        ] {
            let expected = Some((user.to_owned(), password.to_owned()));
            assert_eq!(basic_credentials(header.as_bytes()), expected);
        }
        for header in [
            "",
            "Basic",
            "Basic YQ==",
            "Basic /zph",
            "Basic !",
            "Bearer YTpi",
        ] {
            assert_eq!(basic_credentials(header.as_bytes()), None, "{header}");
        }
    }

    #[tokio::test]
    async fn nobody_is_admitted_before_the_broker_has_started() {
        let methods = Authentication::try_from("none,certificate".to_owned()).unwrap();
        let config = HttpListener {
            authentication: Some(methods),
            ..HttpListener::default()
        };
        let remote = Remote {
            address: ([127, 0, 0, 1], 1).into(),
            is_tls: true,
            subject: Some("CN=admin".into()),
        };
        let logins = Logins::new(Arc::default(), &config);
        assert_eq!(logins.principal(&remote, None).await.unwrap_err().code, 503);
    }
}
