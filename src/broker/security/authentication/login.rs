//! The stages of a connection's authentication, and which requests each one admits.
//!
//! | Stage | When | Admits |
//! |---|---|---|
//! | unauthenticated | until a login, unless the listener accepts `none` or the client's certificate | ApiVersions and SASL |
//! | undecided | otherwise at first | everything; SaslHandshake makes it unauthenticated |
//! | without login | after any other request | everything; SASL gets ILLEGAL_SASL_STATE |
//! | logged in | after a login | everything until the session ends; SASL, to log in again (KIP-368) |

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use super::exchange::{Exchange, Next, Step};
use super::identity::{Identity, Proof};
use super::{Admission, Authenticator, ListenerUsers};
use klamm_model::{Authentication, ErrorCode, Refusal, cut_message};
use klamm_protocol::sasl::{Mechanism, RENEWAL_INTERVAL_MIN};
use klamm_protocol::{ApiKey, Encoding, Opaque, sasl_authenticate, sasl_handshake};

/// Enough for ApiVersions twice, SaslHandshake and two messages.
const UNAUTHENTICATED_REQUESTS_MAX: u8 = 8;

/// How the clients of a listener connect and log in.
pub struct ListenerSettings {
    /// The name of the listener. Its clients get the brokers' addresses for this name.
    pub name: &'static str,
    /// The encoding that its clients use.
    pub encoding: Encoding,
    /// Who may connect.
    pub authentication: Authentication,
    /// Whether PLAIN is also accepted without TLS.
    pub plain_without_tls: bool,
    /// The users of this listener alone.
    pub users: ListenerUsers,
}

/// What a connection's TLS handshake has established.
#[derive(Debug)]
pub struct TlsSession {
    /// The value that only its two ends know.
    pub binding: [u8; 32],
    /// The subject of the client's verified certificate.
    pub subject: Option<String>,
}

/// The authentication of one connection.
pub struct Login {
    listener: Arc<ListenerSettings>,
    /// `None` without TLS.
    binding: Option<[u8; 32]>,
    session_lifetime: Option<Duration>,
    stage: Stage,
    /// `None` also while a message is being checked.
    exchange: Option<Exchange>,
    /// After version 0 of Kafka's SaslHandshake, the messages are frames without a header.
    is_unframed: bool,
}

enum Stage {
    Unauthenticated {
        requests: u8,
    },
    Undecided,
    WithoutLogin,
    LoggedIn {
        mechanism: Mechanism,
        identity: Box<Identity>,
        ends: Option<Instant>,
        renewed: Option<Instant>,
        /// Dropped when the client logs in again.
        _current: oneshot::Sender<()>,
    },
}

/// What the connection does after it has sent a response of the login.
pub enum Progress {
    /// It continues as before.
    Unchanged,
    /// The client has chosen OAUTHBEARER, so its next message may be larger than others before a login.
    AwaitsToken,
    /// The client has logged in, or has done so again.
    LoggedIn(Box<Admission>),
    /// A login has failed. The connection closes, unless the client must acknowledge the refusal first.
    Refused {
        /// The SASL mechanism that the client chose.
        mechanism: Mechanism,
        /// For the log.
        reason: String,
        /// Whether the client has a last message.
        continues: bool,
    },
    /// It closes after that last message.
    Acknowledged,
    /// It closes, since the client has broken this rule of the protocol.
    Failed(String),
}

impl Login {
    /// Also returns the user of the client's certificate. Fails if the client's certificate gives no user, and the client has no
    /// other way to connect.
    pub fn new(
        authenticator: &Authenticator,
        listener: Arc<ListenerSettings>,
        tls: Option<TlsSession>,
    ) -> Result<(Login, Option<Identity>), String> {
        let allowed = listener.authentication;
        let subject = tls.as_ref().and_then(|tls| tls.subject.as_deref());
        let subject = subject.filter(|_| allowed.certificate);
        let principal = subject.and_then(|it| authenticator.principal_of_certificate(it));
        let has_logins = allowed.scram || allowed.plain || allowed.token;
        if let (Some(subject), None, false) = (subject, &principal, has_logins) {
            return Err(format!(
                "no rule of security.principal_mapping_rules matches the certificate {:?}",
                cut_message(subject)
            ));
        }
        let is_admitted = principal.is_some() || (allowed.none && subject.is_none());
        let login = Login {
            listener,
            binding: tls.map(|tls| tls.binding),
            session_lifetime: authenticator.settings.session_lifetime,
            stage: match is_admitted {
                true => Stage::Undecided,
                false => Stage::Unauthenticated { requests: 0 },
            },
            exchange: None,
            is_unframed: false,
        };
        let certified = principal.map(|it| Identity::new(it, Proof::Certificate));
        Ok((login, certified))
    }

    /// Whether the client must log in before anything else.
    pub fn is_unauthenticated(&self) -> bool {
        matches!(self.stage, Stage::Unauthenticated { .. })
    }

    /// The current login, if it is with a token.
    pub fn token(&self) -> Option<&Identity> {
        match &self.stage {
            Stage::LoggedIn { identity, .. } => identity.expiry().map(|_| &**identity),
            _ => None,
        }
    }

    /// Whether the next frame is a message of the mechanism instead of a request.
    pub fn is_unframed(&self) -> bool {
        self.is_unframed
    }

    /// Decides about a request before it is decoded. After a refusal the connection closes.
    pub fn admit(&mut self, frame: &[u8], now: Instant) -> Result<(), Refusal> {
        let api = || self.listener.encoding.api_of(frame);
        let is_sasl = || {
            matches!(
                api(),
                Some(ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
            )
        };
        let is_greeting = || is_sasl() || api() == Some(ApiKey::ApiVersions);
        let reason = match self.stage {
            Stage::Unauthenticated { requests }
                if requests < UNAUTHENTICATED_REQUESTS_MAX && is_greeting() =>
            {
                let requests = requests + 1;
                self.stage = Stage::Unauthenticated { requests };
                return Ok(());
            }
            Stage::Unauthenticated { .. } => self.missing_login(),
            Stage::Undecided if !is_greeting() => {
                self.stage = Stage::WithoutLogin;
                return Ok(());
            }
            Stage::LoggedIn {
                ends: Some(end), ..
            } if now > end && !is_sasl() => {
                "the client didn't log in again within security.session_lifetime_ms, \
                 or its token's lifetime"
                    .into()
            }
            _ => return Ok(()),
        };
        Err(Refusal::new(ErrorCode::SaslAuthenticationFailed, reason))
    }

    fn missing_login(&self) -> String {
        let mut ways = self.offered(self.binding.is_some());
        if self.listener.authentication.certificate {
            ways.push("a client certificate".into());
        }
        let ways = match (&ways[..], &self.offered(true)[..]) {
            ([], []) => "no user logins".to_owned(),
            ([], over_tls) => format!("{} over TLS", over_tls.join(" and ")),
            (ways, _) => ways.join(", "),
        };
        let name = self.listener.name;
        format!("the client hasn't authenticated: listener {name} accepts {ways}")
    }

    /// Answers SaslHandshake.
    pub fn handshake(
        &mut self,
        request: &sasl_handshake::Request,
        version: i16,
    ) -> (sasl_handshake::Response, Progress) {
        let is_tls = self.binding.is_some();
        let chosen = (self.accepted(is_tls)).find(|it| it.name() == request.mechanism);
        let mechanisms = self.offered(is_tls);
        let (error_code, progress) = match (chosen, &self.stage) {
            (_, Stage::WithoutLogin) => (ErrorCode::IllegalSaslState, Progress::Unchanged),
            (None, Stage::Undecided) if mechanisms.is_empty() => {
                (ErrorCode::IllegalSaslState, Progress::Unchanged)
            }
            (None, _) => {
                let (name, key) = (cut_message(&request.mechanism), self.listener.name);
                let mut reason = format!(
                    "the client requested the mechanism {name:?}, which listeners.{key}.authentication doesn't allow on \
                     this connection"
                );
                if request.mechanism == Mechanism::Plain.name()
                    && self.listener.authentication.plain
                {
                    reason += &format!(": it needs TLS, or listeners.{key}.plain_without_tls");
                }
                (
                    ErrorCode::UnsupportedSaslMechanism,
                    Progress::Failed(reason),
                )
            }
            (Some(mechanism), _) => match self.begin(mechanism, version) {
                Ok(()) if mechanism == Mechanism::OAuthBearer => {
                    (ErrorCode::None, Progress::AwaitsToken)
                }
                Ok(()) => (ErrorCode::None, Progress::Unchanged),
                Err(reason) => (ErrorCode::IllegalSaslState, Progress::Failed(reason.into())),
            },
        };
        let response = sasl_handshake::Response {
            error_code,
            mechanisms,
        };
        (response, progress)
    }

    fn begin(&mut self, chosen: Mechanism, version: i16) -> Result<(), &'static str> {
        let is_unframed = self.listener.encoding == Encoding::Kafka && version == 0;
        match &mut self.stage {
            _ if self.exchange.is_some() => {
                return Err("the client started a login during another one");
            }
            Stage::LoggedIn { mechanism, .. } if *mechanism != chosen || is_unframed => {
                return Err(
                    "the client logged in again with a different mechanism or handshake version",
                );
            }
            Stage::LoggedIn { renewed, .. } => {
                let last = renewed.replace(Instant::now());
                if last.is_some_and(|last| last.elapsed() < RENEWAL_INTERVAL_MIN) {
                    return Err("the client logged in again more than once a second");
                }
            }
            Stage::Unauthenticated { .. } => {}
            stage => *stage = Stage::Unauthenticated { requests: 0 },
        }
        self.exchange = Some(Exchange::new(
            chosen,
            self.binding,
            self.listener.users.clone(),
        ));
        self.is_unframed = is_unframed;
        Ok(())
    }

    /// The exchange that the client's next message belongs to. The error is the answer if there is none.
    pub fn take_exchange(&mut self) -> Result<Exchange, (sasl_authenticate::Response, Progress)> {
        self.exchange.take().ok_or_else(|| {
            let reason = "SaslAuthenticate isn't expected now";
            let progress = match self.is_unauthenticated() {
                true => Progress::Failed(reason.into()),
                false => Progress::Unchanged,
            };
            let response = refusal(ErrorCode::IllegalSaslState, reason.into());
            (response, progress)
        })
    }

    /// Answers SaslAuthenticate.
    pub fn finish(&mut self, step: Step) -> (sasl_authenticate::Response, Progress) {
        let mechanism = step.mechanism;
        let refused = |error: &str, continues| {
            let of = step.user.as_ref().map(|user| format!(" of {user:?}"));
            let of = of.unwrap_or_default();
            Progress::Refused {
                mechanism,
                reason: format!("the login{of} with {mechanism} failed: {error}"),
                continues,
            }
        };
        let error = match step.outcome {
            Ok((message, Next::Continue(exchange))) => {
                self.exchange = Some(exchange);
                return (answer(message, None), Progress::Unchanged);
            }
            Ok((message, Next::Refuse(exchange, error))) => {
                self.exchange = Some(exchange);
                return (answer(message, None), refused(&error.to_string(), true));
            }
            Ok((message, Next::Done(identity))) => match self.log_in(mechanism, identity) {
                Ok((lifetime, progress)) => return (answer(message, lifetime), progress),
                Err(error) => error.to_owned(),
            },
            Err(error) => error.to_string(),
        };
        let message = format!("Authentication failed: {error}");
        let progress = match step.was_refused {
            true => Progress::Acknowledged,
            false => refused(&error, false),
        };
        let response = refusal(ErrorCode::SaslAuthenticationFailed, message);
        (response, progress)
    }

    /// Also returns the lifetime of the session.
    fn log_in(
        &mut self,
        mechanism: Mechanism,
        identity: Identity,
    ) -> Result<(Option<Duration>, Progress), &'static str> {
        let renewed = match &self.stage {
            Stage::LoggedIn { identity: old, .. } if old.principal != identity.principal => {
                return Err("a connection can't change its user");
            }
            Stage::LoggedIn { renewed, .. } => *renewed,
            _ => None,
        };
        let now = Instant::now();
        let lifetime = self
            .session_lifetime
            .filter(|_| !identity.principal.is_node());
        let limits = [lifetime.map(|it| now + it), identity.expiry()];
        let ends = limits.into_iter().flatten().min();
        let (current, superseded) = oneshot::channel();
        self.is_unframed = false;
        self.stage = Stage::LoggedIn {
            mechanism,
            identity: Box::new(identity.clone()),
            ends,
            renewed,
            _current: current,
        };
        let admission = Admission {
            closes: identity.expiry().and(ends),
            identity,
            mechanism,
            superseded,
        };
        let lifetime = ends.map(|end| end.saturating_duration_since(now));
        Ok((lifetime, Progress::LoggedIn(Box::new(admission))))
    }

    /// The mechanisms that the listener accepts with or without TLS.
    fn accepted(&self, is_tls: bool) -> impl Iterator<Item = Mechanism> + use<> {
        let (allowed, encoding) = (self.listener.authentication, self.listener.encoding);
        let may_send_password = is_tls || self.listener.plain_without_tls;
        let others = [Mechanism::OAuthBearer, Mechanism::Node];
        let all = Mechanism::WITH_PASSWORD.into_iter().chain(others);
        all.filter(move |mechanism| match mechanism {
            Mechanism::Scram(_) => allowed.scram,
            Mechanism::Plain => allowed.plain && may_send_password,
            Mechanism::OAuthBearer => allowed.token && is_tls,
            Mechanism::Node => encoding == Encoding::MessagePack,
        })
    }

    /// The names of those that are for users.
    fn offered(&self, is_tls: bool) -> Vec<String> {
        let offered = self.accepted(is_tls).filter(|it| *it != Mechanism::Node);
        offered.map(|mechanism| mechanism.to_string()).collect()
    }
}

fn answer(message: Vec<u8>, lifetime: Option<Duration>) -> sasl_authenticate::Response {
    sasl_authenticate::Response {
        auth_bytes: Opaque(message.into()),
        // 0 means that the session has no end.
        session_lifetime_ms: lifetime.map_or(0, |it| (it.as_millis() as i64).max(1)),
        ..Default::default()
    }
}

fn refusal(error_code: ErrorCode, message: String) -> sasl_authenticate::Response {
    sasl_authenticate::Response {
        error_code,
        error_message: Some(message),
        ..Default::default()
    }
}
