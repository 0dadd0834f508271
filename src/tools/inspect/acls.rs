//! ACLs as people read and write them: in words, and as commands for a shell.

use crate::commands::{option, quote};
use klamm_model::{
    ACL_WILDCARD, Acl, Addresses, Operation, PatternType, Permission, Resource, ResourceType,
};

/// Turns the literal name `orders-*` into the prefix `orders-`. The name `*` stays the wildcard.
pub fn with_prefix_of_star(mut acl: Acl) -> Acl {
    if ends_with_star(&acl.resource_name) {
        acl.resource_name.pop();
        acl.pattern_type = PatternType::Prefixed;
    }
    acl
}

fn ends_with_star(name: &str) -> bool {
    name.ends_with('*') && name != ACL_WILDCARD
}

/// `write topic orders`, or `alter cluster`.
pub fn action_in_words(operation: Operation, resource: Resource<'_>) -> String {
    match resource.kind {
        ResourceType::Cluster => format!("{operation} cluster"),
        kind => format!("{operation} {kind} {}", resource.name),
    }
}

/// `allow User:alice write topic orders-* from 10.0.0.1`.
pub fn in_words(acl: &Acl) -> String {
    let (kind, name) = (acl.resource_type, acl.resource_name.as_str());
    let action = action_in_words(acl.operation, Resource { kind, name });
    let pattern = match acl.pattern_type {
        PatternType::Prefixed if kind != ResourceType::Cluster => "*",
        PatternType::Literal if ends_with_star(name) => " (literal)",
        _ => "",
    };
    let from = match acl.host.addresses() {
        Addresses::All => String::new(),
        _ => format!(" from {}", acl.host.as_str()),
    };
    format!(
        "{} {} {action}{pattern}{from}",
        acl.permission, acl.principal
    )
}

/// `klamm acl add …` or `klamm acl remove …` for this ACL, quoted for a POSIX shell.
pub fn command(verb: &str, acl: &Acl) -> String {
    let quoted = arguments(acl).into_iter().map(|word| quote(&word));
    format!("klamm acl {verb} {}", Vec::from_iter(quoted).join(" "))
}

pub fn arguments(acl: &Acl) -> Vec<String> {
    let mut words = match (acl.principal.user_name(), acl.principal.role_name()) {
        (Some(user), _) => option("--user", user),
        (_, Some(role)) => option("--role", role),
        _ => option("--principal", acl.principal.as_str()),
    };
    if acl.host.addresses() != Addresses::All {
        words.extend(option("--host", acl.host.as_str()));
    }
    if acl.permission == Permission::Deny {
        words.push("--deny".into());
    }
    let mut name = acl.resource_name.clone();
    match acl.pattern_type {
        PatternType::Prefixed => name.push('*'),
        PatternType::Literal if ends_with_star(&name) => words.push("--literal".into()),
        PatternType::Literal => {}
    }
    if name.starts_with('-') {
        words.push("--".into());
    }
    words.extend([acl.operation.to_string(), acl.resource_type.to_string()]);
    if (acl.resource_type, acl.pattern_type) != (ResourceType::Cluster, PatternType::Literal) {
        words.push(name);
    }
    words
}

#[cfg(test)]
mod tests {
    use klamm_model::Principal;

    use super::*;

    #[test]
    fn commands_are_quoted_for_a_shell() {
        let alice = Principal::user("CN=alice, O=shop");
        let acl = Acl::allow(alice, Operation::Read, Resource::group("it's $x*"));
        assert_eq!(
            command("add", &acl),
            r"klamm acl add --user 'CN=alice, O=shop' --literal read group 'it'\''s $x*'"
        );
        let acl = Acl {
            permission: Permission::Deny,
            ..Acl::allow(
                Principal::user("bob"),
                Operation::AlterConfigs,
                Resource::CLUSTER,
            )
        };
        assert_eq!(
            command("remove", &acl),
            "klamm acl remove --user bob --deny alter-configs cluster"
        );
    }
}
