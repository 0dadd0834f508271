//! Who has authenticated and how, and what ends that.

use std::future::pending;
use std::time::Instant;

use tokio::time::sleep_until;

use super::Authenticator;
use super::users::exists_since;
use klamm_engine::access::Access;
use klamm_model::{ErrorCode, Principal, Refusal, ScramCredential, ScramMechanism, TokenKey};

/// The result of an authentication.
#[derive(Clone, Debug)]
pub struct Identity {
    /// A user, or a node.
    pub principal: Principal,
    /// The roles from a token.
    pub roles: Vec<Principal>,
    pub(super) proof: Proof,
}

/// What a caller has authenticated with.
#[derive(Clone, Debug)]
pub(super) enum Proof {
    Nothing,
    Certificate,
    ClusterSecret,
    Password(Password),
    /// A password from the config of the listener.
    ListedPassword,
    Token {
        expires: Instant,
        /// `None` for a token of the outside issuer.
        own: Option<OwnToken>,
    },
}

/// A user's credential at the time of a login.
#[derive(Clone, Debug)]
pub struct Password {
    pub(super) user: String,
    pub(super) mechanism: ScramMechanism,
    pub(super) credential: ScramCredential,
}

/// What a token of this cluster depends on.
#[derive(Clone, Debug)]
pub(super) struct OwnToken {
    pub key: TokenKey,
    /// The password with which its user requested it.
    pub password: Option<Password>,
    /// Its user, and a version of the metadata that had it. A user with the same name that is created later is another one.
    pub stored_user: Option<(String, u64)>,
}

/// Why a login has ended.
pub enum LoginEnd {
    /// The token or its session has expired.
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

    pub(super) fn of_listed(user: &str) -> Identity {
        Identity::new(Principal::user(user), Proof::ListedPassword)
    }

    /// When the token expires, if there is one.
    pub fn expiry(&self) -> Option<Instant> {
        match self.proof {
            Proof::Token { expires, .. } => Some(expires),
            _ => None,
        }
    }

    /// The password whose change revokes a token that the caller creates for itself. Fails if the caller may not create
    /// one: otherwise a token could be renewed for ever.
    pub fn password_for_token(&self, access: &Access) -> Result<Option<&Password>, Refusal> {
        let reason = match &self.proof {
            Proof::Certificate => return Ok(None),
            Proof::Password(it) if it.is_current(access) => return Ok(Some(it)),
            Proof::Password(_) => "The password has changed since this connection logged in.",
            Proof::ListedPassword => {
                "A token would admit a listener's own user to other listeners."
            }
            Proof::Nothing | Proof::ClusterSecret | Proof::Token { .. } => {
                "To create a token for yourself, log in with a password or a certificate."
            }
        };
        Err(Refusal::new(ErrorCode::PolicyViolation, reason))
    }

    /// Returns when the token has expired or is revoked, or the password's user is deleted.
    pub async fn ended(&self, authenticator: &Authenticator) -> LoginEnd {
        self.ended_by(self.expiry(), authenticator).await
    }

    /// The same with another end in place of the token's.
    pub(super) async fn ended_by(
        &self,
        end: Option<Instant>,
        authenticator: &Authenticator,
    ) -> LoginEnd {
        let expired = async {
            match end {
                Some(end) => sleep_until(end.into()).await,
                None => pending().await,
            }
        };
        tokio::select! {
            () = expired => LoginEnd::Expired,
            reason = self.revoked(authenticator) => LoginEnd::Revoked(reason),
        }
    }

    /// Returns with the reason when a change of the metadata has ended the login.
    async fn revoked(&self, authenticator: &Authenticator) -> String {
        let principal = &self.principal;
        match &self.proof {
            Proof::Password(password) => {
                let Some(deletion) = authenticator.users.watch(authenticator.image(), password)
                else {
                    return format!("the password of {principal} changed during the login");
                };
                deletion.cancelled().await;
                format!("{principal} was deleted")
            }
            Proof::Token { own: Some(own), .. } => {
                let mut changes = authenticator.access_changes();
                while own.is_valid(authenticator.image().access()) {
                    // It can't fail: the authenticator owns the sender.
                    let _ = changes.changed().await;
                }
                format!("the token of {principal} was revoked")
            }
            _ => pending().await,
        }
    }
}

impl Password {
    /// The user's current credentials.
    pub(super) fn all_of<'a>(
        user: &'a str,
        access: &'a Access,
    ) -> impl Iterator<Item = Password> + 'a {
        ScramMechanism::ALL.into_iter().filter_map(|mechanism| {
            Some(Password {
                credential: access.credential(user, mechanism)?.clone(),
                user: user.to_owned(),
                mechanism,
            })
        })
    }

    pub(super) fn is_current(&self, access: &Access) -> bool {
        access.credential(&self.user, self.mechanism) == Some(&self.credential)
    }
}

impl OwnToken {
    pub fn is_valid(&self, access: &Access) -> bool {
        let exists = |(name, version): &(String, u64)| exists_since(access, name, *version);
        access.token_key() == Some(&self.key)
            && self.stored_user.as_ref().is_none_or(exists)
            && (self.password.as_ref()).is_none_or(|it| it.is_current(access))
    }
}
