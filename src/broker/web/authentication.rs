//! Finds out who sends a request, before its body is read: by a password, a token or a client certificate.

use std::future::Future;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};

use crate::HttpError;
use crate::node::NodeState;
use klamm_config::{Authentication, HttpListener, Users};
use klamm_model::{Caller, Principal, lock};
use klamm_protocol::sasl::oauth::bearer_token;
use klamm_security::Security;
use klamm_security::audit::{Audit, LoginEvent};
use klamm_security::authentication::{Identity, ListenerUsers, TokenError};

const BASIC_CHALLENGE: &str = r#"Basic realm="klamm", charset="UTF-8""#;
const BEARER_CHALLENGE: &str = r#"Bearer realm="klamm""#;
/// Where no password or token is accepted. It keeps clients from sending one, above all in plaintext.
const TLS_CHALLENGE: &str = r#"TLS realm="klamm""#;
/// Between two warnings about wrong credentials. Those in between are logged at the level debug.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// What a connection knows of its client.
#[derive(Clone)]
pub struct Remote {
    pub address: SocketAddr,
    /// The address to which the client has connected.
    pub local_address: SocketAddr,
    pub is_tls: bool,
    /// The subject of a client certificate that the TLS handshake has verified.
    pub subject: Option<Arc<str>>,
}

/// Shared by all requests that need a caller.
pub struct Logins {
    node: Arc<NodeState>,
    methods: Authentication,
    plain_without_tls: bool,
    users: ListenerUsers,
    warned: Mutex<Option<Instant>>,
}

impl Logins {
    pub fn new(node: Arc<NodeState>, config: &HttpListener) -> Logins {
        Logins {
            node,
            methods: config.authentication.unwrap_or(Authentication::NONE),
            plain_without_tls: config.plain_without_tls,
            users: ListenerUsers::new(config.users.iter().flat_map(Users::iter)),
            warned: Mutex::default(),
        }
    }

    /// Passes the request to `route` with its [`Caller`] as an extension, or refuses it.
    pub async fn authenticate<F: Future<Output = Response>>(
        &self,
        remote: &Remote,
        mut request: Request,
        route: impl FnOnce(Request) -> F,
    ) -> Response {
        let header = request.headers_mut().remove(AUTHORIZATION);
        match self.identify(remote, header.as_ref()).await {
            Ok(identity) => self.route_as(identity, remote, request, route).await,
            Err(error) => self.refuse(remote, error),
        }
    }

    /// Whether users can log in with a password or a token.
    pub fn accepts_secrets(&self) -> bool {
        self.methods.plain || self.methods.token
    }

    /// Likewise, for a request whose sender is known. It is refused if that identity has ended, or ends meanwhile.
    pub async fn route_as<F: Future<Output = Response>>(
        &self,
        identity: Identity,
        remote: &Remote,
        mut request: Request,
        route: impl FnOnce(Request) -> F,
    ) -> Response {
        let caller = Caller::new(identity.principal.clone(), remote.address.ip());
        (request.extensions_mut()).insert(caller.with_roles(identity.roles.iter().cloned()));
        let Some(broker) = self.node.broker.get() else {
            return route(request).await;
        };
        // The client decides when the body arrives.
        tokio::select! {
            biased;
            _ = identity.ended(&broker.security.authenticator) => {
                self.refuse(remote, unauthorized("the credentials expired or were revoked during the request"))
            }
            response = route(request) => response,
        }
    }

    /// A password or a token counts before a certificate. Credentials that aren't accepted never make a caller
    /// anonymous.
    pub async fn identify(
        &self,
        remote: &Remote,
        header: Option<&HeaderValue>,
    ) -> Result<Identity, HttpError> {
        let methods = self.methods;
        // The header may be meant for a proxy in front of the listener.
        if methods == Authentication::NONE {
            return Ok(Principal::anonymous().into());
        }
        let broker = self.node.broker.get().ok_or_else(HttpError::starting)?;
        let security = &*broker.security;
        let subject = remote.subject.as_ref().filter(|_| methods.certificate);
        let token = header.and_then(|it| bearer_token(it.to_str().ok()?));
        let attempt = |method| Attempt {
            audit: Some(&security.audit).filter(|it| it.is_on()),
            remote,
            method,
        };
        match (token, header, subject) {
            (Some(token), ..) => {
                attempt("Bearer").finish(self.by_token(security, remote, token).await)
            }
            (_, Some(header), _) if methods.plain => {
                attempt("Basic").finish(self.by_password(security, remote, header).await)
            }
            (.., Some(subject)) => {
                let principal = security.authenticator.principal_of_certificate(subject);
                let reason = "no rule of security.principal_mapping_rules matches the certificate";
                let identity = principal.map(Identity::from);
                attempt("certificate").finish(identity.ok_or_else(|| unauthorized(reason)))
            }
            (_, None, None) if methods.none => Ok(Principal::anonymous().into()),
            (_, header, None) => Err(unauthorized(self.advice(header.is_some()))),
        }
    }

    /// For a request without credentials of a kind that the listener accepts.
    fn advice(&self, has_header: bool) -> &'static str {
        match (self.methods.plain, self.methods.token, has_header) {
            (true, true, _) if self.plain_without_tls => {
                "send a password using Basic authentication, or a token using Bearer authentication over HTTPS"
            }
            (true, false, _) if self.plain_without_tls => {
                "send a user name and password using Basic authentication"
            }
            (true, true, _) => {
                "send a password or a token using Basic or Bearer authentication over HTTPS"
            }
            (true, false, _) => {
                "send a user name and password using Basic authentication over HTTPS"
            }
            (false, true, _) => "send a token using Bearer authentication over HTTPS",
            (false, false, true) => "this listener accepts client certificates, not passwords",
            (false, false, false) => "connect with a client certificate",
        }
    }

    fn accepts_password(&self, remote: &Remote) -> bool {
        self.methods.plain && (remote.is_tls || self.plain_without_tls)
    }

    async fn by_password(
        &self,
        security: &Security,
        remote: &Remote,
        header: &HeaderValue,
    ) -> Result<Identity, HttpError> {
        if !self.accepts_password(remote) {
            return Err(unauthorized("passwords are accepted over HTTPS only"));
        }
        let (user, password) = basic_credentials(header.as_bytes())
            .ok_or_else(|| unauthorized("the Authorization header has no Basic credentials"))?;
        let login = security
            .authenticator
            .check_password(&self.users, &user, &password);
        // Without the user's name, which may be a password in the wrong place.
        (login.await).ok_or_else(|| unauthorized(self.logged(remote, "wrong user or password")))
    }

    async fn by_token(
        &self,
        security: &Security,
        remote: &Remote,
        token: &str,
    ) -> Result<Identity, HttpError> {
        if !self.methods.token {
            return Err(unauthorized("this listener doesn't accept tokens"));
        }
        if !remote.is_tls {
            return Err(unauthorized("tokens are accepted over HTTPS only"));
        }
        match security.authenticator.check_token(token).await {
            Ok(identity) => Ok(identity),
            Err(TokenError::Invalid(reason)) => Err(unauthorized(self.logged(remote, reason))),
            Err(TokenError::Unavailable(reason)) => {
                let reason = self.logged(remote, reason);
                Err(HttpError::unavailable(format!("Try again: {reason}")))
            }
        }
    }

    /// Logs why a login has failed, and returns it.
    fn logged(&self, remote: &Remote, reason: &'static str) -> &'static str {
        let mut warned = lock(&self.warned);
        let mut level = log::Level::Debug;
        if warned.is_none_or(|time| time.elapsed() >= WARNING_INTERVAL) {
            *warned = Some(Instant::now());
            level = log::Level::Warn;
        }
        log::log!(level, "{}: {reason} on listener http", remote.address);
        reason
    }

    fn refuse(&self, remote: &Remote, error: HttpError) -> Response {
        let mut response = error.into_response();
        if response.status() == StatusCode::UNAUTHORIZED {
            let accepts_token = self.methods.token && remote.is_tls;
            let challenges: &[_] = match (self.accepts_password(remote), accepts_token) {
                (true, true) => &[BASIC_CHALLENGE, BEARER_CHALLENGE],
                (true, false) => &[BASIC_CHALLENGE],
                (false, true) => &[BEARER_CHALLENGE],
                (false, false) => &[TLS_CHALLENGE],
            };
            for challenge in challenges {
                let challenge = HeaderValue::from_static(challenge);
                response.headers_mut().append(WWW_AUTHENTICATE, challenge);
            }
        }
        response
    }
}

/// A login for the audit. It is recorded also if the client doesn't wait for the answer, since the absence of a quick
/// one tells it enough.
struct Attempt<'a> {
    /// `None` if it is off, or has the event.
    audit: Option<&'a Audit>,
    remote: &'a Remote,
    method: &'static str,
}

impl Attempt<'_> {
    fn finish(mut self, result: Result<Identity, HttpError>) -> Result<Identity, HttpError> {
        self.record(result.as_ref().map_err(|error| &*error.message));
        result
    }

    fn record(&mut self, outcome: Result<&Identity, &str>) {
        if let Some(audit) = self.audit.take() {
            audit.login(LoginEvent {
                listener: "http",
                address: self.remote.address.ip(),
                method: self.method,
                outcome: outcome
                    .map(|it| it.principal.clone())
                    .map_err(str::to_owned),
            });
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.record(Err("the client disconnected before the response"));
    }
}

pub fn unauthorized(reason: &str) -> HttpError {
    HttpError::new(StatusCode::UNAUTHORIZED, format!("Unauthorized: {reason}"))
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
            local_address: config.bind.address,
            is_tls: true,
            subject: Some("CN=admin".into()),
        };
        let logins = Logins::new(Arc::default(), &config);
        assert_eq!(logins.identify(&remote, None).await.unwrap_err().code, 503);
    }
}
