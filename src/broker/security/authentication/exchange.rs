//! The broker's side of a SASL exchange, message by message.

use tokio::time::sleep;

use super::identity::{Identity, Password, Proof};
use super::{Authenticator, FAILURE_DELAY, ListenerUsers, TokenError, tokens};
use klamm_model::{Principal, ScramMechanism};
use klamm_protocol::sasl::node::Proofs;
use klamm_protocol::sasl::oauth::{self, ClientMessage};
use klamm_protocol::sasl::scram::{Challenge, ClientFirst};
use klamm_protocol::sasl::{Mechanism, SaslError, plain};

/// An exchange that waits for the client's next message.
pub struct Exchange {
    mechanism: Mechanism,
    listed: ListenerUsers,
    state: State,
}

enum State {
    /// With the channel binding of the TLS session.
    New(Option<[u8; 32]>),
    ScramProof(ScramMechanism, String, Box<Challenge>),
    NodeProof(Proofs),
    /// The client must acknowledge that its token is refused, before the login fails with this error.
    TokenRefused(SaslError),
}

/// The result of a client's message.
pub struct Step {
    pub(super) mechanism: Mechanism,
    /// The name that the client has claimed, for the log. Only if there is such a user, since it may be a password.
    pub(super) user: Option<String>,
    /// The failure was reported at the previous step.
    pub(super) was_refused: bool,
    /// With the broker's message.
    pub(super) outcome: Result<(Vec<u8>, Next), SaslError>,
}

pub(super) enum Next {
    Continue(Exchange),
    Done(Identity),
    /// The message refuses the token, and the login fails at the next step.
    Refuse(Exchange, SaslError),
}

type Outcome = Result<(Vec<u8>, Next), SaslError>;

impl Exchange {
    pub(super) fn new(
        mechanism: Mechanism,
        binding: Option<[u8; 32]>,
        listed: ListenerUsers,
    ) -> Exchange {
        let state = State::New(binding);
        Exchange {
            mechanism,
            listed,
            state,
        }
    }

    /// Handles the client's message. A failure takes a moment. The error says why the broker can't check it now.
    pub async fn step(
        self,
        authenticator: &Authenticator,
        message: &[u8],
    ) -> Result<Step, &'static str> {
        let (mechanism, listed, mut user) = (self.mechanism, self.listed, None);
        let was_refused = matches!(self.state, State::TokenRefused(_));
        let outcome = match (self.state, mechanism) {
            (State::New(_), Mechanism::Plain) => {
                let place = authenticator.passwords.admit_login();
                let _place = place.ok_or("too many logins with PLAIN are waiting")?;
                check_plain(authenticator, &listed, message, &mut user).await
            }
            (State::New(_), Mechanism::OAuthBearer) => check_token(authenticator, message).await?,
            (State::TokenRefused(error), _) => Err(error),
            (State::New(_), Mechanism::Scram(scram)) => {
                challenge(authenticator, &listed, scram, message)
            }
            (State::New(binding), Mechanism::Node) => {
                let key = &authenticator.settings.node_key;
                let (nonce, proofs) = Proofs::challenge(key, binding, message);
                let state = State::NodeProof(proofs);
                let listed = ListenerUsers::default();
                Ok((
                    nonce,
                    Next::Continue(Exchange {
                        mechanism,
                        listed,
                        state,
                    }),
                ))
            }
            (State::ScramProof(scram, name, challenge), _) => check_proof(
                authenticator,
                &listed,
                scram,
                user.insert(name),
                &challenge,
                message,
            ),
            (State::NodeProof(proofs), _) => {
                let node = Identity::new(Principal::node(), Proof::ClusterSecret);
                proofs
                    .verify(message)
                    .map(|proof| (proof, Next::Done(node)))
            }
        };
        if !was_refused && matches!(outcome, Err(_) | Ok((_, Next::Refuse(..)))) {
            sleep(FAILURE_DELAY).await;
        }
        let exists = |name: &String| {
            authenticator.image().access().user(name).is_some()
                || listed.credential(name, ScramMechanism::Sha256).is_some()
        };
        Ok(Step {
            mechanism,
            user: user.filter(exists),
            was_refused,
            outcome,
        })
    }
}

async fn check_plain(
    authenticator: &Authenticator,
    listed: &ListenerUsers,
    message: &[u8],
    claimed: &mut Option<String>,
) -> Outcome {
    let (user, password) = plain::parse(message)?;
    *claimed = Some(user.to_owned());
    let (passwords, image) = (&authenticator.passwords, authenticator.image());
    match passwords
        .check(image.access(), listed, user, password)
        .await
    {
        Some(identity) => Ok((Vec::new(), Next::Done(identity))),
        None => Err(SaslError::WrongCredentials),
    }
}

/// Fails if the broker can't check the token now.
async fn check_token(
    authenticator: &Authenticator,
    message: &[u8],
) -> Result<Outcome, &'static str> {
    let ClientMessage { identity, token } = match ClientMessage::parse(message) {
        Ok(message) => message,
        Err(error) => return Ok(Err(error)),
    };
    let is_expected =
        |it: &Identity| identity.is_none_or(|name| it.principal == Principal::user(&name));
    let error = match tokens::verify(authenticator, token).await {
        Ok(verified) => match is_expected(&verified) {
            true => return Ok(Ok((Vec::new(), Next::Done(verified)))),
            false => SaslError::OtherIdentity,
        },
        Err(TokenError::Invalid(reason)) => SaslError::InvalidToken(reason),
        Err(TokenError::Unavailable(reason)) => return Err(reason),
    };
    let exchange = Exchange {
        mechanism: Mechanism::OAuthBearer,
        listed: ListenerUsers::default(),
        state: State::TokenRefused(error),
    };
    Ok(Ok((oauth::REFUSAL.to_vec(), Next::Refuse(exchange, error))))
}

/// The cluster's users go before the listener's. An unknown user gets a challenge too, and fails only at the proof.
fn challenge(
    authenticator: &Authenticator,
    listed: &ListenerUsers,
    scram: ScramMechanism,
    message: &[u8],
) -> Outcome {
    let first = ClientFirst::parse(message)?;
    let user = first.user.clone();
    let decoy = authenticator.settings.node_key.decoy(&user, scram.name());
    let stored = authenticator
        .image()
        .access()
        .credential(&user, scram)
        .or(listed.credential(&user, scram))
        .cloned();
    let (message, challenge) = first.challenge(scram, stored.unwrap_or(decoy));
    let exchange = Exchange {
        mechanism: Mechanism::Scram(scram),
        listed: listed.clone(),
        state: State::ScramProof(scram, user, Box::new(challenge)),
    };
    Ok((message, Next::Continue(exchange)))
}

fn check_proof(
    authenticator: &Authenticator,
    listed: &ListenerUsers,
    scram: ScramMechanism,
    user: &str,
    challenge: &Challenge,
    message: &[u8],
) -> Outcome {
    let signature = challenge.verify(message)?;
    if listed.credential(user, scram) == Some(challenge.credential()) {
        return Ok((signature, Next::Done(Identity::of_listed(user))));
    }
    let password = Password {
        user: user.to_owned(),
        mechanism: scram,
        credential: challenge.credential().clone(),
    };
    // The password may have changed since the challenge.
    match password.is_current(authenticator.image().access()) {
        true => Ok((signature, Next::Done(Identity::of_password(password)))),
        false => Err(SaslError::WrongCredentials),
    }
}
