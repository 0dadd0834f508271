//! Users and ACLs, and the decision whether a caller may do something.
//!
//! [`Access`] is a part of the metadata image. The same function, [`Access::decide`], authorizes requests and explains
//! the outcome to people. Its rules are those of Kafka's `StandardAuthorizer`.

mod acl_set;
mod decision;
mod nearest;
mod prefix_map;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use klamm_model::{Acl, ScramCredential, ScramMechanism};
use prefix_map::PrefixMap;

pub use acl_set::AclSet;
pub use decision::{Decision, Policy};
pub use nearest::Mismatch;

/// A user with a password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// Without the type: the principal is `User:name`.
    pub name: String,
    /// At least one.
    pub credentials: BTreeMap<ScramMechanism, ScramCredential>,
}

/// All users and ACLs of a cluster. A clone shares nearly all memory with the original, also after changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "StoredAccess<User, Acl>")]
pub struct Access {
    users: PrefixMap<Arc<User>>,
    /// Always the number of `users`.
    user_count: usize,
    acls: AclSet,
}

impl Access {
    /// Whether there are neither users nor ACLs.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty() && self.acls.is_empty()
    }

    /// The user with this name.
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(Arc::as_ref)
    }

    /// All users, by ascending name.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values().map(Arc::as_ref)
    }

    /// The number of users.
    pub fn user_count(&self) -> usize {
        self.user_count
    }

    /// What verifies the user's password with this mechanism.
    pub fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.user(user)?.credentials.get(&mechanism)
    }

    /// All ACLs.
    pub fn acls(&self) -> &AclSet {
        &self.acls
    }

    pub(crate) fn acls_mut(&mut self) -> &mut AclSet {
        &mut self.acls
    }

    /// Sets a credential, or deletes it for `None`. A user exists as long as it has a credential.
    pub(crate) fn set_credential(
        &mut self,
        name: &str,
        mechanism: ScramMechanism,
        credential: Option<ScramCredential>,
    ) {
        self.users.update(name, |user| {
            let known = user.take().map(Arc::unwrap_or_clone);
            self.user_count -= usize::from(known.is_some());
            let mut credentials = known.map(|it| it.credentials).unwrap_or_default();
            match credential {
                Some(credential) => credentials.insert(mechanism, credential),
                None => credentials.remove(&mechanism),
            };
            if !credentials.is_empty() {
                let name = name.to_owned();
                *user = Some(Arc::new(User { name, credentials }));
                self.user_count += 1;
            }
        });
    }
}

impl FromIterator<Acl> for Access {
    /// These ACLs, and no users.
    fn from_iter<I: IntoIterator<Item = Acl>>(acls: I) -> Access {
        let mut access = Access::default();
        acls.into_iter().for_each(|acl| access.acls.insert(acl));
        access
    }
}

/// The serialised form: two plain lists, of references for writing and of values for reading.
#[derive(Serialize, Deserialize)]
struct StoredAccess<U, A> {
    users: Vec<U>,
    acls: Vec<A>,
}

impl Serialize for Access {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let stored = StoredAccess {
            users: self.users().collect(),
            acls: self.acls.iter().collect(),
        };
        stored.serialize(serializer)
    }
}

impl From<StoredAccess<User, Acl>> for Access {
    fn from(stored: StoredAccess<User, Acl>) -> Access {
        let mut access = Access::from_iter(stored.acls);
        for User { name, credentials } in stored.users {
            for (mechanism, credential) in credentials {
                access.set_credential(&name, mechanism, Some(credential));
            }
        }
        access
    }
}
