//! Who has authenticated and how, and what ends that.

use std::future::pending;
use std::time::Instant;

use tokio::time::sleep_until;

use klamm_engine::access::Access;
use klamm_model::{Principal, ScramCredential, ScramMechanism, TokenKey};

use crate::ApiContext;

/// The result of an authentication.
#[derive(Clone, Debug)]
pub struct Identity {
    /// A user, or a node.
    pub principal: Principal,
    /// Those that a token names.
    pub roles: Vec<Principal>,
    pub(crate) proof: Proof,
}

/// What a caller has authenticated with.
#[derive(Clone, Debug, Default)]
pub(crate) enum Proof {
    #[default]
    Nothing,
    Certificate,
    ClusterSecret,
    Password(Password),
    Token {
        expires: Instant,
        /// `None` for a token of the outside issuer.
        own: Option<OwnToken>,
    },
}

/// A user's credential at the time of a login.
#[derive(Clone, Debug)]
pub(crate) struct Password {
    pub user: String,
    pub mechanism: ScramMechanism,
    pub credential: ScramCredential,
}

/// What a token of this cluster depends on.
#[derive(Clone, Debug)]
pub(crate) struct OwnToken {
    pub key: TokenKey,
    /// With which its user has asked for it.
    pub password: Option<Password>,
}

/// Why a login has ended.
pub enum LoginEnd {
    /// The token, or its session, is over.
    Expired,
    /// The user was deleted, or the token revoked, as the text says.
    Revoked(String),
}

impl From<Principal> for Identity {
    /// One that never ends, and can't ask for a token of its own.
    fn from(principal: Principal) -> Identity {
        Identity::new(principal, Proof::Nothing)
    }
}

impl Identity {
    pub(super) fn new(principal: Principal, proof: Proof) -> Identity {
        Identity {
            principal,
            roles: Vec::new(),
            proof,
        }
    }

    pub(super) fn of_password(password: Password) -> Identity {
        Identity::new(Principal::user(&password.user), Proof::Password(password))
    }

    /// When the token expires, if there is one.
    pub(super) fn expiry(&self) -> Option<Instant> {
        match self.proof {
            Proof::Token { expires, .. } => Some(expires),
            _ => None,
        }
    }

    /// Returns when the token has expired or is revoked, or the password's user is deleted.
    pub async fn ended(&self, context: &ApiContext) -> LoginEnd {
        self.ended_by(self.expiry(), context).await
    }

    /// The same with another end in place of the token's.
    pub(super) async fn ended_by(&self, end: Option<Instant>, context: &ApiContext) -> LoginEnd {
        let expired = async {
            match end {
                Some(end) => sleep_until(end.into()).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = expired => LoginEnd::Expired,
            reason = self.revoked(context) => LoginEnd::Revoked(reason),
        }
    }

    /// Returns with the reason when a change of the metadata has ended the login.
    async fn revoked(&self, context: &ApiContext) -> String {
        let (authenticator, principal) = (&context.authenticator, &self.principal);
        match &self.proof {
            Proof::Password(password) => {
                let Some(deletion) = authenticator.users.watch(context.image(), password) else {
                    return format!("the password of {principal} has changed during the login");
                };
                deletion.cancelled().await;
                format!("{principal} was deleted")
            }
            Proof::Token { own: Some(own), .. } => {
                let mut changes = authenticator.access_changes();
                while own.is_valid(context.image().access()) {
                    if changes.changed().await.is_err() {
                        // The node stops, and still answers the requests in flight.
                        return pending().await;
                    }
                }
                format!("the token of {principal} was revoked")
            }
            _ => pending().await,
        }
    }
}

impl Password {
    /// Those that the user has now.
    pub fn all_of<'a>(user: &'a str, access: &'a Access) -> impl Iterator<Item = Password> + 'a {
        ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
            Some(Password {
                credential: access.credential(user, mechanism)?.clone(),
                user: user.to_owned(),
                mechanism,
            })
        })
    }

    pub fn is_current(&self, access: &Access) -> bool {
        access.credential(&self.user, self.mechanism) == Some(&self.credential)
    }
}

impl OwnToken {
    fn is_valid(&self, access: &Access) -> bool {
        access.token_key() == Some(&self.key)
            && (self.password.as_ref()).is_none_or(|it| it.is_current(access))
    }
}
