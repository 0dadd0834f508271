//! Finds out who a caller is: by a password, a token, a certificate, or the cluster's secret.
//!
//! The [`Authenticator`] belongs to the node, and each connection has a [`Login`].

mod admission;
mod exchange;
mod identity;
mod issuer;
mod key_set;
mod listener_users;
mod login;
mod mapping;
mod own_tokens;
mod passwords;
mod tokens;
mod users;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::sleep;

use klamm_engine::access::Access;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{ClusterId, Principal};
use klamm_protocol::sasl::node::NodeKey;

pub use admission::Admission;
pub use exchange::{Exchange, Step};
pub use identity::{Identity, LoginEnd, Password};
pub use issuer::{IssuerSettings, KeySource};
pub use key_set::KeySet;
pub use listener_users::ListenerUsers;
pub use login::{ListenerSettings, Login, Progress, TlsSession};
pub use mapping::MappingRules;
pub use own_tokens::{Claims, random_key};
pub use tokens::TokenError;

use issuer::Issuer;
use passwords::Passwords;
use users::Users;

/// The pause before a wrong password or token is refused, which slows down guessing: Kafka's
/// `connection.failed.authentication.delay.ms`.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// The settings for the logins of all listeners.
pub struct AuthenticationSettings {
    /// The key with which nodes log in.
    pub node_key: NodeKey,
    /// How a certificate's subject becomes a user's name.
    pub mapping_rules: MappingRules,
    /// The time after which a user must log in again.
    pub session_lifetime: Option<Duration>,
    /// Whether any listener has `token`.
    pub accepts_tokens: bool,
    /// The outside issuer of tokens.
    pub issuer: Option<(IssuerSettings, KeySource)>,
}

/// Verifies credentials.
pub struct Authenticator {
    settings: AuthenticationSettings,
    cluster_id: ClusterId,
    images: watch::Receiver<Arc<MetadataImage>>,
    passwords: Passwords,
    users: Users,
    issuer: Option<Issuer>,
    /// Held by a CreateToken while it asks the controller, so that they all take one place in its queue.
    pub token_turn: Mutex<()>,
    /// Changes only with users and ACLs, so that other metadata don't wake every connection.
    access: watch::Sender<Arc<Access>>,
}

impl Authenticator {
    pub(crate) fn start(
        mut settings: AuthenticationSettings,
        cluster_id: ClusterId,
        images: watch::Receiver<Arc<MetadataImage>>,
    ) -> io::Result<Authenticator> {
        let image = images.borrow().clone();
        let issuer = settings.issuer.take();
        let issuer = issuer.map(|(settings, keys)| Issuer::new(settings, keys));
        Ok(Authenticator {
            users: Users::new(&image),
            token_turn: Mutex::default(),
            issuer,
            passwords: Passwords::start(settings.node_key.clone())?,
            access: watch::Sender::new(image.access().clone()),
            settings,
            cluster_id,
            images,
        })
    }

    /// Ends the logins of deleted users and revoked tokens as the metadata change. Runs as long as the node.
    pub async fn follow_metadata(&self) {
        let mut images = self.images.clone();
        images.mark_changed();
        while images.changed().await.is_ok() {
            let latest = images.borrow_and_update().clone();
            self.users.advance(&latest);
            if !Arc::ptr_eq(latest.access(), &self.access.borrow()) {
                self.access.send_replace(latest.access().clone());
            }
        }
    }

    /// Keeps the token issuer's keys up to date. Runs as long as the node, if there is an issuer.
    pub async fn follow_issuer(&self) {
        if let Some(issuer) = &self.issuer {
            issuer.keep_loading().await;
        }
    }

    /// Reports the changes of users and ACLs from now on.
    pub fn access_changes(&self) -> watch::Receiver<Arc<Access>> {
        self.access.subscribe()
    }

    fn image(&self) -> Arc<MetadataImage> {
        self.images.borrow().clone()
    }

    /// Checks a password that a client has sent, on another thread. `None` after a pause if it is wrong.
    pub async fn check_password(
        &self,
        listed: &ListenerUsers,
        user: &str,
        password: &str,
    ) -> Option<Identity> {
        let image = self.image();
        let checked = self
            .passwords
            .check(image.access(), listed, user, password)
            .await;
        if checked.is_none() {
            sleep(FAILURE_DELAY).await;
        }
        checked
    }

    /// Checks a token that a client has sent. A refusal comes after a pause.
    pub async fn check_token(&self, token: &str) -> Result<Identity, TokenError> {
        let verified = tokens::verify(self, token).await;
        if verified.is_err() {
            sleep(FAILURE_DELAY).await;
        }
        verified
    }

    /// Whether a listener of this node accepts tokens.
    pub fn accepts_tokens(&self) -> bool {
        self.settings.accepts_tokens
    }

    /// The user of a verified certificate with this subject. `None` if no mapping rule gives a name.
    pub fn principal_of_certificate(&self, subject: &str) -> Option<Principal> {
        let name = self.settings.mapping_rules.apply(subject)?;
        (!name.is_empty()).then(|| Principal::user(&name))
    }
}
