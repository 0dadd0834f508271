//! Finds out who a caller is: by a password, a certificate, or the cluster's secret.
//!
//! The [`Authenticator`] belongs to the node, and each connection has a [`Login`].

mod exchange;
mod login;
mod mapping;
mod passwords;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

use super::ApiContext;
use klamm_engine::access::Access;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{Principal, ScramMechanism};
use klamm_protocol::sasl::node::NodeKey;

pub use exchange::{Exchange, Step};
pub use login::{Login, Progress, TlsSession};
pub use mapping::MappingRules;

use passwords::Passwords;

/// The pause before a wrong password is refused, which slows down guessing: Kafka's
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
}

/// Verifies credentials.
pub struct Authenticator {
    settings: AuthenticationSettings,
    passwords: Passwords,
    /// Changes only with users and ACLs, so that other metadata don't wake every connection.
    access: watch::Receiver<Arc<Access>>,
}

/// A user whose password is right.
#[derive(Clone, Debug)]
pub struct PasswordLogin {
    /// `User:name`.
    pub principal: Principal,
}

impl Authenticator {
    /// Starts a task that follows the metadata.
    pub fn start(
        settings: AuthenticationSettings,
        mut images: watch::Receiver<Arc<MetadataImage>>,
    ) -> io::Result<Authenticator> {
        let (sender, access) = watch::channel(images.borrow_and_update().access().clone());
        tokio::spawn(async move {
            while images.changed().await.is_ok() {
                let latest = images.borrow_and_update().access().clone();
                if !Arc::ptr_eq(&latest, &sender.borrow()) {
                    sender.send_replace(latest);
                }
            }
        });
        Ok(Authenticator {
            passwords: Passwords::start(settings.node_key.clone())?,
            settings,
            access,
        })
    }

    /// Checks a password that a client has sent, on another thread. `None` after a pause if it is wrong.
    pub async fn check_password(
        &self,
        image: &MetadataImage,
        user: &str,
        password: &str,
    ) -> Option<PasswordLogin> {
        if !self.passwords.check(image.access(), user, password).await {
            sleep(FAILURE_DELAY).await;
            return None;
        }
        let principal = Principal::user(user);
        Some(PasswordLogin { principal })
    }

    /// The user of a verified certificate with this subject. `None` if no mapping rule gives a name.
    pub fn principal_of_certificate(&self, subject: &str) -> Option<Principal> {
        let name = self.settings.mapping_rules.apply(subject)?;
        (!name.is_empty()).then(|| Principal::user(&name))
    }
}

/// Returns when the user has no password any more.
pub async fn user_deleted(context: &ApiContext, user: &str) {
    let exists = || {
        let image = context.image();
        let mut all = ScramMechanism::ALL.into_iter();
        all.any(|mechanism| image.access().credential(user, mechanism).is_some())
    };
    let mut access = context.authenticator.access.clone();
    while exists() {
        if access.changed().await.is_err() {
            // The node stops, and still answers the requests in flight.
            return std::future::pending().await;
        }
    }
}
