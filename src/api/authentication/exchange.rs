//! The broker's side of a SASL exchange, message by message.

use tokio::time::sleep;

use super::FAILURE_DELAY;
use crate::ApiContext;
use klamm_model::{Principal, ScramMechanism};
use klamm_protocol::sasl::node::Proofs;
use klamm_protocol::sasl::scram::{Challenge, ClientFirst};
use klamm_protocol::sasl::{plain, Mechanism, SaslError};

/// An exchange that waits for the client's next message.
pub struct Exchange {
    mechanism: Mechanism,
    state: State,
}

enum State {
    /// With the channel binding of the TLS session.
    New(Option<[u8; 32]>),
    ScramProof(ScramMechanism, String, Box<Challenge>),
    NodeProof(Proofs),
}

/// The result of a client's message.
pub struct Step {
    pub(super) mechanism: Mechanism,
    /// The name that the client has claimed, for the log.
    pub(super) user: Option<String>,
    /// With the broker's message.
    pub(super) outcome: Result<(Vec<u8>, Next), SaslError>,
}

pub(super) enum Next {
    Continue(Exchange),
    Done(Principal),
}

type Outcome = Result<(Vec<u8>, Next), SaslError>;

impl Exchange {
    pub(super) fn new(mechanism: Mechanism, binding: Option<[u8; 32]>) -> Exchange {
        let state = State::New(binding);
        Exchange { mechanism, state }
    }

    /// Handles the client's message. A failure takes a moment. `None` if the broker is too busy to check it.
    pub async fn step(self, context: &ApiContext, message: &[u8]) -> Option<Step> {
        let (mechanism, mut user) = (self.mechanism, None);
        let outcome = match (self.state, mechanism) {
            (State::New(_), Mechanism::Plain) => {
                let _place = context.authenticator.passwords.admit_login()?;
                check_plain(context, message, &mut user).await
            }
            (State::New(_), Mechanism::Scram(scram)) => challenge(context, scram, message),
            (State::New(binding), Mechanism::Node) => {
                let key = &context.authenticator.settings.node_key;
                let (nonce, proofs) = Proofs::challenge(key, binding, message);
                let state = State::NodeProof(proofs);
                Ok((nonce, Next::Continue(Exchange { mechanism, state })))
            }
            (State::ScramProof(scram, name, challenge), _) => {
                check_proof(context, scram, user.insert(name), &challenge, message)
            }
            (State::NodeProof(proofs), _) => {
                let proof = proofs.verify(message);
                proof.map(|proof| (proof, Next::Done(Principal::node())))
            }
        };
        if outcome.is_err() {
            sleep(FAILURE_DELAY).await;
        }
        Some(Step {
            mechanism,
            user,
            outcome,
        })
    }
}

async fn check_plain(
    context: &ApiContext,
    message: &[u8],
    claimed: &mut Option<String>,
) -> Outcome {
    let (user, password) = plain::parse(message)?;
    *claimed = Some(user.to_owned());
    let (passwords, image) = (&context.authenticator.passwords, context.image());
    match passwords.check(image.access(), user, password).await {
        true => Ok((Vec::new(), Next::Done(Principal::user(user)))),
        false => Err(SaslError::WrongCredentials),
    }
}

/// An unknown user gets a challenge too, and fails only at the proof.
fn challenge(context: &ApiContext, scram: ScramMechanism, message: &[u8]) -> Outcome {
    let first = ClientFirst::parse(message)?;
    let user = first.user.clone();
    let decoy = (context.authenticator.settings.node_key).decoy(&user, scram.name());
    let stored = context.image().access().credential(&user, scram).cloned();
    let (message, challenge) = first.challenge(scram, stored.unwrap_or(decoy));
    let exchange = Exchange {
        mechanism: Mechanism::Scram(scram),
        state: State::ScramProof(scram, user, Box::new(challenge)),
    };
    Ok((message, Next::Continue(exchange)))
}

fn check_proof(
    context: &ApiContext,
    scram: ScramMechanism,
    user: &str,
    challenge: &Challenge,
    message: &[u8],
) -> Outcome {
    let signature = challenge.verify(message)?;
    // The password may have changed since the challenge.
    match context.image().access().credential(user, scram) == Some(challenge.credential()) {
        true => Ok((signature, Next::Done(Principal::user(user)))),
        false => Err(SaslError::WrongCredentials),
    }
}
