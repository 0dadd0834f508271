//! The client's side of all mechanisms.

use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::{Arc, Mutex};

use subtle::ConstantTimeEq;

use super::node::{NodeKey, Proofs};
use super::scram::{ClientFirst, salted_password};
use super::{Mechanism, SaslError, oauth, plain, random_token};
use klamm_model::{ScramMechanism, lock};

/// What a client logs in with. Clones are cheap, and `Debug` shows no secret.
#[derive(Clone)]
pub struct Credentials(Secret);

#[derive(Clone)]
enum Secret {
    Scram(ScramMechanism, Arc<Password>),
    Plain(Arc<Password>),
    Token(Arc<dyn Fn() -> String + Send + Sync + RefUnwindSafe>),
    Node(NodeKey),
}

struct Password {
    user: String,
    password: String,
    /// The last hash, since a client has many connections.
    salted: Mutex<Option<Salted>>,
}

struct Salted {
    salt: Vec<u8>,
    iterations: u32,
    hash: Vec<u8>,
}

impl Password {
    fn new(user: &str, password: &str) -> Arc<Password> {
        Arc::new(Password {
            user: user.to_owned(),
            password: password.to_owned(),
            salted: Mutex::default(),
        })
    }

    fn salted(&self, mechanism: ScramMechanism, salt: &[u8], iterations: u32) -> Vec<u8> {
        let mut last = lock(&self.salted);
        last.take_if(|it| it.salt != salt || it.iterations != iterations);
        let salted = last.get_or_insert_with(|| Salted {
            salt: salt.to_vec(),
            iterations,
            hash: salted_password(mechanism, self.password.as_bytes(), salt, iterations),
        });
        salted.hash.clone()
    }
}

impl Credentials {
    /// A user who logs in with SCRAM.
    pub fn scram(mechanism: ScramMechanism, user: &str, password: &str) -> Credentials {
        Credentials(Secret::Scram(mechanism, Password::new(user, password)))
    }

    /// A user who logs in with PLAIN, which needs TLS.
    pub fn plain(user: &str, password: &str) -> Credentials {
        Credentials(Secret::Plain(Password::new(user, password)))
    }

    /// A user who logs in with this token by OAUTHBEARER, which needs TLS.
    pub fn token(token: &str) -> Credentials {
        let token = token.to_owned();
        Credentials::tokens_from(move || token.clone())
    }

    /// Like [`Credentials::token`], for tokens that change. `latest` is called for each login, also when a session is
    /// renewed, and must return quickly.
    pub fn tokens_from(
        latest: impl Fn() -> String + Send + Sync + RefUnwindSafe + 'static,
    ) -> Credentials {
        Credentials(Secret::Token(Arc::new(latest)))
    }

    /// A node of the cluster.
    pub fn node(key: NodeKey) -> Credentials {
        Credentials(Secret::Node(key))
    }

    /// The mechanism to ask for in SaslHandshake.
    pub fn mechanism(&self) -> Mechanism {
        match self.0 {
            Secret::Scram(mechanism, _) => Mechanism::Scram(mechanism),
            Secret::Plain(_) => Mechanism::Plain,
            Secret::Token(_) => Mechanism::OAuthBearer,
            Secret::Node(_) => Mechanism::Node,
        }
    }

    /// The first message of a login, and the state until the answer. `binding` is that of the TLS session.
    pub fn begin(&self, binding: Option<[u8; 32]>) -> (Vec<u8>, ClientExchange) {
        self.begin_with(binding, random_token())
    }

    pub(super) fn begin_with(
        &self,
        binding: Option<[u8; 32]>,
        nonce: String,
    ) -> (Vec<u8>, ClientExchange) {
        let (message, state) = match self.0.clone() {
            Secret::Scram(mechanism, password) => {
                let first = ClientFirst::new(&password.user, nonce);
                (first.message(), State::Scram(mechanism, password, first))
            }
            Secret::Plain(it) => (
                plain::message(&it.user, &it.password),
                State::Expects(Vec::new()),
            ),
            Secret::Token(latest) => (oauth::client_message(&latest()), State::Token),
            Secret::Node(key) => (nonce.clone().into(), State::Node(key, binding, nonce)),
        };
        (message, ClientExchange(state))
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({}, hidden)", self.mechanism())
    }
}

/// A login that waits for the server's next message.
pub struct ClientExchange(State);

enum State {
    Scram(ScramMechanism, Arc<Password>, ClientFirst),
    Node(NodeKey, Option<[u8; 32]>, String),
    Token,
    /// The server has refused the token, and must answer with an error code.
    TokenRefused,
    /// The server's last message must be this.
    Expects(Vec<u8>),
}

impl ClientExchange {
    /// The answer to a message of the server. `None` if the login is complete.
    pub fn step(&mut self, received: &[u8]) -> Result<Option<Vec<u8>>, SaslError> {
        let (message, expected) = match &self.0 {
            State::Scram(mechanism, password, first) => {
                let salted =
                    |salt: &[u8], iterations| password.salted(*mechanism, salt, iterations);
                first.prove(*mechanism, received, salted)?
            }
            State::Node(key, binding, nonce) => {
                let proofs = Proofs::new(key, *binding, [nonce.as_bytes(), received]);
                (proofs.client.to_vec(), proofs.server.to_vec())
            }
            State::Token if received.is_empty() => return Ok(None),
            State::Token => {
                self.0 = State::TokenRefused;
                return Ok(Some(oauth::ACKNOWLEDGEMENT.to_vec()));
            }
            State::TokenRefused => return Err(SaslError::Malformed("the token was refused")),
            State::Expects(expected) if bool::from(received.ct_eq(expected)) => return Ok(None),
            State::Expects(_) => return Err(SaslError::WrongServer),
        };
        self.0 = State::Expects(expected);
        Ok(Some(message))
    }
}
