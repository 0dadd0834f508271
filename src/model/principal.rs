//! Who sends a request.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

const USER_PREFIX: &str = "User:";
const ROLE_PREFIX: &str = "Role:";
const ANONYMOUS: &str = "User:ANONYMOUS";
/// No login gives a principal of this type, except that with the cluster's secret.
const NODE: &str = "Klamm:node";

/// An identity in Kafka's notation, with a type and a name: `User:alice`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Principal(Arc<str>);

impl Principal {
    /// `User:name`.
    pub fn user(name: &str) -> Principal {
        Principal(format!("{USER_PREFIX}{name}").into())
    }

    /// What the topics and groups of this user's continuous queries begin with. No user's is a prefix of another's.
    pub fn sql_prefix(&self) -> String {
        let name = self.user_name().unwrap_or(self.as_str());
        let name = name.bytes().map(|byte| match byte.is_ascii_alphanumeric() {
            true => char::from(byte).to_string(),
            false => format!("-{byte:02x}"),
        });
        format!("{}{}.", crate::SQL_PREFIX, String::from_iter(name))
    }

    /// `Role:name`. In an ACL it stands for the role's members.
    pub fn role(name: &str) -> Principal {
        Principal(format!("{ROLE_PREFIX}{name}").into())
    }

    /// A client that hasn't authenticated.
    pub fn anonymous() -> Principal {
        Principal(ANONYMOUS.into())
    }

    /// A node of the cluster as a client, such as its schema registry. It may do everything.
    pub fn node() -> Principal {
        Principal(NODE.into())
    }

    /// Whether this is [`Principal::anonymous`].
    pub fn is_anonymous(&self) -> bool {
        self.as_str() == ANONYMOUS
    }

    /// Whether this is [`Principal::node`].
    pub fn is_node(&self) -> bool {
        self.as_str() == NODE
    }

    /// The name, if the type is `User`.
    pub fn user_name(&self) -> Option<&str> {
        self.0.strip_prefix(USER_PREFIX)
    }

    /// The name, if the type is `Role`.
    pub fn role_name(&self) -> Option<&str> {
        self.0.strip_prefix(ROLE_PREFIX)
    }

    /// Type and name.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Principal {
    type Err = String;

    fn from_str(text: &str) -> Result<Principal, String> {
        match text.contains(':') {
            true => Ok(Principal(text.into())),
            false => Err(format!(
                "{text:?} is not a valid principal: it needs a type and a name, such as User:alice"
            )),
        }
    }
}

impl fmt::Display for Principal {
    /// Escapes control characters, since a name may come from a client and go into the log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| match c.is_control() {
            true => c.escape_default().fmt(f),
            false => fmt::Write::write_char(f, c),
        })
    }
}

/// A principal, and the address that it connects from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Caller {
    /// Who has authenticated.
    pub principal: Principal,
    /// Never an IPv4 address in IPv6's form.
    pub address: IpAddr,
    /// The roles that the caller's token names, sorted. The roles whose member it is are in the metadata.
    pub roles: Arc<[Principal]>,
}

impl Caller {
    /// Turns `::ffff:10.0.0.1` into `10.0.0.1`, as ACLs name it.
    pub fn new(principal: Principal, address: IpAddr) -> Caller {
        Caller {
            principal,
            address: address.to_canonical(),
            roles: Arc::default(),
        }
    }

    /// Replaces the roles from a token. Principals of another type than `Role` are left out.
    pub fn with_roles(self, roles: impl IntoIterator<Item = Principal>) -> Caller {
        let roles = roles.into_iter().filter(|it| it.role_name().is_some());
        let roles = BTreeSet::from_iter(roles).into_iter().collect();
        Caller { roles, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_user_is_a_node_or_breaks_a_log_line() {
        assert!(!Principal::user(NODE).is_node());
        assert_eq!(Principal::user("a\nb").to_string(), r"User:a\nb");
        assert!("alice".parse::<Principal>().is_err());
    }

    #[test]
    fn a_token_gives_roles_and_no_other_identity() {
        let [dev, ops] = ["dev", "ops"].map(Principal::role);
        let others = [Principal::user("admin"), Principal::node()];
        let named = [ops.clone(), dev.clone(), ops.clone()];
        let caller = Caller::new(Principal::user("alice"), [10, 0, 0, 1].into());
        let caller = caller.with_roles(named.into_iter().chain(others));
        assert_eq!(*caller.roles, [dev, ops]);
    }
}
