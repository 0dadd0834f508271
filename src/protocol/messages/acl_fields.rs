//! Converts between the ACLs and filters of the model and those in messages, for the broker and for the client.

use super::create_acls::AclCreation;
use super::delete_acls::{DeleteAclsFilter, DeleteAclsMatchingAcl};
use super::describe_acls::{self, AclDescription, DescribeAclsResource};
use super::explain_access::ExplainedAcl;
use klamm_model::{
    Acl, AclFilter, ErrorCode, Host, Operation, PatternFilter, PatternType, Permission, Refusal,
    ResourceType,
};

/// In a filter, the number for any type, operation or permission.
const ANY: i8 = 1;
/// In a filter, the number of [`PatternFilter::Match`].
const MATCH: i8 = 2;

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

/// `field` is Kafka's name, for the message.
fn required<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, Refusal> {
    from_code(code).ok_or_else(|| invalid(format!("Invalid {field} {code}")))
}

fn optional<T>(
    field: &str,
    code: i8,
    from_code: fn(i8) -> Option<T>,
) -> Result<Option<T>, Refusal> {
    match code {
        ANY => Ok(None),
        code => required(field, code, from_code).map(Some),
    }
}

/// Implements both conversions for a message with the fields of an ACL. It names the field of the pattern's type, and
/// the values of further fields.
macro_rules! acl_message {
    ($message:ident, $pattern_type:ident $(, $more:ident: $value:expr)*) => {
        impl From<&Acl> for $message {
            fn from(acl: &Acl) -> $message {
                $message {
                    resource_type: acl.resource_type.code(),
                    resource_name: acl.resource_name.clone(),
                    $pattern_type: acl.pattern_type.code(),
                    principal: acl.principal.as_str().to_owned(),
                    host: acl.host.as_str().to_owned(),
                    operation: acl.operation.code(),
                    permission_type: acl.permission.code(),
                    $($more: $value,)*
                }
            }
        }

        impl TryFrom<$message> for Acl {
            type Error = Refusal;

            fn try_from(acl: $message) -> Result<Acl, Refusal> {
                Ok(Acl {
                    resource_type: required("resourceType", acl.resource_type, ResourceType::from_code)?,
                    pattern_type: required("patternType", acl.$pattern_type, PatternType::from_code)?,
                    operation: required("operation", acl.operation, Operation::from_code)?,
                    permission: required("permissionType", acl.permission_type, Permission::from_code)?,
                    principal: acl.principal.parse().map_err(invalid)?,
                    resource_name: acl.resource_name,
                    host: acl.host.into(),
                })
            }
        }
    };
}

acl_message!(AclCreation, resource_pattern_type);
acl_message!(ExplainedAcl, pattern_type);
acl_message!(DeleteAclsMatchingAcl, pattern_type, error_code: ErrorCode::None, error_message: None);

/// Implements both conversions for a message with the fields of a filter.
macro_rules! filter_message {
    ($message:ty) => {
        impl From<&AclFilter> for $message {
            fn from(filter: &AclFilter) -> Self {
                Self {
                    resource_type_filter: filter.resource_type.map_or(ANY, ResourceType::code),
                    resource_name_filter: filter.resource_name.clone(),
                    pattern_type_filter: match filter.pattern {
                        PatternFilter::Any => ANY,
                        PatternFilter::Match => MATCH,
                        PatternFilter::Only(pattern_type) => pattern_type.code(),
                    },
                    principal_filter: filter.principal.clone(),
                    host_filter: filter.host.clone().map(String::from),
                    operation: filter.operation.map_or(ANY, Operation::code),
                    permission_type: filter.permission.map_or(ANY, Permission::code),
                }
            }
        }

        impl TryFrom<$message> for AclFilter {
            type Error = Refusal;

            fn try_from(filter: $message) -> Result<AclFilter, Refusal> {
                let (kind, permission) = (filter.resource_type_filter, filter.permission_type);
                Ok(AclFilter {
                    resource_type: optional("resourceType", kind, ResourceType::from_code)?,
                    pattern: pattern_filter(filter.pattern_type_filter)?,
                    resource_name: filter.resource_name_filter,
                    principal: filter.principal_filter,
                    host: filter.host_filter.map(Host::from),
                    operation: optional("operation", filter.operation, Operation::from_code)?,
                    permission: optional("permissionType", permission, Permission::from_code)?,
                })
            }
        }
    };
}

filter_message!(DeleteAclsFilter);
filter_message!(describe_acls::Request);

fn pattern_filter(code: i8) -> Result<PatternFilter, Refusal> {
    match code {
        ANY => Ok(PatternFilter::Any),
        MATCH => Ok(PatternFilter::Match),
        code => required("patternType", code, PatternType::from_code).map(PatternFilter::Only),
    }
}

impl DescribeAclsResource {
    /// Groups sorted ACLs by their patterns.
    pub fn group(sorted: &[&Acl]) -> Vec<DescribeAclsResource> {
        let groups = sorted.chunk_by(|a, b| {
            (a.resource_type, a.pattern_type, &a.resource_name)
                == (b.resource_type, b.pattern_type, &b.resource_name)
        });
        let description = |acl: &&Acl| AclDescription {
            principal: acl.principal.as_str().to_owned(),
            host: acl.host.as_str().to_owned(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        };
        let resources = groups.map(|acls| DescribeAclsResource {
            resource_type: acls[0].resource_type.code(),
            resource_name: acls[0].resource_name.clone(),
            pattern_type: acls[0].pattern_type.code(),
            acls: acls.iter().map(description).collect(),
        });
        resources.collect()
    }

    /// The ACLs of this pattern. One with an unknown number is an error.
    pub fn into_acls(self) -> impl Iterator<Item = Result<Acl, Refusal>> {
        self.acls.into_iter().map(move |acl| {
            Acl::try_from(AclCreation {
                resource_type: self.resource_type,
                resource_name: self.resource_name.clone(),
                resource_pattern_type: self.pattern_type,
                principal: acl.principal,
                host: acl.host,
                operation: acl.operation,
                permission_type: acl.permission_type,
            })
        })
    }
}
