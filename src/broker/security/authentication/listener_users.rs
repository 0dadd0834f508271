//! The users that a listener's config lists. They aren't in the metadata, so removing one from the config locks that user out.

use std::collections::HashMap;
use std::sync::Arc;

use klamm_model::{SCRAM_ITERATIONS, ScramCredential, ScramMechanism};
use klamm_protocol::sasl::scram::{credential, random_salt, salted_password};

/// Their credentials, by name and mechanism. Clones share them.
#[derive(Clone, Default)]
pub struct ListenerUsers(Arc<HashMap<(String, ScramMechanism), ScramCredential>>);

impl ListenerUsers {
    /// Takes names and passwords. Each takes milliseconds.
    pub fn new<'a>(users: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> ListenerUsers {
        let iterations = *SCRAM_ITERATIONS.start();
        let credentials = users.into_iter().flat_map(|(name, password)| {
            ScramMechanism::ALL.map(|mechanism| {
                let salt = random_salt();
                let salted = salted_password(mechanism, password, &salt, iterations);
                let credential = credential(mechanism, &salted, &salt, iterations);
                ((name.to_owned(), mechanism), credential)
            })
        });
        ListenerUsers(Arc::new(credentials.collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&ScramCredential> {
        self.0.get(&(user.to_owned(), mechanism))
    }
}
