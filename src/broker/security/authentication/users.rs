//! Notifies the connections of a user when it is deleted.
//!
//! Several commands may lie between two images that a node sees, so a user can be deleted and created again unseen. The
//! version of its creation distinguishes that from a new password, which closes no connection.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use tokio_util::sync::CancellationToken;

use super::identity::Password;
use klamm_engine::access::Access;
use klamm_engine::metadata::MetadataImage;
use klamm_model::lock;

/// The users that are logged in with a password.
pub struct Users(Mutex<State>);

struct State {
    /// The version of the latest image that was seen.
    version: u64,
    access: Arc<Access>,
    deletions: HashMap<String, Weak<CancellationToken>>,
}

impl Users {
    pub fn new(image: &MetadataImage) -> Users {
        Users(Mutex::new(State {
            version: image.version(),
            access: image.access().clone(),
            deletions: HashMap::new(),
        }))
    }

    /// Must be called whenever there is a new image.
    pub fn advance(&self, image: &MetadataImage) {
        lock(&self.0).advance(image);
    }

    /// The result is cancelled when the user is deleted. `None` if it no longer has this password.
    pub(super) fn watch(
        &self,
        image: Arc<MetadataImage>,
        password: &Password,
    ) -> Option<Arc<CancellationToken>> {
        let mut state = lock(&self.0);
        state.advance(&image);
        if !password.is_current(&state.access) {
            return None;
        }
        let known = state.deletions.entry(password.user.clone()).or_default();
        let deletion = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&deletion);
        Some(deletion)
    }
}

impl State {
    fn advance(&mut self, image: &MetadataImage) {
        if image.version() <= self.version {
            return;
        }
        let seen = std::mem::replace(&mut self.version, image.version());
        let now = image.access();
        if Arc::ptr_eq(now, &self.access) {
            return;
        }
        self.access = now.clone();
        self.deletions.retain(|name, deletion| {
            let Some(deletion) = deletion.upgrade() else {
                return false;
            };
            let stays = exists_since(now, name, seen);
            if !stays {
                deletion.cancel();
            }
            stays
        });
    }
}

/// Whether the user has existed ever since this version of the metadata.
pub(super) fn exists_since(access: &Access, name: &str, version: u64) -> bool {
    access
        .user(name)
        .is_some_and(|user| user.created <= version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_engine::metadata::MetadataCommand;
    use klamm_model::ScramMechanism::{self, Sha256, Sha512};
    use klamm_protocol::sasl::scram::credential;

    fn set(user: &str, mechanism: ScramMechanism, password: u8) -> MetadataCommand {
        MetadataCommand::SetCredential {
            user: user.into(),
            mechanism,
            credential: credential(mechanism, &[password], b"salt", 4096),
        }
    }

    fn delete(user: &str, mechanism: ScramMechanism) -> MetadataCommand {
        let user = user.into();
        MetadataCommand::DeleteCredential { user, mechanism }
    }

    #[test]
    fn a_deletion_is_noticed_also_if_the_user_is_created_again_in_the_same_image() {
        for (commands, is_deleted) in [
            (vec![delete("a", Sha256)], true),
            (vec![delete("a", Sha256), set("a", Sha256, 2)], true),
            (vec![delete("a", Sha256), set("a", Sha512, 2)], true),
            (vec![set("a", Sha256, 2)], false),
            (vec![set("a", Sha256, 2), set("b", Sha256, 2)], false),
            (vec![set("a", Sha256, 2), delete("b", Sha256)], false),
            (vec![set("a", Sha512, 2), delete("a", Sha512)], false),
            (vec![delete("b", Sha256), set("b", Sha256, 2)], false),
        ] {
            let mut image = MetadataImage::default();
            let users = Users::new(&image);
            image.replay(&set("a", Sha256, 1));
            image.replay(&set("b", Sha256, 1));
            let password = Password::all_of("a", image.access()).next().unwrap();
            let stale = Arc::new(image.clone());
            let deletion = users.watch(stale.clone(), &password).unwrap();
            commands.iter().for_each(|command| image.replay(command));
            users.advance(&image);
            assert_eq!(deletion.is_cancelled(), is_deleted, "{commands:?}");
            let is_current = password.is_current(image.access());
            assert_eq!(users.watch(stale, &password).is_some(), is_current);
        }
    }
}
