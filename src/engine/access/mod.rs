//! Users, roles and ACLs, and the decision whether a caller may do something.
//!
//! [`Access`] is a part of the metadata image. The same function, [`Access::decide`], authorizes requests and explains
//! the outcome to people. Its rules are those of Kafka's `StandardAuthorizer`, and the ACLs of a role apply to its
//! members like their own.

mod acl_set;
mod decision;
mod nearest;
pub(crate) mod prefix_map;
mod roles;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use klamm_model::{Acl, Principal, ScramCredential, ScramMechanism, TokenKey};
use prefix_map::PrefixMap;
use roles::Memberships;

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
    /// The image's version at its creation, which tells it from a deleted user with the same name. 0 after a snapshot of
    /// a build that doesn't store it.
    #[serde(default)]
    pub created: u64,
}

/// All users, roles and ACLs of a cluster, and the key of its tokens. A clone shares nearly all memory with the
/// original, also after changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "StoredAccess<User, Acl>")]
pub struct Access {
    users: PrefixMap<Arc<User>>,
    /// Always the number of `users`.
    user_count: usize,
    acls: AclSet,
    memberships: Memberships,
    token_key: Option<TokenKey>,
}

impl Access {
    /// Whether there is nothing to store.
    pub fn is_empty(&self) -> bool {
        self.users.is_empty()
            && self.acls.is_empty()
            && self.membership_count() == 0
            && self.token_key.is_none()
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

    /// What signs the cluster's own tokens. `None` until the first token is created.
    pub fn token_key(&self) -> Option<&TokenKey> {
        self.token_key.as_ref()
    }

    pub(crate) fn set_token_key(&mut self, key: TokenKey) {
        self.token_key = Some(key);
    }

    /// Sets a credential, or deletes it for `None`. A user exists as long as it has a credential. `version` is
    /// the image's.
    pub(crate) fn set_credential(
        &mut self,
        name: &str,
        mechanism: ScramMechanism,
        credential: Option<ScramCredential>,
        version: u64,
    ) {
        self.users.update(name, |user| {
            let known = user.take().map(Arc::unwrap_or_clone);
            self.user_count -= usize::from(known.is_some());
            let created = known.as_ref().map_or(version, |it| it.created);
            let mut credentials = known.map(|it| it.credentials).unwrap_or_default();
            match credential {
                Some(credential) => credentials.insert(mechanism, credential),
                None => credentials.remove(&mechanism),
            };
            if !credentials.is_empty() {
                let name = name.to_owned();
                *user = Some(Arc::new(User {
                    name,
                    credentials,
                    created,
                }));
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

/// The serialised form, a map of plain lists. Users and ACLs are references for writing and values for reading. What
/// metadata version 10 has added is left out if it is empty.
#[derive(Serialize, Deserialize)]
struct StoredAccess<U, A> {
    users: Vec<U>,
    acls: Vec<A>,
    /// Pairs of a role and a member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    memberships: Vec<(Principal, Principal)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    token_key: Option<TokenKey>,
}

impl Serialize for Access {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let memberships = self.memberships();
        let memberships = memberships.map(|(role, member)| (role.clone(), member.clone()));
        let stored = StoredAccess {
            users: self.users().collect(),
            acls: self.acls.iter().collect(),
            memberships: memberships.collect(),
            token_key: self.token_key.clone(),
        };
        stored.serialize(serializer)
    }
}

impl From<StoredAccess<User, Acl>> for Access {
    fn from(stored: StoredAccess<User, Acl>) -> Access {
        let mut access = Access::from_iter(stored.acls);
        for user in stored.users {
            for (mechanism, credential) in user.credentials {
                access.set_credential(&user.name, mechanism, Some(credential), user.created);
            }
        }
        for (role, member) in stored.memberships {
            access.memberships.set(role, &member, true);
        }
        access.token_key = stored.token_key;
        access
    }
}
