//! The way of requests to the console, which come from browsers: the check of their host, their sessions, and the headers
//! that restrict what a page can do.

use std::future::Future;
use std::net::IpAddr;

use axum::extract::Request;
use axum::http::header::{
    self, AUTHORIZATION, HeaderName, HeaderValue, SET_COOKIE, WWW_AUTHENTICATE,
};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};

use crate::HttpError;
use crate::authentication::{Logins, Remote, unauthorized};
use crate::sessions::{Cookie, Sessions};
use klamm_config::{Config, ConsoleMode};
use klamm_security::authentication::Identity;

/// The page and its files, which need no login.
pub const PAGES: &str = "/console";
/// The JSON API.
pub const API: &str = "/api/v1";
/// A POST to it, below [`API`], exchanges the header `Authorization` for a cookie.
pub const START_SESSION: &str = "/session/start";
/// A POST to it ends the cookie's session.
pub const END_SESSION: &str = "/session/end";

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";
const SAFEGUARDS: [(HeaderName, &str); 3] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
];
/// How the names of the headers begin that proxies add.
const PROXY_HEADERS: [&str; 5] = ["forwarded", "via", "x-forwarded-", "x-envoy-", "x-real-ip"];

/// Leads from `/` or [`PAGES`] to the first page. The address is relative, since a proxy may have removed a prefix from the
/// path. If the proxy names that prefix, it also works where the browser has asked for it without a final slash.
pub fn redirect_to_pages(headers: &HeaderMap) -> Redirect {
    let is_local_path = |path: &&str| {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.~%".contains(&byte);
        path.starts_with('/') && !path.contains("//") && path.bytes().all(is_plain)
    };
    let prefix = headers
        .get("x-forwarded-prefix")
        .and_then(|it| it.to_str().ok());
    let prefix = prefix.filter(is_local_path).unwrap_or(".");
    Redirect::temporary(&format!("{}{PAGES}/", prefix.trim_end_matches('/')))
}

/// Who sends a request to the API. Its handlers find it in the request's extensions.
#[derive(Clone)]
pub struct Visitor {
    /// Who has authenticated.
    pub identity: Identity,
    /// Where the request comes from.
    pub address: IpAddr,
    /// Whether it has a session's cookie.
    pub has_session: bool,
    /// Whether the listener accepts passwords or tokens.
    pub can_log_in: bool,
}

pub(crate) struct Browsers {
    sessions: Sessions,
    /// The console is on by default only because the listener is on loopback, which a proxy would undo.
    refuses_proxies: bool,
}

impl Browsers {
    pub fn new(config: &Config) -> Browsers {
        Browsers {
            sessions: Sessions::default(),
            refuses_proxies: config.listeners.http.console == ConsoleMode::Auto
                && !config.holds_http_users_to_acls(),
        }
    }

    /// Answers a request whose host is one of this node's.
    pub async fn answer<F: Future<Output = Response>>(
        &self,
        logins: &Logins,
        remote: &Remote,
        request: Request,
        route: impl FnOnce(Request) -> F,
    ) -> Response {
        let is_from_proxy =
            |name: &HeaderName| PROXY_HEADERS.iter().any(|it| name.as_str().starts_with(it));
        let mut response = match request.uri().path().starts_with(API) {
            _ if self.refuses_proxies && request.headers().keys().any(is_from_proxy) => {
                let message = "Forbidden: through a proxy, the console needs a login and ACLs, or listeners.http.console = \"on\"";
                HttpError::new(StatusCode::FORBIDDEN, message).into_response()
            }
            true => self.call_api(logins, remote, request, route).await,
            false => route(request).await,
        };
        let headers = response.headers_mut();
        headers.extend(SAFEGUARDS.map(|(name, value)| (name, HeaderValue::from_static(value))));
        (headers.entry(header::CACHE_CONTROL)).or_insert(HeaderValue::from_static("no-store"));
        // A challenge would open the browser's own dialog.
        headers.remove(WWW_AUTHENTICATE);
        response
    }

    async fn call_api<F: Future<Output = Response>>(
        &self,
        logins: &Logins,
        remote: &Remote,
        mut request: Request,
        route: impl FnOnce(Request) -> F,
    ) -> Response {
        let cookie = Cookie(remote.local_address.port());
        let credentials = request.headers_mut().remove(AUTHORIZATION);
        let session = (cookie.value_in(request.headers())).filter(|_| logins.accepts_secrets());
        let path = request.uri().path()[API.len()..].to_owned();
        let is_post_to = |to: &str| request.method() == Method::POST && path == to;
        if is_post_to(END_SESSION) {
            session.inspect(|it| self.sessions.end(it));
            return (StatusCode::NO_CONTENT, [(SET_COOKIE, cookie.header(None))]).into_response();
        }
        let session = session.filter(|_| credentials.is_none());
        let identity = match &session {
            Some(secret) => (self.sessions.identity(secret))
                .ok_or_else(|| unauthorized("the session has ended")),
            None => logins.identify(remote, credentials.as_ref()).await,
        };
        let response = match identity {
            Err(error) => error.into_response(),
            Ok(identity) if is_post_to(START_SESSION) => {
                let is_fresh = credentials.is_some() && !identity.principal.is_anonymous();
                return self
                    .start_session(is_fresh.then_some(identity), cookie)
                    .into_response();
            }
            Ok(identity) => {
                request.extensions_mut().insert(Visitor {
                    identity: identity.clone(),
                    address: remote.address.ip(),
                    has_session: session.is_some(),
                    can_log_in: logins.accepts_secrets(),
                });
                logins.route_as(identity, remote, request, route).await
            }
        };
        match session.filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
            Some(ended) => {
                self.sessions.end(&ended);
                ([(SET_COOKIE, cookie.header(None))], response).into_response()
            }
            None => response,
        }
    }

    /// Only a password or a token starts one. If a session could, it would never end.
    fn start_session(
        &self,
        identity: Option<Identity>,
        cookie: Cookie,
    ) -> Result<Response, HttpError> {
        let identity = identity.ok_or_else(|| {
            unauthorized("a session needs a password or a token that this listener accepts")
        })?;
        let secret = self.sessions.start(identity);
        let secret = secret
            .map_err(|error| HttpError::unavailable(format!("No random numbers: {error}")))?;
        Ok((
            StatusCode::NO_CONTENT,
            [(SET_COOKIE, cookie.header(Some(&secret)))],
        )
            .into_response())
    }
}
