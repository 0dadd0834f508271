//! An entry of the access control list (ACL), and filters for such entries.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::{
    CLUSTER_RESOURCE_NAME, Operation, PatternType, Permission, Principal, Resource, ResourceType,
};

/// As a literal name every resource, and as a host every address.
pub const ACL_WILDCARD: &str = "*";
/// In an ACL: every principal, of any type.
pub const ACL_EVERYONE: &str = "User:*";
/// The maximum length of an ACL's resource name, of its principal and of its host.
pub const ACL_TEXT_BYTES_MAX: usize = 1024;
/// The maximum length of the name of a user with a password.
pub const USER_NAME_BYTES_MAX: usize = 255;

/// Allows or denies one operation on the resources that a pattern covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Acl {
    /// The type of the resources.
    pub resource_type: ResourceType,
    /// Whether `resource_name` is a whole name or a prefix.
    pub pattern_type: PatternType,
    /// A name, a prefix, or [`ACL_WILDCARD`] as a literal name.
    pub resource_name: String,
    /// Whom it applies to, or [`ACL_EVERYONE`].
    pub principal: Principal,
    /// Where the principal connects from.
    pub host: Host,
    /// [`Operation::All`] stands for each operation.
    pub operation: Operation,
    /// A deny ACL overrides all allow ACLs.
    pub permission: Permission,
}

impl Acl {
    /// Allows the operation from any host, with the resource's name as a literal pattern.
    pub fn allow(principal: Principal, operation: Operation, resource: Resource<'_>) -> Acl {
        Acl {
            resource_type: resource.kind,
            pattern_type: PatternType::Literal,
            resource_name: resource.name.to_owned(),
            principal,
            host: Host::any(),
            operation,
            permission: Permission::Allow,
        }
    }

    /// Whether the pattern covers a resource of its type with this name.
    pub fn covers_name(&self, name: &str) -> bool {
        match self.pattern_type {
            PatternType::Literal => [name, ACL_WILDCARD].contains(&self.resource_name.as_str()),
            PatternType::Prefixed => name.starts_with(&self.resource_name),
        }
    }

    /// Whether it allows or denies this operation. An ACL that allows Read, Write, Delete or Alter also allows
    /// Describe, and one that allows AlterConfigs also allows DescribeConfigs. An ACL that denies implies nothing.
    pub fn covers_operation(&self, operation: Operation) -> bool {
        use Operation::*;
        let is_implied = matches!(
            (self.operation, operation),
            (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        );
        [All, operation].contains(&self.operation)
            || (is_implied && self.permission == Permission::Allow)
    }

    /// Fails with the reason if a cluster would reject this ACL.
    pub fn validate(&self) -> Result<(), String> {
        let name = self.resource_name.as_str();
        if self.resource_type == ResourceType::Cluster && name != CLUSTER_RESOURCE_NAME {
            return Err(format!(
                "The only valid name for the CLUSTER resource is {CLUSTER_RESOURCE_NAME}"
            ));
        }
        if name.is_empty() {
            return Err("Invalid empty resource name".into());
        }
        let texts = [
            ("resource name", name),
            ("principal", self.principal.as_str()),
            ("host", self.host.as_str()),
        ];
        for (field, text) in texts {
            if text.len() > ACL_TEXT_BYTES_MAX {
                return Err(format!(
                    "The {field} of an ACL can have at most {ACL_TEXT_BYTES_MAX} bytes, but has {}.",
                    text.len()
                ));
            }
        }
        Ok(())
    }
}

/// Fails with the reason if no user with a password may have this name.
pub fn validate_user_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("Username must not be empty".into());
    }
    if name.len() > USER_NAME_BYTES_MAX {
        return Err(format!(
            "A user name can have at most {USER_NAME_BYTES_MAX} bytes, but has {}.",
            name.len()
        ));
    }
    let principal = Principal::user(name);
    let stands_for = match principal.as_str() {
        ACL_EVERYONE => "all users",
        _ if principal.is_anonymous() => "clients that haven't authenticated",
        _ => return Ok(()),
    };
    Err(format!(
        "The user name {name} is reserved: {principal} stands for {stands_for}."
    ))
}

/// The addresses that the host of an ACL stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Addresses {
    /// The host is `*`.
    All,
    /// Never an IPv4 address in IPv6's form.
    One(IpAddr),
    /// The host is some other text, such as a name or a network. As in Kafka it is stored, and applies to nobody.
    None,
}

/// The host of an ACL: the text as it was given, and the addresses that it stands for. Ordered by the addresses.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Host {
    addresses: Addresses,
    text: String,
}

impl Host {
    /// `*`.
    pub fn any() -> Host {
        Host::from(ACL_WILDCARD)
    }

    /// The text as it was given.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// What the text stands for.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Whether it applies to a client with this address.
    pub fn covers(&self, address: IpAddr) -> bool {
        [Addresses::All, Addresses::One(address.to_canonical())].contains(&self.addresses)
    }

    /// Whether both have the same text, or are notations of the same address.
    pub fn is_same_as(&self, other: &Host) -> bool {
        match self.addresses {
            Addresses::None => self.text == other.text,
            addresses => addresses == other.addresses,
        }
    }
}

impl From<String> for Host {
    fn from(text: String) -> Host {
        let addresses = match text.parse::<IpAddr>() {
            Ok(address) => Addresses::One(address.to_canonical()),
            Err(_) if text == ACL_WILDCARD => Addresses::All,
            Err(_) => Addresses::None,
        };
        Host { addresses, text }
    }
}

impl From<&str> for Host {
    fn from(text: &str) -> Host {
        text.to_owned().into()
    }
}

impl From<Host> for String {
    fn from(host: Host) -> String {
        host.text
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}

/// How a filter compares its resource name with the pattern of an ACL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PatternFilter {
    /// Patterns of both types that have exactly this name.
    #[default]
    Any,
    /// All patterns that cover a resource with this name, including prefixes and the wildcard.
    Match,
    /// Patterns of this type that have exactly this name.
    Only(PatternType),
}

/// Selects ACLs. A field that is `None` matches all, so the default selects every ACL. Wildcards are compared as text:
/// `User:alice` doesn't select the ACLs of `User:*`, nor Read those with All.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AclFilter {
    /// The type of the resources.
    pub resource_type: Option<ResourceType>,
    /// How `resource_name` is compared.
    pub pattern: PatternFilter,
    /// A name or a prefix.
    pub resource_name: Option<String>,
    /// With its type, such as `User:alice`.
    pub principal: Option<String>,
    /// Matches every notation of the same address.
    pub host: Option<Host>,
    /// The operation that the ACL names.
    pub operation: Option<Operation>,
    /// Allow or deny.
    pub permission: Option<Permission>,
}

impl AclFilter {
    /// Whether it selects this ACL.
    pub fn matches(&self, acl: &Acl) -> bool {
        self.resource_type.is_none_or(|it| it == acl.resource_type)
            && self.operation.is_none_or(|it| it == acl.operation)
            && self.permission.is_none_or(|it| it == acl.permission)
            && (self.principal.as_ref()).is_none_or(|it| it == acl.principal.as_str())
            && self.host.as_ref().is_none_or(|it| it.is_same_as(&acl.host))
            && self.matches_pattern(acl)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        match (self.pattern, &self.resource_name) {
            (PatternFilter::Only(pattern_type), _) if pattern_type != acl.pattern_type => false,
            (_, None) => true,
            (PatternFilter::Match, Some(name)) => acl.covers_name(name),
            (_, Some(name)) => *name == acl.resource_name,
        }
    }
}

impl From<&Acl> for AclFilter {
    /// The filter that selects this ACL.
    fn from(acl: &Acl) -> AclFilter {
        AclFilter {
            resource_type: Some(acl.resource_type),
            pattern: PatternFilter::Only(acl.pattern_type),
            resource_name: Some(acl.resource_name.clone()),
            principal: Some(acl.principal.as_str().to_owned()),
            host: Some(acl.host.clone()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_compared_as_an_address_and_shown_as_given() {
        let java = Host::from("0:0:0:0:0:0:0:1");
        assert!(java.covers("::1".parse().unwrap()));
        assert!(java.is_same_as(&"::1".into()));
        assert_eq!(java.to_string(), "0:0:0:0:0:0:0:1");
        assert!(Host::from("::ffff:10.0.0.1").covers([10, 0, 0, 1].into()));
        assert!(!Host::any().is_same_as(&java));
        for text in ["localhost", "127.0.0.0/8", ""] {
            assert!(!Host::from(text).covers([127, 0, 0, 1].into()));
            assert!(!Host::from(text).is_same_as(&"other".into()));
        }
    }

    #[test]
    fn names_with_a_meaning_of_their_own_are_no_user_names() {
        for name in ["", "*", "ANONYMOUS", &"x".repeat(USER_NAME_BYTES_MAX + 1)] {
            assert!(validate_user_name(name).is_err(), "{name}");
        }
        for name in ["anonymous", "a*", &"x".repeat(USER_NAME_BYTES_MAX)] {
            assert_eq!(validate_user_name(name), Ok(()));
        }
    }
}
